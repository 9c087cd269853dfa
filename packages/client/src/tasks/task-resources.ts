import type { TaskConfig } from "@steppe/drivers";
import type { TaskLimits } from "@steppe/linux";
import {
  type Allocation,
  isIngressAllocation,
  type Node,
  singlePorts,
  type Task,
  type TaskGroup,
} from "@steppe/structs";

import { networkPorts } from "./task-environment.js";

/** The kernel's limit. */
const SHARES_MAX = 262_144;

/** The resources that the scheduler has assigned to the task. */
export function taskLimits(allocation: Allocation, task: Task, node: Node): TaskLimits {
  const given = allocation.AllocatedResources.Tasks?.[task.Name];
  const { CpuShares: totalMHz, TotalCpuCores: cores } = node.NodeResources.Cpu;
  const cpuShares = given?.Cpu.CpuShares ?? 0;
  return {
    // Every request passes the proxy, so it weighs as much as all other tasks can together, without reserving that.
    cpuShares: isIngressAllocation(allocation) ? Math.max(cpuShares, Math.min(totalMHz, SHARES_MAX)) : cpuShares,
    cpuFraction: totalMHz > 0 ? (cpuShares / totalMHz) * cores : 1,
    cores: given?.Cpu.ReservedCores ?? [],
    memoryMB: given?.Memory.MemoryMB ?? 0,
    memoryMaxMB: given?.Memory.MemoryMaxMB ?? 0,
  };
}

/** The group's ports, and the task's own ports of older jobs. */
export function taskPorts(allocation: Allocation, task: Task): TaskConfig["ports"] {
  const { Tasks: tasks } = allocation.AllocatedResources;
  const own = (tasks?.[task.Name]?.Networks ?? []).flatMap((network) =>
    networkPorts(network).map((port) => ({
      label: port.Label,
      hostIP: network.IP ?? "",
      hostPort: port.Value ?? 0,
      to: port.To ?? 0,
      isOwn: true,
    })),
  );
  const common = singlePorts(allocation).map((port) => ({
    label: port.Label,
    hostIP: port.HostIP,
    hostPort: port.Value,
    to: port.To ?? 0,
  }));
  return [...common, ...own];
}

/** The `dns` block of the group's network, or of the task's own network of older jobs. */
export function taskDns(
  group: TaskGroup,
  task: Partial<Task>,
  interpolate: (text: string) => string,
): TaskConfig["dns"] {
  const dns = group.Networks?.[0]?.DNS ?? task.Resources?.Networks?.[0]?.DNS;
  if (!dns) return undefined;
  const list = (values: readonly string[] | null | undefined): string[] => (values ?? []).map(interpolate);
  return { servers: list(dns.Servers), searches: list(dns.Searches), options: list(dns.Options) };
}
