import type { AnyRow, TableSet } from "../schema/table-data.js";
import { tableNames } from "../schema/tables.js";

/** A string that is hashed literally: a key, or the closing bracket of a list or an object. */
type Token = string;

/**
 * A 64-bit hash (two 32-bit lanes) of JSON values. It ignores the order of keys, and keys whose value is undefined. It
 * is for comparing servers, and is not cryptographic.
 */
class ContentHash {
  private low = 0x811c9dc5;
  private high = 0x9747b28c;

  text(value: string): void {
    let { low, high } = this;
    for (let i = 0; i < value.length; i++) {
      const unit = value.charCodeAt(i);
      low = Math.imul(low ^ unit, 0x01000193);
      high = Math.imul(high ^ unit, 0x5bd1e995) ^ (high >>> 15);
    }
    // A length after each text keeps "ab","c" from being "a","bc".
    this.low = Math.imul(low ^ value.length, 0x01000193);
    this.high = Math.imul(high ^ value.length, 0x5bd1e995) ^ (high >>> 13);
  }

  /** Uses an explicit stack instead of recursion, because values may be nested deeply. */
  value(value: unknown): void {
    const waiting: (Token | { readonly value: unknown })[] = [{ value }];
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
      if (typeof next === "string") this.text(next);
      else this.part(next.value, waiting);
    }
  }

  private part(value: unknown, waiting: (Token | { readonly value: unknown })[]): void {
    if (Array.isArray(value)) {
      this.text("[");
      waiting.push("]");
      for (let i = value.length - 1; i >= 0; i--) waiting.push({ value: value[i] as unknown });
    } else if (typeof value === "object" && value !== null) {
      this.text("{");
      waiting.push("}");
      const fields = value as Record<string, unknown>;
      for (const key of Object.keys(fields).sort().reverse())
        if (fields[key] !== undefined) waiting.push({ value: fields[key] }, key);
    } else if (typeof value === "string") {
      this.text(`"${value}`);
    } else {
      // As in JSON, 0 and -0 are the same.
      this.text(JSON.stringify(value) ?? "null");
    }
  }

  lanes(): RowHash {
    return { low: this.low >>> 0, high: this.high >>> 0 };
  }
}

export interface RowHash {
  readonly low: number;
  readonly high: number;
}

/** Rows are immutable, so each is hashed once. Hashing the state again costs only the rows that have changed. */
const rowHashes = new WeakMap<AnyRow, RowHash>();

/** The cached hash of a row that no longer changes. `tables` only supplies the persisted form of the row. */
export function rowHash(tables: TableSet, table: (typeof tableNames)[number], row: AnyRow): RowHash {
  let hash = rowHashes.get(row);
  if (!hash) rowHashes.set(row, (hash = freshRowHash(tables, table, row)));
  return hash;
}

/** The hash of a row, without the cache. */
export function freshRowHash(tables: TableSet, table: (typeof tableNames)[number], row: AnyRow): RowHash {
  const { persisted } = tables.tables[table].spec;
  const content = new ContentHash();
  content.value(persisted ? persisted.value(row) : row);
  return content.lanes();
}

/** 16 hexadecimal digits over all rows in key order and the tables' indexes. It yields after each row. */
export function* hashState(tables: TableSet): Generator<void, string> {
  const whole = new ContentHash();
  whole.value(tables.tableIndexes());
  for (const name of tableNames) {
    if (tables.tables[name].spec.addedLater && tables.count(name) === 0) continue;
    whole.text(name);
    for (const [key, row] of tables.tables[name].rows.entries()) {
      const { low, high } = rowHash(tables, name, row);
      whole.text(key);
      whole.text(`${low},${high}`);
      yield;
    }
  }
  const { low, high } = whole.lanes();
  return high.toString(16).padStart(8, "0") + low.toString(16).padStart(8, "0");
}

/** By table name, for the tables that have rows. */
export type TableChecksums = Readonly<Record<string, string>>;

/**
 * A checksum of each table's rows, for servers that compare their states while they run. It yields after each row.
 *
 * It leaves out empty tables and the tables' indexes, because both depend on which tables a version knows. It does not
 * use the cache of row hashes, which would cost memory for every row and hide a row that has changed in memory.
 */
export function* tableChecksums(tables: TableSet): Generator<void, TableChecksums> {
  const checksums: Record<string, string> = {};
  for (const name of tableNames) {
    if (tables.count(name) === 0) continue;
    let [lowSum, highSum] = [0, 0];
    for (const row of tables.tables[name].rows.values()) {
      const { low, high } = freshRowHash(tables, name, row);
      lowSum = (lowSum + low) >>> 0;
      highSum = (highSum + high) >>> 0;
      yield;
    }
    checksums[name] = `${tables.count(name)}:${highSum.toString(16)}:${lowSum.toString(16)}`;
  }
  return checksums;
}
