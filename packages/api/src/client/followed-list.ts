/** The changes to a list since the previous update. */
export interface ListNews<Row> {
  /** All current rows by key, such as `default/web`. Later updates mutate this map: copy it to keep a snapshot. */
  readonly rows: ReadonlyMap<string, Row>;
  /** Rows that are new or different. */
  readonly written: readonly Row[];
  /** The last known versions of the rows that were removed. */
  readonly removed: readonly Row[];
}

/** A response to `?changes`: the whole list, or only its changes. */
export type ListResponse<Row> =
  readonly Row[] | { readonly Written: readonly Row[]; readonly Removed: readonly Partial<Row>[] };

/** A local copy of a list, updated from `?changes` responses. */
export class FollowedList<Row extends object> {
  readonly #rows = new Map<string, Row>();
  readonly #rowKey: readonly string[];

  constructor(rowKey: readonly string[]) {
    this.#rowKey = rowKey;
  }

  apply(response: ListResponse<Row>): ListNews<Row> {
    const isWhole = "length" in response;
    const rows = new Map((isWhole ? response : response.Written).map((row) => [this.#keyOf(row), row]));
    const removedKeys = isWhole
      ? [...this.#rows.keys()].filter((key) => !rows.has(key))
      : response.Removed.map((row) => this.#keyOf(row));
    const removed = removedKeys.flatMap((key) => this.#rows.get(key) ?? []);
    for (const key of removedKeys) this.#rows.delete(key);
    const written: Row[] = [];
    for (const [key, row] of rows) {
      // A whole list also contains unchanged rows.
      if (isWhole && JSON.stringify(this.#rows.get(key)) === JSON.stringify(row)) continue;
      this.#rows.set(key, row);
      written.push(row);
    }
    return { rows: this.#rows, written, removed };
  }

  #keyOf(row: Partial<Row>): string {
    return this.#rowKey.map((name) => String(row[name as keyof Row])).join("/");
  }
}
