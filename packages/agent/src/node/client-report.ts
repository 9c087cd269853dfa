import type { Client } from "@steppe/client";
import type { MetricsRegistry } from "@steppe/nomad";
import { formatDuration } from "@steppe/shared";

import type { Settings } from "../configuration/index.js";

/** Whether the client part works: it does once a server of its cluster has responded. */
export function clientHealth(client: Client | undefined): { ok: boolean; message: string } {
  const conflict = client?.stats().clusterConflict;
  if (conflict !== undefined) return { ok: false, message: conflict };
  const ok = client?.stats().lastContactMs !== undefined;
  return { ok, message: ok ? "ok" : "no server has answered this client yet" };
}

/** Samples the gauges of the tasks and of the machine before each metrics report, if `telemetry` enables them. */
export function registerClientGauges(
  metrics: MetricsRegistry,
  client: () => Client | undefined,
  { publish_allocation_metrics: forTasks, publish_node_metrics: forNode }: Settings["telemetry"],
): void {
  if (!forTasks && !forNode) return;
  metrics.onCollect(async () => {
    const node = client();
    const gauges = node?.started === true ? await node.gauges() : [];
    const wanted = gauges.filter(({ name }) => (name.startsWith("nomad.client.allocs.") ? forTasks : forNode));
    metrics.replaceGauges("client", wanted);
  });
}

/** The section `client` of the statistics in `/v1/agent/self`. All values are strings, as in Nomad. */
export function clientStatistics(client: Client | undefined): Record<string, string> {
  if (client === undefined) return {};
  const { nodeId, knownServers, lastContactMs, heartbeatTtlMs, allocations } = client.stats();
  return {
    node_id: nodeId,
    known_servers: knownServers.join(","),
    num_allocations: String(allocations),
    last_heartbeat: lastContactMs === undefined ? "never" : formatDuration(Math.round(lastContactMs) * 1e6),
    heartbeat_ttl: formatDuration(Math.round(heartbeatTtlMs) * 1e6),
  };
}
