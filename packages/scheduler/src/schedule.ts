import type { ReadView } from "@steppe/state";
import { type Evaluation, JobType } from "@steppe/structs";
import type { SchedulerContext, SchedulerResult } from "./context.js";
import { EvaluationRun } from "./evaluation-run.js";
import { cancelOutageTimers } from "./reconciliation/follow-ups.js";
import { recordImageWaits } from "./reconciliation/image-waits.js";
import { markUnreportedStops } from "./reconciliation/unreported-stops.js";
import { scheduleService } from "./service.js";
import { scheduleSystem } from "./system.js";

/**
 * Compares a job's desired state with its allocations, and plans the difference. Pure: the same view, evaluation and
 * context give the same result. The generator yields often enough (well under 10 ms apart) for the caller to return to
 * the event loop; the view must not change meanwhile, so pass a snapshot.
 */
export function* schedule(
  view: ReadView,
  evaluation: Evaluation,
  context: SchedulerContext,
): Generator<void, SchedulerResult> {
  return yield* scheduleRun(new EvaluationRun(view, evaluation, context));
}

/** Like `schedule`, for callers that inspect the run afterwards. */
export function* scheduleRun(run: EvaluationRun): Generator<void, SchedulerResult> {
  cancelOutageTimers(run);
  markUnreportedStops(run);
  const type = run.job?.Type ?? run.evaluation.Type;
  yield* type === JobType.system || type === JobType.sysbatch ? scheduleSystem(run) : scheduleService(run);
  return run.finish(recordImageWaits(run));
}
