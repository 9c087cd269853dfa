import { type Allocation, findGroup, runsContainers } from "@steppe/structs";

/**
 * The ports of the node's loopback that an allocation's checks may reach, or undefined for all. The node sends the
 * checks, which must not reach the programs that the tasks themselves cannot.
 */
export function loopbackPortsOf({ Job, TaskGroup, AllocatedResources }: Allocation): number[] | undefined {
  const { Networks, Tasks = [] } = findGroup(Job, TaskGroup) ?? {};
  const [network] = Networks ?? [];
  const isGroupOnHost = network ? ["", "host"].includes(network.Mode ?? "") : undefined;
  const isOnHost = Tasks.some(
    ({ Driver, Config }) => Config?.["network_mode"] === "host" || (isGroupOnHost ?? !runsContainers(Driver)),
  );
  if (isOnHost) return undefined;
  const ofTasks = Object.values(AllocatedResources.Tasks ?? {})
    .flatMap((task) => task?.Networks ?? [])
    .flatMap(({ ReservedPorts, DynamicPorts }) => [...(ReservedPorts ?? []), ...(DynamicPorts ?? [])]);
  return [...(AllocatedResources.Shared.Ports ?? []), ...ofTasks].map(({ Value }) => Value ?? 0);
}
