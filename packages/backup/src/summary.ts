import { isSecretNeeded } from "@steppe/access";
import { yieldToEventLoop } from "@steppe/shared";
import {
  SECRET_TABLES,
  type MetaRow,
  rowHeapBytes,
  type SnapshotIndexes,
  type SnapshotRow,
  snapshotRows,
} from "@steppe/state";
import type { CSIVolume, EncryptedVariable, RememberedRun, RootKey } from "@steppe/structs";

import { archiveErrors } from "./errors.js";
import { withRowLimits } from "./row-limits.js";

/** The share of the heap budget for one row while it is parsed, and again for all rows that a summary retains. */
const WORKING_SHARE = 0.25;

/** What a restore must know about a snapshot before it loads the rows. */
export interface SnapshotSummary {
  readonly indexes: SnapshotIndexes;
  /** The estimated heap of its state. */
  readonly heapBytes: number;
  readonly allocations: number;
  /** The highest index in any row. */
  readonly highestIndex: number;
  readonly meta: ReadonlyMap<string, MetaRow>;
  readonly rootKeys: readonly RootKey[];
  /** The number of variables, by the ID of the root key that encrypts them. */
  readonly variableCounts: ReadonlyMap<string, number>;
  /** The IDs of the root keys that encrypt CSI volumes or the output of runs. */
  readonly otherKeysInUse: ReadonlySet<string>;
}

/**
 * Reads a snapshot's state without holding it in memory. Rejects with `snapshotInvalid` or `archiveInvalid`, and with
 * `heapTooSmall` as soon as the rows exceed `budgetBytes`.
 */
export async function summarize(
  state: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  budgetBytes = Infinity,
  onRow?: (row: SnapshotRow, heapBytes: number) => void,
): Promise<SnapshotSummary> {
  let [heapBytes, retainedBytes, allocations, highestIndex] = [0, 0, 0, 0];
  const meta = new Map<string, MetaRow>();
  const rootKeys: RootKey[] = [];
  const variableCounts = new Map<string, number>();
  const otherKeysInUse = new Set<string>();
  const retainedCount = (): number => meta.size + rootKeys.length + variableCounts.size + otherKeysInUse.size;
  const indexes = await snapshotRows(withRowLimits(state, budgetBytes * WORKING_SHARE), async (batch) => {
    for (const parsed of batch) {
      const { table, row } = parsed;
      const [rowBytes, countBefore] = [rowHeapBytes(table, row), retainedCount()];
      heapBytes += rowBytes;
      onRow?.(parsed, rowBytes);
      for (const index of [row.CreateIndex, row.ModifyIndex])
        if (Number.isSafeInteger(index)) highestIndex = Math.max(highestIndex, index ?? 0);
      if (table === "allocations") allocations++;
      else if (table === "meta") meta.set((row as MetaRow).Key, row as MetaRow);
      else if (table === "rootKeys") rootKeys.push(row as RootKey);
      else if (table === "variables") {
        const { KeyID } = row as EncryptedVariable;
        variableCounts.set(KeyID, (variableCounts.get(KeyID) ?? 0) + 1);
      } else if (table === "csiVolumes") {
        const { Encrypted } = row as CSIVolume;
        if (Encrypted) otherKeysInUse.add(Encrypted.KeyID);
      } else if (table === "jobRuns") {
        const { Output } = row as RememberedRun;
        if (Output) otherKeysInUse.add(Output.KeyID);
      } else if (SECRET_TABLES.some((name) => name === table)) otherKeysInUse.add((row as { KeyID: string }).KeyID);
      if (table === "meta" || retainedCount() > countBefore) retainedBytes += rowBytes;
    }
    if (heapBytes > budgetBytes || retainedBytes > budgetBytes * WORKING_SHARE)
      throw archiveErrors.heapTooSmall({ budgetMiB: Math.round(budgetBytes / 2 ** 20) });
    await yieldToEventLoop();
  });
  return { indexes, heapBytes, allocations, highestIndex, meta, rootKeys, variableCounts, otherKeysInUse };
}

/** How many needed root keys stay sealed, and how many variables are therefore unreadable. */
export interface Unreadable {
  readonly keys: number;
  readonly variables: number;
}

export function countUnreadable(summary: SnapshotSummary, opens: (key: RootKey) => boolean): Unreadable {
  const variablesOf = (key: RootKey): number => summary.variableCounts.get(key.KeyID) ?? 0;
  const encryptsRows = (key: RootKey): boolean => variablesOf(key) > 0 || summary.otherKeysInUse.has(key.KeyID);
  const sealed = summary.rootKeys.filter((key) => isSecretNeeded(key, encryptsRows(key)) && !opens(key));
  return { keys: sealed.length, variables: sealed.reduce((sum, key) => sum + variablesOf(key), 0) };
}
