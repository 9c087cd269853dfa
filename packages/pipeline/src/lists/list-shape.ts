import type { Filter } from "@steppe/api";
import { type ReadView, type TableName, tables } from "@steppe/state";

import type { AnyRow, ListSource } from "./list-source.js";

/** The parameters of a list request that determine its rows and their order. */
export interface ListQuery {
  /** `*` means all namespaces. */
  readonly namespace: string;
  readonly prefix: string;
  readonly filter: Filter | undefined;
  readonly reverse: boolean;
  /** In a list of all namespaces, selects those that the caller may see. Undefined if it may see all. */
  readonly visible: ((namespace: string) => boolean) | undefined;
  /** Selects the rows that the caller may see. Undefined if it may see all. */
  readonly allowed?: ((row: AnyRow) => boolean) | undefined;
}

/** A list source combined with a query: it scans, orders and filters the rows, and converts page tokens. */
export class ListShape {
  readonly source: ListSource;
  readonly reverse: boolean;
  /** Whether the rows are ordered by the index `byCreate` instead of the primary key. */
  readonly byCreate: boolean;
  readonly #query: ListQuery;
  readonly #scanPrefix: string;
  readonly #checks: readonly ((row: AnyRow) => boolean)[];

  constructor(source: ListSource, query: ListQuery) {
    this.source = source;
    this.reverse = query.reverse;
    this.#query = query;
    this.byCreate = source.order === "created" && query.prefix === "";
    const everywhere = query.namespace === "*";
    this.#scanPrefix = this.byCreate
      ? ""
      : source.order !== "namespace"
        ? query.prefix
        : everywhere
          ? ""
          : `${query.namespace}\0${query.prefix}`;
    this.#checks = this.#makeChecks(everywhere);
  }

  /** The key that the list is ordered by. */
  orderKey(row: AnyRow): string {
    return this.byCreate ? createOrderKey(this.source.table, row) : keyOf(this.source.table, row);
  }

  /** Iterates the rows from this order key (inclusive, "" for the start), in ascending or descending order. */
  scan(view: ReadView, from: string, reverse = false): Iterable<AnyRow> {
    const options = { prefix: this.#scanPrefix, from: from === "" ? undefined : from, reverse };
    const { table } = this.source;
    return this.byCreate ? view.scanIndex(table, "byCreate" as never, options) : view.scan(table, options);
  }

  /** Whether a row from `scan` is in the list. @throws the error of a filter's evaluation */
  includes(row: AnyRow): boolean {
    for (const check of this.#checks) if (!check(row)) return false;
    return true;
  }

  /** Like `includes`, for any row of the table. */
  contains(row: AnyRow): boolean {
    return this.orderKey(row).startsWith(this.#scanPrefix) && this.includes(row);
  }

  joinedRow(view: ReadView, row: AnyRow): AnyRow | undefined {
    const { join, table } = this.source;
    return join === undefined ? undefined : view.get(join, keyOf(table, row));
  }

  /** The tables whose latest index is the list's index. */
  get tables(): TableName[] {
    const { table, join } = this.source;
    return join === undefined ? [table] : [table, join];
  }

  /** The token of a page that starts with this row. */
  tokenOf(row: AnyRow): string {
    if (this.byCreate) return createOrderKey(this.source.table, row).replace(/^0+/, "");
    return keyOf(this.source.table, row).replace("\0", ".");
  }

  /** The order key of a page token. The token need not name an existing row. */
  keyOfToken(token: string): string {
    const dot = token.indexOf(".");
    if (this.byCreate)
      return dot > 0 && dot <= INDEX_DIGITS ? token.padStart(token.length + INDEX_DIGITS - dot, "0") : token;
    // Split at the first dot: namespace names have no dots, but job IDs may.
    return this.source.order === "namespace" ? token.replace(".", "\0") : token;
  }

  // The order decides which errors a client sees: the filter is evaluated after the prefix and namespace checks, and
  // before the permission checks.
  #makeChecks(everywhere: boolean): ((row: AnyRow) => boolean)[] {
    const { source } = this;
    const { namespace, prefix, filter, visible, allowed } = this.#query;
    const checks: ((row: AnyRow) => boolean)[] = [];
    const namespaced = source.namespaced ?? source.order !== "id";
    if (namespaced && !everywhere && source.order !== "namespace")
      checks.push((row) => (row as { Namespace?: string }).Namespace === namespace);
    if (everywhere && source.order === "namespace" && prefix !== "")
      checks.push((row) => {
        const key = keyOf(source.table, row);
        return key.startsWith(prefix, key.indexOf("\0") + 1);
      });
    if (source.where !== undefined) checks.push((row) => source.where?.(row) ?? true);
    if (filter !== undefined)
      checks.push(
        source.datum === undefined ? (row) => filter.matches(row) : (row) => filter.matches(source.datum?.(row) ?? row),
      );
    if (namespaced && everywhere && visible !== undefined)
      checks.push((row) => visible((row as { Namespace?: string }).Namespace ?? ""));
    if (allowed !== undefined) checks.push(allowed);
    return checks;
  }
}

/** The width to which the state pads a CreateIndex in `byCreate`. */
const INDEX_DIGITS = 20;

function keyOf(table: TableName, row: AnyRow): string {
  return (tables[table].key as (row: AnyRow) => string)(row);
}

function createOrderKey(table: TableName, row: AnyRow): string {
  const { byCreate } = tables[table].indexes as unknown as { byCreate: { value(row: AnyRow): string } };
  return byCreate.value(row);
}
