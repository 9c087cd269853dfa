import type * as os from "node:os";

import { isContainerBridge } from "@steppe/linux";
import { isLoopbackAddress, isPrivateRange } from "@steppe/structs";

import type { ClientSettings } from "../config/settings.js";

/** The node's own interface and address that carry the cluster network's packets to other nodes. */
export interface Underlay {
  readonly device: string;
  readonly address: string;
  readonly allowsPublic: boolean;
  /** The addresses of all its interfaces. */
  readonly all?: readonly string[];
}

export const isPublic = (address: string): boolean => !isPrivateRange(address) && !isLoopbackAddress(address);

/**
 * Chooses the configured interface, or else among `known`, the addresses at which other machines reach this one
 * already. Any other private address could belong to a network that the other nodes are not on. Returns the reason if
 * there is none to use.
 */
export function chooseUnderlay(
  { enabled, interface: configured, allow_public: allowsPublic }: ClientSettings["cluster_network"],
  known: readonly string[],
  interfaces: NodeJS.Dict<os.NetworkInterfaceInfo[]>,
): Underlay | string {
  if (!enabled) return "client.cluster_network.enabled is false";
  const all = Object.entries(interfaces).flatMap(([label, addresses = []]) => {
    // The label of a second address is `eth0:1`.
    const [device = ""] = label.split(":");
    return addresses
      .filter(({ family }) => family === "IPv4")
      .map(({ address }) => ({ device, address, allowsPublic }));
  });
  const candidates = configured
    ? all.filter(({ device }) => device === configured)
    : known.flatMap((one) => all.filter(({ device, address }) => address === one && !isContainerBridge(device)));
  const [first] = candidates;
  if (!first)
    return configured
      ? `client.cluster_network.interface names ${configured}, which has no IPv4 address`
      : "the node advertises no IPv4 address of its own: set client.cluster_network.interface";
  const chosen =
    candidates.find(({ address }) => isPrivateRange(address)) ??
    candidates.find(({ address }) => (allowsPublic ? isPublic(address) : false)) ??
    // An agent that advertises loopback is alone in its cluster.
    (isLoopbackAddress(first.address) ? first : undefined);
  return (
    (chosen && { ...chosen, all: all.map(({ address }) => address) }) ??
    `the address of ${first.device} is public, and the cluster network is not encrypted: set ` +
      "client.cluster_network.interface to a private network or a WireGuard interface, or set allow_public there"
  );
}
