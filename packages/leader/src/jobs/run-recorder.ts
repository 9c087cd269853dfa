import { requiredLogVersion } from "@steppe/peers";
import { type Change, jobKey, jobKeyOf, type PayloadOf, type ReadView } from "@steppe/state";
import { JOB_HISTORY_LOG_VERSION, JobStatus } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import { type FullPass, type LoopQueue, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import { runsToCompletion, unrecordedRuns } from "./runs.js";

const JOBS_PER_COMMAND = 100;

/** False until every server of the region can store the history of jobs. */
export const canKeepHistory = (view: Pick<ReadView, "get">): boolean =>
  requiredLogVersion(view) >= JOB_HISTORY_LOG_VERSION;

/**
 * Records the runs that have finished. A key is that of a child or a batch job; `TICK` applies this leader's limits to
 * what is stored. It needs no node and no root key: `RunOutputReader` adds the output later.
 */
export class RunRecorder implements Reconciler {
  readonly name = "run-recorder";
  /** The runs of a busy job share a log entry. */
  readonly pace: Pace = { coalesceMs: 250, batchSize: JOBS_PER_COMMAND };
  readonly fullPass: FullPass = { keys: batchJobKeys, hasWork: (key) => this.hasUnrecorded(key) };
  readonly #context: LeaderContext;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  isNeeded(): boolean {
    return canKeepHistory(this.#context.state);
  }

  start(queue: LoopQueue): void {
    if (this.#context.state.count("jobRuns") > 0) queue.enqueue(TICK);
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table !== "jobs" && change.table !== "allocations") continue;
      const row = change.table === "jobs" ? change.after : (change.after ?? change.before)?.Job;
      if (!row || !runsToCompletion(row)) continue;
      const key = jobKey(row.Namespace, row.ID);
      if (row.ParentID === "" || this.#context.state.get("jobs", key)?.Status === JobStatus.dead) queue.enqueue(key);
    }
  }

  async reconcile(keys: readonly string[]): Promise<void> {
    await this.record(keys);
    if (keys.includes(TICK)) await this.#applyLimits();
  }

  hasUnrecorded(key: string): boolean {
    return this.#recordsOf(key).length > 0;
  }

  /** Records the finished runs of these jobs. */
  async record(keys: readonly string[]): Promise<void> {
    for (let at = 0; at < keys.length; at += JOBS_PER_COMMAND) {
      const records = keys.slice(at, at + JOBS_PER_COMMAND).flatMap((key) => this.#recordsOf(key));
      if (records.length > 0) await this.#context.propose("jobRunsRecord", { records, limits: this.#limits() });
    }
  }

  #recordsOf(key: string): PayloadOf<"jobRunsRecord">["records"] {
    const { state } = this.#context;
    const { perJob, total } = this.#limits();
    return perJob > 0 && total > 0 && this.isNeeded() ? unrecordedRuns(state, state.get("jobs", key)) : [];
  }

  #limits(): PayloadOf<"jobRunsRecord">["limits"] {
    const { runs_per_job: perJob, total_runs: total } = this.#context.config.settings.run_history;
    return { perJob, total };
  }

  async #applyLimits(): Promise<void> {
    const { state, propose } = this.#context;
    const limits = this.#limits();
    for (const runs of Map.groupBy(state.scan("jobRuns"), (run) => jobKeyOf(run)).values()) {
      const trim = runs.slice(0, 1).map(({ Namespace, JobID }) => ({ namespace: Namespace, jobID: JobID }));
      if (runs.length > limits.perJob) await propose("jobRunsRecord", { records: [], trim, limits });
    }
    while (state.count("jobRuns") > limits.total) await propose("jobRunsRecord", { records: [], limits });
  }
}

function* batchJobKeys(view: ReadView): Generator<string | undefined> {
  for (const job of view.scan("jobs")) yield runsToCompletion(job) ? jobKey(job.Namespace, job.ID) : undefined;
}
