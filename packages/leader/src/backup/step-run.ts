import { repositoryForNode, repositoryOf } from "@steppe/backup";
import type { ServerContext } from "@steppe/server-context";
import { pause } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import type { BackupTask, BackupWorkResult } from "@steppe/structs";

import { workOnNode } from "./node-work.js";
import type { RunningSet } from "./operation.js";
import { backupSecretsOf } from "./settings.js";

const POLL_MS = 100;

/** One attempt at the recorded step of an operation. */
export interface StepRun {
  readonly context: ServerContext;
  readonly row: RunningSet;
  /** Aborts when the row changes, and when this server stops leading. */
  readonly signal: AbortSignal;
  readonly isCancelled: () => boolean;
  readonly report: (progress: string) => void;
}

export function runTask(run: StepRun, nodeID: string, Task: BackupTask): Promise<BackupWorkResult> {
  const { Namespace, Name, ModifyIndex: Index } = run.row;
  const Slot = jobKey(Namespace, Name);
  const access = repositoryOf(backupSecretsOf(run.context), Namespace);
  const terms = { canAdd: Task.Kind === "save", until: { set: Slot, index: Index } };
  const Repository = repositoryForNode(run.context, nodeID, access, terms);
  return workOnNode(run.context, nodeID, { Slot, Namespace, Index, Repository, Task }, run);
}

/** Looks until a result `isFinal`, or the limit has passed. Resolves with the last result. */
export async function pollUntil<T>(
  { context: { clock }, signal }: StepRun,
  limitMs: number,
  look: () => T | Promise<T>,
  isFinal: (result: T) => boolean,
): Promise<T> {
  const endMs = clock.monotonicMs() + limitMs;
  for (;;) {
    const result = await look();
    if (isFinal(result) || clock.monotonicMs() >= endMs) return result;
    await pause(clock, POLL_MS, signal);
    signal.throwIfAborted();
  }
}

/** Waits until `look` finds no obstacle. After the limit, it throws the obstacle. */
export async function waitUntilClear(
  run: StepRun,
  limitMs: number,
  look: () => Error | undefined | Promise<Error | undefined>,
): Promise<void> {
  const obstacle = await pollUntil(run, limitMs, look, (found) => !found);
  if (obstacle) throw obstacle;
}
