import { jobKey, presentNamesIn, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  clientTerminal,
  groupVolumeUses,
  isNearlyFull,
  isUnreachableNode,
  type Job,
  JobType,
  keepsFiles,
  nameIndex,
  type Node,
  serverTerminal,
  type TaskGroup,
  wasEvicted,
} from "@steppe/structs";

import type { JobPlacements } from "./job-placements.js";

export const LOW_DISK_REASON = "disk is nearly full";
const FILLED_ELSEWHERE_REASON = "its files have filled the disk of another node";
const NO_COPIES: ReadonlySet<number> = new Set();

/**
 * A node whose disk is nearly full takes no additional work. It still takes back a copy that it has run, and a group
 * that writes to one of its host volumes: a database that restarts can run nowhere else. The version that has filled
 * the disk gets neither. While a copy's volume or sticky disk keeps that node full, the copy gets no other node: it
 * would leave its files behind, and fill one node after the other.
 *
 * Having the node offer less disk was rejected, because any job could take the room that another had just freed.
 */
export class LowDiskRule {
  readonly #view: ReadView;
  readonly #job: Job;
  readonly #group: TaskGroup;
  readonly #placements: JobPlacements;
  /** Read on demand, because most clusters have room. */
  #lastAllocations: LastAllocations | undefined;
  readonly #writesVolume: boolean;
  readonly #leavesFiles: boolean;

  constructor({ view, job, placements }: { view: ReadView; job: Job; placements: JobPlacements }, group: TaskGroup) {
    this.#view = view;
    this.#job = job;
    this.#group = group;
    this.#placements = placements;
    this.#writesVolume = groupVolumeUses(group, 0).some(({ request }) => !request.ReadOnly);
    // A system job is meant to run on the other nodes too.
    const hasOneNode = job.Type === JobType.service || job.Type === JobType.batch;
    this.#leavesFiles = hasOneNode && (this.#writesVolume || keepsFiles(job, group));
  }

  /** Why the copy with this index cannot be placed on the node, if it cannot. */
  refusal(node: Node, index: number): string | undefined {
    if (!isNearlyFull(node)) return this.heldCopies.has(index) ? FILLED_ELSEWHERE_REASON : undefined;
    const { byNode, hasFilledDisk } = this.#last;
    if (hasFilledDisk) return LOW_DISK_REASON;
    const copies = countPlaces(byNode.get(node.ID) ?? []);
    return this.#writesVolume || this.#placements.onNode(node.ID, this.#group.Name) < copies
      ? undefined
      : LOW_DISK_REASON;
  }

  /** The indexes of the copies whose files keep a node full. The group's other copies still get nodes. */
  get heldCopies(): ReadonlySet<number> {
    return this.#leavesFiles ? this.#last.onFullNodes : NO_COPIES;
  }

  get #last(): LastAllocations {
    return (this.#lastAllocations ??= lastAllocations(this.#view, this.#job, this.#group));
  }
}

/** What the allocations of a group that have no replacement say. */
interface LastAllocations {
  readonly byNode: ReadonlyMap<string, readonly Allocation[]>;
  /** Whether one of this version was stopped for filling a disk. */
  readonly hasFilledDisk: boolean;
  /** The indexes of those whose node is still full. */
  readonly onFullNodes: ReadonlySet<number>;
}

function lastAllocations(view: ReadView, job: Job, group: TaskGroup): LastAllocations {
  const presentName = presentNamesIn(view, job);
  const last = view
    .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
    .filter((alloc) => !alloc.NextAllocation && presentName(alloc) === group.Name);
  const evicted = last.filter((alloc) => alloc.Job.JobModifyIndex === job.JobModifyIndex && awaitsRoom(alloc));
  const isOnFullNode = ({ NodeID }: Allocation): boolean => {
    const node = view.get("nodes", NodeID);
    return node !== undefined && isNearlyFull(node) && !isUnreachableNode(node);
  };
  return {
    byNode: Map.groupBy(last, ({ NodeID }) => NodeID),
    hasFilledDisk: evicted.length > 0,
    onFullNodes: new Set(evicted.filter(isOnFullNode).map((alloc) => Math.max(nameIndex(alloc), 0))),
  };
}

/**
 * How many copies a node has run side by side. One that has come after another had ended has taken that place. If it
 * counted as a further copy, a full node would take one more with every evaluation.
 */
function countPlaces(allocs: readonly Allocation[]): number {
  const holders: Allocation[] = [];
  for (const alloc of allocs.toSorted((a, b) => a.CreateIndex - b.CreateIndex)) {
    const own = holders.findIndex(({ Name }) => Name === alloc.Name);
    const place = own >= 0 ? own : holders.findIndex((holder) => endIndex(holder) <= alloc.CreateIndex);
    holders[place >= 0 ? place : holders.length] = alloc;
  }
  return holders.length;
}

function endIndex(alloc: Allocation): number {
  if (serverTerminal(alloc)) return alloc.AllocModifyIndex;
  return clientTerminal(alloc) ? alloc.ModifyIndex : Infinity;
}

/** An operator's `-force-reschedule` ends the wait. */
const awaitsRoom = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.failed &&
  !serverTerminal(alloc) &&
  !alloc.DesiredTransition?.ForceReschedule &&
  wasEvicted(Object.values(alloc.TaskStates ?? {}));
