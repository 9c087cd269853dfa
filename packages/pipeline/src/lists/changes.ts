import { type ReadView, type StateStore, type TableName, tables } from "@steppe/state";

import type { Identity } from "../messages/access.js";
import type { ListShape } from "./list-shape.js";
import type { AnyRow } from "./list-source.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import { parseWait } from "../blocking/wait-spec.js";

/** A list as one that can tell what is new in it: rows of one table, and what of other tables they show. */
export interface ChangingList<Row = AnyRow> {
  readonly table: TableName;
  /** Whether a row is in the list, or was while it looked like this. */
  includes(row: Row): boolean;
  /** What a client sees of it. */
  render(row: Row): unknown;
  /** The last entry that may have changed what `includes` says of an unchanged row. Older clients get the whole list. */
  readonly redefinedAt?: number;
  /** The tables whose rows go into entries of the list: for each row the keys of those. */
  readonly shown?: { readonly [T in TableName]?: (row: never) => readonly string[] };
}

/** The answer to `?changes`: rows as the list has them now, and the keys of those that have left it. */
export interface ListChanges {
  readonly Written: readonly unknown[];
  readonly Removed: readonly Readonly<Record<string, unknown>>[];
}

/** With more changes the whole list is the quicker answer: it is kept, and made in slices. */
const ROWS_MAX = 1000;

/**
 * The index after which `?changes` wants to know what is new, 0 for a client that knows nothing yet; undefined where the request is an
 * ordinary one. Pages are: their rows come and go with those before them. @throws 400
 */
export function changesAfter({ endpoint, query }: ParsedRequest): number | undefined {
  if (query.text === "" || endpoint.rowKey === undefined || !query.flag("changes")) return undefined;
  if (query.pageSize() !== Infinity || (query.get("next_token") ?? "") !== "") return undefined;
  return parseWait(query)?.minIndex ?? 0;
}

/** What is new in a list after an index; undefined where only the whole list says it: too much has changed, or who may see what. */
export function readChanges(
  list: ChangingList,
  after: number,
  request: ParsedRequest,
  view: ReadView,
  state: StateStore,
): ListChanges | undefined {
  if (Math.max(list.redefinedAt ?? 0, rightsIndex(view, request.identity)) > after) return undefined;
  const touched = new Map<string, AnyRow[]>();
  const touch = (key: string): AnyRow[] => {
    let rows = touched.get(key);
    if (rows === undefined) touched.set(key, (rows = []));
    return rows;
  };
  for (const table of new Set([list.table, ...(Object.keys(list.shown ?? {}) as TableName[])])) {
    // Whoever waits is woken by any change of these.
    view.tableIndex(table);
    const changes = state.changesSince(table, after);
    if (changes === undefined) return undefined;
    const keysOf = list.shown?.[table] as ((row: AnyRow) => readonly string[]) | undefined;
    for (const { key, before, after: now } of changes) {
      if (table === list.table) {
        const rows = touch(key);
        if (before !== undefined) rows.push(before);
      }
      for (const row of [before, now]) if (row !== undefined) keysOf?.(row).forEach(touch);
    }
    if (touched.size > ROWS_MAX) return undefined;
  }
  return sortOut(list, touched, view, request.endpoint.rowKey ?? []);
}

/** `touched`: what the rows were, each time that they changed. */
function sortOut(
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
      // At any time since: the list that the client has may be newer than the index that came with it.
      const left = before.find((one) => wasIncluded(list, one));
      if (left !== undefined) Removed.push(Object.fromEntries(rowKey.map((name) => [name, left[name as never]])));
    }
  }
  return { Written, Removed };
}

/** A filter can fail on a row that is gone. That must not fail every later request for changes. */
function wasIncluded(list: ChangingList, row: AnyRow): boolean {
  try {
    return list.includes(row);
  } catch {
    return false;
  }
}

/** The last entry that may have changed what a caller sees. Who is told of it gets a new list, without what that one may not see any more. */
function rightsIndex(view: ReadView, { management, token }: Identity): number {
  const own = token === undefined ? undefined : view.get("aclTokens", token.AccessorID);
  // Also for a management token: it may just have become one.
  return Math.max(own?.ModifyIndex ?? 0, management ? 0 : view.tableIndex("aclPolicies", "aclRoles"));
}

/** What a `ListSource` is for those who want to know what is new. */
export function changingList(shape: ListShape, view: ReadView): ChangingList {
  const { source } = shape;
  const { table, join } = source;
  const sameKey = (row: AnyRow): string[] => [(tables[join ?? table].key as (row: AnyRow) => string)(row)];
  return {
    table,
    includes: (row) => shape.contains(row),
    render: (row) => source.stub(row, shape.joinedRow(view, row)),
    ...(join === undefined ? {} : { shown: { [join]: sameKey } }),
  };
}
