// Chains that only the agent writes. One function creates, changes, repairs and removes them.
import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";

import { changeRules, type Family, rulesByChain, saveRules, tableOf } from "./iptables.js";

/** Rules by chain. A rule is a line of `iptables-save` without `-A CHAIN`. */
export type Chains = Readonly<Record<string, readonly string[]>>;

export interface OwnedTable {
  readonly chains: Chains;
  /** The own chains that each built-in chain jumps to. */
  readonly jumps: Readonly<Record<string, string | readonly string[]>>;
  /** Chains of others that the rules jump to. They are created if they are missing, and never changed. */
  readonly shared?: readonly string[];
}

/** In the order in which they are written. `mangle` drops what the other two would let through. */
const TABLES = ["mangle", "filter", "nat"] as const;
export type OwnedTables = Partial<Record<(typeof TABLES)[number], OwnedTable>>;

const UNSPLIT_ADDRESSES_MAX = 32;
const PARTS = 64;

/**
 * Makes the chains whose names have the prefix equal to `wanted`, and writes only those that differ. Each table
 * changes in one transaction. Returns whether it has written anything. @throws `networkFailed`
 */
export async function syncChains(prefix: string, wanted: OwnedTables, family: Family = "iptables"): Promise<boolean> {
  const saved = await saveRules(family);
  const input = TABLES.flatMap((name) => {
    const lines = changesOf(prefix, tableOf(saved, name), wanted[name] ?? { chains: {}, jumps: {} });
    return lines.length === 0 ? [] : [[name, lines] as const];
  });
  if (input.length > 0) await changeRules(family, Object.fromEntries(input));
  return input.length > 0;
}

/**
 * Writes the chains that differ from `before`, without reading the firewall, which takes long if it is large. Both must
 * have the same names. Returns whether it has written anything. @throws `networkFailed`
 */
export async function updateChains(table: keyof OwnedTables, before: Chains, wanted: Chains): Promise<boolean> {
  const changed = Object.entries(wanted).filter(([name, rules]) => !isDeepStrictEqual(rules, before[name]));
  if (changed.length === 0) return false;
  const declarations = changed.map(([name]) => `:${name} - [0:0]`);
  await changeRules("iptables", { [table]: [...declarations, ...changed.flatMap((chain) => ruleLines(...chain))] });
  return true;
}

/** Whether the firewall has all jumps to these chains. @throws `networkFailed` */
export async function hasJumps(wanted: OwnedTables): Promise<boolean> {
  const saved = await saveRules("iptables");
  return TABLES.every((name) => {
    const table = tableOf(saved, name);
    return Object.entries(wanted[name]?.jumps ?? {}).every(([from, targets]) =>
      [targets].flat().every((to) => table.includes(`\n-A ${from} -j ${to}\n`)),
    );
  });
}

const ruleLines = (name: string, rules: readonly string[]): string[] =>
  rules.map((rule, at) => `-A ${name} ${at === 0 ? `-m comment --comment ${digestOf(rules)} ` : ""}${rule}`);

/**
 * iptables prints a rule in other words than it was given. So the first rule of a chain carries a digest of all its
 * rules, and a chain counts as unchanged if it has that digest and the right length.
 */
function changesOf(prefix: string, saved: string, { chains, jumps, shared = [] }: OwnedTable): string[] {
  const savedRules = rulesByChain(saved);
  const existing = new Set(savedRules.keys());
  const written = Object.entries(chains).filter(([name, rules]) => {
    const found = savedRules.get(name) ?? [];
    return !existing.has(name) || found.length !== rules.length || found[0]?.includes(digestOf(rules)) === false;
  });
  const obsolete = [...existing].filter((name) => name.startsWith(prefix) && !(name in chains));
  const obsoleteJumps = [...savedRules].flatMap(([chain, rules]) =>
    chain.startsWith(prefix) || obsolete.length === 0
      ? []
      : rules.filter((rule) => obsolete.some((name) => rule === `-j ${name}`)).map((rule) => `-D ${chain} ${rule}`),
  );
  const missingJumps = Object.entries(jumps)
    .flatMap(([from, targets]) => [targets].flat().map((to) => [from, to] as const))
    .filter(([from, to]) => !savedRules.get(from)?.includes(`-j ${to}`));
  return [
    // Declaring a chain creates it, or empties it.
    ...[...written.map(([name]) => name), ...obsolete].map((name) => `:${name} - [0:0]`),
    ...shared.filter((name) => !existing.has(name)).map((name) => `-N ${name}`),
    ...written.flatMap((chain) => ruleLines(...chain)),
    ...missingJumps.map(([from, to]) => `-I ${from} -j ${to}`),
    ...obsoleteJumps,
    ...obsolete.map((name) => `-X ${name}`),
  ];
}

const digestOf = (rules: readonly string[]): string =>
  createHash("sha256").update(rules.join("\n")).digest("hex").slice(0, 16);

/**
 * A chain with rules for each of many addresses, and `otherwise` at its end. The kernel tries rules one by one, so a
 * long chain is split by the last bits of the addresses. A change then also rewrites only one part.
 */
export function chainByAddress(
  name: string,
  match: "-s" | "-d",
  rulesByAddress: readonly (readonly [address: string, rules: readonly string[]])[],
  otherwise: readonly string[] = [],
): Chains {
  const rulesOf = (part: typeof rulesByAddress): string[] => [
    ...part.flatMap(([address, rules]) => rules.map((rule) => `${match} ${address} ${rule}`)),
    ...otherwise,
  ];
  const sorted = rulesByAddress.toSorted(([a], [b]) => (a < b ? -1 : 1));
  if (sorted.length <= UNSPLIT_ADDRESSES_MAX) return { [name]: rulesOf(sorted) };
  const parts = [...Map.groupBy(sorted, ([address]) => Number(address.split(".")[3]) % PARTS)].sort(
    ([a], [b]) => a - b,
  );
  return {
    [name]: [...parts.map(([bits]) => `${match} 0.0.0.${bits}/0.0.0.${PARTS - 1} -g ${name}-${bits}`), ...otherwise],
    ...Object.fromEntries(parts.map(([bits, part]) => [`${name}-${bits}`, rulesOf(part)])),
  };
}
