import type { Clock } from "@steppe/shared";
import { JobType, PresentHealth, type TaskState } from "@steppe/structs";

import type { AllocationContext } from "../hooks/hook.js";
import type { CheckResult } from "../tasks/check-result.js";
import { healthRules, type HealthRules, startsOfRunningTasks } from "./allocation-health.js";
import { type ConfirmRunning, HealthProof } from "./health-proof.js";

interface HealthMonitorOptions {
  readonly owner: Pick<AllocationContext, "allocation" | "group">;
  readonly states: () => ReadonlyMap<string, TaskState>;
  readonly checksHealthy: () => boolean;
  readonly checkResults: () => Readonly<Record<string, CheckResult>> | null;
  readonly confirmRunning: ConfirmRunning;
  /** `failedStarts` as an earlier agent has stored it. */
  readonly failedStarts?: string | undefined;
  readonly onChange: () => void;
  readonly clock: Clock;
}

/** Follows the health of an allocation for as long as it runs, unlike the single verdict that a deployment gets. */
export class HealthMonitor {
  /** Undefined for batch work, and where the operator judges the health. */
  health: PresentHealth | undefined;
  /** The task starts that have failed a check, and have not passed since, even if the checks have started again. */
  failedStarts: string | undefined;
  readonly #options: HealthMonitorOptions;
  /** The task starts that have been healthy for `min_healthy_time`, and have failed no check since. */
  #provenStarts: string | undefined;
  readonly #proof: HealthProof;
  #isStopped = false;

  constructor(options: HealthMonitorOptions) {
    this.#options = options;
    this.failedStarts = options.failedStarts;
    this.#proof = new HealthProof(options.clock, options.confirmRunning, (starts) => {
      this.#provenStarts = starts;
      this.observe();
    });
  }

  /** Call this after every change of the allocation, of a task's state or of a check. */
  observe(): void {
    if (this.#isStopped) return;
    const rules = this.#rules();
    const starts = rules && startsOfRunningTasks(this.#options.owner.group.Tasks, this.#options.states());
    const health = rules && (starts === undefined ? PresentHealth.unhealthy : this.#ofRunningTasks(rules, starts));
    if (health === PresentHealth.unhealthy) this.#provenStarts = undefined;
    this.failedStarts = health === PresentHealth.unhealthy ? starts : undefined;
    const isProving = health === PresentHealth.starting && (!rules?.checks || this.#options.checksHealthy());
    if (rules && starts !== undefined && isProving) this.#proof.count(starts, rules.minHealthyMs);
    else this.#proof.cancel();
    if (health === this.health) return;
    this.health = health;
    this.#options.onChange();
  }

  /** The tasks that run now need no further `min_healthy_time`: a verdict has found them healthy. */
  trustRunningTasks(): void {
    this.#provenStarts = startsOfRunningTasks(this.#options.owner.group.Tasks, this.#options.states());
  }

  stop(): void {
    this.#isStopped = true;
    this.#proof.cancel();
  }

  #rules(): HealthRules | undefined {
    const { allocation, group } = this.#options.owner;
    const rules = healthRules(allocation, group);
    if (rules || allocation.Job.Type !== JobType.system || group.Update?.HealthCheck === "manual") return rules;
    return { minHealthyMs: 0, deadlineMs: 0, checks: group.Update?.HealthCheck !== "task_states" };
  }

  /** A check with a warning is no failure, but does not prove health either. */
  #ofRunningTasks({ checks }: HealthRules, starts: string): PresentHealth {
    const { checksHealthy, checkResults } = this.#options;
    if (checks && !checksHealthy()) {
      const results = Object.values(checkResults() ?? {}).filter(({ Mode }) => Mode === "healthiness");
      if (results.some(({ Status }) => Status === "failure")) return PresentHealth.unhealthy;
      if (results.length === 0 || results.some(({ Status }) => Status === "pending"))
        return starts === this.failedStarts ? PresentHealth.unhealthy : PresentHealth.unknown;
    }
    return starts === this.#provenStarts ? PresentHealth.healthy : PresentHealth.starting;
  }
}
