// An address has a scope: one node, or the cluster. Every node has the same loopback addresses, and by default its
// bridges give out the same addresses too. On another node such an address leads to some other program.
import type { Node } from "../objects/nodes/node.js";
import { isJobService } from "../objects/services/catalog.js";
import { rangeContains } from "./cluster-network.js";

/** The subnets of a node's bridges, separated by commas. */
export const LOCAL_SUBNETS_ATTRIBUTE = "unique.steppe.local_subnets";
export const DEFAULT_BRIDGE_SUBNETS = { ipv4: "172.26.64.0/20", ipv6: "fd6e:6f6d:6164::/64" } as const;

type Caller = Pick<Node, "Attributes" | "HTTPAddr">;

export const isLoopbackAddress = (address: string): boolean =>
  address === "localhost" || address === "::1" || rangeContains("127.0.0.0/8", address);

/**
 * What the servers add to a node's assignment of an allocation whose namespace forbids the network mode `host`. Older
 * servers add nothing.
 */
export interface AssignedConfinement {
  /** The range of the cluster network, which the node does not call on the allocation's behalf. Nor its loopback. */
  readonly ConfinedFrom?: string | undefined;
}

/** Older node agents do not report them. */
export const localSubnetsOf = ({ Attributes }: Pick<Node, "Attributes">): string[] =>
  Attributes?.[LOCAL_SUBNETS_ATTRIBUTE]?.split(",").filter(Boolean) ?? Object.values(DEFAULT_BRIDGE_SUBNETS);

/** An agent that advertises a loopback address is on one machine with all other agents of its cluster. */
export const sharesMachine = (node: Pick<Node, "HTTPAddr">): boolean => isLoopbackAddress(hostOf(node));

/**
 * Whether a connection from the caller's node to this address stays on that node, so that it cannot reach an instance
 * on another. Bridges with a subnet for each node, which an operator routes, are not affected.
 */
export function staysOnNode(caller: Caller, address: string): boolean {
  if (sharesMachine(caller)) return false;
  if (isLoopbackAddress(address)) return true;
  const contains = address.includes(":") ? ipv6RangeContains : rangeContains;
  return localSubnetsOf(caller).some((subnet) => contains(subnet, address));
}

/** Whether the caller's node reaches the instance at its registered address, and not something else. */
export const reachesInstance = (
  caller: Caller & Pick<Node, "ID">,
  { NodeID, Address }: { readonly NodeID: string; readonly Address: string },
): boolean => NodeID === caller.ID || !staysOnNode(caller, Address);

/** An entry of Consul's health API. */
export interface CatalogInstance {
  readonly Node: { readonly Node: string; readonly Address: string; readonly Datacenter?: string };
  readonly Service: { readonly ID?: string; readonly Address: string };
}

/** What no job has registered is given out as it is, because its address may be meant for every node. */
export const reachesCatalogInstance = (caller: Caller, { Node, Service }: CatalogInstance): boolean =>
  !isJobService(Service.ID ?? "") || !staysOnNode(caller, Service.Address) || isOwnCatalogNode(caller, Node);

/**
 * The ID does not tell: the catalog has a server's machine under the server's ID, and an external Consul has IDs of
 * its own. The address counts too, because the name is unknown until an external Consul has responded.
 */
const isOwnCatalogNode = (caller: Caller, { Node, Address, Datacenter }: CatalogInstance["Node"]): boolean =>
  Address === hostOf(caller) ||
  (Node === caller.Attributes?.["unique.consul.name"] && Datacenter === caller.Attributes["consul.datacenter"]);

const hostOf = ({ HTTPAddr }: Pick<Node, "HTTPAddr">): string => HTTPAddr.replace(/:\d+$/, "").replace(/^\[|\]$/g, "");

function ipv6RangeContains(range: string, address: string): boolean {
  const [first = "", length] = range.split("/");
  const prefix = ipv6Bits(first)?.slice(0, Number(length));
  return prefix !== undefined && ipv6Bits(address)?.startsWith(prefix) === true;
}

function ipv6Bits(address: string): string | undefined {
  if (!address.includes(":") || !URL.canParse(`http://[${address}]`)) return undefined;
  const canonical = new URL(`http://[${address}]`).hostname.slice(1, -1);
  const [head = [], tail = []] = canonical.split("::").map((part) => part.split(":").filter(Boolean));
  const groups = [...head, ...new Array<string>(8 - head.length - tail.length).fill("0"), ...tail];
  return groups.map((group) => Number.parseInt(group, 16).toString(2).padStart(16, "0")).join("");
}
