// How long the leader waits for a node. All times are durations in milliseconds.
import { hasNodeFeature, HEARTBEAT_INTERVAL_FEATURE, type Node } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";

type Settings = LeaderContext["config"]["settings"];

/** Without a `HeartbeatInterval`, a node agent sends its next heartbeat after 40 to 50% of its TTL. */
const INTERVAL_PER_TTL = { least: 0.4, mean: 0.45 };
const INTERVAL_MIN_MS = 1000;
/** An operator who has raised `min_heartbeat_ttl` above this default wants fewer heartbeats, and gets no interval. */
const DEFAULT_MIN_TTL_MS = 10_000;
/** With an interval, the nodes' heartbeats need no random TTL to spread out. */
const TTL_WITH_INTERVAL = 1.2;

/** A node agent repeats a failed heartbeat within 3 seconds. */
const FAILOVER_MIN_MS = 5000;
/** After an election all nodes return at once, which takes longer the more there are. */
const FAILOVER_PER_NODE_MS = 400;
const FAILOVER_MAX_MS = 300_000;

/** The TTL with which this many nodes send `max_heartbeats_per_second` together. */
export const fleetTTLMs = (settings: Settings, nodes: number): number =>
  fleetIntervalMs(settings, nodes) / INTERVAL_PER_TTL.mean;

const fleetIntervalMs = (settings: Settings, nodes: number): number =>
  (nodes / settings.max_heartbeats_per_second) * 1000;

/**
 * The time between the heartbeats of a node in a small cluster, where frequent ones cost little and show a dead machine
 * early. Undefined if the node's TTL decides: in a large fleet, and for an agent of an older release.
 */
export function heartbeatIntervalMs(settings: Settings, nodes: number, node: Node | undefined): number | undefined {
  const intervalMs = Math.max(INTERVAL_MIN_MS, fleetIntervalMs(settings, nodes));
  const { min_heartbeat_ttl: minTTLMs } = settings;
  if (minTTLMs > DEFAULT_MIN_TTL_MS || intervalMs >= minTTLMs * INTERVAL_PER_TTL.least) return undefined;
  return hasNodeFeature(node, HEARTBEAT_INTERVAL_FEATURE) ? intervalMs : undefined;
}

/** @param jitter from 0 to 1 */
export function heartbeatTTLMs(settings: Settings, nodes: number, hasInterval: boolean, jitter: number): number {
  const shortestMs = settings.min_heartbeat_ttl * (hasInterval ? TTL_WITH_INTERVAL : 1 + jitter);
  return Math.round(Math.max(shortestMs, fleetTTLMs(settings, nodes)));
}

/** How long this many nodes need to find a new leader. */
export const failoverMs = (nodes: number): number =>
  Math.max(FAILOVER_MIN_MS, Math.min(nodes * FAILOVER_PER_NODE_MS, FAILOVER_MAX_MS));
