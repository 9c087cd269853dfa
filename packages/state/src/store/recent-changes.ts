import type { TableSet } from "../schema/table-data.js";
import { type TableName, tableNames, tables } from "../schema/tables.js";
import type { Change } from "../transaction.js";

const NONE: readonly Change[] = [];
/** The limit for all tables together. Each table also has a limit on the number of its changes. */
const RETAINED_BYTES_MAX = 32 * 1024 * 1024;

/** The latest changes of one table, in log order. */
class TableChanges {
  bytes = 0;
  readonly #countMax: number;
  /** No change after this index has been dropped. */
  #completeAfter: number;
  // Parallel arrays: each change, the index of its entry, and its size.
  #changes: Change[] = [];
  #indexes: number[] = [];
  #sizes: number[] = [];

  constructor(countMax: number, completeAfter: number) {
    this.#countMax = countMax;
    this.#completeAfter = completeAfter;
  }

  add(change: Change, index: number, bytes: number): void {
    this.#changes.push(change);
    this.#indexes.push(index);
    this.#sizes.push(bytes);
    this.bytes += bytes;
    if (this.#changes.length > this.#countMax) this.#drop(this.#countMax >>> 1);
  }

  dropOlderHalf(): void {
    this.#drop(Math.ceil(this.#changes.length / 2));
  }

  since(index: number): readonly Change[] | undefined {
    if (index < this.#completeAfter) return undefined;
    // Search from the end: most readers lack only the newest changes.
    let at = this.#indexes.length;
    while (at > 0 && (this.#indexes[at - 1] as number) > index) at--;
    return at === this.#indexes.length ? NONE : this.#changes.slice(at);
  }

  /** Changes are dropped in bulk: shifting a long array for every change would cost more than the change itself. */
  #drop(count: number): void {
    this.#completeAfter = this.#indexes[count - 1] as number;
    for (let at = 0; at < count; at++) this.bytes -= this.#sizes[at] as number;
    this.#changes = this.#changes.slice(count);
    this.#indexes = this.#indexes.slice(count);
    this.#sizes = this.#sizes.slice(count);
  }
}

/**
 * The latest changes of the tables that set `changesKept`, so that a reader can get the changes instead of a whole
 * list. They are in memory only: after a start or a restore, a table's history begins at its last change.
 */
export class RecentChanges {
  readonly #byTable = new Map<TableName, TableChanges>();
  #bytes = 0;

  constructor(live: TableSet) {
    for (const name of tableNames) {
      const { changesKept = 0 } = tables[name] as { changesKept?: number };
      if (changesKept > 0) this.#byTable.set(name, new TableChanges(changesKept, live.tables[name].changedIndex));
    }
  }

  add(changes: readonly Change[], index: number, sizes: readonly number[]): void {
    for (let at = 0; at < changes.length; at++) {
      const change = changes[at] as Change;
      const history = this.#byTable.get(change.table);
      if (history === undefined) continue;
      this.#bytes -= history.bytes;
      history.add(change, index, sizes[at] as number);
      this.#bytes += history.bytes;
    }
    // The largest history shrinks, so that one table with large rows does not evict the changes of the others.
    while (this.#bytes > RETAINED_BYTES_MAX) {
      const largest = [...this.#byTable.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a));
      this.#bytes -= largest.bytes;
      largest.dropOlderHalf();
      this.#bytes += largest.bytes;
    }
  }

  /** The changes after `index` in log order, or undefined if some of them have been dropped. */
  since(table: TableName, index: number): readonly Change[] | undefined {
    return this.#byTable.get(table)?.since(index);
  }
}
