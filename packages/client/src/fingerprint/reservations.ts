import type { Listener } from "@steppe/linux";
import { type Allocation, comparableResources, type Node } from "@steppe/structs";

import { reservedDiskMB } from "../config/disk-limits.js";
import type { ClientSettings } from "../config/settings.js";
import { parseRanges } from "./processors.js";

/** What the agent needs from its machine, and what the machine already runs. */
export interface AgentNeeds {
  /** `none`: a development agent, which reserves only its ports. */
  readonly role: "server" | "node" | "none";
  readonly listeners: readonly Listener[];
  /** The allocations of the earlier agent that have not ended. */
  readonly allocations: readonly Pick<Allocation, "AllocatedResources">[];
}

/** The defaults. A server's cover a cluster of about 100 nodes. */
const NEEDS = {
  server: { cpuShares: 250, memoryMB: 384 },
  node: { cpuShares: 100, memoryMB: 192 },
  none: { cpuShares: 0, memoryMB: 0 },
};
/** The largest part of a small machine that the defaults take. */
const SHARES_MAX = { cpuShares: 0.1, memoryMB: 0.25 };

/**
 * What the scheduler must not give out. A default is lowered to what the running allocations leave free, or they could
 * no longer be updated or replaced on this node. An operator who has set a total has already decided what tasks get.
 */
export function reservedResources(
  settings: ClientSettings,
  totals: { readonly cpuShares: number; readonly memoryMB: number; readonly diskMB: number },
  { role, listeners, allocations }: AgentNeeds,
): Node["ReservedResources"] {
  const { reserved } = settings;
  const byDefault = (name: "cpuShares" | "memoryMB"): number => {
    const free = allocations.reduce((rest, allocation) => rest - comparableResources(allocation)[name], totals[name]);
    return Math.max(0, Math.min(NEEDS[role][name], Math.floor(totals[name] * SHARES_MAX[name]), free));
  };
  const cores = parseRanges(reserved.cores);
  const cpuShares = reserved.cpu ?? (settings.cpu_total_compute > 0 || cores.length > 0 ? 0 : byDefault("cpuShares"));
  const diskMB = reservedDiskMB(totals.diskMB, settings.disk_min_free_mb, settings.disk_total_mb || totals.diskMB);
  const ports = [...new Set(listeners.map(({ port }) => port))].sort((a, b) => a - b);
  return {
    Cpu: { CpuShares: cpuShares, ReservedCpuCores: cores.length > 0 ? cores : null },
    Memory: { MemoryMB: reserved.memory ?? (settings.memory_total_mb > 0 ? 0 : byDefault("memoryMB")) },
    Disk: { DiskMB: reserved.disk ?? diskMB },
    Networks: { ReservedHostPorts: [reserved.reserved_ports, ...ports].filter(Boolean).join(",") },
  };
}
