import { isDeepStrictEqual } from "node:util";

import {
  type CommandName,
  type ConsulAclTable,
  type PayloadOf,
  type ReadView,
  type RowOf,
  type TableName,
  tables,
} from "@steppe/state";
import { BUILT_IN_NODE_POOLS, CONSUL_ANONYMOUS_ACCESSOR } from "@steppe/structs";

/** A row as it is replicated between regions. */
export type Row = Readonly<Record<string, unknown>> & { readonly CreateIndex: number; readonly ModifyIndex: number };

interface Proposal<N extends CommandName = CommandName> {
  readonly name: N;
  readonly payload: PayloadOf<N>;
}

/** A table that is replicated to all regions, with the commands that write and delete its rows. */
interface Declaration<T extends TableName> {
  readonly table: T;
  /** What messages call a row. */
  readonly noun: string;
  /** Selects the replicated rows. Others are local to their region, and are neither sent nor changed. Default: all. */
  readonly includes?: (row: RowOf<T>, view: Pick<ReadView, "get">) => boolean;
  readonly upsert: (rows: RowOf<T>[]) => Proposal;
  readonly remove: (keys: string[], region: string) => Proposal;
  /** What no two rows may share, besides the key. */
  readonly uniqueValue?: (row: RowOf<T>) => string | undefined;
  /** Whether a row has no effect beyond its existence, so that replication loses nothing by replacing it. */
  readonly isBlank?: (row: RowOf<T>) => boolean;
  /** Whether a row must stay although the authoritative region lacks it. This is checked again on the next sync. */
  readonly mustKeep?: (view: Pick<ReadView, "byIndex">, key: string) => boolean;
}

/** A `Declaration` with its row type erased, for code that loops over the tables. */
export interface ReplicatedTable extends Pick<Declaration<TableName>, "table" | "noun" | "remove" | "mustKeep"> {
  readonly keyOf: (row: Row) => string;
  readonly includes: (row: Row, view: Pick<ReadView, "get">) => boolean;
  readonly upsert: (rows: Row[]) => Proposal;
  readonly uniqueValue?: (row: Row) => string | undefined;
  readonly isBlank?: (row: Row) => boolean;
}

const propose = <N extends CommandName>(name: N, payload: PayloadOf<N>): Proposal => ({ name, payload }) as Proposal;

/** Erases a declaration's row type. The cast is safe, because a declaration receives only rows of its own table. */
function replicated<T extends TableName>(declaration: Declaration<T>): ReplicatedTable {
  const erased = { includes: () => true, ...declaration, keyOf: tables[declaration.table].key };
  return erased as unknown as ReplicatedTable;
}

/**
 * The tables that all regions replicate from the authoritative one, by their name in the replication endpoint's path.
 */
export const REPLICATED_TABLES: Readonly<Record<string, ReplicatedTable>> = {
  quotas: replicated({
    table: "quotas",
    noun: "quota",
    upsert: (quotas) => propose("quotaUpsert", { quotas }),
    remove: (names) => propose("quotaDelete", { names }),
  }),
  namespaces: replicated({
    table: "namespaces",
    noun: "namespace",
    // Every region has its own default namespace.
    includes: (row) => row.Name !== "default",
    upsert: (namespaces) => propose("namespaceUpsert", { namespaces }),
    remove: (names, region) => propose("namespaceDelete", { names, region }),
  }),
  "node-pools": replicated({
    table: "nodePools",
    noun: "node pool",
    // Every region has its own built-in pools.
    includes: (row) => !BUILT_IN_NODE_POOLS.has(row.Name),
    upsert: (pools) => propose("nodePoolUpsert", { pools }),
    remove: (names) => propose("nodePoolDelete", { names }),
    // A node that registers in an unknown pool creates that pool locally.
    mustKeep: (view, name) => view.byIndex("nodes", "byPool", name).length > 0,
    isBlank: (row) => !row.SchedulerConfiguration && Object.keys(row.Meta ?? {}).length === 0,
  }),
  policies: replicated({
    table: "aclPolicies",
    noun: "policy",
    upsert: (policies) => propose("aclPolicyUpsert", { policies }),
    remove: (names) => propose("aclPolicyDelete", { names }),
  }),
  roles: replicated({
    table: "aclRoles",
    noun: "role",
    // Policies are replicated separately, and may arrive later.
    upsert: (roles) => propose("aclRoleUpsert", { roles, checkPolicies: false }),
    remove: (ids) => propose("aclRoleDelete", { ids }),
    uniqueValue: (row) => row.Name,
  }),
  tokens: replicated({
    table: "aclTokens",
    noun: "token",
    includes: (row) => row.Global,
    upsert: (tokens) => propose("aclTokenUpsert", { tokens }),
    remove: (accessorIDs) => propose("aclTokenDelete", { accessorIDs }),
  }),
  "auth-methods": replicated({
    table: "authMethods",
    noun: "auth method",
    upsert: (methods) => propose("authMethodUpsert", { methods }),
    remove: (names) => propose("authMethodDelete", { names }),
    uniqueValue: (row) => (row.Default ? row.Type : undefined),
  }),
  "binding-rules": replicated({
    table: "bindingRules",
    noun: "binding rule",
    upsert: (rules) => propose("bindingRuleUpsert", { rules }),
    remove: (ids) => propose("bindingRuleDelete", { ids }),
  }),
  "consul-policies": consulTable("consulPolicies", "Consul policy"),
  "consul-roles": consulTable("consulRoles", "Consul role"),
  "consul-binding-rules": consulTable("consulBindingRules", "Consul binding rule"),
  // A token's grants are replicated if the token is.
  "consul-token-grants": consulTable(
    "consulTokenGrants",
    "Consul rights of token",
    (row, view) =>
      row.AccessorID === CONSUL_ANONYMOUS_ACCESSOR || view.get("aclTokens", row.AccessorID)?.Global === true,
  ),
};

function consulTable<T extends ConsulAclTable>(
  table: T,
  noun: string,
  includes?: Declaration<T>["includes"],
): ReplicatedTable {
  // The command accepts rows of any of these tables, but its payload type cannot express that for a generic `T`.
  const copy = (rows: RowOf<T>[], keys: string[]): Proposal =>
    propose("consulAclCopy", { table, rows, keys } as unknown as PayloadOf<"consulAclCopy">);
  return replicated<T>({
    table,
    noun,
    uniqueValue: (row) => (row as { Name?: string }).Name,
    ...(includes && { includes }),
    upsert: (rows) => copy(rows, []),
    remove: (keys) => copy([], keys),
  });
}

/** The authoritative region's response about one table. */
export interface ReplicationResponse {
  /** The rows that have changed after the requested index. */
  readonly Rows: readonly Row[];
  /** The keys of all rows, from which the replica detects deletions. */
  readonly Keys: readonly string[];
  /** With `?missing_names`: the policies and roles that the region names but lacks, and what names each. */
  readonly MissingNames?: Readonly<Record<string, string>>;
  /** Absent from servers of 0.2.0. */
  readonly Source?: ReplicationSource;
}

/** Which state the rows are from, and what that state has itself copied. See `ReplicationRecord`. */
export interface ReplicationSource {
  readonly ID: string;
  readonly Seen: Readonly<Record<string, number>>;
  readonly CopiedUntil: number;
}

/** The table's replicated rows, by key. */
export function replicatedRows(view: Pick<ReadView, "get" | "scan">, from: ReplicatedTable): Map<string, Row> {
  const rows = new Map<string, Row>();
  for (const row of view.scan(from.table) as Iterable<unknown> as Iterable<Row>)
    if (from.includes(row, view)) rows.set(from.keyOf(row), row);
  return rows;
}

/** Ignores the Raft indexes, which differ between regions. */
export function sameContent(a: Row | undefined, b: Row | undefined): boolean {
  const indexes = { CreateIndex: 0, ModifyIndex: 0 };
  return isDeepStrictEqual(a && { ...a, ...indexes }, b && { ...b, ...indexes });
}

/** Such as `policy dev`, or `token ID (NAME)`. */
export function describeRow({ noun }: ReplicatedTable, key: string, row: Row | undefined): string {
  const name = row?.["Name"];
  return typeof name === "string" && name !== "" && name !== key ? `${noun} ${key} (${name})` : `${noun} ${key}`;
}
