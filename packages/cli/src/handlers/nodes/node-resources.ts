import type { ResponseOf } from "@steppe/api";
import { errorMessage, NS_PER_SECOND } from "@steppe/shared";
import type { Allocation, Node } from "@steppe/structs";

import { sizeText, spanText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";

const MEBIBYTE = 1024 * 1024;

const TERMINAL_STATUSES = new Set(["complete", "failed", "lost"]);

/** Prints how much of the node's capacity is allocated. This, not actual usage, decides further placements. */
export function printAllocated({ out }: Invocation, node: Node, allocations: readonly Allocation[]): void {
  const allocated = { cpu: 0, memory: 0, disk: 0, count: 0 };
  for (const { ClientStatus, AllocatedResources } of allocations) {
    if (TERMINAL_STATUSES.has(ClientStatus) || !AllocatedResources) continue;
    allocated.count++;
    for (const { Cpu, Memory } of Object.values(AllocatedResources.Tasks ?? {})) {
      allocated.cpu += Cpu.CpuShares;
      allocated.memory += Memory.MemoryMB;
    }
    allocated.disk += AllocatedResources.Shared.DiskMB;
  }
  const { NodeResources: all, ReservedResources: reserved } = node;
  const size = (mb: number): string => sizeText(mb * MEBIBYTE);
  out.line();
  out.heading("Allocated Resources");
  out.table(
    ["CPU", "Memory", "Disk", "Alloc Count"],
    [
      [
        `${allocated.cpu}/${all.Cpu.CpuShares - (reserved?.Cpu?.CpuShares ?? 0)} MHz`,
        `${size(allocated.memory)}/${size(all.Memory.MemoryMB - (reserved?.Memory?.MemoryMB ?? 0))}`,
        `${size(allocated.disk)}/${size(all.Disk.DiskMB - (reserved?.Disk?.DiskMB ?? 0))}`,
        allocated.count,
      ],
    ],
  );
}

/** Prints the host's actual usage. If the node is unreachable it prints the error and does not fail. */
export async function printHostStatistics(invocation: Invocation, id: string, node: Node): Promise<void> {
  const { api, out } = invocation;
  out.line();
  out.heading("Host Resource Utilization");
  let host: ResponseOf<"getNodeStatistics">;
  try {
    host = await api.request("getNodeStatistics", { query: { node_id: id } });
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
        spanText(host.Uptime * NS_PER_SECOND),
      ],
    ],
  );
  const percent = (value: number): string => `${value.toFixed(1)}%`;
  out.line();
  out.heading("CPU Stats");
  out.table(
    ["CPU", "User", "System", "Idle"],
    (host.CPU ?? []).map((one) => [one.CPU, percent(one.User), percent(one.System), percent(one.Idle)]),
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
