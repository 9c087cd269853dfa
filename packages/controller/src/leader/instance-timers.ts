import { Deadlines, type LoopQueue, moveAllocations, type Pace, type Reconciler } from "@steppe/leader";
import { NS_PER_MS } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  AllocDesiredStatus,
  clientTerminal,
  type EngineInstance,
  EvalTrigger,
} from "@steppe/structs";

import { allocUpdate } from "../hosts/alloc-updates.js";
import { runtimeSeconds } from "../hosts/launches.js";
import { lossEvaluations } from "../hosts/status-report.js";
import type { RenewableDeadlines } from "../dependencies.js";
import type { ControllerSettings } from "../settings.js";
import { type LoopContext, resolutionOf, ROWS_PER_COMMAND } from "./loop-context.js";

const RUNTIME_CHECKS_PER_GRACE = 20;
const RUNTIME_CHECK_MAX_MS = 30_000;

/**
 * A leader loop for the deadlines of engine instances. An instance that misses its check-ins fails, with its launch. An
 * instance whose launch has finished is terminated. A launch that exceeds its runtime and the grace period is stopped
 * and replaced.
 */
export class InstanceTimers implements Reconciler, RenewableDeadlines {
  readonly name = "controller-instances";
  readonly pace: Pace;
  readonly #context: LoopContext;
  readonly #settings: ControllerSettings;
  readonly #checkIns: Deadlines;
  /** Instances whose launch has finished. */
  readonly #orphans: Deadlines;
  readonly #statuses: Map<string, unknown>;

  /** `statuses` holds each running instance's last check-in. This loop removes the entries of finished ones. */
  constructor(context: LoopContext, settings: ControllerSettings, statuses: Map<string, unknown>) {
    this.#statuses = statuses;
    this.#context = context;
    this.#settings = settings;
    const { checkInMs, missedCheckIns, instanceGraceMs } = settings;
    this.pace = {
      intervalMs: Math.min(RUNTIME_CHECK_MAX_MS, Math.max(100, instanceGraceMs / RUNTIME_CHECKS_PER_GRACE)),
    };
    this.#checkIns = new Deadlines(context, {
      action: "fail silent engine instances",
      resolutionMs: resolutionOf(checkInMs * missedCheckIns),
      batchSize: ROWS_PER_COMMAND,
      expire: (ids) => this.#fail(ids),
    });
    this.#orphans = new Deadlines(context, {
      action: "end engine instances",
      resolutionMs: 1,
      batchSize: ROWS_PER_COMMAND,
      expire: (ids) => this.#terminate(ids),
    });
  }

  start(queue: LoopQueue): void {
    const { state } = this.#context;
    this.#checkIns.start(queue);
    this.#orphans.start(queue);
    for (const instance of state.scan("engineInstances")) {
      if (instance.Status !== "active") continue;
      this.renew(instance.ID);
      if (instance.LaunchID !== "" && isFinished(state.get("allocations", instance.LaunchID)))
        this.#orphans.set(instance.ID, 0);
    }
  }

  stop(): void {
    this.#checkIns.stop();
    this.#orphans.stop();
    this.#statuses.clear();
  }

  renew(id: string): void {
    this.#checkIns.set(id, this.#settings.checkInMs * this.#settings.missedCheckIns);
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === "engineInstances") {
        if (change.after?.Status === "active") this.renew(change.key);
        else {
          this.#checkIns.delete(change.key);
          this.#statuses.delete(change.key);
        }
      } else if (change.table === "allocations" && isFinished(change.after) && !isFinished(change.before)) {
        for (const instance of this.#context.state.byIndex("engineInstances", "byLaunch", change.key))
          if (instance.Status === "active") this.#orphans.set(instance.ID, 0);
      }
    }
  }

  async #terminate(ids: readonly string[]): Promise<void> {
    const { clock, propose } = this.#context;
    const instances = ids.map((id) => ({ id, reason: "its launch is over" }));
    await propose("instancesEnd", { instances, allocs: [], evaluations: [], nowMs: clock.nowMs() });
  }

  /** Terminates instances that have missed their check-ins, and fails their launches. */
  async #fail(ids: readonly string[]): Promise<void> {
    const { state, clock, propose } = this.#context;
    const nowMs = clock.nowMs();
    const silent = ids
      .map((id) => state.get("engineInstances", id))
      .filter((instance): instance is EngineInstance => instance?.Status === "active");
    const allocs = silent.flatMap(({ LaunchID }) => {
      const alloc = state.get("allocations", LaunchID);
      if (alloc === undefined || clientTerminal(alloc)) return [];
      return [allocUpdate(alloc, AllocClientStatus.failed, "The engine instance does not check in any more", nowMs)];
    });
    const evaluations = lossEvaluations(this.#context, allocs);
    const instances = silent.map(({ ID: id }) => ({ id, reason: "it has missed its check-ins" }));
    if (instances.length === 0) return;
    await propose("instancesEnd", { instances, allocs, evaluations, nowMs });
  }

  /** Stops the launches whose time is over. */
  async reconcile(): Promise<void> {
    const { state, clock } = this.#context;
    const nowMs = clock.nowMs();
    const overdue: Allocation[] = [];
    for (const engine of state.scan("engines")) {
      for (const alloc of state.byIndex("allocations", "byJob", jobKey(engine.Namespace, engine.ID)))
        if (this.#isOverdue(alloc, nowMs)) overdue.push(alloc);
    }
    if (overdue.length === 0) return;
    await moveAllocations(this.#context, overdue.slice(0, ROWS_PER_COMMAND), EvalTrigger.allocStop);
  }

  #isOverdue(alloc: Allocation, nowMs: number): boolean {
    if (clientTerminal(alloc) || alloc.DesiredStatus !== AllocDesiredStatus.run) return false;
    if (alloc.DesiredTransition?.Migrate === true) return false;
    const runtimeMs = runtimeSeconds(alloc) * 1000;
    return runtimeMs > 0 && nowMs >= alloc.CreateTime / NS_PER_MS + runtimeMs + this.#settings.instanceGraceMs;
  }
}

/** Whether the allocation has been deleted or has finished. */
const isFinished = (alloc: Allocation | undefined): boolean => alloc === undefined || clientTerminal(alloc);
