import { inBackground, type Timer } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import { type Allocation, RollingRestartStatus, terminalStatus } from "@steppe/structs";

import type { LeaderContext, LeaderLoop } from "./leader-context.js";
import { newestRequest, nextRestarts, openRequest } from "./rules/rolling-restart.js";

const COALESCE_MS = 50;
const RETRY_MS = 1000;

/** Grants the restarts of `change_mode = "rolling"`, within each group's `max_parallel`. */
export class RestartCoordinator implements LeaderLoop {
  readonly #context: LeaderContext;
  /**
   * The jobs with open requests, each with the groups in which the newest value has proved healthy. A new leader knows
   * none, and so lets a single allocation try again.
   */
  readonly #jobs = new Map<string, Set<string>>();
  readonly #changed = new Set<string>();
  #timer: Timer | undefined;
  #busy = false;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  start(): void {
    for (const alloc of this.#context.state.scan("allocations")) if (openRequest(alloc) > 0) this.#track(alloc);
  }

  stop(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    this.#jobs.clear();
    this.#changed.clear();
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === "jobs") this.#checkSoon(change.key);
      if (change.table !== "allocations" || change.after === undefined) continue;
      const { before, after } = change;
      const key = jobKey(after.Namespace, after.JobID);
      if (openRequest(after) > (before ? openRequest(before) : 0)) this.#track(after);
      else if (this.#jobs.has(key) && becameHealthy(before, after)) this.#jobs.get(key)?.add(after.TaskGroup);
      this.#checkSoon(key);
    }
  }

  #track({ Namespace, JobID, TaskGroup }: Allocation): void {
    const key = jobKey(Namespace, JobID);
    const proven = this.#jobs.get(key) ?? new Set();
    proven.delete(TaskGroup);
    this.#jobs.set(key, proven);
    this.#checkSoon(key);
  }

  #checkSoon(key: string, delayMs = COALESCE_MS): void {
    if (!this.#jobs.has(key)) return;
    this.#changed.add(key);
    this.#timer ??= this.#context.clock.after(delayMs, () => inBackground(this.#check()), true);
  }

  /** Only one check runs at a time, because the next must see what this one has granted. */
  async #check(): Promise<void> {
    this.#timer = undefined;
    if (this.#busy) return;
    this.#busy = true;
    const keys = [...this.#changed];
    this.#changed.clear();
    const grants = keys
      .flatMap((key) => this.#grantsOf(key))
      .map((one) => [one.ID, { RestartGranted: openRequest(one) }] as const);
    try {
      if (grants.length > 0)
        await this.#context.propose("allocDesiredTransition", { allocs: Object.fromEntries(grants), evaluations: [] });
    } catch (error) {
      this.#context.logger.warn("cannot advance a rolling restart, will retry", { error: String(error) });
      for (const key of keys) this.#checkSoon(key, RETRY_MS);
    }
    this.#busy = false;
    for (const key of this.#changed) this.#checkSoon(key);
  }

  #grantsOf(key: string): Allocation[] {
    const { state } = this.#context;
    const [job, allocs] = [state.get("jobs", key), state.byIndex("allocations", "byJob", key)];
    if (job === undefined || !allocs.some(openRequest)) {
      this.#jobs.delete(key);
      return [];
    }
    return job.TaskGroups.flatMap(
      (group) => nextRestarts(job, group, allocs, this.#jobs.get(key)?.has(group.Name) === true).granted,
    );
  }
}

function becameHealthy(before: Allocation | undefined, after: Allocation): boolean {
  const { done } = RollingRestartStatus;
  return !terminalStatus(after) && newestRequest(after, done) > newestRequest(before, done);
}
