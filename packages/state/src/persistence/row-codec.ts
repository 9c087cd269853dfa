import { must } from "@steppe/shared";
import { jsonText } from "../collections/json-text.js";
import { type Allocation, allocJobKey, type Job, jobKey, versionKey } from "../schema/rows.js";
import { type AnyRow, type TableData, TableSet } from "../schema/table-data.js";
import type { TableSpec } from "../schema/table-spec.js";
import { type TableName, tables as tableSpecs } from "../schema/tables.js";
import { freeze, type FreezeMode } from "../transaction.js";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The JSON text of the row's persisted form. */
export function rowText(live: TableSet, table: TableName, row: AnyRow): string {
  return live.tables[table].spec.persisted?.text(row) ?? jsonText(row);
}

/** The row as its table keeps it in memory: itself, or a compact copy. */
export const storedForm = (table: TableName, row: AnyRow): AnyRow =>
  (tableSpecs[table] as unknown as TableSpec<AnyRow>).compact?.(row) ?? row;

export const encodeText = (text: string): Uint8Array => encoder.encode(text);
export const decodeText = (bytes: Uint8Array): string => decoder.decode(bytes);

/** The indexes and adjustments for the loaded tables. */
export interface LoadTarget {
  readonly appliedIndex: number;
  readonly tableIndexes: Readonly<Record<string, number>>;
  /** Can modify each row before it is frozen, while an allocation's `Job` is still the stored reference. */
  readonly amend?: (table: TableName, row: AnyRow) => void;
  /** An allocation's job must exist, but its `Job` stays the stored reference. */
  readonly keepsReferences?: boolean;
}

/** Builds tables from rows in any order. `finish` links allocations to their jobs and freezes the rows. */
export class TableLoader {
  private readonly tables = new TableSet();

  constructor(private readonly freezeMode: FreezeMode) {}

  /** Adds a row. Throws SyntaxError if the text is not JSON. */
  add(table: TableName, text: string): void {
    this.addRow(table, JSON.parse(text) as AnyRow);
  }

  /** Adds a parsed row, which `finish` freezes. An allocation is copied, so the given one stays as it is. */
  addRow(table: TableName, given: AnyRow): void {
    this.addStored(table, storedForm(table, given));
  }

  /** Adds a row that has its stored form already, without copying it. */
  addStored(table: TableName, row: AnyRow): void {
    const data = this.tables.tables[table];
    const key = data.spec.key(row);
    // A hand-edited snapshot may contain a row twice. The last one wins, in the indexes too.
    data.replace(key, data.get(key), row);
  }

  /** Links, freezes and stamps the rows in steps of bounded work, and returns the tables. */
  *finish({ appliedIndex, tableIndexes, amend, keepsReferences }: LoadTarget): Generator<void, TableSet> {
    let steps = 0;
    for (const [name, data] of Object.entries(this.tables.tables) as [TableName, TableData][]) {
      for (const [, row] of data.rows.entries()) {
        amend?.(name, row);
        if (data.spec.name === "allocations") {
          const job = referencedJob(this.tables, row as Allocation);
          if (!keepsReferences) (row as Allocation).Job = job;
        }
        freeze(row, this.freezeMode);
        if (++steps % 500 === 0) yield;
      }
      data.settle(undefined);
    }
    this.tables.appliedIndex = appliedIndex;
    this.tables.setTableIndexes(tableIndexes);
    return this.tables;
  }
}

/**
 * Finds a job version in `jobs`, `jobVersions` or `allocJobs`. Without `createIndex`, uses the current job of that ID.
 */
export function jobOfVersion(
  read: Pick<TableSet, "get">,
  namespace: string,
  jobID: string,
  version: number,
  createIndex?: number,
): Job | undefined {
  const current = read.get("jobs", jobKey(namespace, jobID));
  if (current && (createIndex === undefined || current.CreateIndex === createIndex)) {
    const found =
      current.Version === version ? current : read.get("jobVersions", versionKey(namespace, jobID, version));
    if (found) return found;
  }
  const wanted = createIndex ?? current?.CreateIndex;
  if (wanted === undefined) return undefined;
  return read.get("allocJobs", allocJobKey({ Namespace: namespace, ID: jobID, CreateIndex: wanted, Version: version }));
}

function referencedJob(tables: TableSet, row: Allocation): Job {
  const { CreateIndex, Version } = row.Job;
  return must(
    jobOfVersion(tables, row.Namespace, row.JobID, Version, CreateIndex),
    `Allocation ${row.ID} refers to version ${Version} of job ${row.JobID} (created at ${CreateIndex}), which is not stored.`,
  );
}
