import { type IndexOf, jobKey, type RangeOptions, type ReadView, type RowOf, type TableName } from "@steppe/state";
import type { Allocation, Job } from "@steppe/structs";

/**
 * A view in which `get` returns a different version of one job, for dry runs of a registration. Scans and index lookups
 * still return the stored job. `byIndex` returns the `allocations` that the registration would change.
 */
export class JobOverlay implements ReadView {
  readonly #view: ReadView;
  readonly #job: Job;
  readonly #key: string;
  readonly #allocations: ReadonlyMap<string, Allocation>;

  constructor(view: ReadView, job: Job, allocations: readonly Allocation[] = []) {
    this.#view = view;
    this.#job = job;
    this.#key = jobKey(job.Namespace, job.ID);
    this.#allocations = new Map(allocations.map((alloc) => [alloc.ID, alloc]));
  }

  get index(): number {
    return this.#view.index;
  }

  get<T extends TableName>(table: T, key: string): RowOf<T> | undefined {
    return table === "jobs" && key === this.#key ? (this.#job as RowOf<T>) : this.#view.get(table, key);
  }

  scan<T extends TableName>(table: T, options?: RangeOptions): Iterable<RowOf<T>> {
    return this.#view.scan(table, options);
  }

  withPrefix<T extends TableName>(table: T, prefix: string): RowOf<T>[] {
    return this.#view.withPrefix(table, prefix);
  }

  byIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): RowOf<T>[] {
    const rows = this.#view.byIndex(table, index, value);
    if (table !== "allocations" || this.#allocations.size === 0) return rows;
    return (rows as Allocation[]).map((row) => this.#allocations.get(row.ID) ?? row) as RowOf<T>[];
  }

  scanIndex<T extends TableName>(table: T, index: IndexOf<T>, options?: RangeOptions): Iterable<RowOf<T>> {
    return this.#view.scanIndex(table, index, options);
  }

  count(table: TableName): number {
    return this.#view.count(table);
  }

  countOf<T extends TableName>(table: T, index: IndexOf<T>, kind: string): number {
    return this.#view.countOf(table, index, kind);
  }

  tableIndex(...tables: TableName[]): number {
    return this.#view.tableIndex(...tables);
  }

  rowIndex(table: TableName, key: string): number {
    return this.#view.rowIndex(table, key);
  }

  valueIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): number {
    return this.#view.valueIndex(table, index, value);
  }
}
