// How often and how soon work that has failed is tried again, by "When a task fails" in docs/running-jobs/jobs.md.
import { wasStoppedOnClient } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import type { Allocation, ReschedulePolicy } from "@steppe/structs";

import type { Problem } from "../model/observations.js";
import type { Application } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import { describe, isLive } from "./committed-state.js";
import { type ChangeOf, durationMs, type Entry, groupOf, runTimeMs, siblingsOf } from "./entry.js";

const RESTART = "a task restarts as its job says";
const RESCHEDULE = "a copy is rescheduled as its job says";
/** By how much a time of the servers may differ from that of the manual. */
export const TOLERANCE_MS = 1200;

/** The start of a task that has crashed before. */
export function wrongRestart(application: Application, machine: Machine, alloc: Allocation): Problem | undefined {
  const { name, task, allocationId, startedMs, jobID: job } = application;
  const policy = groupOf(alloc)?.Tasks.find(({ Name }) => Name === task)?.RestartPolicy;
  const earlier = machine.applications.filter(
    (one) => one.allocationId === allocationId && one.task === task && machine.hasRecordOf(one),
  );
  const crashes = earlier.filter(({ hasCrashed, isStopping }) => hasCrashed && !isStopping);
  const last = crashes.at(-1);
  // A new value of a template restarts the task at once, and uses no attempt.
  if (!policy || !last || last !== earlier.at(-1) || alloc.DesiredTransition?.RestartGranted) return undefined;
  const isInFirstInterval = startedMs - runTimeMs(alloc.CreateTime) < durationMs(policy.Interval);
  if (crashes.length > policy.Attempts && isInFirstInterval)
    return { rule: RESTART, text: `${name} starts after ${crashes.length} crashes`, job };
  const waitedMs = startedMs - (last.endedMs ?? 0);
  if (waitedMs >= durationMs(policy.Delay)) return undefined;
  return { rule: RESTART, text: `${name} starts ${waitedMs.toFixed(0)} ms after its crash`, job };
}

/** The reschedules that have led to an allocation of the same version. */
interface Series {
  readonly attempts: number;
  /** How many of them have followed each other too fast for the delay to start again. */
  readonly quickAttempts: number;
}

const FIRST: Series = { attempts: 0, quickAttempts: 0 };

export class RetryPromises {
  readonly #series = new Map<string, Series>();
  /** When the servers have learned of each failure. */
  readonly #failedMs = new Map<string, number>();

  onAllocation(entry: Entry, { before, after }: ChangeOf<"allocations">): Problem | undefined {
    if (!after) return undefined;
    if (!before) return this.#onPlacement(entry, after);
    if (after.ClientStatus === "complete" && before.ClientStatus !== "complete") return falseSuccess(entry, after);
    if (after.ClientStatus !== "failed") return undefined;
    if (before.ClientStatus === "failed") return lateFollowUp(entry, after);
    this.#failedMs.set(after.ID, entry.state.nowMs);
    return earlyFailure(entry, after);
  }

  #onPlacement(entry: Entry, alloc: Allocation): Problem | undefined {
    const previous = entry.before.get("allocations", alloc.PreviousAllocation ?? "");
    const policy = groupOf(alloc)?.ReschedulePolicy;
    if (!previous || !policy || previous.Job.JobModifyIndex !== alloc.Job.JobModifyIndex) return undefined;
    const { ForceReschedule, Migrate } = previous.DesiredTransition ?? {};
    if (previous.ClientStatus !== "failed" || previous.DesiredStatus !== "run" || ForceReschedule || Migrate)
      return undefined;
    // The leader may have replaced it for another reason, before it heard of the failure.
    const failedMs = this.#failedMs.get(previous.ID) ?? Infinity;
    if (failedMs > runTimeMs(alloc.CreateTime) - 1 || !entry.known.isCurrent(previous)) return undefined;
    const series = this.#series.get(previous.ID) ?? FIRST;
    const isQuick = failedMs - runTimeMs(previous.CreateTime) < durationMs(policy.Delay) - TOLERANCE_MS;
    const quickAttempts = isQuick ? series.quickAttempts : 0;
    this.#series.set(alloc.ID, { attempts: series.attempts + 1, quickAttempts: quickAttempts + 1 });
    const broken = (text: string): Problem => ({
      rule: RESCHEDULE,
      text: `${describe(alloc)} replaces ${describe(previous)} ${text}`,
      job: alloc.JobID,
    });
    if (!policy.Unlimited && series.attempts >= policy.Attempts) return broken(`after ${series.attempts} reschedules`);
    if (isAbandoned(entry, previous)) return broken("of a failed deployment");
    const waitedMs = entry.state.nowMs - (entry.nodes.startsOf(previous.ID).at(-1)?.endedMs ?? -Infinity);
    const dueMs = delayMs(policy, quickAttempts);
    return waitedMs < dueMs - TOLERANCE_MS ? broken(`after ${waitedMs.toFixed(0)} of ${dueMs} ms`) : undefined;
  }
}

const fibonacci = (n: number): number => (n < 2 ? 1 : fibonacci(n - 1) + fibonacci(n - 2));

function delayMs({ Delay, DelayFunction, MaxDelay }: ReschedulePolicy, earlierAttempts: number): number {
  if (DelayFunction === "constant") return durationMs(Delay);
  const factor = DelayFunction === "exponential" ? 2 ** earlierAttempts : fibonacci(earlierAttempts);
  return durationMs(Math.min(Delay * factor, MaxDelay));
}

/** Whether a deployment that has failed has started the allocation, and never found it healthy. */
function isAbandoned({ view, known }: Entry, alloc: Allocation): boolean {
  const deployment = view.get("deployments", alloc.DeploymentID ?? "");
  return (
    deployment?.Status === "failed" &&
    known.has("deployments", deployment.ID) &&
    deployment.JobVersion === alloc.Job.Version &&
    deployment.CreateIndex <= alloc.CreateIndex &&
    alloc.DeploymentStatus?.Healthy !== true
  );
}

/**
 * An allocation that was stopped is `complete` too, and a restore can take back its stop. One that its node has stopped
 * for `stop_on_client_after` runs again, unless its tasks look as if they had succeeded.
 */
function falseSuccess({ nodes, model }: Entry, alloc: Allocation): Problem | undefined {
  if (model.hasHappened("restore", "", 0) || wasStoppedOnClient(alloc)) return undefined;
  const last = alloc.DesiredStatus === "run" ? nodes.startsOf(alloc.ID).at(-1) : undefined;
  if (last?.isInterrupted)
    return { rule: "interrupted work runs again", text: `${describe(alloc)} is complete`, job: alloc.JobID };
  return last?.hasCrashed
    ? { rule: RESTART, text: `${describe(alloc)} is complete after a crash`, job: alloc.JobID }
    : undefined;
}

/** A template that cannot be rendered fails a task in other ways. */
function earlyFailure({ nodes }: Entry, alloc: Allocation): Problem | undefined {
  const [task] = groupOf(alloc)?.Tasks ?? [];
  const starts = nodes.startsOf(alloc.ID);
  const events = alloc.TaskStates?.[task?.Name ?? ""]?.Events;
  const hasGivenUp = events?.some(({ Type }) => Type === "Not Restarting");
  if (!hasGivenUp || task?.Templates?.length || !starts.at(-1)?.hasCrashed) return undefined;
  // A failed pull uses an attempt too.
  const failedPulls = (events ?? []).filter(({ DriverError }) => DriverError?.startsWith("Failed to pull")).length;
  if (task?.RestartPolicy?.Mode === "fail" && starts.length + failedPulls > task.RestartPolicy.Attempts)
    return undefined;
  return { rule: RESTART, text: `${describe(alloc)} has failed after ${starts.length} starts`, job: alloc.JobID };
}

/**
 * An allocation that has filled its node's disk waits longer. One that is replaced waits for nothing, although it can
 * still name the timer of an outage that it has been through.
 */
function lateFollowUp({ view, state, model }: Entry, alloc: Allocation): Problem | undefined {
  if (alloc.NextAllocation) return undefined;
  const waitUntil = view.get("evaluations", alloc.FollowupEvalID ?? "")?.WaitUntil;
  const policy = groupOf(alloc)?.ReschedulePolicy;
  if (!waitUntil || !policy || model.hasHappened("eviction", alloc.JobID, 0)) return undefined;
  const waitMs = runTimeMs(waitUntil) - state.nowMs;
  const longestMs = durationMs(policy.DelayFunction === "constant" ? policy.Delay : policy.MaxDelay);
  if (waitMs <= longestMs + TOLERANCE_MS) return undefined;
  return { rule: RESCHEDULE, text: `${describe(alloc)} must wait for ${waitMs.toFixed(0)} ms`, job: alloc.JobID };
}

/** Batch work that was lost, or has failed with attempts left, and that neither runs again nor waits for room. */
export function* unrepeatedWork(view: ReadView): Generator<Problem> {
  for (const alloc of view.scan("allocations")) {
    const { ClientStatus, DesiredStatus, Name, Job } = alloc;
    if (Job.Type !== "batch" || (ClientStatus !== "failed" && ClientStatus !== "lost")) continue;
    const key = jobKey(alloc.Namespace, alloc.JobID);
    const job = view.get("jobs", key);
    if (job?.Stop !== false || job.JobModifyIndex !== Job.JobModifyIndex || alloc.DesiredTransition?.Migrate) continue;
    const others = siblingsOf(view, alloc).filter((one) => one.Name === Name);
    const isSuperseded = (one: Allocation): boolean =>
      one.CreateIndex > alloc.CreateIndex ||
      (one.Job.JobModifyIndex === Job.JobModifyIndex && (isLive(one) || one.ClientStatus === "complete"));
    if (others.some(isSuperseded)) continue;
    const policy = groupOf(alloc)?.ReschedulePolicy;
    const hasAttempts = DesiredStatus === "run" && (policy?.Unlimited || others.length < (policy?.Attempts ?? 0));
    const lacksRoom = view.byIndex("evaluations", "byJob", key).some(({ Status }) => Status === "blocked");
    if ((ClientStatus === "lost" || hasAttempts) && !lacksRoom)
      yield { rule: RESCHEDULE, text: `${describe(alloc)} is ${ClientStatus}, and has no replacement`, job: job.ID };
  }
}
