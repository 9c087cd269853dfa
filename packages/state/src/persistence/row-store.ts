/** A row as it is stored. `value` is its JSON, and null deletes it. */
export interface RowWrite {
  readonly table: string;
  readonly key: string;
  readonly value: string | null;
}

export interface LoadedRows {
  /** The index of the last entry whose writes are all in the rows; 0 if nothing was ever stored. */
  readonly appliedIndex: number;
  /** See `TableSet.tableIndexes`. */
  readonly tableIndexes: Readonly<Record<string, number>>;
  /** All rows, in any order, in batches of the store's choosing. */
  readonly rows: AsyncIterable<RowWrite[]>;
}

/** Stores rows between restarts: LevelDB in `@steppe/storage`, a map in tests. */
export interface RowStore {
  /**
   * Writes rows, index and tables' indexes as one atomic batch. It need not be synced: the Raft log is what makes
   * entries durable.
   */
  write(batch: RowWrite[], appliedIndex: number, tableIndexes: Readonly<Record<string, number>>): Promise<void>;
  load(): LoadedRows;
  /** Starts to free the disk space of the table's deleted rows, in a store that would keep it. */
  reclaim?(table: string): void;
  /** Atomically replaces all rows. No write may run meanwhile. */
  replaceAll(
    rows: AsyncIterable<RowWrite>,
    appliedIndex: number,
    tableIndexes: Readonly<Record<string, number>>,
  ): Promise<void>;
}
