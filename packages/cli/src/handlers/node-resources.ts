import { errorMessage } from "@steppe/shared";

import { sizeText, spanText } from "../formatting.js";
import type { Invocation } from "../invocation.js";

const MEBIBYTE = 1024 * 1024;

export interface NodeCapacity {
  NodeResources: { Cpu: { CpuShares: number }; Memory: { MemoryMB: number }; Disk: { DiskMB: number } };
  ReservedResources?: {
    Cpu?: { CpuShares: number };
    Memory?: { MemoryMB: number };
    Disk?: { DiskMB: number };
  } | null;
}

export interface Placed {
  ClientStatus: string;
  DesiredStatus: string;
  AllocatedResources?: {
    Tasks: Record<string, { Cpu: { CpuShares: number }; Memory: { MemoryMB: number } }>;
    Shared: { DiskMB: number };
  } | null;
}

const ENDED = new Set(["complete", "failed", "lost"]);

/** How much of what the node has is given away: what decides about the next placement. */
export function printAllocated({ out }: Invocation, node: NodeCapacity, allocations: readonly Placed[]): void {
  const taken = { cpu: 0, memory: 0, disk: 0, count: 0 };
  for (const { ClientStatus, AllocatedResources } of allocations) {
    if (ENDED.has(ClientStatus) || !AllocatedResources) continue;
    taken.count++;
    for (const { Cpu, Memory } of Object.values(AllocatedResources.Tasks)) {
      taken.cpu += Cpu.CpuShares;
      taken.memory += Memory.MemoryMB;
    }
    taken.disk += AllocatedResources.Shared.DiskMB;
  }
  const { NodeResources: all, ReservedResources: reserved } = node;
  const size = (mb: number): string => sizeText(mb * MEBIBYTE);
  out.line();
  out.heading("Allocated Resources");
  out.table(
    ["CPU", "Memory", "Disk", "Alloc Count"],
    [
      [
        `${taken.cpu}/${all.Cpu.CpuShares - (reserved?.Cpu?.CpuShares ?? 0)} MHz`,
        `${size(taken.memory)}/${size(all.Memory.MemoryMB - (reserved?.Memory?.MemoryMB ?? 0))}`,
        `${size(taken.disk)}/${size(all.Disk.DiskMB - (reserved?.Disk?.DiskMB ?? 0))}`,
        taken.count,
      ],
    ],
  );
}

interface HostStatistics {
  CPU: { CPU: string; Idle: number; System: number; User: number; TotalPercent: number }[];
  CPUTicksConsumed: number;
  Memory: { Total: number; Available: number; Used: number; Free: number };
  DiskStats: { Device: string; Mountpoint: string; Size: number; Used: number; Available: number }[] | null;
  AllocDirStats: { Size: number; Used: number };
  Uptime: number;
}

/** What the machine is really using, as its agent says now. A node that does not answer is no reason to show nothing of it. */
export async function printHostStatistics(invocation: Invocation, id: string, node: NodeCapacity): Promise<void> {
  const { api, out } = invocation;
  out.line();
  out.heading("Host Resource Utilization");
  let host: HostStatistics;
  try {
    host = await api.get<HostStatistics>("/v1/client/stats", { node_id: id });
  } catch (error) {
    out.line(`Not known: ${errorMessage(error)}`);
    return;
  }
  const { Memory, AllocDirStats } = host;
  out.table(
    ["CPU", "Memory", "Disk", "Uptime"],
    [
      [
        `${Math.round(host.CPUTicksConsumed)}/${node.NodeResources.Cpu.CpuShares} MHz`,
        `${sizeText(Memory.Used)}/${sizeText(Memory.Total)}`,
        `${sizeText(AllocDirStats.Used)}/${sizeText(AllocDirStats.Size)}`,
        spanText(host.Uptime * 1e9),
      ],
    ],
  );
  const percent = (value: number): string => `${value.toFixed(1)}%`;
  out.line();
  out.heading("CPU Stats");
  out.table(
    ["CPU", "User", "System", "Idle"],
    host.CPU.map((one) => [one.CPU, percent(one.User), percent(one.System), percent(one.Idle)]),
  );
  out.line();
  out.heading("Memory Stats");
  out.pairs([
    ["Total", sizeText(Memory.Total)],
    ["Available", sizeText(Memory.Available)],
    ["Used", sizeText(Memory.Used)],
    ["Free", sizeText(Memory.Free)],
  ]);
  out.line();
  out.heading("Disk Stats");
  out.table(
    ["Device", "Mount Point", "Size", "Used", "Available"],
    (host.DiskStats ?? []).map((one) => [
      one.Device,
      one.Mountpoint,
      ...[one.Size, one.Used, one.Available].map(sizeText),
    ]),
  );
}
