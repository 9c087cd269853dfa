import type { Client } from "@steppe/client";
import type { LabelledGauge, MetricsRegistry } from "@steppe/nomad";
import { type Clock, formatDuration, NS_PER_MS } from "@steppe/shared";

import type { Settings } from "../configuration/index.js";

/** Whether the client part works: it does once a server of its cluster has responded. */
export function clientHealth(client: Client | undefined): { ok: boolean; message: string } {
  const { conflict, lastContactMs } = client?.stats() ?? {};
  if (conflict !== undefined) return { ok: false, message: conflict };
  const ok = lastContactMs !== undefined;
  return { ok, message: ok ? "ok" : "no server has answered this client yet" };
}

/** Samples the hooks before each metrics report, and the tasks and the machine if `telemetry` enables that. */
export function registerClientGauges(
  metrics: MetricsRegistry,
  client: () => Client | undefined,
  { publish_allocation_metrics: forTasks, publish_node_metrics: forNode }: Settings["telemetry"],
  clock: Clock,
): void {
  metrics.onCollect(async () => {
    const node = client();
    metrics.replaceGauges("hooks", node?.started === true ? await node.hookMetrics() : []);
  });
  if (!forTasks && !forNode) return;
  const countTicks = tickCounter(clock);
  metrics.onCollect(async () => {
    const node = client();
    const gauges = node?.started === true ? await node.gauges() : [];
    const wanted = gauges.filter(({ name }) => (name.startsWith("nomad.client.allocs.") ? forTasks : forNode));
    metrics.replaceGauges("client", [...wanted, ...countTicks(wanted)]);
  });
}

/** Sums the loads of successive reports into counters. Each load is the mean since the previous report. */
function tickCounter(clock: Clock): (gauges: readonly LabelledGauge[]) => LabelledGauge[] {
  let totals = new Map<string, LabelledGauge>();
  let lastMs = clock.monotonicMs();
  return (gauges) => {
    const [before, seconds] = [totals, (clock.monotonicMs() - lastMs) / 1000];
    totals = new Map();
    lastMs = clock.monotonicMs();
    for (const { name, labels, value } of gauges) {
      if (name !== "nomad.client.host.cpu.total_ticks" && name !== "nomad.client.allocs.cpu.total_ticks") continue;
      const key = JSON.stringify(labels);
      const total = before.get(key)?.value;
      totals.set(key, { name: `${name}_count`, labels, value: total === undefined ? 0 : total + value * seconds });
    }
    return [...totals.values()];
  };
}

/** The section `client` of the statistics in `/v1/agent/self`. All values are strings, as in Nomad. */
export function clientStatistics(client: Client | undefined): Record<string, string> {
  if (client === undefined) return {};
  const { nodeId, knownServers, lastContactMs, heartbeatTtlMs, allocations } = client.stats();
  return {
    node_id: nodeId,
    known_servers: knownServers.join(","),
    num_allocations: String(allocations),
    last_heartbeat: lastContactMs === undefined ? "never" : formatDuration(Math.round(lastContactMs) * NS_PER_MS),
    heartbeat_ttl: formatDuration(Math.round(heartbeatTtlMs) * NS_PER_MS),
  };
}
