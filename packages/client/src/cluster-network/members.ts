import {
  addressNumber,
  addressText,
  type Allocation,
  clusterNetworkOf,
  LOOPBACK_NETWORK,
  rangeContains,
  singlePorts,
  type TaskGroup,
} from "@steppe/structs";

import type { Layout } from "./layout.js";

/** What the cluster network must know of an allocation on this node. */
export interface MemberRequest {
  readonly namespace: string;
  readonly jobId: string;
  readonly group: string;
  readonly searchJob: string;
  /** The ports that processes in a node's own network may reach, in ascending order. */
  readonly declaredPorts: readonly number[];
  /** The hosts files of its tasks. */
  readonly hostsFiles: readonly string[];
}

export interface Member extends MemberRequest {
  readonly address: string;
}

export function memberRequest(allocation: Allocation, group: TaskGroup, hostsFiles: readonly string[]): MemberRequest {
  return {
    namespace: allocation.Namespace,
    jobId: allocation.JobID,
    group: allocation.TaskGroup,
    searchJob: clusterNetworkOf(group)?.SearchJob ?? "",
    declaredPorts: declaredPorts(allocation, group),
    hostsFiles,
  };
}

/** A port on the loopback network stays closed to other machines, unless a service offers it at the own address. */
function declaredPorts(allocation: Allocation, group: TaskGroup): number[] {
  const labels = [group, ...group.Tasks]
    .flatMap(({ Services }) => Services ?? [])
    .flatMap(({ PortLabel, AddressMode, Checks }) => [
      { PortLabel, AddressMode },
      ...(Checks ?? []).map((check) => ({ PortLabel: check.PortLabel || PortLabel, AddressMode: check.AddressMode })),
    ])
    .filter(({ PortLabel, AddressMode }) => AddressMode === "alloc" || /^\d+$/.test(PortLabel))
    .map(({ PortLabel }) => PortLabel);
  const ofBlocks = singlePorts(allocation)
    .filter(({ Label, HostNetwork }) => HostNetwork !== LOOPBACK_NETWORK || labels.includes(Label))
    .map(({ Value, To = 0 }) => (To > 0 ? To : Value));
  const ports = [...ofBlocks, ...labels.map(Number)].filter((port) => Number.isInteger(port) && port > 0);
  return [...new Set(ports.filter((port) => port <= 65_535))].sort((a, b) => a - b);
}

/** The first two addresses of a subnet are the node's, and the last is for broadcasts. */
const FIRST_HOST = 2;
export const MEMBERS_MAX = 253;

/**
 * The first free address after the one that was given out last. So an address returns as late as possible, when no
 * node has it as a target any more.
 */
export function freeAddress(layout: Layout, members: Iterable<Member>, last: string): string | undefined {
  const taken = new Set([...members].map(({ address }) => address));
  const first = addressNumber(layout.gateway) - 1 + FIRST_HOST;
  const next = rangeContains(layout.subnet, last) ? addressNumber(last) - first + 1 : 0;
  for (let step = 0; step < MEMBERS_MAX; step++) {
    const address = addressText(first + ((next + step) % MEMBERS_MAX));
    if (!taken.has(address)) return address;
  }
  return undefined;
}
