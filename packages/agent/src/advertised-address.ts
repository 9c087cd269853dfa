import { createSocket } from "node:dgram";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { isIP, isIPv6 } from "node:net";
import { join } from "node:path";

import { splitAddress, withPort } from "@steppe/api";
import { type Clock, type Logger, must, pause } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { advertisableAddresses, type Configuration, type InterfaceAddress } from "./configuration/index.js";

const FILE = "advertised-address.json";
/** A name server that does not answer delays the first start by this much. */
const LOOKUP_TIMEOUT_MS = 2000;

interface Remembered {
  /** The earlier choice, and its substitute if its network card was missing at a later start. */
  readonly addresses: readonly string[];
  /** The hosts of the configured peers at that time. Empty if none of them had a route. */
  readonly peers: readonly string[];
}

interface Choice {
  readonly own: InterfaceAddress;
  readonly reason: string;
  readonly remembered: Remembered;
}

/**
 * Chooses the address of the listeners that bind to all interfaces and have no `advertise` setting. Call it after the
 * data directory has been locked. In order of precedence:
 *
 * 1. An address of this machine that the configuration lists among the peers.
 * 2. The earlier choice, unless the peers have been changed to ones that it does not route to.
 * 3. The source address of the route to most peers.
 * 4. The address of the default route's interface, or of any other.
 */
export async function withAdvertisedAddress(
  configuration: Configuration,
  { clock, logger }: { clock: Clock; logger: Logger },
): Promise<Configuration> {
  const { automaticAddress, bind, dataDir } = configuration;
  if (automaticAddress === undefined) return configuration;
  const file = join(dataDir, FILE);
  const stored = await readIfExists(file);
  const candidates = advertisableAddresses(automaticAddress);
  const { own, reason, remembered } = await choose(candidates, peersOf(configuration), parse(stored), clock);
  const text = `${JSON.stringify(remembered)}\n`;
  if (text !== stored) await writeDurably(file, text);
  logger.info(`This agent advertises ${own.address} of ${own.name}, ${reason}. The setting advertise overrides that`);
  const advertise = { ...configuration.advertise };
  for (const listener of automaticAddress.listeners) advertise[listener] = withPort(own.address, bind[listener].port);
  return { ...configuration, advertise };
}

function peersOf({ server, client }: Configuration): string[] {
  const addresses = [...(server?.retryJoin ?? []), ...(client?.servers ?? [])];
  return [...new Set(addresses.map((address) => splitAddress(address).host))];
}

async function choose(
  candidates: readonly InterfaceAddress[],
  peers: readonly string[],
  earlier: Remembered,
  clock: Clock,
): Promise<Choice> {
  const among = (addresses: readonly string[]): InterfaceAddress[] =>
    addresses.flatMap((address) => candidates.find((candidate) => candidate.address === address) ?? []);
  const [kept] = among(earlier.addresses);
  const samePeers = peers.length === earlier.peers.length && peers.every((peer) => earlier.peers.includes(peer));
  const choice = (own: InterfaceAddress, reason: string, routedPeers = peers): Choice => {
    const addresses = [...new Set([...(samePeers && !kept ? earlier.addresses.slice(0, 1) : []), own.address])];
    return { own, reason, remembered: { addresses, peers: routedPeers } };
  };
  const keeping = "as it did before its restart";

  const listed = among(peers);
  if (listed[0] && !(kept && listed.includes(kept)))
    return choice(listed[0], "because retry_join or servers lists that address");
  if (kept && samePeers) {
    const isFirstChoice = kept.address === earlier.addresses[0];
    return isFirstChoice ? choice(kept, keeping) : { own: kept, reason: keeping, remembered: earlier };
  }

  const sources = await Promise.all(peers.map((peer) => sourceAddressFor(peer, clock)));
  const routes = among(sources.filter((source) => source !== undefined));
  if (kept && routes.length === 0) return choice(kept, keeping, []);
  if (kept && routes.includes(kept)) return choice(kept, keeping);
  const count = (own: InterfaceAddress): number => routes.filter((route) => route === own).length;
  const [routed] = routes.toSorted((a, b) => count(b) - count(a));
  if (routed) return choice(routed, `because its route to ${peers[sources.indexOf(routed.address)]} starts there`);

  const first = must(candidates[0], "`resolveConfiguration` has found an address");
  const reason = first.isDefault ? "because the default route starts there" : "the first by name: no route decides";
  return choice(first, reason, []);
}

/** The source address that the kernel would use to reach a host. Connecting a UDP socket sends no packet. */
export async function sourceAddressFor(host: string, clock: Clock): Promise<string | undefined> {
  const address = isIP(host) ? host : await resolveName(host, clock);
  if (address === undefined) return undefined;
  const socket = createSocket(isIPv6(address) ? "udp6" : "udp4");
  try {
    socket.connect(9, address);
    await once(socket, "connect");
    return socket.address().address;
  } catch {
    // There is no route to the host.
    return undefined;
  } finally {
    socket.close();
  }
}

async function resolveName(host: string, clock: Clock): Promise<string | undefined> {
  const timeout = new AbortController();
  const resolved = lookup(host, { all: true }).catch(() => []);
  const found = (await Promise.race([resolved, pause(clock, LOOKUP_TIMEOUT_MS, timeout.signal)])) ?? [];
  timeout.abort();
  return (found.find(({ family }) => family === 4) ?? found[0])?.address;
}

/** A damaged file counts as missing: the choice is made again, from the same routes. */
function parse(text: string | undefined): Remembered {
  const texts = (value: unknown): string[] =>
    Array.isArray(value) ? value.filter((item) => typeof item === "string") : [];
  try {
    const { addresses, peers } = JSON.parse(text ?? "{}") as Record<string, unknown>;
    return { addresses: texts(addresses), peers: texts(peers) };
  } catch {
    return { addresses: [], peers: [] };
  }
}
