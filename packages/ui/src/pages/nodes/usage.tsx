import type { ClusterUsageHistory, Node, UsageHistory } from "@steppe/structs";
import { useState } from "preact/hooks";

import { UsageCharts } from "../../components/usage-charts.js";
import { readNodeUsage } from "../../data/node-usage.js";
import { request } from "../../data/request.js";
import { plural } from "../../format.js";

/** Usage charts of a node. They include all processes on the machine, not only tasks. */
export function NodeUsage({ node: { ID: id, Status, NodeResources: has } }: { node: Node }) {
  const query = { node_id: id };
  return (
    <UsageCharts
      source={{
        name: id,
        history: () => request<UsageHistory>("/v1/client/usage", { query }),
        ...(Status === "ready" && { now: () => readNodeUsage(id) }),
      }}
      cpuMaxMHz={has.Cpu.CpuShares}
      memoryMaxBytes={has.Memory.MemoryMB * 1024 * 1024}
    />
  );
}

/** Usage charts of all nodes together. */
export function ClusterUsage({ cpuMaxMHz, memoryMaxMB }: { cpuMaxMHz: number; memoryMaxMB: number }) {
  const [silent, setSilent] = useState(0);
  const history = async (): Promise<UsageHistory> => {
    const found = await request<ClusterUsageHistory>("/v1/nodes/usage");
    setSilent(found.Silent);
    return found;
  };
  return (
    <UsageCharts
      source={{ name: "cluster", history }}
      cpuMaxMHz={cpuMaxMHz}
      memoryMaxBytes={memoryMaxMB * 1024 * 1024}
      note={
        silent > 0 && (
          <p class="inside muted">
            {plural(silent, "node")} did not answer, and {silent === 1 ? "is" : "are"} not included.
          </p>
        )
      }
    />
  );
}
