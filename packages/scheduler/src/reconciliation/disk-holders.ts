import {
  type Allocation,
  type Job,
  JobType,
  keepsFiles,
  serverTerminal,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

import { isServiceCanary } from "./displaced-copies.js";
import { StopReason } from "./stop-reasons.js";

/**
 * The last allocation of each copy that has a sticky disk and does not run, as after a stop of the job or a lower
 * count. When the copy is wanted again, it follows that allocation. The key is the copy's name, or for a system job the
 * ID of its node. `allocs` are all allocations of the group.
 */
export function diskHolders(job: Job, group: TaskGroup, allocs: readonly Allocation[]): Map<string, Allocation> {
  const newest = new Map<string, Allocation>();
  if (!keepsFiles(job, group) || (job.Type !== JobType.service && job.Type !== JobType.system)) return newest;
  for (const alloc of allocs) {
    if (alloc.Job.CreateIndex !== job.CreateIndex || isServiceCanary(alloc) || hasGivenWay(alloc)) continue;
    const key = job.Type === JobType.system ? alloc.NodeID : alloc.Name;
    if (alloc.CreateIndex > (newest.get(key)?.CreateIndex ?? 0)) newest.set(key, alloc);
  }
  return new Map([...newest].filter(([, alloc]) => terminalStatus(alloc)));
}

/** Whether another allocation of the copy has outlived this one. After a reconnect that can be an older one. */
function hasGivenWay(alloc: Allocation): boolean {
  if (!serverTerminal(alloc) || alloc.DesiredDescription === StopReason.notNeeded) return false;
  return Boolean(alloc.NextAllocation) || alloc.DesiredDescription === StopReason.reconnected;
}
