import { type Allocation, comparableResources, type Node } from "@steppe/structs";

import type { LocalAllocation } from "../hook.js";

type Holder = Pick<LocalAllocation, "allocation" | "stopping" | "terminal">;

/**
 * Finds a stopping allocation that holds something that this one needs. The servers give out ports and resources as
 * soon as their holder is told to stop, and only the node knows when its processes have exited.
 */
export function findHolder<T extends Holder>(
  allocation: Allocation,
  node: Node,
  local: readonly T[],
): { holder: T; resource: string } | undefined {
  const stopping = local.filter((other) => other.stopping && other.allocation.ID !== allocation.ID);
  if (stopping.length === 0) return undefined;
  const needed = amountsOf(allocation);
  const used = new Map<string, number>();
  for (const other of local.filter(({ stopping, terminal }) => stopping || !terminal))
    for (const [name, amount] of amountsOf(other.allocation)) used.set(name, (used.get(name) ?? 0) + amount);
  const capacity = capacityOf(node);
  // Each port and each core exists once.
  const isShort = (name: string): boolean => needed.has(name) && (used.get(name) ?? 0) > (capacity.get(name) ?? 1);
  for (const holder of stopping) {
    const resource = [...amountsOf(holder.allocation).keys()].find(isShort);
    if (resource !== undefined) return { holder, resource };
  }
  return undefined;
}

const amounts = new WeakMap<Allocation, ReadonlyMap<string, number>>();

/** What an allocation occupies, under the names that users see. Processor time is shared, so nobody waits for it. */
function amountsOf(allocation: Allocation): ReadonlyMap<string, number> {
  const known = amounts.get(allocation);
  if (known) return known;
  const { ports, cores, memoryMB } = comparableResources(allocation);
  const all = new Map<string, number>();
  for (const { HostIP, Value, Count = 1 } of ports)
    for (let port = Value; port < Value + Count; port++) all.set(`port ${port} of ${HostIP}`, 1);
  for (const core of cores) all.set(`core ${core}`, 1);
  for (const [name, count] of customOf(allocation.AllocatedResources.Shared.Custom)) all.set(name, count);
  amounts.set(allocation, all.set("memory", memoryMB));
  return all;
}

function capacityOf({ NodeResources: all, ReservedResources: reserved }: Node): ReadonlyMap<string, number> {
  return new Map([...customOf(all.Custom), ["memory", all.Memory.MemoryMB - reserved.Memory.MemoryMB]]);
}

const customOf = (counts: Readonly<Record<string, number>> | null | undefined): [string, number][] =>
  Object.entries(counts ?? {}).map(([name, count]) => [`the resource "${name}"`, count]);
