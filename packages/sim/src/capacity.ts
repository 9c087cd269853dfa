import { appendTo } from "@steppe/shared";
import type { Allocation, Node } from "@steppe/structs";

type Placed = Pick<Allocation, "ID" | "NodeID" | "DesiredStatus" | "ClientStatus" | "AllocatedResources">;

/**
 * Describes each resource of a node that is overcommitted or assigned twice. It shares no code with the scheduler,
 * whose results it checks, and assumes that a prestart or poststop task needs no more than the main tasks, which do
 * not run then.
 */
export function overcommitments(
  nodes: Iterable<Pick<Node, "ID" | "NodeResources">>,
  allocs: Iterable<Placed>,
): string[] {
  const byNode = new Map<string, Placed[]>();
  for (const alloc of allocs) {
    if (alloc.DesiredStatus !== "run" || ["complete", "failed", "lost"].includes(alloc.ClientStatus)) continue;
    appendTo(byNode, alloc.NodeID, alloc);
  }
  const found: string[] = [];
  for (const { ID, NodeResources: has } of nodes) {
    const resources = (byNode.get(ID) ?? []).map(({ AllocatedResources }) => AllocatedResources);
    const tasks = resources.flatMap(({ Tasks }) => Object.values(Tasks ?? {}));
    const concurrent = resources.flatMap(({ Tasks, TaskLifecycles }) =>
      Object.entries(Tasks ?? {}).flatMap(([name, task]) => {
        const lifecycle = TaskLifecycles?.[name];
        return lifecycle && !lifecycle.Sidecar && lifecycle.Hook !== "poststart" ? [] : task;
      }),
    );
    const atMost = (what: string, limit: number | undefined, amounts: number[]): void => {
      const sum = amounts.reduce((total, amount) => total + amount, 0);
      if (sum > (limit ?? 0)) found.push(`node ${ID} has given out ${sum} of ${limit} ${what}`);
    };
    const once = (what: string, keys: (string | number)[]): void => {
      const twice = keys.find((key, at) => keys.indexOf(key) !== at);
      if (twice !== undefined) found.push(`node ${ID} has given out ${what} ${twice} twice`);
    };
    atMost(
      "MHz",
      has?.Cpu?.CpuShares,
      concurrent.map(({ Cpu }) => Cpu.CpuShares),
    );
    atMost(
      "MB of memory",
      has?.Memory?.MemoryMB,
      concurrent.map(({ Memory }) => Memory.MemoryMB),
    );
    atMost(
      "MB of disk",
      has?.Disk?.DiskMB,
      resources.map(({ Shared }) => Shared.DiskMB),
    );
    once(
      "port",
      resources.flatMap(({ Shared }) => Shared.Ports ?? []).map(({ HostIP, Value }) => `${HostIP}:${Value}`),
    );
    once(
      "core",
      tasks.flatMap(({ Cpu }) => Cpu.ReservedCores ?? []),
    );
    once(
      "device",
      tasks.flatMap(({ Devices }) => Devices ?? []).flatMap(({ DeviceIDs }) => DeviceIDs ?? []),
    );
    once(
      "instance of a resource",
      tasks.flatMap(({ CustomIDs }) => Object.values(CustomIDs ?? {}).flatMap((ids) => ids ?? [])),
    );
  }
  return found;
}
