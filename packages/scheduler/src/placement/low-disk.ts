import { groupBy } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  DISK_ATTRIBUTES,
  groupVolumeUses,
  type Job,
  type Node,
  serverTerminal,
  type TaskGroup,
  wasEvicted,
} from "@steppe/structs";

import type { JobPlacements } from "./job-placements.js";

export const LOW_DISK_REASON = "disk is nearly full";

/**
 * A node whose disk is nearly full takes no additional work. It still takes back a copy that it has run, and a group
 * that writes to one of its host volumes: a database that restarts can run nowhere else. The version that has filled
 * the disk gets neither. Having the node offer less disk was rejected, because any job could take the room that
 * another had just freed.
 */
export class LowDiskRule {
  readonly #view: ReadView;
  readonly #job: Job;
  readonly #group: TaskGroup;
  readonly #placements: JobPlacements;
  /** The group's allocations without a replacement, by node. Read on demand, because most clusters have room. */
  #lastByNode: ReadonlyMap<string, readonly Allocation[]> | undefined;
  #hasFilledDisk = false;

  constructor({ view, job, placements }: { view: ReadView; job: Job; placements: JobPlacements }, group: TaskGroup) {
    this.#view = view;
    this.#job = job;
    this.#group = group;
    this.#placements = placements;
  }

  refuses(node: Node): boolean {
    if (node.Attributes?.[DISK_ATTRIBUTES.low] === undefined) return false;
    const own = (this.#lastByNode ??= this.#readAllocations()).get(node.ID) ?? [];
    if (this.#hasFilledDisk) return true;
    if (groupVolumeUses(this.#group, 0).some(({ request }) => !request.ReadOnly)) return false;
    return this.#placements.onNode(node.ID, this.#group.Name) >= new Set(own.map(({ Name }) => Name)).size;
  }

  #readAllocations(): ReadonlyMap<string, readonly Allocation[]> {
    const { Namespace, ID, JobModifyIndex } = this.#job;
    const last = this.#view
      .byIndex("allocations", "byJob", jobKey(Namespace, ID))
      .filter(({ TaskGroup, NextAllocation }) => TaskGroup === this.#group.Name && !NextAllocation);
    this.#hasFilledDisk = last.some(
      (alloc) =>
        alloc.ClientStatus === AllocClientStatus.failed &&
        !serverTerminal(alloc) &&
        alloc.Job.JobModifyIndex === JobModifyIndex &&
        wasEvicted(Object.values(alloc.TaskStates ?? {})),
    );
    return groupBy(last, ({ NodeID }) => NodeID);
  }
}
