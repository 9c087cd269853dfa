import { stickySources } from "@steppe/state";
import { AllocClientStatus, type Allocation, findGroup, type Job, nameIndex, type TaskGroup } from "@steppe/structs";

import { allocationName } from "./allocation-row.js";
import { isOfVersion } from "./classification.js";
import { needsReplacement } from "./task-changes.js";

/** Chooses the names of a group's new allocations. The lowest free indexes come first, so that names stay dense. */
export class CopyNames {
  readonly #taken: Set<number>;
  #next = 0;

  constructor(
    private readonly job: Job,
    private readonly group: TaskGroup,
    kept: readonly Allocation[],
  ) {
    this.#taken = new Set(kept.map(nameIndex));
  }

  /** Takes the name with the lowest free index. */
  next(): string {
    while (this.#taken.has(this.#next)) this.#next++;
    this.#taken.add(this.#next);
    return allocationName(this.job, this.group.Name, this.#next);
  }

  /** Takes an allocation's name; false if it is taken already. */
  take(alloc: Allocation): boolean {
    const index = nameIndex(alloc);
    if (index < 0 || this.#taken.has(index)) return false;
    this.#taken.add(index);
    return true;
  }

  /**
   * The name that a replacement in the job's version gets from its predecessor. A lower count can leave a copy a high
   * index, which is not passed on if it would miss the claim on a sticky volume that the group gains.
   */
  inherited(previous: Allocation): string | undefined {
    if (nameIndex(previous) < this.group.Count || stickySources(this.group).length === 0) return previous.Name;
    const before = findGroup(previous.Job, previous.TaskGroup);
    return before && stickySources(before).length > 0 ? previous.Name : undefined;
  }
}

/** The highest `CreateIndex` for each name. */
export function newestByName(allocs: readonly Allocation[]): ReadonlyMap<string, number> {
  const newest = new Map<string, number>();
  for (const { Name, CreateIndex } of allocs) newest.set(Name, Math.max(newest.get(Name) ?? 0, CreateIndex));
  return newest;
}

/**
 * The first `count` by name index, one per name before any second of the same name. If there are more names than that,
 * those for which `stopsFirst` holds go first, then those for which `stopsNext` does, and then the highest indexes.
 */
export function splitByCount(
  job: Job,
  allocs: readonly Allocation[],
  count: number,
  stopsFirst: (alloc: Allocation) => boolean,
  stopsNext: (alloc: Allocation) => boolean = () => false,
): { kept: Allocation[]; excess: Allocation[] } {
  const sorted = byName(allocs, job);
  if (sorted.length <= count) return { kept: sorted, excess: [] };
  const seen = new Set<string>();
  const firsts: Allocation[] = [];
  const duplicates: Allocation[] = [];
  for (const alloc of sorted) {
    (seen.has(alloc.Name) ? duplicates : firsts).push(alloc);
    seen.add(alloc.Name);
  }
  const down = new Set(firsts.length > count ? firsts.filter(stopsFirst) : []);
  const up = firsts.filter((alloc) => !down.has(alloc));
  const next = new Set(up.length > count ? up.filter(stopsNext) : []);
  const ordered = [...up.filter((alloc) => !next.has(alloc)), ...next, ...down, ...duplicates];
  return { kept: ordered.slice(0, count), excess: ordered.slice(count) };
}

/**
 * Sorts by name index. Among allocations with the same name, the one to keep comes first: one that has not failed, and
 * then one of the current version. If a version follows a promotion at once, neither the promoted canary nor the old
 * copy is of that version, and the one that already has its tasks is kept.
 */
export function byName(allocs: readonly Allocation[], job: Job): Allocation[] {
  const rankOf = (alloc: Allocation): number =>
    (alloc.ClientStatus === AllocClientStatus.failed ? 2 : 0) + (isOfVersion(alloc, job) ? 0 : 1);
  const outdated = ({ Job: own, TaskGroup }: Allocation): number => Number(needsReplacement(own, job, TaskGroup));
  return allocs
    .map((alloc) => ({ alloc, index: nameIndex(alloc), rank: rankOf(alloc) }))
    .sort(
      (a, b) =>
        a.index - b.index ||
        a.rank - b.rank ||
        outdated(a.alloc) - outdated(b.alloc) ||
        a.alloc.CreateIndex - b.alloc.CreateIndex,
    )
    .map(({ alloc }) => alloc);
}
