import type { QuotaAmounts } from "@steppe/structs";
import type { RangeOptions } from "./collections/ordered-map.js";
import type { Correction } from "./corrections.js";
import type { IndexOf, RowOf, TableName } from "./schema/tables.js";

/** The table operations available to commands and to derived rows. `Transaction` implements it. */
export interface Txn {
  /** The index of the entry that is applied. */
  readonly index: number;
  /** Whether the log version of the entry includes this correction of its command. */
  uses(correction: Correction): boolean;
  get<T extends TableName>(table: T, key: string): RowOf<T> | undefined;
  byIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): RowOf<T>[];
  /** The rows in key order, as an array: safe to walk while writing. Allocations are too many for one step. */
  list<T extends Exclude<TableName, "allocations">>(table: T, options?: RangeOptions): RowOf<T>[];
  /** The first row of an index whose value has this prefix, without scanning the rest. */
  first<T extends TableName>(table: T, index: IndexOf<T>, prefix: string): RowOf<T> | undefined;
  /** The resources of a namespace's live allocations. */
  allocatedIn(namespace: string): QuotaAmounts;
  count(table: TableName): number;
  /**
   * Writes a row and takes ownership of it. The row is frozen, and with `setsRowIndexes` its CreateIndex and
   * ModifyIndex are set. Pass a fresh object (from the payload, or a copy), never a stored row.
   */
  put<T extends TableName>(table: T, row: RowOf<T>): RowOf<T>;
  /** Deletes a row; true if there was one. */
  delete(table: TableName, key: string): boolean;
}
