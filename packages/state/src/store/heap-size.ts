import { isShared } from "../collections/shared-values.js";
import { encodedTextsOf, isEncodedField } from "../schema/compact-allocation.js";
import type { ReadView } from "../schema/read-view.js";
import type { AnyRow } from "../schema/table-data.js";
import type { TableSpec } from "../schema/table-spec.js";
import { type TableName, tableNames, tables } from "../schema/tables.js";

// Estimates of the heap that rows occupy in a 64-bit V8. Measuring it would need a full garbage collection, which
// blocks the event loop for too long.

export const WORD_BYTES = 8;
const OBJECT_BYTES = 24;
const ARRAY_BYTES = 48;
/** The header of a string, with its average padding. */
const STRING_BYTES = 20;
/** V8 keeps one copy of each parsed string up to this length. */
const SHARED_STRING_LENGTH = 10;
/** A number that is not a 32-bit integer. */
const BOXED_NUMBER_BYTES = 16;
/** A row's key and its slot in a table or in a secondary index. */
const TREE_ENTRY_BYTES = 80;
const TWO_BYTE_CHARACTER = /[\u0100-\uffff]/;

type Fields = Record<string, unknown>;

const specOf = (table: TableName): TableSpec<AnyRow> => tables[table] as unknown as TableSpec<AnyRow>;

/** The approximate heap of a row in its stored form, with its entries in the table's indexes. */
export function rowHeapBytes(table: TableName, row: object): number {
  const entries = Object.values(specOf(table).indexes).map(({ grouped }) => (grouped ? WORD_BYTES : TREE_ENTRY_BYTES));
  return entries.reduce<number>((sum, bytes) => sum + bytes, TREE_ENTRY_BYTES) + rowBytes(row);
}

function rowBytes(row: object): number {
  const encoded = encodedTextsOf(row);
  if (encoded === undefined) return objectBytes(row);
  // The job of an allocation is a row of its own.
  const fields = Object.keys(row).filter((field) => field !== "Job" && !isEncodedField(row, field));
  return objectBytes([encoded.variables, encoded.template, ...fields.map((field) => (row as Fields)[field])]);
}

/** The approximate heap of a JSON value. It is not recursive, because a client can nest values deeply. */
export function objectBytes(root: object): number {
  let bytes = 0;
  const pending = [root];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    bytes += Array.isArray(next) ? ARRAY_BYTES : OBJECT_BYTES;
    for (const value of (Array.isArray(next) ? next : Object.values(next)) as unknown[]) {
      bytes += WORD_BYTES;
      if (typeof value === "string") bytes += stringBytes(value);
      else if (typeof value === "number") bytes += value === (value | 0) ? 0 : BOXED_NUMBER_BYTES;
      else if (typeof value === "object" && value !== null && !isShared(value)) pending.push(value);
    }
  }
  return bytes;
}

export function stringBytes(text: string): number {
  if (text.length <= SHARED_STRING_LENGTH) return 0;
  return STRING_BYTES + text.length * (TWO_BYTE_CHARACTER.test(text) ? 2 : 1);
}

/**
 * The approximate heap of a state, in steps of bounded work. Of a table with more than `samplesMax` rows, only that
 * many evenly spaced rows are measured. The parts of a restore do not count.
 */
export function* stateHeapBytes(view: ReadView, samplesMax = Infinity): Generator<void, number> {
  let total = 0;
  for (const table of tableNames) {
    const count = view.count(table);
    if (count === 0 || table === "restoreParts") continue;
    const stride = Math.max(1, Math.ceil(count / samplesMax));
    let [position, samples, bytes] = [0, 0, 0];
    for (const row of view.scan(table) as Iterable<AnyRow>) {
      if (position++ % stride !== 0) continue;
      samples++;
      bytes += rowHeapBytes(table, row);
      yield;
    }
    total += (bytes * count) / samples;
  }
  return Math.round(total);
}
