import type { Clock } from "@steppe/shared";
import type { AllocDeploymentStatus, TaskState } from "@steppe/structs";

import type { AllocationContext } from "../hooks/hook.js";
import * as events from "../tasks/task-events.js";
import { AllocationHealth, healthRules, type HealthVerdict } from "./allocation-health.js";
import type { ConfirmRunning } from "./health-proof.js";

interface DeploymentHealthOptions {
  readonly owner: Pick<AllocationContext, "allocation" | "group" | "emit">;
  readonly states: () => ReadonlyMap<string, TaskState>;
  readonly checksHealthy: () => boolean;
  readonly confirmRunning: ConfirmRunning;
  readonly onVerdict: () => void;
  readonly outageMs: () => number;
  readonly clock: Clock;
}

/** Whether an allocation is healthy, for its deployment or a drain. Each deployment gets one verdict. */
export class DeploymentHealth {
  status: AllocDeploymentStatus | null;
  readonly #options: DeploymentHealthOptions;
  #watch: AllocationHealth | undefined;

  constructor(status: AllocDeploymentStatus | null, options: DeploymentHealthOptions) {
    this.status = status;
    this.#options = options;
  }

  /** Begins to watch, unless there is a verdict. */
  start(): void {
    const { owner, checksHealthy, confirmRunning, outageMs, clock } = this.#options;
    const rules = healthRules(owner.allocation, owner.group);
    if (!rules || this.#watch || typeof this.status?.Healthy === "boolean") return;
    const onVerdict = (verdict: HealthVerdict): void => this.#record(verdict);
    this.#watch = new AllocationHealth({
      rules,
      tasks: owner.group.Tasks,
      clock,
      checksHealthy,
      confirmRunning,
      onVerdict,
      outageMs,
    });
    this.observe();
  }

  /** Call this after every change of a task's state or of a check. */
  observe(): void {
    this.#watch?.observe(this.#options.states());
  }

  stop(): void {
    this.#watch?.stop();
    this.#watch = undefined;
  }

  #record({ healthy, reason }: HealthVerdict): void {
    const { owner, onVerdict, clock } = this.#options;
    const { Canary = false, ModifyIndex = 0 } = owner.allocation.DeploymentStatus ?? {};
    this.status = { Healthy: healthy, Timestamp: new Date(clock.nowMs()).toISOString(), Canary, ModifyIndex };
    if (!healthy) owner.emit(events.unhealthy(reason));
    onVerdict();
  }
}
