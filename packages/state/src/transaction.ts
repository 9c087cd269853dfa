import { InvariantError } from "@steppe/shared";
import type { QuotaAmounts } from "@steppe/structs";
import type { RangeOptions } from "./collections/ordered-map.js";
import type { Correction } from "./corrections.js";
import { DerivedChanges, hooks } from "./rules/derived.js";
import type { JobTally } from "./rules/jobs/job-tally.js";
import type { Allocation } from "./schema/rows.js";
import type { AnyRow, TableSet } from "./schema/table-data.js";
import type { IndexOf, RowOf, TableName } from "./schema/tables.js";
import type { Txn } from "./txn.js";

/**
 * One row before and after an entry; at most one per row and entry. A new row has no `before`, a deleted one no
 * `after`.
 */
export type Change<T extends TableName = TableName> = {
  [K in T]: {
    readonly table: K;
    readonly key: string;
    readonly before: RowOf<K> | undefined;
    readonly after: RowOf<K> | undefined;
  };
}[T];

type MutableChange = { table: TableName; key: string; before: AnyRow | undefined; after: AnyRow | undefined };

/** Whether rows are frozen all the way down (tests do), only the row itself, or not at all. */
export type FreezeMode = "none" | "shallow" | "deep";

/**
 * The writes of one entry. They go straight into the live tables, so later reads of the same command see them;
 * `rollback` undoes them. Derived rows (summaries, job status, counters of deployments) are brought up to date once, in
 * `finish`.
 */
export class Transaction implements Txn {
  private readonly changes = new Map<TableName, Map<string, MutableChange>>();
  private readonly derived = new DerivedChanges();

  constructor(
    /** The index of the entry that is applied. */
    readonly index: number,
    private readonly live: TableSet,
    private readonly jobTally: JobTally,
    private readonly freezeMode: FreezeMode = "shallow",
    private readonly corrections: readonly Correction[] = [],
  ) {}

  uses(correction: Correction): boolean {
    return this.corrections.includes(correction);
  }

  get<T extends TableName>(table: T, key: string): RowOf<T> | undefined {
    return this.live.get(table, key);
  }

  byIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): RowOf<T>[] {
    return this.live.byIndex(table, index, value);
  }

  list<T extends TableName>(table: T, options?: RangeOptions): RowOf<T>[] {
    return [...this.live.scan(table, options)];
  }

  first<T extends TableName>(table: T, index: IndexOf<T>, prefix: string): RowOf<T> | undefined {
    for (const row of this.live.scanIndex(table, index, { prefix })) return row;
    return undefined;
  }

  allocatedIn(namespace: string): QuotaAmounts {
    return this.jobTally.usage.of(namespace, () => this.live.scan("allocations"));
  }

  count(table: TableName): number {
    return this.live.count(table);
  }

  put<T extends TableName>(table: T, row: RowOf<T>): RowOf<T> {
    const data = this.live.tables[table];
    const key = data.spec.key(row as AnyRow);
    const before = data.get(key);
    if (before === (row as AnyRow)) throw new InvariantError(`Row ${key} of ${table} is written in place.`);
    if (data.spec.setsRowIndexes) {
      (row as AnyRow).CreateIndex = before?.CreateIndex ?? this.index;
      (row as AnyRow).ModifyIndex = this.index;
    }
    const stored = data.spec.compact?.(row as AnyRow, before) ?? (row as AnyRow);
    freeze(stored, this.freezeMode);
    this.write(table, key, before, stored);
    return stored as RowOf<T>;
  }

  delete(table: TableName, key: string): boolean {
    const before = this.live.tables[table].get(key);
    if (!before) return false;
    this.write(table, key, before, undefined);
    return true;
  }

  /** Brings derived rows up to date, stamps the tables, and returns what changed. No writes may follow. */
  finish(): Change[] {
    this.derived.finish(this, this.jobTally);
    const changes: MutableChange[] = [];
    for (const [table, byKey] of this.changes) {
      const before = changes.length;
      for (const change of byKey.values()) if (change.before !== change.after) changes.push(change);
      this.live.tables[table].settle(changes.length > before ? this.index : undefined);
    }
    this.jobTally.add(this.derived.jobs);
    return changes as Change[];
  }

  /** Undoes all writes of the entry. */
  rollback(): void {
    for (const [table, byKey] of this.changes) {
      for (const { key, before, after } of byKey.values()) {
        // In two steps: a row that was deleted and put again is another row, with other values even in fixed indexes.
        this.replace(table, key, after, undefined);
        this.replace(table, key, undefined, before);
      }
      this.live.tables[table].settle(undefined);
    }
  }

  private replace(table: TableName, key: string, before: AnyRow | undefined, after: AnyRow | undefined): void {
    this.live.tables[table].replace(key, before, after);
    if (table === "allocations")
      this.jobTally.usage.replace(before as Allocation | undefined, after as Allocation | undefined);
  }

  private write(table: TableName, key: string, before: AnyRow | undefined, after: AnyRow | undefined): void {
    this.replace(table, key, before, after);
    let byKey = this.changes.get(table);
    if (!byKey) this.changes.set(table, (byKey = new Map<string, MutableChange>()));
    const change = byKey.get(key);
    if (change) change.after = after;
    else byKey.set(key, { table, key, before, after });
    hooks[table]?.(this.derived, before, after, this);
  }
}

export function freeze(row: object, mode: FreezeMode): void {
  if (mode === "deep") deepFreeze(row);
  else if (mode === "shallow") Object.freeze(row);
}

/** Freezes a JSON value recursively. An already frozen object is assumed to be deeply frozen. */
function deepFreeze(value: object): void {
  const stack: unknown[] = [value];
  while (stack.length > 0) {
    const next = stack.pop();
    if (typeof next !== "object" || next === null || Object.isFrozen(next)) continue;
    Object.freeze(next);
    for (const child of Object.values(next) as unknown[]) stack.push(child);
  }
}
