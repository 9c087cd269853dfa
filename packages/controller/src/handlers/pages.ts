import { compileFilter } from "@steppe/api";
import type { Query } from "@steppe/pipeline";

import { errors } from "../errors.js";

const PAGE_MAX = 1000;

/** The rows of a list, in a stable order. */
export interface PageSource<Row> {
  /** Iterates the rows. If `total` is set, it must start at the cursor `from` and skip `skip` rows. */
  readonly rows: (options: { readonly from: string; readonly skip: number }) => Iterable<Row>;
  /** The row's sort key, which serves as the page token. */
  readonly cursorOf: (row: Row) => string;
  /** Selects the rows of the list. Default: all. */
  readonly include?: ((row: Row) => boolean) | undefined;
  /** The number of rows, if it is known without reading them. */
  readonly total?: number | undefined;
}

export interface Page<Row> {
  readonly result: Row[];
  readonly total: number;
  /** The cursor of the next page. Absent on the last page. */
  readonly nextToken?: string;
  readonly success: true;
}

/**
 * Reads a page: `limit` rows from `next_token`, or after `offset` rows. If the total is known, only the page is read.
 * Otherwise the whole list is scanned once, to count it. @throws `invalid`
 */
export function page<Row>({ rows, cursorOf, include, total }: PageSource<Row>, query: Query): Page<Row> {
  const limit = Math.min(wholeNumber(query, "limit") ?? PAGE_MAX, PAGE_MAX);
  const offset = wholeNumber(query, "offset") ?? 0;
  const from = query.get("next_token") ?? "";
  const result: Row[] = [];
  let next: Row | undefined;
  let [counted, skipped] = [0, 0];
  for (const row of rows(total === undefined ? { from: "", skip: 0 } : { from, skip: offset })) {
    if (include?.(row) === false) continue;
    counted++;
    if (total === undefined && (cursorOf(row) < from || skipped++ < offset)) continue;
    if (result.length < limit) result.push(row);
    else next ??= row;
    if (total !== undefined && next !== undefined) break;
  }
  const token = next !== undefined && limit > 0 ? { nextToken: cursorOf(next) } : {};
  return { result, total: total ?? counted, ...token, success: true };
}

/**
 * The predicate for `?status=` and `?filter=` (applied to the client's view), or undefined without both. @throws 400
 */
export function filterOf<Row>(
  query: Query,
  statuses: readonly string[],
  view: (row: Row) => object,
  statusOf: (row: Row) => string,
): ((row: Row) => boolean) | undefined {
  const status = query.get("status") ?? "";
  if (status !== "" && !statuses.includes(status))
    throw errors.invalid({ field: "status", expected: `one of ${statuses.join(", ")}, not ${status.slice(0, 60)}` });
  const text = query.get("filter") ?? "";
  if (status === "" && text === "") return undefined;
  const matches = filterFrom(text);
  return (row) => (status === "" || statusOf(row) === status) && (matches === undefined || matches(view(row)));
}

/** Compiles a filter expression. Undefined if it is empty. @throws 400 */
export function filterFrom(text: string): ((row: object) => boolean) | undefined {
  if (text === "") return undefined;
  const filter = compileFilter(text);
  return (row) => filter.matches(row);
}

function wholeNumber(query: Query, name: string): number | undefined {
  const text = query.text === "" ? undefined : query.get(name);
  if (text === undefined || text === "") return undefined;
  if (!/^\d{1,9}$/.test(text)) throw errors.invalid({ field: name, expected: "a whole number" });
  return Number(text);
}
