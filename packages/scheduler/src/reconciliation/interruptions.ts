import { AllocClientStatus, type Allocation, EvalTrigger, serverTerminal, type TaskGroup } from "@steppe/structs";
import type { EvaluationRun } from "../evaluation-run.js";
import { isDownFor } from "./disconnection.js";
import { StopReason } from "./stop-reasons.js";
import { hasAttemptsLeft } from "./reschedule.js";

/**
 * Stops the batch allocations that get no replacement, and returns those that keep their slot. Only an operator's
 * `job run` or `job eval` frees a slot, and only if the group's `reschedule` block allows a further attempt.
 */
export function applyInterruptions(
  run: EvaluationRun,
  group: TaskGroup,
  interrupted: readonly Allocation[],
): Allocation[] {
  const byOperator = run.evaluation.TriggeredBy === EvalTrigger.jobRegister;
  return interrupted.filter((alloc) => {
    const stopped = serverTerminal(alloc);
    const resumes = stopped && byOperator && hasAttemptsLeft(alloc, group.ReschedulePolicy, run.context.nowMs);
    const isLost = isDownFor(run.view.get("nodes", alloc.NodeID), alloc);
    if (!stopped)
      run.stopAbsent({
        alloc,
        reason: StopReason.interrupted,
        ...(isLost && { clientStatus: AllocClientStatus.lost }),
      });
    // The decision is stored, because later evaluations have other triggers, and attempts expire.
    if (alloc.DesiredTransition && (resumes || !stopped))
      run.builder.change(alloc, {
        DesiredTransition: { ...alloc.DesiredTransition, MigrateDisablePlacement: !resumes },
      });
    return !resumes;
  });
}
