import { filterProblem } from "@steppe/api";
import { type ResolverEntry, type SplitterEntry, unfollowedRouting } from "@steppe/structs";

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
