import { type Node, resourceKey } from "@steppe/structs";

export interface ResourceRequest {
  readonly task: string;
  readonly name: string;
  readonly count: number;
}

/** The IDs of custom resources, by task and then by the resource's name. */
export type ResourceIDs = ReadonlyMap<string, Readonly<Record<string, string[]>>>;

/**
 * Chooses instances that are not in `used`, for the resources that have IDs on the node. Returns the name of a resource
 * if too few of its instances are free.
 */
export function assignResourceIDs(
  requests: readonly ResourceRequest[],
  node: Node,
  used: ReadonlySet<string>,
): ResourceIDs | string {
  const offered = new Map(Object.entries(node.NodeResources.CustomIDs ?? {}));
  const byTask = new Map<string, Record<string, string[]>>();
  for (const { task, name, count } of requests) {
    const free = offered.get(name)?.filter((id) => !used.has(resourceKey(name, id)));
    if (!free) continue;
    if (free.length < count) return name;
    const given = new Map(Object.entries(byTask.get(task) ?? {}));
    given.set(name, [...(given.get(name) ?? []), ...free.splice(0, count)]);
    byTask.set(task, Object.fromEntries(given));
    offered.set(name, free);
  }
  return byTask;
}
