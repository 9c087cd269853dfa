/** `key` identifies a row, and `version` changes whenever the row does. */
export interface RowIdentity {
  readonly key: string;
  readonly version: string;
}

/** A response to `?changes`: the written rows, and the key fields of the removed ones. */
export interface ListChanges {
  readonly Written: readonly unknown[];
  readonly Removed: readonly unknown[];
}

/** The difference between two versions of a list. */
export interface ListDelta<Row> {
  readonly changed: readonly (readonly [key: string, row: Row])[];
  readonly removed: readonly string[];
  /** All keys in order; absent if the order has not changed. */
  readonly order?: readonly string[];
}

/**
 * Runs in the worker. Compares each response with the previous one, so that only differences are posted to the page.
 */
export class ListTracker<Row, Shown> {
  readonly #identify: (row: Row) => RowIdentity;
  readonly #project: (row: Row) => Shown;
  #versions = new Map<string, string>();

  constructor(identify: (row: Row) => RowIdentity, project: (row: Row) => Shown) {
    this.#identify = identify;
    this.#project = project;
  }

  /** Takes a whole list. Returns undefined if nothing has changed. */
  compare(rows: readonly Row[]): ListDelta<Shown> | undefined {
    const before = this.#versions;
    const versions = new Map<string, string>();
    const changed: [string, Shown][] = [];
    for (const row of rows) {
      const { key, version } = this.#identify(row);
      versions.set(key, version);
      if (before.get(key) !== version) changed.push([key, this.#project(row)]);
    }
    const removed = [...before.keys()].filter((key) => !versions.has(key));
    const order = sameOrder(before, versions) ? undefined : [...versions.keys()];
    this.#versions = versions;
    if (changed.length === 0 && removed.length === 0 && order === undefined) return undefined;
    return { changed, removed, ...(order === undefined ? {} : { order }) };
  }

  /** Like `compare`, for a response that has only changes. New rows are appended. */
  patch(written: readonly Row[], removedKeys: readonly string[]): ListDelta<Shown> | undefined {
    const versions = this.#versions;
    const removed = removedKeys.filter((key) => versions.delete(key));
    const changed: [string, Shown][] = [];
    const { size } = versions;
    for (const row of written) {
      const { key, version } = this.#identify(row);
      if (versions.get(key) !== version) changed.push([key, this.#project(row)]);
      versions.set(key, version);
    }
    if (changed.length === 0 && removed.length === 0) return undefined;
    return { changed, removed, ...(versions.size === size ? {} : { order: [...versions.keys()] }) };
  }
}

function sameOrder(before: ReadonlyMap<string, string>, after: ReadonlyMap<string, string>): boolean {
  if (before.size !== after.size) return false;
  const keys = before.keys();
  for (const key of after.keys()) if (keys.next().value !== key) return false;
  return true;
}

/** The page's copy of a list. Unchanged rows keep their identity, so they are not rendered again. */
export class ListMirror<Shown> {
  readonly #rows = new Map<string, Shown>();
  #order: readonly string[] = [];

  /** The number of rows received so far. */
  get size(): number {
    return this.#rows.size;
  }

  /** Applies one batch. Ordering is left to `rows`, so that a long list is ordered once and not for each batch. */
  apply({ changed, removed, order }: ListDelta<Shown>): void {
    for (const key of removed) this.#rows.delete(key);
    for (const [key, row] of changed) this.#rows.set(key, row);
    if (order !== undefined) this.#order = order;
  }

  /** The rows as they are now, as a new array. */
  rows(): Shown[] {
    const rows: Shown[] = [];
    for (const key of this.#order) {
      const row = this.#rows.get(key);
      // The row's batch has not arrived yet.
      if (row !== undefined) rows.push(row);
    }
    return rows;
  }
}
