/** How rows are found by something other than their key. */
export interface IndexSpec<Row> {
  /** The row's value in this index, or several; undefined leaves the row out. Must depend only on the row. */
  readonly value: (row: Row) => string | readonly string[] | undefined;
  /** Older servers lack the index. Its removals are not stored or hashed, so `valueIndex` must not be used with it. */
  readonly addedLater?: true;
  /** No two rows have the same value. */
  readonly unique?: boolean;
  /** A row keeps its value for as long as it exists. */
  readonly fixed?: boolean;
  /** For a costly value: true only if two states of a row have the same value. */
  readonly isUnchanged?: (before: Row, after: Row) => boolean;
  /** Saves memory in a large table whose rows share values. Such an index cannot be scanned by prefix or range. */
  readonly grouped?: boolean;
  /**
   * A grouped index holds the rows instead of their keys, so a read needs no lookups, but every write updates it. Among
   * a million rows, one lookup takes 10 to 20 µs.
   */
  readonly holdsRows?: boolean;
  /** The part of the value by which rows are counted, so that `countOf` needs no scan. */
  readonly countedBy?: (row: Row) => string;
}

/** A table, as data. Everything else (indexes, watch keys, persistence, snapshots, hashing) is generic over this. */
export interface TableSpec<Row, Indexes extends string = string> {
  readonly name: string;
  /** The primary key; parts are joined with NUL, which no part contains. */
  readonly key: (row: Row) => string;
  readonly indexes: Readonly<Record<Indexes, IndexSpec<Row>>>;
  /** Whether a write sets the row's CreateIndex and ModifyIndex. */
  readonly setsRowIndexes: boolean;
  /** The form of the row on disk, in snapshots and in the hash, and its JSON. By default, the row itself. */
  readonly persisted?: { readonly value: (row: Row) => unknown; readonly text: (row: Row) => string };
  /** An equal copy of a new row that takes less memory, which is stored instead. `before` is the row it replaces. */
  readonly compact?: (row: Row, before?: Row) => object;
  /** How many recent changes are kept in memory for `StateStore.changesSince`; none by default. */
  readonly changesKept?: number;
  /** Older servers lack the table. The state's hash omits it while it is empty, so that all servers agree. */
  readonly addedLater?: true;
}

export const table = <Row, Indexes extends string = never>(
  name: string,
  key: (row: Row) => string,
  indexes: Record<Indexes, IndexSpec<Row>>,
  options: Pick<
    Partial<TableSpec<Row>>,
    "setsRowIndexes" | "persisted" | "compact" | "changesKept" | "addedLater"
  > = {},
): TableSpec<Row, Indexes> => ({ name, key, indexes, setsRowIndexes: true, ...options });
