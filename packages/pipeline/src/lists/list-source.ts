import type { RowOf, TableName } from "@steppe/state";

import type { Identity } from "../messages/access.js";

/** A row of any table. */
export type AnyRow = { readonly [T in TableName]: RowOf<T> }[TableName];

/**
 * Describes where a list comes from. The pipeline does the rest: namespaces, prefix, filter, order, paging, index,
 * blocking, serialization and caching. A list handler returns one of these and reads nothing but the query.
 *
 * Every function of a source must depend only on the row, the joined row and `variant`, because serialized entries are
 * cached until one of these changes.
 */
export interface ListSource<Row = AnyRow, Joined = AnyRow> {
  readonly table: TableName;
  /**
   * The order of the rows, and the form of page tokens.
   * - `namespace`: by the primary key `Namespace\0ID`. Tokens are `namespace.id`.
   * - `id`: by the primary key `ID`. Tokens are the ID.
   * - `created`: by the index `byCreate`. Tokens are `createIndex.id`. With `?prefix=`, it falls back to `id`.
   */
  readonly order: "namespace" | "id" | "created";
  /** Whether to list only rows of the request's namespace. Default: true, except for the order `id`. */
  readonly namespaced?: boolean;
  /** A table with the same primary key whose row goes into the entry (a job's summary). */
  readonly join?: TableName;
  /** The row as clients see it in the list. */
  stub(row: Row, joined: Joined | undefined): unknown;
  /** The object that a filter expression is evaluated on. Default: the row. */
  datum?(row: Row): object;
  /** An additional permission check per row, such as on a variable's path. It is skipped for management tokens. */
  allowed?(identity: Identity, row: Row): boolean;
  /** Selects rows by the endpoint's own parameters, such as `job` and `status`. */
  where?(row: Row): boolean;
  /** Part of the cache key. It distinguishes sources of one endpoint whose `stub`, `datum` or `where` differ. */
  readonly variant?: string;
  /** The index of the last change to what the entries take from other tables than `table` and `join`. */
  readonly index?: number;
}

/** Infers a list source's row types from `table` and `join`. */
export function listSource<T extends TableName, J extends TableName = never>(
  source: ListSource<RowOf<T>, RowOf<J>> & { readonly table: T; readonly join?: J },
): ListSource {
  return source as unknown as ListSource;
}
