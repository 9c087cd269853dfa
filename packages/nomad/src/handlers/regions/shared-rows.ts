// A joining cluster's policies, namespaces and the like become the federation's. Its tokens stay its own.
import {
  describeRow,
  REPLICATED_TABLES,
  type ReplicatedTable,
  replicatedRows,
  type Row,
  sameContent,
} from "@steppe/access";
import type { ReadView } from "@steppe/state";
import { CONSUL_ANONYMOUS_ACCESSOR } from "@steppe/structs";

type View = Pick<ReadView, "get" | "scan">;

/** These grant rights to callers without a token, so neither cluster may get them from the other unasked. */
const ANONYMOUS_KEYS: Readonly<Record<string, string>> = {
  policies: "anonymous",
  "consul-token-grants": CONSUL_ANONYMOUS_ACCESSOR,
};

const isOffered = (name: string, key: string): boolean =>
  name !== "tokens" && (name !== "consul-token-grants" || key === CONSUL_ANONYMOUS_ACCESSOR);

export const offeredRows = (view: View): Record<string, Row[]> =>
  Object.fromEntries(
    Object.entries(REPLICATED_TABLES).map(([name, replicated]) => [
      name,
      [...replicatedRows(view, replicated)].filter(([key]) => isOffered(name, key)).map(([, row]) => row),
    ]),
  );

export interface RowComparison {
  /** The offered rows that this region lacks, in an order in which they can be stored. */
  readonly missing: { readonly replicated: ReplicatedTable; readonly rows: Row[] }[];
  readonly clashes: string[];
}

export function compareOfferedRows(view: View, offered: Readonly<Record<string, readonly unknown[]>>): RowComparison {
  const comparison: RowComparison = { missing: [], clashes: [] };
  for (const [name, replicated] of Object.entries(REPLICATED_TABLES)) {
    const { keyOf, includes, uniqueValue, isBlank } = replicated;
    const local = replicatedRows(view, replicated);
    const taken = new Set([...local.values()].flatMap((row) => uniqueValue?.(row) ?? []));
    const remote = ((offered[name] ?? []) as Row[]).filter((row) => includes(row, view) && isOffered(name, keyOf(row)));
    const rows: Row[] = [];
    for (const row of remote) {
      const [key, ours] = [keyOf(row), local.get(keyOf(row))];
      if (ours !== undefined && (sameContent(ours, row) || isBlank?.(row) === true)) continue;
      const clashes = ours !== undefined || key === ANONYMOUS_KEYS[name] || taken.has(uniqueValue?.(row) ?? "");
      if (clashes) comparison.clashes.push(describeRow(replicated, key, row));
      else rows.push(row);
    }
    const anonymous = ANONYMOUS_KEYS[name] ?? "";
    if (local.has(anonymous) && !remote.some((row) => keyOf(row) === anonymous))
      comparison.clashes.push(describeRow(replicated, anonymous, undefined));
    comparison.missing.push({ replicated, rows });
  }
  return comparison;
}

const HOLDERS_MAX = 20;
const NAMED_TABLES = {
  policy: "policies",
  role: "roles",
  "Consul policy": "consul-policies",
  "Consul role": "consul-roles",
};

/** The policies and roles among `rows`, such as `policy dev`. */
const namesOf = (rows: Readonly<Record<string, readonly unknown[]>>): Set<string> =>
  new Set(
    Object.entries(NAMED_TABLES).flatMap(([kind, table]) =>
      ((rows[table] ?? []) as Row[]).map(({ Name }) => `${kind} ${String(Name)}`),
    ),
  );

/** The policies and roles that this cluster names but lacks, each with the first objects that name it. */
export function missingNames(view: View, offered = offeredRows(view)): Record<string, string> {
  const present = namesOf(offered);
  const holders = new Map<string, string[]>();
  const add = (name: string, holder: string): void => {
    if (!present.has(name)) holders.set(name, [...(holders.get(name) ?? []), holder].slice(0, HOLDERS_MAX));
  };
  for (const { AccessorID, Policies } of view.scan("aclTokens"))
    for (const name of Policies ?? []) add(`policy ${name}`, `token ${AccessorID}`);
  for (const role of view.scan("aclRoles"))
    for (const { Name } of role.Policies) add(`policy ${Name}`, `role ${role.Name}`);
  for (const { ID, BindType, BindName } of view.scan("bindingRules"))
    add(`${BindType} ${BindName}`, `binding rule ${ID}`);
  for (const { ID, BindType, BindName } of view.scan("consulBindingRules"))
    add(`Consul ${BindType} ${BindName}`, `Consul binding rule ${ID}`);
  return Object.fromEntries([...holders].map(([name, list]) => [name, list.join(", ")]));
}

/** Describes the objects of a region that would gain rights, because `rows` have one of its `missingNames`. */
export const gainedRights = (
  region: string,
  missing: Readonly<Record<string, string>>,
  rows: Readonly<Record<string, readonly unknown[]>>,
): string[] =>
  [...namesOf(rows)].flatMap((name) => (missing[name] ? `${missing[name]} of region ${region} names the ${name}` : []));
