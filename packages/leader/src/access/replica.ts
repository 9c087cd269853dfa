import { isDeepStrictEqual } from "node:util";

import {
  describeRow,
  keptRows,
  type ReplicatedTable,
  replicatedRows,
  REPLICATION_KEY,
  type ReplicationRecord,
  replicationRecord,
  type ReplicationResponse,
  type Row,
  sameContent,
} from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, mutexesOf } from "@steppe/shared";
import { blockedAccessors, blockedTokens, tokenBlocks } from "@steppe/state";
import type { AclToken } from "@steppe/structs";

export type ReplicaContext = Pick<ServerContext, "state" | "config" | "logger" | "propose">;

/** A response, with the index and the origin of the state that it is from. */
export interface FetchedTable extends ReplicationResponse {
  readonly index: number;
  readonly sourceID: string;
}

const ROWS_PER_COMMAND = 256;

/** Changes run one at a time, and write nothing if the record stays the same. */
export function updateReplicationRecord(
  { state, propose }: ReplicaContext,
  change: (record: ReplicationRecord) => Partial<ReplicationRecord>,
): Promise<void> {
  return mutexesOf(state).run(REPLICATION_KEY, async () => {
    const before = replicationRecord(state);
    const value = { ...before, ...change(before) };
    if (!isDeepStrictEqual(value, before)) await propose("metaSet", { key: REPLICATION_KEY, value });
  });
}

/** Records a new source together with the rows to keep, before anything is copied from it. */
export async function changeSource(
  context: ReplicaContext,
  SourceID: string,
  tables: ReadonlyMap<string, FetchedTable>,
): Promise<void> {
  await updateReplicationRecord(context, () => ({ SourceID, Kept: keptRows(context.state, SourceID, tables) }));
  const count = Object.values(replicationRecord(context.state).Kept).flat().length;
  if (count > 0)
    context.logger.warn(
      `acl: ${count} objects differ from the authoritative region's, and are kept: \`steppe cluster region list\` names them`,
    );
}

/**
 * Writes the rows that differ, and removes those that the source has deleted. Returns the reason for each row that the
 * state has rejected.
 */
export async function copyTable(
  context: ReplicaContext,
  name: string,
  replicated: ReplicatedTable,
  fetched: FetchedTable,
): Promise<string[]> {
  const { state, config } = context;
  const { keyOf, upsert, remove, mustKeep } = replicated;
  const local = replicatedRows(state, replicated);
  const remoteKeys = new Set(fetched.Keys);
  const blocked = blockedKeys(state, name, fetched.Rows);
  const skipped = new Set([...(replicationRecord(state).Kept[name] ?? []), ...blocked]);
  const deleted = [...local].filter(([key]) => !remoteKeys.has(key) && !skipped.has(key) && !mustKeep?.(state, key));
  // Keep the source's write order, so that a name that one row gave up is free before another takes it.
  const changed = fetched.Rows.filter(
    (row) => !skipped.has(keyOf(row)) && !sameContent(local.get(keyOf(row)), row),
  ).sort((a, b) => a.ModifyIndex - b.ModifyIndex);
  const failures = [
    // Delete first: another auth method may have taken over the name or the default flag of a deleted one.
    ...(await proposeRows(
      context,
      replicated,
      deleted.map(([, row]) => row),
      (rows) => remove(rows.map(keyOf), config.region),
    )),
    ...(await proposeRows(context, replicated, changed, upsert)),
  ];
  const equal = new Set(fetched.Rows.filter((row) => sameContent(local.get(keyOf(row)), row)).map(keyOf));
  const differs = (key: string): boolean => !equal.has(key) && (local.has(key) || remoteKeys.has(key));
  await updateReplicationRecord(context, ({ Seen, Kept, CopiedUntil }) => {
    const { [name]: kept = [], ...otherTables } = Kept;
    const seen = { ...fetched.Source?.Seen, [fetched.sourceID]: fetched.index };
    return {
      Seen: { ...Seen, [name]: seen },
      Kept: kept.some(differs) ? { ...otherTables, [name]: kept.filter(differs) } : otherTables,
      CopiedUntil: changed.length > failures.length || !isDeepStrictEqual(seen, Seen[name]) ? state.index : CopiedUntil,
    };
  });
  return failures;
}

function blockedKeys(state: ReplicaContext["state"], name: string, rows: readonly Row[]): string[] {
  if (name !== "tokens") return name === "consul-token-grants" ? blockedAccessors(state) : [];
  const byID = new Map((rows as readonly AclToken[]).map((token) => [token.AccessorID, token]));
  return blockedTokens(tokenBlocks(state), (id) => byID.get(id));
}

/** Proposes in batches. A rejected batch is retried row by row, so that one bad row does not block the others. */
export async function proposeRows(
  { propose }: Pick<ReplicaContext, "propose">,
  replicated: ReplicatedTable,
  rows: readonly Row[],
  proposalOf: ReplicatedTable["upsert"],
): Promise<string[]> {
  const failures: string[] = [];
  const send = async (batch: Row[]): Promise<void> => {
    const { name, payload } = proposalOf(batch);
    try {
      await propose(name, payload);
    } catch (error) {
      for (const row of batch)
        if (batch.length > 1) await send([row]);
        else failures.push(`${describeRow(replicated, replicated.keyOf(row), row)}: ${errorMessage(error)}`);
    }
  };
  for (let at = 0; at < rows.length; at += ROWS_PER_COMMAND) await send(rows.slice(at, at + ROWS_PER_COMMAND));
  return failures;
}
