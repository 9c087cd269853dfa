// A published port is a rule that translates addresses, so the kernel never refuses it. These functions decide instead.
import { isIPv6 } from "node:net";

import type { Listener } from "@steppe/linux";

import type { PortMapping } from "./attachment.js";

export interface PortConflict {
  readonly mapping: PortMapping;
  readonly listener: Listener;
}

/** Whether the mapping would take packets from a listener with its port. A listener on `::` usually has IPv4 too. */
function overlaps({ protocol, hostIP }: PortMapping, listener: Listener): boolean {
  if (protocol !== listener.protocol) return false;
  if (hostIP === undefined || hostIP === listener.address || listener.address === "::") return true;
  return listener.address === "0.0.0.0" && !isIPv6(hostIP);
}

export function findConflicts(mappings: readonly PortMapping[], listeners: readonly Listener[]): PortConflict[] {
  const byPort = Map.groupBy(listeners, ({ port }) => port);
  return mappings.flatMap((mapping) =>
    (byPort.get(mapping.hostPort) ?? [])
      .filter((listener) => overlaps(mapping, listener))
      .map((listener) => ({ mapping, listener })),
  );
}

/**
 * A program that listens on a loopback address of its own, as systemd-resolved does on 127.0.0.53, leaves the port free
 * on every address that a caller would use. Such a port is mapped on each of `addresses` instead of on all.
 */
export function avoidPrivateLoopbacks(
  mappings: readonly PortMapping[],
  listeners: readonly Listener[],
  addresses: readonly string[],
): PortMapping[] {
  const onOwnLoopback = listeners.filter(({ address }) => address.startsWith("127.") && address !== "127.0.0.1");
  const usable = addresses.filter((address) => !onOwnLoopback.some((listener) => listener.address === address));
  return mappings.flatMap((mapping) =>
    mapping.hostIP === undefined && onOwnLoopback.some(({ port }) => port === mapping.hostPort)
      ? usable.map((hostIP) => ({ ...mapping, hostIP }))
      : mapping,
  );
}

/** Such as `TCP 0.0.0.0:22`. */
export const listenerText = ({ protocol, address, port }: Listener): string =>
  `${protocol.toUpperCase()} ${isIPv6(address) ? `[${address}]` : address}:${port}`;
