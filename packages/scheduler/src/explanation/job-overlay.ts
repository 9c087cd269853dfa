import { type IndexOf, jobKey, type RangeOptions, type ReadView, type RowOf, type TableName } from "@steppe/state";
import type { Job } from "@steppe/structs";

/**
 * A view in which `get` returns a different version of one job, for dry runs of a registration. Scans and index lookups
 * still return the stored job.
 */
export class JobOverlay implements ReadView {
  readonly #view: ReadView;
  readonly #job: Job;
  readonly #key: string;

  constructor(view: ReadView, job: Job) {
    this.#view = view;
    this.#job = job;
    this.#key = jobKey(job.Namespace, job.ID);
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
    return this.#view.byIndex(table, index, value);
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
