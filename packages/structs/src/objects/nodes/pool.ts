import type { Static } from "@sinclair/typebox";
import { any, duration, list, map, omit, ptr, str, struct, uint } from "../../schema/builders.js";

/** A set of nodes that jobs choose by name. `NodeIdentityTTL` in nanoseconds. */
export const NodePoolSchema = struct("NodePool", {
  Name: str(),
  Description: str(),
  Meta: map(str()),
  SchedulerConfiguration: any<NodePoolSchedulerConfig | null>(),
  NodeIdentityTTL: duration(86400e9),
  /** The namespaces whose jobs can run in this pool. Omitted if all can. */
  Namespaces: omit(list(str())),
  Hash: ptr(str()),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export interface NodePool extends Static<typeof NodePoolSchema> {}

/** Whether the pool admits jobs of the namespace. */
export const poolServes = (pool: NodePool | undefined, namespace: string): boolean =>
  (pool?.Namespaces?.length ?? 0) === 0 || pool?.Namespaces?.includes(namespace) === true;

/**
 * A namespace's rule for drivers, network modes or pools. Patterns may end with `*`. If `enabled` is not empty, only
 * its matches are allowed.
 */
export function namespaceAllows(
  value: string,
  enabled: string[] | null | undefined,
  disabled: string[] | null | undefined,
): boolean {
  const matches = (pattern: string): boolean =>
    pattern.endsWith("*") ? value.startsWith(pattern.slice(0, -1)) : value === pattern;
  if (disabled?.some(matches)) return false;
  return !enabled || enabled.length === 0 || enabled.some(matches);
}

/** Every region has two built-in pools: `all` has every node, and `default` has the nodes that name no pool. */
export const EVERY_NODE_POOL = "all";
export const BUILT_IN_NODE_POOLS: ReadonlySet<string> = new Set([EVERY_NODE_POOL, "default"]);

export interface NodePoolSchedulerConfig {
  SchedulerAlgorithm?: string;
  MemoryOversubscriptionEnabled?: boolean | null;
}
