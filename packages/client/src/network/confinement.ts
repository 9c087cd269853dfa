import { addressesIn, type DestinationRule } from "@steppe/shared/destinations";
import { type Allocation, type AssignedConfinement, findGroup, isInHostNetwork } from "@steppe/structs";

/** The kernel also connects the unspecified addresses to the loopback. */
const leadsToLoopback = addressesIn("127.0.0.0/8", "0.0.0.0/8", "::1/128", "::/128");

/** Every probe of a check needs the rule. An update replaces the allocation's object. */
const rules = new WeakMap<Allocation, { readonly ownAddress: string; readonly rule: DestinationRule | undefined }>();

/**
 * Where the node may connect on behalf of an allocation, or undefined for everywhere. Its checks and downloads must not
 * reach the programs that its tasks cannot. `ownAddress` is the allocation's in the cluster network.
 */
export function destinationRuleOf(
  allocation: Allocation & AssignedConfinement,
  ownAddress = "",
): DestinationRule | undefined {
  if (rules.get(allocation)?.ownAddress !== ownAddress)
    rules.set(allocation, { ownAddress, rule: buildRule(allocation, ownAddress) });
  return rules.get(allocation)?.rule;
}

function buildRule(allocation: Allocation & AssignedConfinement, ownAddress: string): DestinationRule | undefined {
  const { ConfinedFrom, Namespace } = allocation;
  if (ConfinedFrom === undefined || isInHostNetwork(findGroup(allocation.Job, allocation.TaskGroup))) return undefined;
  return confinedRule(Namespace, ConfinedFrom, portsOf(allocation), ownAddress);
}

/** The rule for a namespace that is confined from the cluster network's `range`, and from the node's loopback. */
export function confinedRule(
  namespace: string,
  range: string,
  ownPorts: readonly number[] = [],
  ownAddress = "",
): DestinationRule {
  const isInClusterNetwork = addressesIn(range);
  const reason = `namespace "${namespace}" forbids the node's network`;
  return (address, port) => {
    if (leadsToLoopback(address) && !ownPorts.includes(port))
      return `port ${port} of the node's loopback is not one of this group's ports, and ${reason}`;
    if (isInClusterNetwork(address) && address !== ownAddress)
      return `${address} is not this allocation's address in the cluster network, and ${reason}`;
    return undefined;
  };
}

function portsOf({ AllocatedResources }: Allocation): number[] {
  const ofTasks = Object.values(AllocatedResources.Tasks ?? {})
    .flatMap((task) => task?.Networks ?? [])
    .flatMap(({ ReservedPorts, DynamicPorts }) => [...(ReservedPorts ?? []), ...(DynamicPorts ?? [])]);
  return [...(AllocatedResources.Shared.Ports ?? []), ...ofTasks].map(({ Value }) => Value ?? 0);
}
