import { AllocClientStatus, clientTerminal, EvalTrigger, isUnreachableNode, serverTerminal } from "@steppe/structs";

import type { EvaluationRun } from "../evaluation-run.js";
import { disconnectPolicy, isDownFor, stopsOnClient } from "./disconnection.js";
import { FollowUps } from "./follow-ups.js";

/** Marks the allocations that were told to stop as lost or unknown, if their node cannot report their exit. */
export function markUnreportedStops(run: EvaluationRun): void {
  const followUps = new FollowUps(run);
  for (const alloc of run.allocs) {
    if (!serverTerminal(alloc) || clientTerminal(alloc)) continue;
    const node = run.view.get("nodes", alloc.NodeID);
    if (node && !isUnreachableNode(node)) continue;
    const { stopAfterMs = 0 } = disconnectPolicy(alloc);
    const stoppedMs = node && stopsOnClient(alloc) ? Math.ceil(node.StatusUpdatedAt * 1000 + stopAfterMs) : 0;
    if (stoppedMs > run.context.nowMs) followUps.request(alloc, stoppedMs, EvalTrigger.allocReschedule);
    else if (isDownFor(node, alloc)) run.builder.markLost(alloc);
    else if (alloc.ClientStatus !== AllocClientStatus.unknown) run.builder.markUnknown(alloc);
  }
  followUps.create();
}
