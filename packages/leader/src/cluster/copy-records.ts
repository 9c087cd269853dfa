import { copiesOf, diskHolders, displacedCopies, findRegrouping, presentGroup } from "@steppe/scheduler";
import { NS_PER_MS } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  findGroup,
  hasStarted,
  type Job,
  JobType,
  KEPT_DISK_DAYS,
  keepsDisk,
  predecessorsOf,
  serverTerminal,
  type TaskGroup,
} from "@steppe/structs";

const DAY_MS = 86_400_000;

/**
 * The finished allocations that a copy's next allocation needs: the last one of a displaced copy, and those that may
 * have the disk of a copy that has not started again. They are computed once for each job and index of the state.
 */
export class CopyRecords {
  readonly #byJob = new Map<string, ReadonlySet<string>>();
  readonly #nowMs: number;
  #index = 0;

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
  }

  has(view: ReadView, job: Job, alloc: Allocation): boolean {
    if (view.index !== this.#index) this.#byJob.clear();
    this.#index = view.index;
    const key = jobKey(job.Namespace, job.ID);
    let ids = this.#byJob.get(key);
    if (!ids) {
      const allocs = copiesOf(view, job);
      const regrouping = findRegrouping(view, job, allocs);
      const removed = regrouping?.isPromoted === false ? [...regrouping.removed] : [];
      const groups = [...job.TaskGroups, ...removed.flatMap(([name, version]) => findGroup(version, name) ?? [])];
      const byGroup = Map.groupBy(allocs, presentGroup);
      ids = new Set(groups.flatMap((group) => neededIDs(view, job, group, byGroup.get(group.Name) ?? [], this.#nowMs)));
      this.#byJob.set(key, ids);
    }
    return ids.has(alloc.ID);
  }
}

function neededIDs(view: ReadView, job: Job, group: TaskGroup, allocs: readonly Allocation[], nowMs: number): string[] {
  // The copy of a system job returns only to its own node, and needs nothing but the disk there.
  const mayReturn = ({ NodeID }: Allocation): boolean =>
    job.Type !== JobType.system || (keepsDisk(group) && view.get("nodes", NodeID) !== undefined);
  const stopped = [...diskHolders(job, group, allocs).values()].filter(
    ({ ModifyTime }) => nowMs - ModifyTime / NS_PER_MS < KEPT_DISK_DAYS * DAY_MS,
  );
  const displaced = [...stopped, ...(job.Stop ? [] : displacedCopies(view, job, group, allocs))].filter(mayReturn);
  const wanted = keepsDisk(group) ? allocs.filter((alloc) => !serverTerminal(alloc) && !alloc.NextAllocation) : [];
  const awaitingDisk = keepsDisk(group) ? [...displaced, ...wanted].filter((alloc) => !hasStarted(alloc)) : [];
  return [...displaced.map(({ ID }) => ID), ...awaitingDisk.flatMap(predecessorsOf)];
}
