import { isRestoring } from "@steppe/backup";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage } from "@steppe/shared";
import { type BackupUpdate, type Change, jobKey } from "@steppe/state";
import { type BackupStep, STATE_SET } from "@steppe/structs";

import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import {
  afterEnd,
  afterStep,
  isRunning,
  newOperation,
  type RunningSet,
  savingOf,
  type StepResult,
} from "./operation.js";
import { pullImages } from "./pull-step.js";
import { checkRepository, expireBackups, recordBackup, saveClusterState, saveVolumes } from "./saving-steps.js";
import { dueWork, unusedRows } from "./schedule.js";
import { areBackupsSuspended, backupSettingsOf, backupStorageOf } from "./settings.js";
import type { StepRun } from "./step-run.js";
import { awaitActivation, checkSwitch, fillVolumes, saveForMove, stopUsers } from "./switching-steps.js";
import { volumeSets } from "./volume-sets.js";

/** The most operations that users can have running. */
export const OPERATIONS_MAX = 32;
/** Leaves a command that has waited for one operation time to start the next. */
const SCHEDULE_DELAY_MS = 2000;

const STEPS: Readonly<Record<BackupStep, (run: StepRun) => StepResult | Promise<StepResult>>> = {
  save: (run) => (run.row.Namespace === STATE_SET.Namespace ? saveClusterState(run) : saveVolumes(run)),
  record: recordBackup,
  check: checkRepository,
  expire: expireBackups,
  pull: pullImages,
  presave: (run) => saveForMove(run, "live"),
  prefill: fillVolumes,
  stop: stopUsers,
  resave: (run) => saveForMove(run, "stopped"),
  fill: fillVolumes,
  switch: checkSwitch,
  activate: awaitActivation,
};

/**
 * Starts the backups and checks that are due, and takes each operation from its recorded step to the next. Every step
 * can be repeated, so a new leader does what the old one would have done.
 */
export class BackupLoop implements Reconciler {
  readonly name = "backups";
  readonly pace: Pace = { intervalMs: 15_000, concurrency: 2 * OPERATIONS_MAX };
  /** Aborts the running step of a set. */
  readonly #steps = new Map<string, AbortController>();

  constructor(private readonly context: ServerContext) {}

  isNeeded(): boolean {
    return backupSettingsOf(this.context.state) !== undefined;
  }

  start(queue: LoopQueue): void {
    queue.enqueue(TICK, SCHEDULE_DELAY_MS);
    for (const row of this.context.state.scan("backupSets"))
      if (isRunning(row)) queue.enqueue(jobKey(row.Namespace, row.Name));
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "backupSettings" || change.table === "backupSets") queue.enqueue(TICK, SCHEDULE_DELAY_MS);
      const row = change.table === "backupSets" && (change.after ?? change.before);
      if (!row) continue;
      const key = jobKey(row.Namespace, row.Name);
      this.#steps.get(key)?.abort();
      queue.enqueue(key);
    }
  }

  async reconcile([key = TICK]: readonly string[], run: LoopRun): Promise<void> {
    const { state, propose } = this.context;
    const row = state.get("backupSets", key);
    // A restore of the state takes these rows from the live state, and would undo a later step.
    if (isRestoring(state)) return run.enqueue(key, SCHEDULE_DELAY_MS);
    const update = key === TICK ? this.#dueUpdate() : isRunning(row) && (await this.#takeStep(key, row, run.signal));
    if (isRestoring(state)) run.enqueue(key, SCHEDULE_DELAY_MS);
    else if (update) await propose("backupUpdate", update);
  }

  #dueUpdate(): BackupUpdate | undefined {
    const { state, clock, random } = this.context;
    const settings = backupSettingsOf(state);
    if (!settings || areBackupsSuspended(state)) return undefined;
    const [sets, nowMs] = [volumeSets(state), clock.nowMs()];
    const due = dueWork(state, sets, settings.Schedule, nowMs);
    if (due) {
      const Operation = newOperation(random, nowMs, {
        Kind: due.kind,
        Request: null,
        Transfers: due.volumes.map(savingOf),
      });
      return { sets: [{ ...due.row, Operation }], volumes: [] };
    }
    const removed = unusedRows(state, sets, nowMs);
    return removed.length > 0 ? { sets: [], volumes: [], removed } : undefined;
  }

  async #takeStep(key: string, row: RunningSet, leading: AbortSignal): Promise<BackupUpdate | undefined> {
    const { context } = this;
    const { state, clock, logger } = context;
    const { progress } = backupStorageOf(context);
    const { ID, Kind, Step } = row.Operation;
    const changed = new AbortController();
    const signal = AbortSignal.any([leading, changed.signal]);
    this.#steps.set(key, changed);
    try {
      const report = (text: string): unknown => progress.set(ID, text);
      const result = await STEPS[Step]({ context, row, signal, report, isCancelled: () => changed.signal.aborted });
      return signal.aborted ? undefined : afterStep(state, row, result, clock.nowMs());
    } catch (error) {
      if (signal.aborted) return undefined;
      logger.warn(`a ${Kind} has failed`, {
        namespace: row.Namespace,
        name: row.Name,
        step: Step,
        error: errorMessage(error),
      });
      const isUndone = (Kind === "restore" || Kind === "move") && Step !== "activate";
      return afterEnd(
        state,
        row,
        `${errorMessage(error)}${isUndone ? ". The volumes stay as they were" : ""}`,
        clock.nowMs(),
      );
    } finally {
      this.#steps.delete(key);
      progress.delete(ID);
    }
  }
}
