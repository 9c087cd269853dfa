import { InvariantError } from "@steppe/shared";
import { FlatEntries, GroupedEntries, type IndexEntries } from "../collections/index-entries.js";
import { OrderedMap, type RangeOptions } from "../collections/ordered-map.js";
import type { ReadView } from "./read-view.js";
import type { IndexSpec, TableSpec } from "./table-spec.js";
import { type IndexOf, type RowOf, type TableName, tableNames, tables as tableSpecs } from "./tables.js";

/** A row of any table. `ReadView` and `Transaction` restore the specific types. */
export type AnyRow = { CreateIndex?: number; ModifyIndex?: number };

export const indexValues = (value: ReturnType<IndexSpec<AnyRow>["value"]>): readonly string[] =>
  typeof value === "string" ? [value] : (value ?? []);

/**
 * A secondary index: the keys of the rows by their values. A write that changes no indexed value, which is the common
 * case, touches only the indexes with `holdsRows`.
 */
class IndexData {
  /** The index of the last entry that removed a row from this index, or changed its value. */
  removedIndex = 0;
  /** The current transaction has removed a row or changed its value. */
  private removing = false;

  constructor(
    readonly spec: IndexSpec<AnyRow>,
    readonly entries: IndexEntries,
    /** The number of rows of each kind, for an index with `countedBy`. */
    private readonly counts: OrderedMap<number> | undefined = spec.countedBy && new OrderedMap(),
  ) {}

  clone(): IndexData {
    const copy = new IndexData(this.spec, this.entries.clone(), this.counts?.clone());
    copy.removedIndex = this.removedIndex;
    return copy;
  }

  /** Updates the index for a row that changes from `before` to `after`. */
  replace(key: string, before: AnyRow | undefined, after: AnyRow | undefined): void {
    if (before && after && !this.spec.holdsRows && (this.spec.fixed || this.spec.isUnchanged?.(before, after))) return;
    const oldValue = before && this.spec.value(before);
    const newValue = after && this.spec.value(after);
    if (oldValue === newValue) {
      if (after && this.spec.holdsRows) this.add(key, after, newValue);
      return;
    }
    if (oldValue !== undefined) {
      for (const value of indexValues(oldValue)) this.entries.delete(value, key);
      this.removing = true;
    }
    if (after) this.add(key, after, newValue);
    if (this.counts === undefined) return;
    if (before && oldValue !== undefined) this.count(this.counts, before, -1);
    if (after && newValue !== undefined) this.count(this.counts, after, 1);
  }

  private add(key: string, row: AnyRow, values: Parameters<typeof indexValues>[0]): void {
    for (const value of indexValues(values)) this.entries.add(value, key, row);
  }

  private count(counts: OrderedMap<number>, row: AnyRow, change: number): void {
    const kind = this.spec.countedBy?.(row) ?? "";
    const count = (counts.get(kind) ?? 0) + change;
    if (count === 0) counts.delete(kind);
    else counts.set(kind, count);
  }

  countOf(kind: string): number {
    return this.counts?.get(kind) ?? 0;
  }

  settle(atIndex: number | undefined): void {
    if (this.removing && atIndex !== undefined) this.removedIndex = atIndex;
    this.removing = false;
  }
}

function emptyIndex(table: TableSpec<AnyRow>, spec: IndexSpec<AnyRow>): IndexData {
  if (!spec.grouped) return new IndexData(spec, new FlatEntries(spec.unique === true));
  return new IndexData(spec, new GroupedEntries(spec.holdsRows ? table.key : undefined));
}

/** Rows and indexes of one table. */
export class TableData {
  /** The index of the last entry that changed the table; 0 if none did. */
  changedIndex = 0;
  /** Caches the last lookup: a transaction often reads the same row several times in succession. */
  private lastKey: string | undefined;
  private lastRow: AnyRow | undefined;
  /** The last snapshot, until the table changes. Most tables do not change between two evaluations. */
  private lastSnapshot: TableData | undefined;

  constructor(
    readonly spec: TableSpec<AnyRow>,
    readonly rows: OrderedMap<AnyRow> = new OrderedMap(),
    readonly indexes: Readonly<Record<string, IndexData>> = Object.fromEntries(
      Object.entries(spec.indexes).map(([name, indexSpec]) => [name, emptyIndex(spec, indexSpec)]),
    ),
    private readonly indexList: readonly IndexData[] = Object.values(indexes),
  ) {}

  /** A copy that must not be written to. */
  snapshot(): TableData {
    if (this.lastSnapshot?.changedIndex === this.changedIndex) return this.lastSnapshot;
    const indexes: Record<string, IndexData> = {};
    for (const name in this.indexes) indexes[name] = (this.indexes[name] as IndexData).clone();
    const copy = new TableData(this.spec, this.rows.clone(), indexes);
    copy.changedIndex = this.changedIndex;
    return (this.lastSnapshot = copy);
  }

  get(key: string): AnyRow | undefined {
    if (key === this.lastKey) return this.lastRow;
    this.lastKey = key;
    return (this.lastRow = this.rows.get(key));
  }

  /** Replaces `before` with `after`. Either may be undefined. A transaction must call `settle` afterwards. */
  replace(key: string, before: AnyRow | undefined, after: AnyRow | undefined): void {
    this.lastKey = key;
    this.lastRow = after;
    this.lastSnapshot = undefined;
    if (after) this.rows.set(key, after);
    else this.rows.delete(key);
    for (const index of this.indexList) index.replace(key, before, after);
  }

  /** Finishes a transaction's writes. `atIndex` is the index of its entry, or undefined if nothing has changed. */
  settle(atIndex: number | undefined): void {
    if (atIndex !== undefined) this.changedIndex = atIndex;
    for (const index of this.indexList) index.settle(atIndex);
  }

  /** Rows with this value in key order. */
  withValue(index: string, value: string): AnyRow[] {
    const found: AnyRow[] = [];
    for (const item of this.index(index).entries.withValue(value))
      found.push(typeof item === "string" ? (this.rows.get(item) as AnyRow) : item);
    return found;
  }

  index(name: string): IndexData {
    const index = this.indexes[name];
    if (!index) throw new InvariantError(`Table ${this.spec.name} has no index ${name}.`);
    return index;
  }
}

/** All tables: the live state, or a snapshot of it. */
export class TableSet implements ReadView {
  /** The position in the Raft log of the last entry that is in these tables. */
  appliedIndex = 0;
  /**
   * How far the indexes in rows and in the APIs are ahead of positions in the log. It is 0 until a snapshot is
   * restored: the log of a new cluster starts at 1, but clients must never see an index go back.
   */
  indexOffset = 0;

  constructor(
    readonly tables: Readonly<Record<TableName, TableData>> = Object.fromEntries(
      tableNames.map((name) => [name, new TableData(tableSpecs[name] as unknown as TableSpec<AnyRow>)]),
    ) as Record<TableName, TableData>,
  ) {}

  get index(): number {
    return this.appliedIndex + this.indexOffset;
  }

  /** A copy that must not be written to, in O(number of tables). No rows are copied. */
  snapshot(): TableSet {
    const copies = { ...this.tables };
    for (const name of tableNames) copies[name] = this.tables[name].snapshot();
    const copy = new TableSet(copies);
    copy.appliedIndex = this.appliedIndex;
    copy.indexOffset = this.indexOffset;
    return copy;
  }

  get<T extends TableName>(table: T, key: string): RowOf<T> | undefined {
    return this.tables[table].get(key) as RowOf<T> | undefined;
  }

  scan<T extends TableName>(table: T, options?: RangeOptions): IterableIterator<RowOf<T>> {
    return this.tables[table].rows.values(options) as IterableIterator<RowOf<T>>;
  }

  withPrefix<T extends TableName>(table: T, prefix: string): RowOf<T>[] {
    return [...this.scan(table, { prefix })];
  }

  byIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): RowOf<T>[] {
    return this.tables[table].withValue(index, value) as RowOf<T>[];
  }

  *scanIndex<T extends TableName>(table: T, index: IndexOf<T>, options?: RangeOptions): Generator<RowOf<T>> {
    const data = this.tables[table];
    for (const entry of data.index(index).entries.range(options ?? {})) yield data.rows.get(entry[1]) as RowOf<T>;
  }

  count(table: TableName): number {
    return this.tables[table].rows.size;
  }

  countOf<T extends TableName>(table: T, index: IndexOf<T>, kind: string): number {
    return this.tables[table].index(index).countOf(kind);
  }

  tableIndex(...names: TableName[]): number {
    let highest = 1;
    for (const name of names) highest = Math.max(highest, this.tables[name].changedIndex);
    return highest;
  }

  rowIndex(table: TableName, key: string): number {
    return this.tables[table].get(key)?.ModifyIndex ?? this.tableIndex(table);
  }

  valueIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): number {
    const data = this.tables[table];
    let highest = Math.max(1, data.index(index).removedIndex);
    for (const row of data.withValue(index, value)) highest = Math.max(highest, row.ModifyIndex ?? 0);
    return highest;
  }

  /**
   * The table-level indexes, which are stored with the rows: `<table>` is the index of its last change,
   * `<table>/<index>` that of the last entry that took a row out of the index, and `indexOffset` is the field of that
   * name. Numbers of 0 are left out.
   */
  tableIndexes(): Record<string, number> {
    const numbers: Record<string, number> = this.indexOffset > 0 ? { indexOffset: this.indexOffset } : {};
    for (const name of tableNames) {
      const data = this.tables[name];
      if (data.changedIndex > 0) numbers[name] = data.changedIndex;
      for (const index in data.indexes) {
        const { removedIndex, spec } = data.index(index);
        if (removedIndex > 0 && !spec.addedLater) numbers[`${name}/${index}`] = removedIndex;
      }
    }
    return numbers;
  }

  setTableIndexes(numbers: Readonly<Record<string, number>>): void {
    this.indexOffset = numbers["indexOffset"] ?? 0;
    for (const name of tableNames) {
      const data = this.tables[name];
      data.changedIndex = numbers[name] ?? 0;
      for (const index in data.indexes) data.index(index).removedIndex = numbers[`${name}/${index}`] ?? 0;
    }
  }
}
