import { type Random, timestampNs } from "@steppe/shared";
import { formatTimestamp } from "@steppe/state";
import {
  type Allocation,
  type AllocMetric,
  type AwaitedJob,
  type Evaluation,
  EvalStatus,
  EvalTrigger,
} from "@steppe/structs";
import { type IdAndTime, newEvaluation, nextEvaluation } from "./new-evaluation.js";

/** The reasons why an evaluation is blocked, stored on its row. */
export interface BlockedInfo {
  readonly failed: Record<string, AllocMetric>;
  readonly classEligibility: Record<string, boolean>;
  readonly escapedComputedClass: boolean;
  readonly awaitedJobs: readonly AwaitedJob[];
  /** The name of the quota that rejected a placement; "" if none did. */
  readonly quotaReached: string;
}

/** Creates the evaluation that waits for capacity and then places the allocations that `previous` could not place. */
export function blockedEvaluation(
  previous: Evaluation,
  info: BlockedInfo,
  snapshotIndex: number,
  nowMs: number,
  random: Random,
): Evaluation {
  return nextEvaluation(previous, EvalTrigger.queuedAllocs, newIdAndTime(nowMs, random), {
    Status: EvalStatus.blocked,
    StatusDescription: "created to place remaining allocations",
    ...blockedFields(info),
    SnapshotIndex: snapshotIndex,
  });
}

export function blockedFields(info: BlockedInfo): Partial<Evaluation> {
  return {
    ...(Object.keys(info.failed).length > 0 ? { FailedTGAllocs: info.failed } : {}),
    ...(info.quotaReached === "" ? {} : { QuotaLimitReached: info.quotaReached }),
    ...(info.awaitedJobs.length > 0 ? { AwaitedJobs: [...info.awaitedJobs] } : {}),
    ...(Object.keys(info.classEligibility).length > 0 ? { ClassEligibility: info.classEligibility } : {}),
    ...(info.escapedComputedClass ? { EscapedComputedClass: true } : {}),
  };
}

const DELAY_DESCRIPTIONS: Readonly<Record<string, string>> = {
  [EvalTrigger.maxDisconnectTimeout]: "created for delayed disconnect timeout",
  [EvalTrigger.imagePullRetry]: "created to pull the images of the new version again",
  [EvalTrigger.stopOrder]: "created to stop the groups that others depend on",
};

/** Creates a follow-up evaluation that runs at `atMs`. */
export function delayedEvaluation(
  previous: Evaluation,
  atMs: number,
  trigger: string,
  nowMs: number,
  random: Random,
): Evaluation {
  return nextEvaluation(previous, trigger, newIdAndTime(nowMs, random), {
    StatusDescription: DELAY_DESCRIPTIONS[trigger] ?? "created for delayed rescheduling",
    WaitUntil: formatTimestamp(atMs),
  });
}

/** Creates the evaluation that replaces a preempted allocation. */
export function preemptionEvaluation(
  { Namespace, JobID, Job: { Priority, Type } }: Allocation,
  nowMs: number,
  random: Random,
): Evaluation {
  return newEvaluation({ Namespace, JobID, Priority, Type }, EvalTrigger.preemption, newIdAndTime(nowMs, random));
}

export const newIdAndTime = (nowMs: number, random: Random): IdAndTime => ({
  id: random.uuid(),
  timeNs: timestampNs(nowMs),
});
