import { filterProblem } from "@steppe/api";
import type { ReadView } from "@steppe/state";
import {
  RESOLVER_KIND,
  type ResolverEntry,
  SPLITTER_KIND,
  type SplitterEntry,
  unfollowedRouting,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { compileCatalogFilter } from "../query-filters.js";

/** Consul's weights have two decimals. */
const WEIGHT_PRECISION = 0.01;

/** Refuses a resolver or a splitter whose calls would not go where it says. @throws `invalidConfigEntry` */
export function checkRoutingEntry(entry: ResolverEntry & SplitterEntry): void {
  const [reason] = problemsOf(entry);
  if (reason !== undefined) throw errors.invalidConfigEntry({ reason });
}

function* problemsOf(entry: ResolverEntry & SplitterEntry): Generator<string> {
  for (const part of unfollowedRouting(entry)) yield `the mesh does not follow ${part}: remove it`;
  const subsets = entry.Subsets ?? {};
  for (const name of [entry.DefaultSubset, ...Object.keys(entry.Failover ?? {})])
    if (name && name !== "*" && !Object.hasOwn(subsets, name)) yield `the subset "${name}" is not among Subsets`;
  for (const [name, subset] of Object.entries(subsets)) {
    try {
      if (subset?.Filter) compileCatalogFilter(subset.Filter);
    } catch (error) {
      yield `the Filter of the subset "${name}" is invalid: ${filterProblem(error)}`;
    }
  }
  const weights = (entry.Splits ?? []).map((split) => split?.Weight ?? 0);
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  if (weights.some((weight) => weight < 0)) yield "a Weight of Splits is negative";
  if (weights.length > 0 && Math.abs(total - 100) > WEIGHT_PRECISION)
    yield `the weights of Splits must add up to 100, not ${total}`;
}

type RoutingEntries = Map<string, { Name: string; Entry: ResolverEntry & SplitterEntry }>;

/**
 * Refuses a change after which calls would lead nowhere, as Consul does. What leads nowhere already does not count.
 * `Entry` is undefined for a deletion. @throws `invalidConfigEntry`
 */
export function checkRoutingTargets(
  view: ReadView,
  { Kind, Name, Entry }: { Kind: string; Name: string; Entry?: object },
): void {
  if (Kind !== RESOLVER_KIND && Kind !== SPLITTER_KIND) return;
  const rows = [RESOLVER_KIND, SPLITTER_KIND].flatMap((kind) => view.withPrefix("configEntries", `${kind}\0`));
  const entries: RoutingEntries = new Map(rows.map((row) => [`${row.Kind}/${row.Name}`, row]));
  const before = new Set(missingTargets(entries));
  if (Entry) entries.set(`${Kind}/${Name}`, { Name, Entry });
  else entries.delete(`${Kind}/${Name}`);
  const [reason] = [
    ...missingTargets(entries),
    ...redirectLoop(entries, Entry && Kind === RESOLVER_KIND ? Name : ""),
  ].filter((one) => !before.has(one));
  if (reason !== undefined) throw errors.invalidConfigEntry({ reason });
}

const resolverOf = (entries: RoutingEntries, service: string): ResolverEntry =>
  entries.get(`${RESOLVER_KIND}/${service}`)?.Entry ?? {};

function* missingTargets(entries: RoutingEntries): Generator<string> {
  for (const [key, { Name, Entry }] of entries) {
    const failovers = Object.values(Entry.Failover ?? {}).flatMap((one) => [one, one?.Targets]);
    for (const target of [Entry.Redirect, Entry.Splits, ...failovers].flat()) {
      const service = target?.Service || Name;
      if (target?.ServiceSubset && !Object.hasOwn(resolverOf(entries, service).Subsets ?? {}, target.ServiceSubset))
        yield `${key} needs the subset "${target.ServiceSubset}" in the resolver of "${service}"`;
    }
  }
}

function* redirectLoop(entries: RoutingEntries, start: string): Generator<string> {
  const visited = new Set<string>();
  for (let service = start; !visited.has(service);) {
    visited.add(service);
    const next = resolverOf(entries, service).Redirect?.Service;
    if (!next || next === service) return;
    service = next;
  }
  yield `the redirects of ${[...visited].join(", ")} form a loop`;
}
