import type { KeyObject } from "node:crypto";

import { KeyState, RECOVERY_KEY, sealingKeys } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import {
  CLUSTER_KEY,
  clusterOf,
  FORMER_CLUSTERS_KEY,
  LOG_VERSIONS_KEY,
  ORIGIN_KEY,
  originOf,
  requiredLogVersion,
} from "@steppe/peers";
import { BUILT_IN_KEY, type MetaRow, type ReadView, type TableName } from "@steppe/state";
import type { RootKey } from "@steppe/structs";

import { DRILL_KEY, drillRow } from "./drill.js";
import { appendRow, type RowsPart } from "./saved-parts.js";
import { countUnreadable, type SnapshotSummary, type Unreadable } from "./summary.js";

/** More log entries than a cluster commits while a restore runs. */
const INDEX_HEADROOM = 1_000_000;
/** More log entries than any cluster commits in a millisecond. The result stays a safe integer until the year 4800. */
const INDEXES_PER_MS = 100;
const BUILT_IN_LOG_VERSION = 6;

/** Whether the snapshot is an earlier state of this cluster's own log. */
export function isOwnSnapshot({ state }: ServerContext, { meta, highestIndex }: SnapshotSummary): boolean {
  return meta.get(CLUSTER_KEY)?.Value === clusterOf(state) && highestIndex <= state.index;
}

/**
 * The index of the restored state: above every index that a client can have seen. Another cluster went on writing after
 * the snapshot, by an unknown amount, and so may the clusters that it was restored into before. The time of day bounds
 * them all.
 */
export function restoredIndex(context: ServerContext, summary: SnapshotSummary): number {
  const known = Math.max(context.state.index, summary.highestIndex) + INDEX_HEADROOM;
  return isOwnSnapshot(context, summary) ? known : Math.max(known, Math.floor(context.clock.nowMs()) * INDEXES_PER_MS);
}

/** The snapshot's root keys, sealed for today's servers as far as they can be opened. */
export function resealedRootKeys(
  context: ServerContext,
  summary: SnapshotSummary,
  privateKeys: readonly KeyObject[],
): { rootKeys: RootKey[]; unreadable: Unreadable } {
  const recipients = sealingKeys(context);
  const opened = new Set<string>();
  const rootKeys = summary.rootKeys.map((saved) => {
    // The live state may hold the same key, with seals for servers that joined after the snapshot.
    const key = { ...saved, Wrapped: { ...saved.Wrapped, ...context.state.get("rootKeys", saved.KeyID)?.Wrapped } };
    const resealed = context.keyring.reseal(key, privateKeys, recipients);
    if (resealed !== undefined) opened.add(key.KeyID);
    return resealed ?? key;
  });
  return { rootKeys, unreadable: countUnreadable(summary, (key) => opened.has(key.KeyID)) };
}

/**
 * The snapshot's root keys, and the live ones that encrypt the rows which stay through the restore. A key counts as
 * retired when the next one began, so these become the oldest: they must not cut short the period of a restored key.
 */
export function withLiveKeys(
  live: Pick<ReadView, "scan">,
  saved: readonly RootKey[],
  encrypted: readonly ({ readonly KeyID: string } | null | undefined)[],
): RootKey[] {
  const missing = new Set(encrypted.map((row) => row?.KeyID));
  for (const { KeyID } of saved) missing.delete(KeyID);
  const kept = [...live.scan("rootKeys")].filter(({ KeyID }) => missing.has(KeyID));
  return [...saved, ...kept.map((key) => ({ ...key, State: KeyState.inactive, CreateTime: 0, PublishTime: 0 }))];
}

/** The snapshot's table `meta`, with the rows that describe the servers and not the data taken from the live state. */
export function restoredMeta(
  { state }: ServerContext,
  summary: SnapshotSummary,
  builtIns: unknown,
  isDrill: boolean,
): MetaRow[] {
  const rows = new Map(summary.meta);
  // A drill keeps its own origin, so a node that runs the original's tasks never obeys it.
  const origin = (!isDrill && originOf({ get: (_table, key) => rows.get(key) as never })) || originOf(state);
  if (isDrill) rows.set(DRILL_KEY, { Key: DRILL_KEY, Value: true, CreateIndex: state.index, ModifyIndex: 0 });
  rows.set(ORIGIN_KEY, { Key: ORIGIN_KEY, Value: origin, CreateIndex: state.index, ModifyIndex: 0 });
  // An older server would ignore this row, and apply imports differently.
  if (requiredLogVersion(state) < BUILT_IN_LOG_VERSION) rows.delete(BUILT_IN_KEY);
  else rows.set(BUILT_IN_KEY, { Key: BUILT_IN_KEY, Value: builtIns, CreateIndex: state.index, ModifyIndex: 0 });
  // The servers stay the Raft cluster that they are: the snapshot's cluster may still be running beside them.
  const ofServers = [CLUSTER_KEY, FORMER_CLUSTERS_KEY, LOG_VERSIONS_KEY];
  for (const key of ofServers) rows.delete(key);
  // The live recovery key wins, because the operator may have replaced the snapshot's after a leak.
  for (const key of [...ofServers, RECOVERY_KEY]) {
    const live = state.get("meta", key);
    if (live !== undefined) rows.set(key, { ...live });
  }
  return [...rows.values()];
}

const REPLACED_TABLES = [
  "imports",
  "rootKeys",
  "meta",
  "csiVolumes",
  "csiClaims",
  "machines",
  "machineAuthority",
  "joinTokens",
  "regions",
  "aclTokens",
  "problems",
  "periodicLaunches",
  "hostVolumes",
  "volumeClaims",
  "backupSets",
  "backupSettings",
] as const;

/** The tables that a restore does not take from the snapshot as they are, and the rows that it adds to others. */
export type ReplacedTables = Readonly<Record<(typeof REPLACED_TABLES)[number], readonly object[]>> & {
  readonly added: readonly AddedRow[];
};

export interface AddedRow {
  readonly table: TableName;
  readonly row: object;
}

/**
 * The rows to restore, stamped with `index`. It empties `saved` as it goes, because the staged rows need their memory.
 * `replaced` is called after the other rows.
 */
export async function* restoredParts(
  saved: RowsPart[],
  replaced: () => Promise<ReplacedTables>,
  index: number,
  isDrill: boolean,
): AsyncGenerator<RowsPart> {
  const stamp = ({ table, rows, textLength }: RowsPart): RowsPart => {
    const kept = isDrill ? rows.flatMap((row) => drillRow(table, row) ?? []) : rows;
    return { table, rows: kept.map((row) => stamped(table, row, index)), textLength };
  };
  const skipped = new Set<TableName>(REPLACED_TABLES);
  for (let part = saved.shift(); part; part = saved.shift()) if (!skipped.has(part.table)) yield stamp(part);
  const tables = await replaced();
  const parts: RowsPart[] = [];
  const rows = REPLACED_TABLES.flatMap((table) => tables[table].map((row) => ({ table, row })));
  for (const { table, row } of [...rows, ...tables.added]) {
    appendRow(parts, { table, row, textLength: JSON.stringify(row).length });
    if (parts.length > 1) yield stamp(parts.shift() as RowsPart);
  }
  yield* parts.map(stamp);
}

/**
 * Marks a row as written by the restore, which wakes every blocking query: a client may have seen a later value of it.
 * Earlier versions of jobs are history. CreateIndex and JobModifyIndex stay too, because rows refer to each other by
 * them.
 */
function stamped(table: TableName, row: object, index: number): object {
  if (table === "jobVersions" || table === "allocJobs" || !("ModifyIndex" in row)) return row;
  // Node agents detect a changed allocation by AllocModifyIndex. A spread would decode the compact row.
  if (table === "allocations") return Object.assign(row, { ModifyIndex: index, AllocModifyIndex: index });
  return { ...row, ModifyIndex: index };
}
