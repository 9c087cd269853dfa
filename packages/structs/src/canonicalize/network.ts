import type { NetworkResource } from "../objects/network.js";

/** Assigns ports to the host network `default` unless they name one. The device and legacy bandwidth are unchanged. */
export function canonicalNetwork(network: NetworkResource): void {
  for (const port of network.DynamicPorts ?? []) port.HostNetwork ||= "default";
  for (const port of network.ReservedPorts ?? []) port.HostNetwork ||= "default";
}
