import { isNoRoom, isRecoverable } from "@steppe/drivers";
import { type Clock, formatDuration, NS_PER_MS, type Random } from "@steppe/shared";
import { type Allocation, findGroup, JobType, type RestartPolicy, type Task } from "@steppe/structs";

import type { StoredTask } from "../state/state-store.js";
import { deadlineIn, remainingMs } from "../tasks/deadline.js";
import { REASON_WITHIN_POLICY } from "../tasks/task-events.js";

/** What to do after a task has exited. `done` is a success without a restart. */
export type RestartDecision =
  { kind: "done" } | { kind: "restart"; delayMs: number; reason: string } | { kind: "fail"; reason: string };

/** The task has either exited or failed to start. */
export type TaskOutcome = { success: boolean } | { startFailed: true; recoverable: boolean };

/** Without room for its image, an allocation that would be replaced fails at once: another node may have room. */
export function failedStart(error: unknown, { Job, TaskGroup }: Pick<Allocation, "Job" | "TaskGroup">): TaskOutcome {
  const { Unlimited = false, Attempts = 0 } = findGroup(Job, TaskGroup)?.ReschedulePolicy ?? {};
  const isReplaced = (Job.Type === JobType.service || Job.Type === JobType.batch) && (Unlimited || Attempts > 0);
  return { startFailed: true, recoverable: isNoRoom(error) ? !isReplaced : isRecoverable(error) };
}

/** The options of a `RestartTracker` that follow from the job. */
export function restartRules({ task, allocation }: { task: Task; allocation: Allocation }): {
  policy: RestartPolicy;
  jobType: string;
  ephemeral: boolean;
  sidecar: boolean;
} {
  const lifecycle = task.Lifecycle;
  return {
    policy: task.RestartPolicy,
    jobType: allocation.Job.Type,
    // A poststop task always runs once, even as a sidecar, which would otherwise be restarted forever.
    ephemeral: lifecycle !== null && (!lifecycle.Sidecar || lifecycle.Hook === "poststop"),
    sidecar: lifecycle?.Sidecar === true,
  };
}

/** The maximum jitter as a fraction of the delay, so that tasks that failed together do not restart together. */
const JITTER = 0.25;

/** Counts a task's restarts against its restart policy. Restarts that users request do not count. */
export class RestartTracker {
  #policy: RestartPolicy;
  readonly restartsOnSuccess: boolean;
  readonly #clock: Clock;
  readonly #random: Random;
  /** Stored with the task, so that a restart of the agent grants no new attempts. */
  attempts: StoredTask["attempts"];

  /**
   * `ephemeral`: a prestart, poststart or poststop task that is to run once, whatever the type of its job. `sidecar`: a
   * task that is to run as long as the main tasks, also in a batch job.
   */
  constructor(options: {
    policy: RestartPolicy;
    jobType: string;
    ephemeral: boolean;
    sidecar: boolean;
    clock: Clock;
    random: Random;
    attempts?: StoredTask["attempts"];
  }) {
    this.attempts = options.attempts;
    this.#policy = options.policy;
    this.#clock = options.clock;
    this.#random = options.random;
    const batch = options.jobType === JobType.batch || options.jobType === JobType.sysbatch;
    this.restartsOnSuccess = (!batch || options.sidecar) && !options.ephemeral;
  }

  setPolicy(policy: RestartPolicy): void {
    this.#policy = policy;
  }

  next(outcome: TaskOutcome): RestartDecision {
    const { Attempts: attempts, Interval: intervalNs, Mode: mode } = this.#policy;
    if ("success" in outcome && outcome.success && !this.restartsOnSuccess) return { kind: "done" };
    if ("startFailed" in outcome && !outcome.recoverable) return { kind: "fail", reason: "Error was unrecoverable" };
    if (attempts === 0 && mode !== "delay") return { kind: "fail", reason: "Policy allows no restarts" };
    const { count, until } =
      this.attempts && remainingMs(this.#clock, this.attempts.until) > 0
        ? this.attempts
        : { count: 0, until: deadlineIn(this.#clock, intervalNs / NS_PER_MS) };
    this.attempts = { count: count + 1, until };
    if (count < attempts) return { kind: "restart", delayMs: this.#delayMs(), reason: REASON_WITHIN_POLICY };
    const exceeded = `Exceeded allowed attempts ${attempts} in interval ${formatDuration(intervalNs)}`;
    if (mode === "fail") return { kind: "fail", reason: `${exceeded} and mode is "fail"` };
    return {
      kind: "restart",
      delayMs: remainingMs(this.#clock, until) + this.#delayMs(),
      reason: `${exceeded}, applying a delay`,
    };
  }

  #delayMs(): number {
    return (this.#policy.Delay / NS_PER_MS) * (1 + JITTER * this.#random.next());
  }
}
