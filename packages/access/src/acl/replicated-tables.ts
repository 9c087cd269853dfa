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

/** Rows as they go from region to region. */
export type Row = Readonly<Record<string, unknown>> & { readonly ModifyIndex: number };

interface Proposal<N extends CommandName = CommandName> {
  readonly name: N;
  readonly payload: PayloadOf<N>;
}

/** A table that all regions have a copy of, and how rows of it are written and removed. */
interface Declaration<T extends TableName> {
  readonly table: T;
  /** Rows that this region has for itself are neither sent nor touched. Default: there are none. */
  readonly includes?: (row: RowOf<T>, view: Pick<ReadView, "get">) => boolean;
  readonly upsert: (rows: RowOf<T>[]) => Proposal;
  readonly remove: (keys: string[]) => Proposal;
  /** What is held here though the authoritative region does not have it: looked at again with the next answer. */
  readonly holds?: (view: Pick<ReadView, "byIndex">, key: string) => boolean;
}

/** The same for whoever loops over the tables: of a row only what all rows have is known. */
export interface ReplicatedTable extends Pick<Declaration<TableName>, "table" | "remove" | "holds"> {
  readonly keyOf: (row: Row) => string;
  readonly includes: (row: Row, view: Pick<ReadView, "get">) => boolean;
  readonly upsert: (rows: Row[]) => Proposal;
}

const propose = <N extends CommandName>(name: N, payload: PayloadOf<N>): Proposal => ({ name, payload }) as Proposal;

/** The only place where a row's type is let go: each declaration is given rows of its own table and no others. */
function replicated<T extends TableName>(declaration: Declaration<T>): ReplicatedTable {
  const erased = { includes: () => true, ...declaration, keyOf: tables[declaration.table].key };
  return erased as unknown as ReplicatedTable;
}

/** What is written in the authoritative region and copied by all others, by the name in the address it is asked for. */
export const REPLICATED_TABLES: Readonly<Record<string, ReplicatedTable>> = {
  quotas: replicated({
    table: "quotas",
    upsert: (quotas) => propose("quotaUpsert", { quotas }),
    remove: (names) => propose("quotaDelete", { names }),
  }),
  namespaces: replicated({
    table: "namespaces",
    // Every region has one from the start.
    includes: (row) => row.Name !== "default",
    upsert: (namespaces) => propose("namespaceUpsert", { namespaces }),
    remove: (names) => propose("namespaceDelete", { names, keepWanted: true }),
  }),
  "node-pools": replicated({
    table: "nodePools",
    // Every region has these from the start.
    includes: (row) => !BUILT_IN_NODE_POOLS.has(row.Name),
    upsert: (pools) => propose("nodePoolUpsert", { pools }),
    remove: (names) => propose("nodePoolDelete", { names, keepWanted: true }),
    // A node whose configuration names a pool that there is not yet brings it along.
    holds: (view, name) => view.byIndex("nodes", "byPool", name).length > 0,
  }),
  policies: replicated({
    table: "aclPolicies",
    upsert: (policies) => propose("aclPolicyUpsert", { policies }),
    remove: (names) => propose("aclPolicyDelete", { names }),
  }),
  roles: replicated({
    table: "aclRoles",
    // Policies come on a way of their own, and may come later.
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
  // What a token may do goes where the token goes.
  "consul-token-grants": consulTable(
    "consulTokenGrants",
    (row, view) =>
      row.AccessorID === CONSUL_ANONYMOUS_ACCESSOR || view.get("aclTokens", row.AccessorID)?.Global === true,
  ),
};

function consulTable<T extends ConsulAclTable>(table: T, includes?: Declaration<T>["includes"]): ReplicatedTable {
  // The command takes the rows of any of these tables, which its payload's type cannot say of a table that is not known here.
  const copy = (rows: RowOf<T>[], keys: string[]): Proposal =>
    propose("consulAclCopy", { table, rows, keys } as unknown as PayloadOf<"consulAclCopy">);
  return replicated<T>({
    table,
    ...(includes && { includes }),
    upsert: (rows) => copy(rows, []),
    remove: (keys) => copy([], keys),
  });
}

/** What one region tells another of a table. */
export interface ReplicationAnswer {
  /** Of the rows that there are, those that were changed after the index that was asked for. */
  readonly Rows: readonly Row[];
  /** Of all rows that there are. */
  readonly Keys: readonly string[];
}
