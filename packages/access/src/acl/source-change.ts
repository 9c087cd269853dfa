// When a region begins to copy from another cluster, it keeps every write that this cluster has never seen: the objects
// of a cluster that was on its own, those that a rebuilt authority has lost, and an old authority's last changes.
import { originOf, restoredAt } from "@steppe/peers";
import { type ReadView, tokenBlocks } from "@steppe/state";

import {
  REPLICATED_TABLES,
  type ReplicatedTable,
  replicatedRows,
  type ReplicationResponse,
  type Row,
  sameContent,
} from "./replicated-tables.js";
import { type ReplicationRecord, replicationRecord } from "./replication-record.js";

type View = Pick<ReadView, "get" | "scan" | "tableIndex">;

/** The keys to keep in each table. `responses` are the new source's whole tables, by name. */
export function keptRows(
  view: View,
  sourceID: string,
  responses: ReadonlyMap<string, ReplicationResponse>,
): ReplicationRecord["Kept"] {
  // Servers of 0.2.0 record nothing. Accessor IDs are random, so a common global token shows a common past.
  const sharesToken = responses.get("tokens")?.Keys.some((id) => view.get("aclTokens", id)?.Global === true) === true;
  // A block spreads by itself, and spares a later token with the same IDs.
  const blocked = new Set(tokenBlocks(view).map(({ AccessorID }) => AccessorID));
  const kept = [...responses].map(([name, response]): [string, string[]] => {
    const replicated = REPLICATED_TABLES[name] as ReplicatedTable;
    const local = replicatedRows(view, replicated);
    const remote = new Map(response.Rows.map((row) => [replicated.keyOf(row), row]));
    const isUnseen = unseenWrites(view, { name, replicated, response, sourceID, sharesToken });
    const keptBefore = new Set(replicationRecord(view).Kept[name]);
    const isKept = (key: string): boolean => {
      const [ours, theirs] = [local.get(key), remote.get(key)];
      if (sameContent(ours, theirs) || replicated.isBlank?.((ours ?? theirs) as Row) === true) return false;
      if (ours === undefined && name.includes("token") && blocked.has(key)) return false;
      return keptBefore.has(key) || isUnseen(ours, theirs);
    };
    return [name, [...new Set([...local.keys(), ...remote.keys()])].filter(isKept)];
  });
  return Object.fromEntries(kept.filter(([, keys]) => keys.length > 0));
}

interface TableOfSource {
  readonly name: string;
  readonly replicated: ReplicatedTable;
  readonly response: ReplicationResponse;
  readonly sourceID: string;
  readonly sharesToken: boolean;
}

/** Returns the test whether two versions of a row differ by a write that only this region has. */
function unseenWrites(
  view: View,
  { name, replicated, response, sourceID, sharesToken }: TableOfSource,
): (ours: Row | undefined, theirs: Row | undefined) => boolean {
  const [ownID, record] = [originOf(view), replicationRecord(view)];
  const { Seen: theySaw = {}, CopiedUntil: theirLastCopy = 0 } = response.Source ?? {};
  const weSaw = record.Seen[name] ?? {};
  // Two clusters that were restored from one snapshot have the same origin, and nothing says how they have diverged.
  if (sourceID === ownID) return (ours) => ours !== undefined;
  const isRelated = ownID in theySaw || Object.keys(weSaw).some((id) => id === sourceID || id in theySaw);
  const isAhead = Object.entries(weSaw).some(([id, index]) => id !== sourceID && index > (theySaw[id] ?? 0));
  const commonIndex = Math.max(theySaw[ownID] ?? 0, record.CopiedUntil);
  const wasAuthority = record.SourceID === "" && (isRelated || record.CopiedUntil > 0);
  // A restore raises the ModifyIndex of every row.
  const lastIndex = Math.max(commonIndex, restoredAt(view));
  const hasWritten = wasAuthority && view.tableIndex(replicated.table) > lastIndex;
  return (ours, theirs) => {
    // A row that the source has only copied, and that this region lacks, was deleted by a write that it has missed.
    if (ours === undefined) return isRelated && (hasWritten || isAhead) && (theirs?.CreateIndex ?? 0) <= theirLastCopy;
    if (wasAuthority && (ours.CreateIndex > commonIndex || ours.ModifyIndex > lastIndex)) return true;
    return isRelated ? isAhead && (theirs?.ModifyIndex ?? 0) <= theirLastCopy : !sharesToken;
  };
}
