import { BACKGROUND, type Clock, formatDuration, NS_PER_MS, type Timer } from "@steppe/shared";
import {
  type Allocation,
  JobType,
  type MigrateStrategy,
  type Task,
  type TaskGroup,
  type TaskState,
  TaskStateName,
  usesStagger,
} from "@steppe/structs";

import { type ConfirmRunning, HealthProof } from "./health-proof.js";

/** The rules for an allocation's deployment health. Times are in milliseconds. */
export interface HealthRules {
  minHealthyMs: number;
  deadlineMs: number;
  /** Whether service checks must pass too. */
  checks: boolean;
}

export interface HealthVerdict {
  healthy: boolean;
  /** Why it is unhealthy, shown as a task event. */
  reason: string;
}

/**
 * The health rules of an allocation, or undefined if its health is not tracked: only service jobs are deployed and
 * migrated, and with `health_check = "manual"` the operator decides.
 */
export function healthRules(allocation: Allocation, group: TaskGroup): HealthRules | undefined {
  const deploying = (allocation.DeploymentID ?? "") !== "";
  if (!deploying && allocation.Job.Type !== JobType.service) return undefined;
  const strategy = deploying ? group.Update : group.Migrate;
  if (!strategy || strategy.HealthCheck === "manual") return undefined;
  const { Update: update } = group;
  const staggers = update && usesStagger(allocation.Job.Type, update);
  return rulesOf(staggers ? { ...strategy, MinHealthyTime: update.Stagger } : strategy);
}

/** The health rules of an `update` or `migrate` block. */
export function rulesOf(strategy: MigrateStrategy): HealthRules {
  return {
    minHealthyMs: strategy.MinHealthyTime / NS_PER_MS,
    deadlineMs: strategy.HealthyDeadline / NS_PER_MS,
    checks: strategy.HealthCheck !== "task_states",
  };
}

export const isLongRunning = (task: Task | undefined): boolean => !task?.Lifecycle?.Hook || task.Lifecycle.Sidecar;

/**
 * Identifies the present starts of the long-running tasks. Undefined unless all of them run, and the prestart tasks
 * have ended.
 */
export function startsOfRunningTasks(
  tasks: readonly Task[],
  states: ReadonlyMap<string, TaskState>,
): string | undefined {
  const starts: string[] = [];
  for (const task of tasks) {
    const state = states.get(task.Name);
    const hook = task.Lifecycle?.Hook;
    if (!state || hook === "poststop") continue;
    if (isLongRunning(task)) {
      if (state.State !== TaskStateName.running) return undefined;
      starts.push(state.StartedAt ?? "");
    } else if (hook === "prestart" && state.State !== TaskStateName.dead) return undefined;
  }
  return `${starts.join()};`;
}

/**
 * Watches an allocation until it has been healthy for `min_healthy_time`, or has failed. Healthy means that all
 * long-running tasks run without a restart, the prestart tasks have succeeded, and the service checks pass. The verdict
 * is given once.
 */
export class AllocationHealth {
  readonly #rules: HealthRules;
  readonly #tasks: readonly Task[];
  readonly #clock: Clock;
  readonly #onVerdict: (verdict: HealthVerdict) => void;
  readonly #checksHealthy: () => boolean;
  readonly #proof: HealthProof;
  /** What is unhealthy at the moment. It becomes the reason if the deadline passes. */
  #missing = "tasks";
  #deadline: Timer;
  #done = false;

  constructor(options: {
    rules: HealthRules;
    tasks: readonly Task[];
    clock: Clock;
    /** Whether all relevant service checks pass. */
    checksHealthy: () => boolean;
    onVerdict: (verdict: HealthVerdict) => void;
    confirmRunning?: ConfirmRunning;
    /** The time that does not count towards the deadline: the servers' outages, and the wait for predecessors. */
    outageMs?: () => number;
  }) {
    this.#rules = options.rules;
    this.#tasks = options.tasks;
    this.#clock = options.clock;
    const { confirmRunning = () => [], outageMs = () => 0 } = options;
    this.#proof = new HealthProof(options.clock, confirmRunning, () => this.#finish({ healthy: true, reason: "" }));
    this.#onVerdict = options.onVerdict;
    this.#checksHealthy = options.rules.checks ? options.checksHealthy : () => true;
    const { minHealthyMs, deadlineMs } = options.rules;
    const taskReason =
      `Task not running for min_healthy_time of ${formatDuration(minHealthyMs * NS_PER_MS)}` +
      ` by healthy_deadline of ${formatDuration(deadlineMs * NS_PER_MS)}`;
    const deadline = formatDuration(deadlineMs * NS_PER_MS);
    const checkReason = `Services not healthy by healthy_deadline of ${deadline}`;
    const wait = (delayMs: number): Timer => {
      const outageBeforeMs = outageMs();
      const onDue = (): void => {
        const lostMs = Math.min(outageMs() - outageBeforeMs, deadlineMs);
        if (lostMs >= 1) this.#deadline = wait(lostMs);
        else this.#finish({ healthy: false, reason: this.#missing === "checks" ? checkReason : taskReason });
      };
      return this.#clock.after(delayMs, onDue, BACKGROUND);
    };
    this.#deadline = wait(deadlineMs);
  }

  /** Call this after every change of a task's state or of a check. */
  observe(states: ReadonlyMap<string, TaskState>): void {
    if (this.#done) return;
    for (const task of this.#tasks) {
      const state = states.get(task.Name);
      if (!state || task.Lifecycle?.Hook === "poststop") continue;
      if (state.Failed) return this.#finish({ healthy: false, reason: "Unhealthy because of failed task" });
      if (isLongRunning(task) && state.State === TaskStateName.dead) {
        return this.#finish({ healthy: false, reason: "Unhealthy because of dead task" });
      }
    }
    const starts = startsOfRunningTasks(this.#tasks, states);
    const checked = starts !== undefined && this.#checksHealthy();
    this.#missing = starts !== undefined && !checked ? "checks" : "tasks";
    if (checked) this.#proof.count(starts, this.#rules.minHealthyMs);
    else this.#proof.cancel();
  }

  stop(): void {
    this.#done = true;
    this.#deadline.clear();
    this.#proof.cancel();
  }

  #finish(verdict: HealthVerdict): void {
    if (this.#done) return;
    this.stop();
    this.#onVerdict(verdict);
  }
}
