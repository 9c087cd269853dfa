import { errorMessage } from "@steppe/shared";

import { errors } from "../errors.js";
import { JobTally } from "../rules/jobs/job-tally.js";
import type { ReadView } from "../schema/read-view.js";
import type { AnyRow, TableSet } from "../schema/table-data.js";
import { type TableName, tableNames } from "../schema/tables.js";
import type { FreezeMode } from "../transaction.js";
import { freshRowHash, rowHash } from "./content-hash.js";
import { encodeText, type LoadTarget, storedForm, TableLoader } from "./row-codec.js";
import { SnapshotDecoder, SnapshotParser } from "./snapshot.js";

/** The parts of a restore that was under way when the snapshot was taken. */
const NOT_RESTORED = "restoreParts";

/** The state that a restore installs. */
export interface Replacement {
  readonly tables: TableSet;
  readonly jobTally: JobTally;
}

interface StagedRows {
  readonly parts: readonly { readonly Table: string; readonly Rows: readonly object[] }[];
  /** The lowest index that the restored state may have. */
  readonly index: number;
}

/** A snapshot that has gone through the log: as rows or, before log version 4, as pieces of text. */
export type StagedSnapshot = StagedRows | { readonly texts: readonly string[] };

/**
 * Builds the tables that replace `live` when the log entry `appliedIndex` is applied, in steps of bounded work. Every
 * table counts as changed by that entry. CreateIndex keeps its value, because rows refer to each other by it.
 */
export function* replacementTables(
  live: TableSet,
  staged: StagedSnapshot,
  appliedIndex: number,
  freezeMode: FreezeMode,
): Generator<void, Replacement> {
  const tables = yield* "texts" in staged
    ? tablesFromText(live, staged.texts, appliedIndex, freezeMode)
    : tablesFromRows(live, staged, appliedIndex, freezeMode);
  return { tables, jobTally: yield* JobTally.of(tables) };
}

function* tablesFromRows(
  live: TableSet,
  { parts, index }: StagedRows,
  appliedIndex: number,
  freezeMode: FreezeMode,
): Generator<void, TableSet> {
  const loader = new TableLoader(freezeMode);
  for (const { Table, Rows } of parts) {
    for (const row of Rows) loader.addRow(Table as TableName, row);
    yield;
  }
  const indexOffset = Math.max(live.indexOffset, index - appliedIndex);
  return yield* loader.finish({ appliedIndex, tableIndexes: allChangedAt(live, appliedIndex, indexOffset) });
}

function* tablesFromText(
  live: TableSet,
  texts: readonly string[],
  appliedIndex: number,
  freezeMode: FreezeMode,
): Generator<void, TableSet> {
  const decoder = new SnapshotDecoder(freezeMode, NOT_RESTORED);
  for (const text of texts) {
    decoder.add(encodeText(text));
    yield;
  }
  return yield* decoder.finish({
    appliedIndex,
    tableIndexes: allChangedAt(live, appliedIndex, live.indexOffset),
    amend: (table, row) => stampIfChanged(live, table, row, appliedIndex + live.indexOffset),
  });
}

/** Marks a row as written at `index` if it is new or differs from the live one. */
function stampIfChanged(live: TableSet, table: TableName, row: AnyRow, index: number): void {
  const { spec } = live.tables[table];
  if (!spec.setsRowIndexes) return;
  const present = live.tables[table].rows.get(spec.key(row));
  if (present) {
    const [before, after] = [rowHash(live, table, present), freshRowHash(live, table, row)];
    if (before.low === after.low && before.high === after.high) return;
  }
  row.ModifyIndex = index;
  // Node agents detect a changed allocation by this index.
  if ("AllocModifyIndex" in row) row.AllocModifyIndex = index;
}

/** The value for `TableSet.setTableIndexes` with which every table and secondary index has just changed. */
function allChangedAt(live: TableSet, appliedIndex: number, indexOffset: number): Record<string, number> {
  const index = appliedIndex + indexOffset;
  const numbers: Record<string, number> = { indexOffset };
  for (const name of tableNames) {
    numbers[name] = index;
    for (const secondary of Object.keys(live.tables[name].indexes)) numbers[`${name}/${secondary}`] = index;
  }
  return numbers;
}

/** The indexes in a snapshot's header. */
export type SnapshotIndexes = Pick<LoadTarget, "appliedIndex" | "tableIndexes">;

/**
 * Builds tables of the rows from `snapshotRows`, in steps of bounded work, to prove that servers can restore
 * them. The rows stay as they are. Throws `snapshotInvalid` (400).
 */
export function* checkRows(
  parts: Iterable<{ readonly table: TableName; readonly rows: readonly object[] }>,
  { appliedIndex, tableIndexes }: SnapshotIndexes,
): Generator<void, ReadView> {
  const loader = new TableLoader("none");
  for (const { table, rows } of parts) yield asInputError(() => rows.forEach((row) => loader.addStored(table, row)));
  const steps = loader.finish({ appliedIndex, tableIndexes, keepsReferences: true });
  for (;;) {
    const step = asInputError(() => steps.next());
    if (step.done) return step.value;
    yield;
  }
}

/** One row of a snapshot. */
export interface SnapshotRow {
  readonly table: TableName;
  readonly row: AnyRow;
  /** The length of its JSON text. */
  readonly textLength: number;
}

/**
 * Passes on the rows that a restore takes from a snapshot, in their stored form and in one batch for each chunk.
 * Rejects with `snapshotInvalid` (400), or with the error of `chunks` or `onBatch`.
 */
export async function snapshotRows(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  onBatch: (rows: SnapshotRow[]) => Promise<void> | void,
): Promise<SnapshotIndexes> {
  const batch: SnapshotRow[] = [];
  const parser = new SnapshotParser((table, text) => {
    if (table === NOT_RESTORED) return;
    const row: unknown = JSON.parse(text);
    if (typeof row !== "object" || row === null) throw new Error(`A row of table ${table} is not an object.`);
    batch.push({ table, row: storedForm(table, row), textLength: text.length });
  });
  for await (const chunk of chunks) {
    asInputError(() => parser.add(chunk));
    await onBatch(batch.splice(0));
  }
  return asInputError(() => parser.finish());
}

/** Checks that a snapshot has all its rows and its end, without parsing the rows. Rejects as `snapshotRows` does. */
export async function checkSnapshotIsWhole(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const parser = new SnapshotParser();
  for await (const chunk of chunks) asInputError(() => parser.add(chunk));
  asInputError(() => parser.finish());
}

/** A fault in an uploaded file is the client's error, not a broken invariant of this server. */
function asInputError<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw errors.snapshotInvalid({ reason: errorMessage(error) }, error);
  }
}
