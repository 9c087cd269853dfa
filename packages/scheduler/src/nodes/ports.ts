import type { Random } from "@steppe/shared";
import {
  isPrivateRange,
  LOOPBACK_NETWORK,
  NETWORK_ATTRIBUTES,
  type NetworkResource,
  type Node,
  PRIVATE_NETWORK,
  type Port,
  RESERVED_BY_NODE,
  type TaskGroup,
} from "@steppe/structs";

/** A port that a group requests; `value` is 0 for a dynamic port. */
export interface PortRequest {
  readonly label: string;
  readonly value: number;
  readonly to: number;
  /** How many consecutive ports. */
  readonly count: number;
  readonly hostNetwork: string;
  /** Several allocations can hold the port at once (SO_REUSEPORT). */
  readonly shared: boolean;
  /** The task whose own network block (deprecated) requests the port, or "" for the group's network. */
  readonly task: string;
}

/** A port request with its assigned value and address. */
export interface PortGrant {
  readonly request: PortRequest;
  readonly value: number;
  readonly address: string;
}

/** A node's addresses by host network, its dynamic port range, and the ports that its configuration reserves. */
export interface NodePorts {
  readonly addressByNetwork: ReadonlyMap<string, string>;
  /** A port on one of these addresses is taken on the other too, because default ports are open on all addresses. */
  readonly overlapping: ReadonlyMap<string, string> | undefined;
  readonly minDynamicPort: number;
  readonly maxDynamicPort: number;
  readonly reserved: ReadonlySet<number>;
}

const LOOPBACK_ADDRESS = "127.0.0.1";
const MIN_DYNAMIC_PORT = 20000;
const MAX_DYNAMIC_PORT = 32000;
/** Reserved ranges are clamped to this, so that a node cannot exhaust memory by reporting a huge range. */
const MAX_PORT = 65535;

/** The ports that one allocation needs. Static ports come first, so that a dynamic port cannot take their values. */
export function portRequests(group: TaskGroup): PortRequest[] {
  const requests: PortRequest[] = [];
  collect(group.Networks, "", requests);
  for (const task of group.Tasks) collect(task.Resources.Networks, task.Name, requests);
  return requests.sort((a, b) => Number(a.value === 0) - Number(b.value === 0));
}

function collect(networks: readonly NetworkResource[] | null | undefined, task: string, into: PortRequest[]): void {
  for (const network of networks ?? []) {
    for (const port of network.ReservedPorts ?? []) into.push(request(port, port.Value ?? 0, task));
    for (const port of network.DynamicPorts ?? []) into.push(request(port, 0, task));
  }
}

function request(port: Port, value: number, task: string): PortRequest {
  return {
    label: port.Label,
    value,
    to: port.To ?? 0,
    count: port.Count ?? 1,
    hostNetwork: port.HostNetwork || "default",
    shared: port.IgnoreCollision ?? false,
    task,
  };
}

/** Ports in use on a node, by address. An allocation without an address holds its port on all of them. */
export class UsedPorts {
  readonly #byAddress: Map<string, Map<number, number>>;

  constructor(byAddress = new Map<string, Map<number, number>>()) {
    this.#byAddress = byAddress;
  }

  copy(): UsedPorts {
    return new UsedPorts(new Map([...this.#byAddress].map(([address, ports]) => [address, new Map(ports)])));
  }

  has(address: string, port: number): boolean {
    if (address === "") return [...this.#byAddress.values()].some((ports) => ports.has(port));
    return this.#byAddress.get(address)?.has(port) === true || this.#byAddress.get("")?.has(port) === true;
  }

  /** Whether the port is in use on another address than these. */
  hasOutside(addresses: readonly string[], port: number): boolean {
    for (const [address, ports] of this.#byAddress) if (ports.has(port) && !addresses.includes(address)) return true;
    return false;
  }

  add(address: string, port: number): void {
    let ports = this.#byAddress.get(address);
    if (!ports) this.#byAddress.set(address, (ports = new Map<number, number>()));
    ports.set(port, (ports.get(port) ?? 0) + 1);
  }

  remove(address: string, port: number): void {
    const ports = this.#byAddress.get(address);
    const holders = (ports?.get(port) ?? 0) - 1;
    if (holders > 0) ports?.set(port, holders);
    else ports?.delete(port);
  }
}

export const hasBuiltInLoopback = (node: Node): boolean => node.Attributes?.[NETWORK_ATTRIBUTES.loopback] === "true";

/** Whether the port is in use on the address, or on one that overlaps it. */
export function isPortUsed(node: NodePorts, used: UsedPorts | undefined, address: string, port: number): boolean {
  const other = node.overlapping?.get(address);
  return used !== undefined && (used.has(address, port) || (other !== undefined && used.has(other, port)));
}

/** Reads a node's addresses and port ranges. */
export function nodePorts(node: Node): NodePorts {
  const resources = node.NodeResources;
  const addressByNetwork = new Map<string, string>();
  const reserved = parsePorts(node.ReservedResources?.Networks?.ReservedHostPorts ?? "");
  for (const network of resources?.NodeNetworks ?? []) {
    for (const address of network.Addresses ?? []) {
      const alias = address.Alias || "default";
      if (!addressByNetwork.has(alias)) addressByNetwork.set(alias, address.Address);
      for (const port of parsePorts(address.ReservedPorts ?? "")) reserved.add(port);
    }
  }
  if (!addressByNetwork.has("default")) {
    const address = (resources?.Networks ?? []).find((network) => network.IP)?.IP;
    if (address) addressByNetwork.set("default", address);
  }
  const hasLoopback = hasBuiltInLoopback(node);
  if (hasLoopback) addressByNetwork.set(LOOPBACK_NETWORK, LOOPBACK_ADDRESS);
  const main = addressByNetwork.get("default") ?? "";
  if (!addressByNetwork.has(PRIVATE_NETWORK) && isPrivateRange(main)) addressByNetwork.set(PRIVATE_NETWORK, main);
  return {
    addressByNetwork,
    overlapping: hasLoopback
      ? new Map([
          [main, LOOPBACK_ADDRESS],
          [LOOPBACK_ADDRESS, main],
        ])
      : undefined,
    minDynamicPort: resources?.MinDynamicPort || MIN_DYNAMIC_PORT,
    maxDynamicPort: resources?.MaxDynamicPort || MAX_DYNAMIC_PORT,
    reserved,
  };
}

/** `22,80,8000-8100` as a set; parts that do not parse are skipped. */
function parsePorts(text: string): Set<number> {
  const ports = new Set<number>();
  for (const part of text.split(",")) {
    const match = /^\s*(\d+)\s*(?:-\s*(\d+)\s*)?$/.exec(part);
    if (!match) continue;
    const last = Math.min(Number(match[2] ?? match[1]), MAX_PORT);
    for (let port = Number(match[1]); port <= last; port++) ports.add(port);
  }
  return ports;
}

/**
 * Chooses a port for every request, or returns Nomad's name for the exhausted dimension. `used` holds the ports in use
 * on the node and is not changed. Dynamic ports are searched from a random start, so that a freed port is not reused at
 * once.
 */
export function assignPorts(
  requests: readonly PortRequest[],
  node: NodePorts,
  used: UsedPorts | undefined,
  random: Random,
): PortGrant[] | string {
  const grants: PortGrant[] = [];
  const taken = new UsedPorts();
  const current = used ? [...node.addressByNetwork.values()] : [];
  for (const request of requests) {
    const address = node.addressByNetwork.get(request.hostNetwork);
    if (address === undefined)
      return `network: missing host network "${request.hostNetwork}" for port "${request.label}"`;
    const busy = (port: number): boolean =>
      node.reserved.has(port) ||
      isPortUsed(node, taken, address, port) ||
      isPortUsed(node, used, address, port) ||
      // An allocation keeps the node's former address in its row, and can have its port open on all addresses.
      used?.hasOutside(current, port) === true;
    const value = request.value === 0 ? freePorts(node, request.count, busy, random) : request.value;
    if (value === undefined) return "network: dynamic port selection failed";
    for (let port = value; port < value + request.count; port++) {
      if (request.value !== 0 && !request.shared && busy(port))
        return `network: reserved port collision ${request.label}=${port}${node.reserved.has(port) ? RESERVED_BY_NODE : ""}`;
      taken.add(address, port);
    }
    grants.push({ request, value, address });
  }
  return grants;
}

/** The first of `count` consecutive free ports. The search wraps around, but a range does not. */
function freePorts(
  node: NodePorts,
  count: number,
  busy: (port: number) => boolean,
  random: Random,
): number | undefined {
  const size = node.maxDynamicPort - node.minDynamicPort + 1;
  if (size <= 0) return undefined;
  const drawn = Math.floor(random.next() * size);
  // Ranges start at multiples of their length where they can, or a few of them would fragment all ports.
  const start = drawn - (drawn % count);
  let free = 0;
  for (let i = 0; i < size + count - 1; i++) {
    const port = node.minDynamicPort + ((start + i) % size);
    free = busy(port) ? 0 : port === node.minDynamicPort ? 1 : free + 1;
    if (free === count) return port - count + 1;
  }
  return undefined;
}
