import { countBehindCanaries, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  findGroup,
  isCanary,
  type Job,
  JobType,
  lacksReplacement,
  nameIndex,
  runsOnEveryNode,
  serverTerminal,
  type TaskGroup,
} from "@steppe/structs";

import { wasStoppedOnClient } from "./disconnection.js";
import { wasStoppedSince } from "./job-versions.js";
import { StopReason } from "./stop-reasons.js";

/**
 * The last allocation of each copy that was drained, lost or preempted, and still has no replacement. Such a row is the
 * record of its copy: the replacement takes its name, disk, version and reschedule attempts from it, however late that
 * is placed. So the garbage collector keeps it. `allocs` are all allocations of the group.
 */
export function displacedCopies(
  view: ReadView,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
): Allocation[] {
  const slots = { Count: countBehindCanaries(view, job, group) };
  const candidates = allocs.filter((alloc) => isDisplaced(alloc) && belongsTo(alloc, job) && hasSlot(alloc, slots));
  if (candidates.length === 0) return candidates;
  const copyOf = (alloc: Allocation): string => (runsOnEveryNode(job) ? alloc.NodeID : alloc.Name);
  const newest = new Map(candidates.map((alloc) => [copyOf(alloc), alloc]));
  for (const alloc of allocs) {
    const known = newest.get(copyOf(alloc));
    if (!known || alloc.CreateIndex <= known.CreateIndex || isServiceCanary(alloc)) continue;
    const wasOutlived = alloc.PreviousAllocation === known.ID && !known.NextAllocation;
    if (!wasOutlived) newest.set(copyOf(alloc), alloc);
  }
  const stoppedSince = wasStoppedSince(view, job);
  return candidates.filter((alloc) => newest.get(copyOf(alloc)) === alloc && !stoppedSince(alloc.Job));
}

/**
 * Whether the group's count still includes the copy. An index beyond the count of the allocation's own version belongs
 * to a copy that was kept when the count fell.
 */
export function hasSlot(alloc: Allocation, group: Pick<TaskGroup, "Count">): boolean {
  const index = Math.max(nameIndex(alloc), 0);
  const ownCount = findGroup(alloc.Job, alloc.TaskGroup)?.Count ?? 0;
  return index < group.Count || (index >= ownCount && group.Count >= ownCount);
}

function isDisplaced(alloc: Allocation): boolean {
  if (!serverTerminal(alloc)) return hasEndedUnasked(alloc) && !isCanary(alloc);
  if (!(lacksReplacement(alloc) || wasReplacementRejected(alloc)) || isServiceCanary(alloc)) return false;
  return alloc.DesiredDescription !== StopReason.notNeeded && alloc.DesiredDescription !== StopReason.reconnected;
}

/** A plan is applied node by node, so it can stop an allocation although the node of its replacement was taken. */
const wasReplacementRejected = ({ DesiredDescription: reason, NextAllocation }: Allocation): boolean =>
  !NextAllocation && (reason === StopReason.updating || reason === StopReason.rescheduled);

/** The servers can want an allocation that its node has stopped: since a restored snapshot, or while cut off. */
const hasEndedUnasked = (alloc: Allocation): boolean =>
  alloc.ClientStatus === AllocClientStatus.complete &&
  !alloc.NextAllocation &&
  (alloc.Job.Type === JobType.service || wasStoppedOnClient(alloc));

/** A new version of batch work begins afresh. */
function belongsTo({ Job: own }: Allocation, job: Job): boolean {
  const isBatch = job.Type === JobType.batch || job.Type === JobType.sysbatch;
  return own.CreateIndex === job.CreateIndex && (!isBatch || own.Version === job.Version);
}

/** The canary of a service runs beside the copy whose name it has. That of a system job is the copy of its node. */
export const isServiceCanary = (alloc: Allocation): boolean => !runsOnEveryNode(alloc.Job) && isCanary(alloc);
