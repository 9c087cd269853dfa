import { type Change, jobKey, type ReadView } from "@steppe/state";
import { type Allocation, RollingRestartStatus, terminalStatus } from "@steppe/structs";

import type { LeaderContext } from "./leader-context.js";
import type { FullPass, LoopQueue, Pace, Reconciler } from "./leader-loop.js";
import { newestRequest, nextRestarts, openRequest } from "./rules/rolling-restart.js";

const COALESCE_MS = 50;

/** Grants the restarts of `change_mode = "rolling"`, within each group's `max_parallel`. A key is a job's. */
export class RestartCoordinator implements Reconciler {
  readonly name = "rolling-restarts";
  readonly pace: Pace = { coalesceMs: COALESCE_MS, batchSize: Infinity };
  readonly fullPass: FullPass = { keys: jobsWithRequests, hasWork: (key) => this.#grantsOf(key).length > 0 };
  readonly #context: LeaderContext;
  /**
   * The jobs with open requests, each with the groups in which the newest value has proved healthy. A new leader knows
   * none, and so lets a single allocation try again.
   */
  readonly #jobs = new Map<string, Set<string>>();

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  start(queue: LoopQueue): void {
    for (const alloc of this.#context.state.scan("allocations"))
      if (openRequest(alloc) > 0) queue.enqueue(this.#track(alloc));
  }

  stop(): void {
    this.#jobs.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "jobs" && this.#jobs.has(change.key)) queue.enqueue(change.key);
      if (change.table !== "allocations" || change.after === undefined) continue;
      const { before, after } = change;
      const key = jobKey(after.Namespace, after.JobID);
      if (openRequest(after) > (before ? openRequest(before) : 0)) this.#track(after);
      else if (this.#jobs.has(key) && becameHealthy(before, after)) this.#jobs.get(key)?.add(after.TaskGroup);
      if (this.#jobs.has(key)) queue.enqueue(key);
    }
  }

  /** Returns the key of the job. */
  #track({ Namespace, JobID, TaskGroup }: Allocation): string {
    const key = jobKey(Namespace, JobID);
    const proven = this.#jobs.get(key) ?? new Set();
    proven.delete(TaskGroup);
    this.#jobs.set(key, proven);
    return key;
  }

  async reconcile(keys: readonly string[]): Promise<void> {
    const grants = keys
      .flatMap((key) => this.#grantsOf(key))
      .map((one) => [one.ID, { RestartGranted: openRequest(one) }] as const);
    if (grants.length > 0)
      await this.#context.propose("allocDesiredTransition", { allocs: Object.fromEntries(grants), evaluations: [] });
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

function* jobsWithRequests(view: ReadView): Generator<string | undefined> {
  const keys = new Set<string>();
  for (const alloc of view.scan("allocations")) {
    if (openRequest(alloc) > 0) keys.add(jobKey(alloc.Namespace, alloc.JobID));
    yield;
  }
  yield* keys;
}

function becameHealthy(before: Allocation | undefined, after: Allocation): boolean {
  const { done } = RollingRestartStatus;
  return !terminalStatus(after) && newestRequest(after, done) > newestRequest(before, done);
}
