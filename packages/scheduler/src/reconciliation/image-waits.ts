// A wait for images outside a deployment has no row of its own, so the scheduler's last run of the job is its record.
// Nothing can fail there either: the job stays at its new version, and the pulls are repeated until one succeeds.
import { NS_PER_MS, parseTimestampMs, timestampNs } from "@steppe/shared";
import { jobKeyOf } from "@steppe/state";
import { type AwaitedImages, EvalStatus, EvalTrigger, JobType } from "@steppe/structs";

import type { AwaitedPull } from "../context.js";
import type { EvaluationRun } from "../evaluation-run.js";
import { isOfVersion } from "./classification.js";
import { evaluateAt } from "./follow-ups.js";
import { mayAwaitImages } from "./recorded-image-waits.js";

const RETRY_MS = { least: 30_000, most: 300_000 };

/** The record of this run's waits. It also plans their retry, or cancels that if none is left. */
export function recordImageWaits(run: EvaluationRun): AwaitedImages[] | undefined {
  const { job, allocs } = run;
  if (allocs.length === 0 || (job && !mayAwaitImages(job))) return undefined;
  const outside = run.awaitedPulls.filter(({ deploymentID }) => deploymentID === "");
  const byGroup = Map.groupBy(outside, ({ group }) => group);
  const waits = (job?.TaskGroups ?? []).flatMap(({ Name }) => {
    const [pulls, earlier] = [byGroup.get(Name), run.recordedImageWait(Name)];
    if (pulls) return waitOf(run, Name, pulls, earlier);
    // No pull is awaited while the old copies are away, or return in their own version.
    return earlier && run.groupsWithoutImages.has(Name) && !placesVersion(run, Name) ? earlier : [];
  });
  planRetry(run, waits);
  return waits.length > 0 ? waits : undefined;
}

function waitOf(
  { job, context }: EvaluationRun,
  TaskGroup: string,
  pulls: readonly AwaitedPull[],
  earlier: AwaitedImages | undefined,
): AwaitedImages {
  const isSystem = job?.Type === JobType.system;
  const hopeless = pulls.find(({ isHopeless }) => isHopeless);
  const retried = pulls.find(({ nodeID }) => !isSystem || nodeID === earlier?.NodeID);
  return {
    TaskGroup,
    NodeID: isSystem ? ((hopeless ?? retried ?? pulls[0])?.nodeID ?? "") : "",
    IsPulling: pulls.some(({ isHopeless }) => !isHopeless),
    Failure: hopeless?.failure ?? (retried && earlier?.Failure) ?? "",
    CreateTime: earlier?.CreateTime ?? timestampNs(context.nowMs),
  };
}

const placesVersion = ({ builder, job }: EvaluationRun, groupName: string): boolean =>
  [...builder.plan.placed.values()].flat().some((one) => one.TaskGroup === groupName && job && isOfVersion(one, job));

/**
 * The timer runs during a pull too. A leader of an older release knows nothing of the wait, and would otherwise never
 * evaluate the job.
 */
function planRetry(run: EvaluationRun, waits: readonly AwaitedImages[]): void {
  const { view, evaluation, context, created } = run;
  const timers = view
    .byIndex("evaluations", "byJob", jobKeyOf(evaluation))
    .filter(({ TriggeredBy, Status }) => TriggeredBy === EvalTrigger.imagePullRetry && Status === EvalStatus.pending)
    .filter(({ ID, WaitUntil = "" }) => ID !== evaluation.ID && (parseTimestampMs(WaitUntil) ?? 0) > context.nowMs);
  if (waits.length === 0) {
    const [StatusDescription, ModifyTime] = ["canceled because no copy waits for images", timestampNs(context.nowMs)];
    for (const timer of timers) created.push({ ...timer, Status: EvalStatus.canceled, StatusDescription, ModifyTime });
  } else if (timers.length === 0) {
    const waitedMs = context.nowMs - waits.reduce((last, { CreateTime }) => Math.max(last, CreateTime), 0) / NS_PER_MS;
    const delayMs = Math.min(Math.max(waitedMs, RETRY_MS.least), RETRY_MS.most);
    evaluateAt(run, Math.ceil(context.nowMs + delayMs), EvalTrigger.imagePullRetry);
  }
}
