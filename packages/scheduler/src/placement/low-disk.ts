import { groupBy } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  DISK_ATTRIBUTES,
  groupVolumeUses,
  isUnreachableNode,
  type Job,
  JobType,
  keepsFiles,
  type Node,
  serverTerminal,
  type TaskGroup,
  wasEvicted,
} from "@steppe/structs";

import type { JobPlacements } from "./job-placements.js";

export const LOW_DISK_REASON = "disk is nearly full";
const FILLED_ELSEWHERE_REASON = "its files have filled the disk of another node";

/**
 * A node whose disk is nearly full takes no additional work. It still takes back a copy that it has run, and a group
 * that writes to one of its host volumes: a database that restarts can run nowhere else. The version that has filled
 * the disk gets neither. While its volume or its sticky disk keeps that node full, it gets no other node either: it
 * would leave its files behind, and fill one node after the other.
 *
 * Having the node offer less disk was rejected, because any job could take the room that another had just freed.
 */
export class LowDiskRule {
  readonly #view: ReadView;
  readonly #job: Job;
  readonly #group: TaskGroup;
  readonly #placements: JobPlacements;
  /** The group's allocations without a replacement, by node. Read on demand, because most clusters have room. */
  #lastByNode: ReadonlyMap<string, readonly Allocation[]> | undefined;
  /** The nodes on which this version was stopped for filling the disk, and has no replacement. */
  #filled: readonly Node[] = [];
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

  /** Why the group cannot have a further allocation on the node, if it cannot. */
  refusal(node: Node): string | undefined {
    if (!isLow(node) && !this.#leavesFiles) return undefined;
    const own = (this.#lastByNode ??= this.#readAllocations()).get(node.ID) ?? [];
    if (!isLow(node))
      return this.#filled.some((one) => isLow(one) && !isUnreachableNode(one)) ? FILLED_ELSEWHERE_REASON : undefined;
    if (this.#filled.length > 0) return LOW_DISK_REASON;
    const copies = new Set(own.map(({ Name }) => Name)).size;
    return this.#writesVolume || this.#placements.onNode(node.ID, this.#group.Name) < copies
      ? undefined
      : LOW_DISK_REASON;
  }

  #readAllocations(): ReadonlyMap<string, readonly Allocation[]> {
    const { Namespace, ID, JobModifyIndex } = this.#job;
    const last = this.#view
      .byIndex("allocations", "byJob", jobKey(Namespace, ID))
      .filter(({ TaskGroup, NextAllocation }) => TaskGroup === this.#group.Name && !NextAllocation);
    this.#filled = last
      .filter((alloc) => alloc.Job.JobModifyIndex === JobModifyIndex && awaitsRoom(alloc))
      .flatMap(({ NodeID }) => this.#view.get("nodes", NodeID) ?? []);
    return groupBy(last, ({ NodeID }) => NodeID);
  }
}

const isLow = (node: Node): boolean => node.Attributes?.[DISK_ATTRIBUTES.low] !== undefined;

/** An operator's `-force-reschedule` ends the wait. */
const awaitsRoom = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.failed &&
  !serverTerminal(alloc) &&
  !alloc.DesiredTransition?.ForceReschedule &&
  wasEvicted(Object.values(alloc.TaskStates ?? {}));
