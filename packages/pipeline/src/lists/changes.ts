import { type ReadView, type StateStore, type TableName, tables } from "@steppe/state";

import type { Identity } from "../messages/access.js";
import type { ListShape } from "./list-shape.js";
import type { AnyRow } from "./list-source.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import { parseWait } from "../blocking/wait-spec.js";

/** A list that supports `?changes`. Its entries are the rows of one table, possibly with data from other tables. */
export interface ChangingList<Row = AnyRow> {
  readonly table: TableName;
  /** Whether this version of a row belongs to the list. */
  includes(row: Row): boolean;
  /** The row as clients see it. */
  render(row: Row): unknown;
  /** The last index at which `includes` may have changed for an unchanged row. Clients before it get the whole list. */
  readonly redefinedAt?: number;
  /** The other tables that contribute to entries. Each function returns the keys of the entries that a row affects. */
  readonly dependsOn?: { readonly [T in TableName]?: (row: never) => readonly string[] };
}

/** The response to `?changes`: the current version of changed rows, and the keys of rows that have left the list. */
export interface ListChanges {
  readonly Written: readonly unknown[];
  readonly Removed: readonly Readonly<Record<string, unknown>>[];
}

/** With more changes than this, the whole list is cheaper, because it is cached and built in time slices. */
const ROWS_MAX = 1000;

/**
 * The index after which `?changes` requests changes, or 0 for a first request. Undefined for an ordinary request, and
 * for a page, whose content also depends on the rows before it. @throws 400
 */
export function changesAfter({ endpoint, query }: ParsedRequest): number | undefined {
  if (query.text === "" || endpoint.rowKey === undefined || !query.flag("changes")) return undefined;
  if (query.pageSize() !== Infinity || (query.get("next_token") ?? "") !== "") return undefined;
  return parseWait(query)?.minIndex ?? 0;
}

/**
 * The changes to a list after an index. Undefined if the client needs the whole list, because too much has changed or
 * its permissions may have.
 */
export function readChanges(
  list: ChangingList,
  after: number,
  request: ParsedRequest,
  view: ReadView,
  state: StateStore,
): ListChanges | undefined {
  if (Math.max(list.redefinedAt ?? 0, permissionsIndex(view, request.identity)) > after) return undefined;
  const touched = new Map<string, AnyRow[]>();
  const touch = (key: string): AnyRow[] => {
    let rows = touched.get(key);
    if (rows === undefined) touched.set(key, (rows = []));
    return rows;
  };
  for (const table of new Set([list.table, ...(Object.keys(list.dependsOn ?? {}) as TableName[])])) {
    // Reading the index adds the table to the watch set of a blocking query.
    view.tableIndex(table);
    const changes = state.changesSince(table, after);
    if (changes === undefined) return undefined;
    const keysOf = list.dependsOn?.[table] as ((row: AnyRow) => readonly string[]) | undefined;
    for (const { key, before, after: now } of changes) {
      if (table === list.table) {
        const rows = touch(key);
        if (before !== undefined) rows.push(before);
      }
      for (const row of [before, now]) if (row !== undefined) keysOf?.(row).forEach(touch);
    }
    if (touched.size > ROWS_MAX) return undefined;
  }
  return classifyChanges(list, touched, view, request.endpoint.rowKey ?? []);
}

/** Splits the changed keys into written and removed ones. `touched` has each row's earlier versions. */
function classifyChanges(
  list: ChangingList,
  touched: ReadonlyMap<string, readonly AnyRow[]>,
  view: ReadView,
  rowKey: readonly string[],
): ListChanges {
  const Written: unknown[] = [];
  const Removed: Record<string, unknown>[] = [];
  for (const [key, before] of touched) {
    const row = view.get(list.table, key);
    if (row !== undefined && list.includes(row)) Written.push(list.render(row));
    else {
      // Check every earlier version, because the client's list may be newer than the index that came with it.
      const left = before.find((one) => wasIncluded(list, one));
      if (left !== undefined) Removed.push(Object.fromEntries(rowKey.map((name) => [name, left[name as never]])));
    }
  }
  return { Written, Removed };
}

/** A filter can throw on an old version of a row. That must not fail every later request for changes. */
function wasIncluded(list: ChangingList, row: AnyRow): boolean {
  try {
    return list.includes(row);
  } catch {
    return false;
  }
}

/**
 * The last index at which the caller's permissions may have changed. A client before it gets the whole list, so that it
 * drops the rows that it may no longer see.
 */
function permissionsIndex(view: ReadView, { management, token }: Identity): number {
  const own = token === undefined ? undefined : view.get("aclTokens", token.AccessorID);
  // The token's own index counts for a management token too, because it may just have become one.
  return Math.max(own?.ModifyIndex ?? 0, management ? 0 : view.tableIndex("aclPolicies", "aclRoles"));
}

/** Adapts a `ListSource` to `?changes`. */
export function changingList(shape: ListShape, view: ReadView): ChangingList {
  const { source } = shape;
  const { table, join } = source;
  const sameKey = (row: AnyRow): string[] => [(tables[join ?? table].key as (row: AnyRow) => string)(row)];
  return {
    table,
    includes: (row) => shape.contains(row),
    render: (row) => source.stub(row, shape.joinedRow(view, row)),
    // It is unknown which entries a change of the source's other tables has affected.
    redefinedAt: source.index ?? 0,
    ...(join === undefined ? {} : { dependsOn: { [join]: sameKey } }),
  };
}
