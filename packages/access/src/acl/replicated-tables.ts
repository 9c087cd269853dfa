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
export type Row = Readonly<Record<string, unknown>> & { readonly ModifyIndex: number };

interface Proposal<N extends CommandName = CommandName> {
  readonly name: N;
  readonly payload: PayloadOf<N>;
}

/** A table that is replicated to all regions, with the commands that write and delete its rows. */
interface Declaration<T extends TableName> {
  readonly table: T;
  /** Selects the replicated rows. Others are local to their region, and are neither sent nor changed. Default: all. */
  readonly includes?: (row: RowOf<T>, view: Pick<ReadView, "get">) => boolean;
  readonly upsert: (rows: RowOf<T>[]) => Proposal;
  readonly remove: (keys: string[]) => Proposal;
  /** Whether a row must stay although the authoritative region lacks it. This is checked again on the next sync. */
  readonly mustKeep?: (view: Pick<ReadView, "byIndex">, key: string) => boolean;
}

/** A `Declaration` with its row type erased, for code that loops over the tables. */
export interface ReplicatedTable extends Pick<Declaration<TableName>, "table" | "remove" | "mustKeep"> {
  readonly keyOf: (row: Row) => string;
  readonly includes: (row: Row, view: Pick<ReadView, "get">) => boolean;
  readonly upsert: (rows: Row[]) => Proposal;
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
    upsert: (quotas) => propose("quotaUpsert", { quotas }),
    remove: (names) => propose("quotaDelete", { names }),
  }),
  namespaces: replicated({
    table: "namespaces",
    // Every region has its own default namespace.
    includes: (row) => row.Name !== "default",
    upsert: (namespaces) => propose("namespaceUpsert", { namespaces }),
    remove: (names) => propose("namespaceDelete", { names }),
  }),
  "node-pools": replicated({
    table: "nodePools",
    // Every region has its own built-in pools.
    includes: (row) => !BUILT_IN_NODE_POOLS.has(row.Name),
    upsert: (pools) => propose("nodePoolUpsert", { pools }),
    remove: (names) => propose("nodePoolDelete", { names }),
    // A node that registers in an unknown pool creates that pool locally.
    mustKeep: (view, name) => view.byIndex("nodes", "byPool", name).length > 0,
  }),
  policies: replicated({
    table: "aclPolicies",
    upsert: (policies) => propose("aclPolicyUpsert", { policies }),
    remove: (names) => propose("aclPolicyDelete", { names }),
  }),
  roles: replicated({
    table: "aclRoles",
    // Policies are replicated separately, and may arrive later.
    upsert: (roles) => propose("aclRoleUpsert", { roles, checkPolicies: false }),
    remove: (ids) => propose("aclRoleDelete", { ids }),
  }),
  tokens: replicated({
    table: "aclTokens",
    includes: (row) => row.Global,
    upsert: (tokens) => propose("aclTokenUpsert", { tokens }),
    remove: (accessorIDs) => propose("aclTokenDelete", { accessorIDs }),
  }),
  "auth-methods": replicated({
    table: "authMethods",
    upsert: (methods) => propose("authMethodUpsert", { methods }),
    remove: (names) => propose("authMethodDelete", { names }),
  }),
  "binding-rules": replicated({
    table: "bindingRules",
    upsert: (rules) => propose("bindingRuleUpsert", { rules }),
    remove: (ids) => propose("bindingRuleDelete", { ids }),
  }),
  "consul-policies": consulTable("consulPolicies"),
  "consul-roles": consulTable("consulRoles"),
  "consul-binding-rules": consulTable("consulBindingRules"),
  // A token's grants are replicated if the token is.
  "consul-token-grants": consulTable(
    "consulTokenGrants",
    (row, view) =>
      row.AccessorID === CONSUL_ANONYMOUS_ACCESSOR || view.get("aclTokens", row.AccessorID)?.Global === true,
  ),
};

function consulTable<T extends ConsulAclTable>(table: T, includes?: Declaration<T>["includes"]): ReplicatedTable {
  // The command accepts rows of any of these tables, but its payload type cannot express that for a generic `T`.
  const copy = (rows: RowOf<T>[], keys: string[]): Proposal =>
    propose("consulAclCopy", { table, rows, keys } as unknown as PayloadOf<"consulAclCopy">);
  return replicated<T>({
    table,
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
}
