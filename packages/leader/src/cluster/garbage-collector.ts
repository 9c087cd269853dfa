import { type Clock, Mutex, SteppeError, yieldToEventLoop } from "@steppe/shared";
import {
  isUnusedCatalogIndex,
  jobFinished,
  jobKey,
  jobKeyOf,
  modifyKey,
  type ReadView,
  type RowOf,
  type TableName,
  tables,
} from "@steppe/state";
import {
  type Allocation,
  dependenciesOf,
  findGroup,
  hasDependencies,
  hasSucceeded,
  type Job,
  keepsFiles,
} from "@steppe/structs";
import type { JobHistory } from "../jobs/job-history.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { CopyRecords } from "./copy-records.js";
import {
  type CollectionRun,
  findAwaitedNodes,
  type GarbageThresholds,
  isGarbageAllocation,
  isGarbageDeployment,
  isGarbageEvaluation,
  isGarbageJob,
  isGarbageNode,
  isGarbageVariable,
  jobThresholds,
} from "./garbage.js";
import { changedImageRecords } from "./image-records.js";

const HOUR_MS = 3600e3;
/** Nomad's defaults, except for stopped jobs. */
const THRESHOLDS: GarbageThresholds = {
  evaluationMs: HOUR_MS,
  batchEvaluationMs: 24 * HOUR_MS,
  ...jobThresholds(),
  deploymentMs: HOUR_MS,
  nodeMs: 24 * HOUR_MS,
};
const FORCED: GarbageThresholds = {
  evaluationMs: 0,
  batchEvaluationMs: 0,
  ...jobThresholds(0),
  deploymentMs: 0,
  nodeMs: 0,
};
const INTERVAL_MS = 300e3;
const ROWS_PER_COMMAND = 500;
const ROWS_PER_SLICE = 1000;

/** Deletes finished jobs, allocations, evaluations, deployments, nodes and variables, by the rules in `garbage.ts`. */
export class GarbageCollector implements Reconciler {
  readonly name = "garbage-collector";
  readonly pace: Pace;
  readonly #context: LeaderContext;
  readonly #thresholds: GarbageThresholds;
  readonly #history: JobHistory | undefined;
  readonly #runs = new Mutex();

  constructor(
    context: LeaderContext,
    thresholds: Partial<GarbageThresholds & { intervalMs: number }> = {},
    history?: JobHistory,
  ) {
    this.#history = history;
    this.#context = context;
    const { intervalMs = INTERVAL_MS, ...given } = thresholds;
    this.pace = { intervalMs };
    this.#thresholds = { ...THRESHOLDS, ...given };
  }

  reconcile(_keys: readonly string[], { signal }: LoopRun): Promise<void> {
    return this.collect(false, signal);
  }

  /**
   * Collects finished objects that are old enough, or with `force` (`system gc`) all of them. Runs are serialized.
   * Rejects if a proposal fails.
   */
  collect(force: boolean, signal?: AbortSignal): Promise<void> {
    return this.#runs.run(() => this.#collect(force, signal));
  }

  #newRun(isForced: boolean, dependedOn: ReadonlySet<string>, deletedJobs: ReadonlySet<string>): CollectionRun {
    const [thresholds, nowMs] = [isForced ? FORCED : this.#thresholds, this.#context.clock.nowMs()];
    const awaitedNodes = findAwaitedNodes(this.#context.state);
    return { thresholds, nowMs, awaitedNodes, dependedOn, deletedJobs, copyRecords: new CopyRecords(nowMs) };
  }

  async #deleteVariables(rows: readonly RowOf<"variables">[]): Promise<void> {
    for (const { Namespace: namespace, Path: path, ModifyIndex: checkIndex } of rows)
      await this.#context.propose("variableDelete", { namespace, path, checkIndex, lockID: "" });
  }

  /** Rows that keep others, as a node keeps its lost allocations, are deleted first, so that one run deletes both. */
  async #collect(isForced: boolean, signal: AbortSignal | undefined): Promise<void> {
    const { state, clock, propose } = this.#context;
    const dependencies = new Dependencies();
    await dependencies.load(state.snapshotView(), clock);
    const deletedJobs = new Set<string>();
    const run = this.#newRun(isForced, dependencies.targets, deletedJobs);

    const sweep = async <T extends TableName>(
      table: T,
      isGarbage: (view: ReadView, row: RowOf<T>, run: CollectionRun) => boolean,
      remove: (rows: RowOf<T>[], decidedAt: number) => Promise<unknown>,
      remember?: (rows: RowOf<T>[]) => Promise<unknown> | undefined,
    ): Promise<void> => {
      const snapshot = state.snapshotView();
      const keyOf = tables[table].key as (row: RowOf<T>) => string;
      const keys: string[] = [];
      for await (const row of sliced(snapshot.scan(table), clock))
        if (isGarbage(snapshot, row, run)) keys.push(keyOf(row));
      for (const part of chunks(keys)) {
        signal?.throwIfAborted();
        await remember?.(part.flatMap((key) => state.get(table, key) ?? []));
        signal?.throwIfAborted();
        // The scan took time, so decide again on the live state. The command skips rows changed after `decidedAt`.
        dependencies.catchUp(state);
        const rows = part.flatMap((key) => state.get(table, key) ?? []).filter((row) => isGarbage(state, row, run));
        if (rows.length > 0) await remove(rows, state.index);
      }
    };

    await sweep("nodes", isGarbageNode, (rows, decidedAt) =>
      propose("nodeDelete", { nodeIDs: idsOf(rows), decidedAt }),
    );
    const history = this.#history;
    const silentNodes = new Set<string>();
    const removeJobs = async (garbage: Job[], decidedAt: number): Promise<void> => {
      const rows = garbage.filter((job) => !history?.needsRowsOf(tables.jobs.key(job)));
      // A node deletes a sticky disk whose allocation has no job, because that means a purge.
      const allocIDs = rows.flatMap((job) =>
        idsOf(state.byIndex("allocations", "byJob", tables.jobs.key(job)).filter(mayLeaveFiles)),
      );
      for (const part of chunks(allocIDs)) await propose("evalDelete", { evalIDs: [], allocIDs: part, decidedAt });
      const jobs = rows.map(({ Namespace, ID }) => ({ namespace: Namespace, jobID: ID }));
      await propose("jobsGarbageCollect", { jobs, decidedAt });
      for (const key of rows.map(tables.jobs.key)) if (!state.get("jobs", key)) deletedJobs.add(key);
    };
    const rememberJobs = (rows: Job[]) => history?.keepRuns(rows.map(tables.jobs.key), silentNodes);
    await sweep("jobs", isGarbageJob, removeJobs, rememberJobs);
    // A second pass finds the parents of the jobs that were just deleted.
    if (deletedJobs.size > 0) await sweep("jobs", isGarbageJob, removeJobs, rememberJobs);
    const removeAllocations = (garbage: Allocation[], decidedAt: number): Promise<unknown> => {
      const rows = [...Map.groupBy(garbage, jobKeyOf)].flatMap(([key, own]) => (history?.needsRowsOf(key) ? [] : own));
      const imageRecords = changedImageRecords(state, rows);
      return propose("evalDelete", { evalIDs: [], allocIDs: idsOf(rows), decidedAt, imageRecords });
    };
    await sweep("allocations", isGarbageAllocation, removeAllocations, async (rows) => {
      await history?.keepRuns(rows.map(jobKeyOf), silentNodes);
      await history?.keepAllocationEvents(rows);
    });
    await sweep("variables", isGarbageVariable, (rows) => this.#deleteVariables(rows));
    await sweep("evaluations", isGarbageEvaluation, (rows, decidedAt) =>
      propose("evalDelete", { evalIDs: idsOf(rows), allocIDs: [], decidedAt }),
    );
    // A finished deployment never changes again, so this needs no `decidedAt`.
    await sweep(
      "deployments",
      isGarbageDeployment,
      (rows) => propose("deploymentDelete", { ids: idsOf(rows) }),
      (rows) => history?.keepDeploymentEvents(rows),
    );
    await sweep(
      "catalogIndexes",
      (view, { Subject }) => isUnusedCatalogIndex(view, Subject),
      (rows) => propose("catalogIndexCollect", { subjects: rows.map(({ Subject }) => Subject) }),
    ).catch(ignoreOlderServer);
  }
}

/** The jobs that unfinished jobs depend on. The set only grows during a run, which errs towards keeping. */
class Dependencies {
  readonly targets = new Set<string>();
  #index = 0;

  async load(snapshot: ReadView, clock: Clock): Promise<void> {
    for await (const job of sliced(snapshot.scan("jobs"), clock)) this.#add(job);
    this.#index = snapshot.index;
  }

  catchUp(view: ReadView): void {
    const from = modifyKey({ ModifyIndex: this.#index + 1, Namespace: "", ID: "" });
    for (const job of view.scanIndex("jobs", "byModify", { from })) this.#add(job);
    this.#index = view.index;
  }

  #add(job: Job): void {
    if (!hasDependencies(job) || jobFinished(job)) return;
    for (const group of job.TaskGroups)
      for (const { Namespace, Job: id } of dependenciesOf(job, group.Name)) this.targets.add(jobKey(Namespace, id));
  }
}

/** Rows whose command an older server lacks stay until all servers are upgraded. */
function ignoreOlderServer(error: unknown): void {
  if (!(error instanceof SteppeError) || error.code !== "olderServer") throw error;
}

function mayLeaveFiles(alloc: Allocation): boolean {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  return group !== undefined && keepsFiles(alloc.Job, group) && !hasSucceeded(alloc);
}

const idsOf = (rows: readonly { ID: string }[]): string[] => rows.map(({ ID }) => ID);

async function* sliced<T>(rows: Iterable<T>, clock: Clock): AsyncGenerator<T> {
  let seen = 0;
  for (const row of rows) {
    yield row;
    if (++seen % ROWS_PER_SLICE === 0) await yieldToEventLoop(clock);
  }
}

function* chunks<T>(items: readonly T[]): Generator<T[]> {
  for (let i = 0; i < items.length; i += ROWS_PER_COMMAND) yield items.slice(i, i + ROWS_PER_COMMAND);
}
