import { type Allocation, comparableResources, instanceKeys, type Node } from "@steppe/structs";

import type { LocalAllocation } from "../hook.js";

type Holder = Pick<LocalAllocation, "allocation" | "stopping" | "terminal">;

/**
 * Finds a stopping allocation that must end before this one has what it needs. The servers give out ports and resources
 * as soon as their holder is told to stop, and only the node knows when its processes have exited. `local` is in the
 * order of arrival, which is also the order in which allocations get what becomes free.
 */
export function findHolder<T extends Holder>(
  allocation: Allocation,
  node: Node,
  local: readonly T[],
): { holder: T; resource: string } | undefined {
  const stopping = local.filter((other) => other.stopping);
  if (stopping.length === 0) return undefined;
  const position = local.findIndex((other) => other.allocation.ID === allocation.ID);
  const earlier = local.slice(0, position).filter((other) => !other.stopping && !other.terminal);
  const capacity = capacityOf(node);
  const amountOf = (name: string, other: Holder): number => amountsOf(other.allocation).get(name) ?? 0;
  for (const [resource, needed] of amountsOf(allocation)) {
    const holders = stopping.filter((other) => amountOf(resource, other) > 0);
    if (holders.length === 0) continue;
    // Each port, core and device exists once.
    let lacking = needed - (capacity.get(resource) ?? 1);
    for (const other of [...earlier, ...holders]) lacking += amountOf(resource, other);
    if (lacking <= 0) continue;
    // The last of those that have to end, so that many waiting allocations do not all look again after each.
    const holder = holders.find((other) => (lacking -= amountOf(resource, other)) <= 0) ?? holders.at(-1);
    return holder && { holder, resource };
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
  for (const key of instanceKeys(allocation.AllocatedResources)) all.set(key, 1);
  for (const [name, count] of customOf(allocation.AllocatedResources.Shared.Custom)) all.set(name, count);
  amounts.set(allocation, all.set("memory", memoryMB));
  return all;
}

function capacityOf({ NodeResources: all, ReservedResources: reserved }: Node): ReadonlyMap<string, number> {
  return new Map([...customOf(all.Custom), ["memory", all.Memory.MemoryMB - reserved.Memory.MemoryMB]]);
}

const customOf = (counts: Readonly<Record<string, number>> | null | undefined): [string, number][] =>
  Object.entries(counts ?? {}).map(([name, count]) => [`the resource "${name}"`, count]);
