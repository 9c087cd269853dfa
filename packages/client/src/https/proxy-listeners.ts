// What the node can observe of its proxies: which configurations listen, and whether Caddy responds.
import { sendLimitedRequest } from "@steppe/api";
import { type Listener, readListeners } from "@steppe/linux";

import { ADDRESS_PAIRS } from "./port-rules.js";

const ALL_ADDRESSES = ["::", "0.0.0.0"];
const PORTS = [80, 443];
const PROBE_TIMEOUT_MS = 500;

/** A configuration's own addresses. It has none if 0.2.0 has written it, or if the node cannot change its firewall. */
export type OwnAddresses = readonly string[];

/** A hold lets the loopback through. Any status will do. */
export async function proxyResponds(signal: AbortSignal, timeoutMs = PROBE_TIMEOUT_MS): Promise<boolean> {
  const request = {
    headers: { Connection: "close" },
    timeoutMs,
    bytesMax: 1024,
    direct: true,
    signal,
  };
  const response = await sendLimitedRequest(new URL("http://127.0.0.1/"), request).catch(() => undefined);
  response?.body.destroy();
  return response !== undefined;
}

export const countWildcardListeners = (): Promise<number> => countListeners(ALL_ADDRESSES);

/** The number of listeners of each of the two ports, on any of these addresses. */
function countByPort(listeners: readonly Listener[], addresses: readonly string[]): number[] {
  const found = listeners.filter(({ protocol, address }) => protocol === "tcp" && addresses.includes(address));
  return PORTS.map((port) => found.filter((each) => each.port === port).length);
}

/** The lower number of the two ports. */
async function countListeners(addresses: readonly string[]): Promise<number> {
  return Math.min(...countByPort(await readListeners().catch(() => []), addresses));
}

export const listensOn = async (addresses: OwnAddresses): Promise<boolean> => (await countListeners(addresses)) > 0;

/**
 * Caddy closes its listeners one by one, in no fixed order. Those on all addresses look alike, so the old one of a port
 * has closed when no more are left than configurations with addresses of their own.
 */
export async function haveEnded(from: OwnAddresses): Promise<boolean> {
  const listeners = await readListeners().catch(() => undefined);
  if (!listeners || countByPort(listeners, from).some((count) => count > 0)) return false;
  const configurations = ADDRESS_PAIRS.filter((pair) => countByPort(listeners, pair).every((count) => count > 0));
  return countByPort(listeners, ALL_ADDRESSES).every((count) => count <= configurations.length);
}
