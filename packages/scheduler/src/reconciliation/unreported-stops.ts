// Allocations that were told to stop, and whose nodes have not reported their exit.
import {
  type Allocation,
  AllocClientStatus,
  disconnectPolicy,
  EvalTrigger,
  isCanary,
  isStopping,
  isUnreachableNode,
  type Job,
  keepsDisk,
  type TaskGroup,
} from "@steppe/structs";

import type { EvaluationRun } from "../evaluation-run.js";
import { outageStartMs } from "../outages.js";
import { isDownFor, lostAtMs, mustRunAlone, stopsOnClient } from "./disconnection.js";
import { FollowUps } from "./follow-ups.js";

/** Marks those on unreachable nodes as lost, after the time in their `disconnect` block. */
export function markUnreportedStops(run: EvaluationRun): void {
  const [followUps, { nowMs }] = [new FollowUps(run), run.context];
  for (const alloc of run.allocs.filter(isStopping)) {
    const node = run.view.get("nodes", alloc.NodeID);
    if (node && !isUnreachableNode(node)) continue;
    const { stopAfterMs = 0 } = disconnectPolicy(alloc);
    const stoppedMs = node && stopsOnClient(alloc) ? Math.ceil(outageStartMs(node) + stopAfterMs) : 0;
    const lostMs = isDownFor(node, alloc) ? 0 : Math.floor(lostAtMs(alloc, nowMs));
    if (stoppedMs > nowMs) followUps.request(alloc, stoppedMs, EvalTrigger.allocReschedule);
    else if (lostMs <= nowMs) run.builder.markLost(alloc);
    else {
      if (alloc.ClientStatus !== AllocClientStatus.unknown) run.builder.markUnknown(alloc);
      if (lostMs < Infinity) followUps.request(alloc, lostMs, EvalTrigger.maxDisconnectTimeout);
    }
  }
  followUps.create();
}

/**
 * By name: the oldest of them that must run alone. A copy that is wanted again follows it, and so waits for it.
 * A successor would also take a sticky disk, which must not be that of a canary or a purged job.
 */
export function stoppingCopies(job: Job, group: TaskGroup, allocs: readonly Allocation[]): Map<string, Allocation> {
  const stopping = allocs
    .filter((alloc) => isStopping(alloc) && mustRunAlone(alloc))
    .filter((alloc) => !keepsDisk(group) || (alloc.Job.CreateIndex === job.CreateIndex && !isCanary(alloc)));
  return new Map(stopping.sort((a, b) => b.CreateIndex - a.CreateIndex).map((alloc) => [alloc.Name, alloc]));
}

/** For `job why`. */
export function unreportedStopNotes({ allocs, view }: EvaluationRun): string[] {
  return allocs.flatMap((alloc) => {
    const node = isStopping(alloc) && alloc.NextAllocation && mustRunAlone(alloc) && view.get("nodes", alloc.NodeID);
    if (!node || !isUnreachableNode(node)) return [];
    return (
      `${alloc.Name} may still run on a node that is ${node.Status}, so its disconnect block holds back the next copy. ` +
      `If that machine is off: steppe operator api -X PUT /v1/node/${node.ID}/purge`
    );
  });
}
