// The agent chooses the addresses of mode `bridge`, which the plugin `host-local` would give out in turn.
//
// - An address stays with its group and ports. A firewall that is loaded from a saved file has the port rules of ended
//   allocations, which would publish the next holder of the address.
// - Addresses come from the end of the subnet, because a Nomad that does not see their leases begins at its start.
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { isIPv6, SocketAddress } from "node:net";
import * as path from "node:path";

import { WriteBack } from "@steppe/shared";
import { addressNumber, addressText, parseRange } from "@steppe/structs";

import { addressesOf, type NetworkList, type RecordedNetwork } from "./attachment.js";
import { BRIDGE_LEASES, subnetsOf } from "./shared-bridge.js";

/** A Linux bridge has at most 1,023 ports, and the last address is that for broadcasts. */
const POOL_SIZE_MAX = 1024;
/** The files that the distributions' services load at a boot and a reload. */
const SAVED_FIREWALLS: readonly string[] = [
  ...["rules.v4", "rules.v6", "iptables.rules", "ip6tables.rules"].map((name) => `/etc/iptables/${name}`),
  ...["iptables", "ip6tables", "nftables.conf"].map((name) => `/etc/sysconfig/${name}`),
  "/etc/nftables.conf",
];

/** IPv4 addresses with a digest of their owners, the least recently used first. */
export type AddressOwners = readonly (readonly [address: string, owner: string])[];

interface BridgeAddressesOptions {
  readonly stored: AddressOwners | undefined;
  readonly save: (owners: AddressOwners) => Promise<void>;
  readonly networks: () => Iterable<readonly [string, RecordedNetwork]>;
  /** The leases that are not in this node's directory. */
  readonly otherLeases?: { has(address: string): boolean };
}

/** The addresses from which the agent chooses: at most the second half of the bridge's subnet. */
export function addressPool(list: NetworkList): string[] {
  const { first = 0, size = 0 } = parseRange(subnetsOf(list)[0] ?? "") ?? {};
  const poolSize = Math.min(POOL_SIZE_MAX, size / 2);
  return Array.from({ length: poolSize - 1 }, (_, at) => addressText(first + size - poolSize + at));
}

/** The addresses to which the machine's saved firewall forwards ports, in the syntax of iptables or nftables. */
export async function savedPortTargets(files = SAVED_FIREWALLS): Promise<Set<string>> {
  const texts = await Promise.all(files.map((file) => readFile(file, "utf8").catch(() => "")));
  const rules = texts.join("\n").matchAll(/(?:--to-destination|dnat to) \[?(\d+\.[\d.]+|[\da-f:]+)/g);
  return new Set([...rules].map(([, address = ""]) => address));
}

export interface AddressRequest {
  /** Allocations have the same owner if the port rules of one would publish nothing more of the other. */
  readonly owner: unknown;
  /** If so, the port of the owner's earlier rule can belong to another group by now. */
  readonly hasDynamicPorts: boolean;
  /** From `savedPortTargets`. */
  readonly savedTargets: ReadonlySet<string>;
}

export class BridgeAddresses {
  readonly #options: BridgeAddressesOptions;
  readonly #owners: Map<string, string>;
  readonly #saving = new WriteBack(() => this.#options.save([...this.#owners]));

  constructor(options: BridgeAddressesOptions) {
    this.#options = options;
    this.#owners = new Map(options.stored);
  }

  /**
   * Returns the list with a request for free addresses. Record it before the next call, and `save` before it is used.
   * If the whole pool is in use, the plugin chooses.
   */
  assign(list: NetworkList, { owner, hasDynamicPorts, savedTargets }: AddressRequest): NetworkList {
    const digest = createHash("sha256").update(JSON.stringify(owner)).digest("hex").slice(0, 12);
    // A recorded address has no lease during its setup, nor after a reboot.
    const recorded = new Set([...this.#options.networks()].flatMap(([, record]) => recordedAddresses(record)));
    const isFree = (one: string): boolean =>
      !recorded.has(one) &&
      !this.#options.otherLeases?.has(one) &&
      !existsSync(path.join(BRIDGE_LEASES, list.name, one));
    const isSafe = (one: string): boolean =>
      (this.#owners.get(one) === digest && !hasDynamicPorts) || !withIPv6(list, one).some((ip) => savedTargets.has(ip));
    const candidates = this.#candidates(addressPool(list), digest);
    const address = candidates.find((one) => isSafe(one) && withIPv6(list, one).every(isFree));
    if (address === undefined) return list;
    if (this.#owners.get(address) !== digest) this.#saving.markDirty();
    this.#owners.delete(address);
    this.#owners.set(address, digest);
    const args = { cni: { ips: withIPv6(list, address) } };
    return { ...list, plugins: list.plugins.map((plugin, at) => (at === 0 ? { ...plugin, args } : plugin)) };
  }

  save(): Promise<void> {
    return this.#saving.flush();
  }

  /** The owner's own addresses, then those that nobody has had, then the least recently used. */
  #candidates(pool: readonly string[], digest: string): string[] {
    const inPool = new Set(pool);
    const used = [...this.#owners.keys()].filter((address) => inPool.has(address));
    // Two agents on one bridge would otherwise request the same address at the same time.
    const start = Number.parseInt(digest, 16) % pool.length;
    const unused = [...pool.slice(start), ...pool.slice(0, start)].filter((address) => !this.#owners.has(address));
    return [...used.filter((address) => this.#owners.get(address) === digest), ...unused, ...used];
  }
}

const requestedAddresses = (list: NetworkList | undefined): string[] =>
  (list?.plugins[0]?.["args"] as { cni?: { ips?: string[] } } | undefined)?.cni?.ips ?? [];

const recordedAddresses = ({ attachment, result }: RecordedNetwork): string[] =>
  addressesOf(result ?? {}).concat(requestedAddresses(attachment?.list));

/** The IPv6 address ends in the last 16 bits of the IPv4 address. In a subnet without those, the plugin chooses. */
function withIPv6(list: NetworkList, ipv4: string): string[] {
  const [prefix = "", length] = subnetsOf(list)[1]?.split("/") ?? [];
  const address = prefix.replace(/:0*$/, `:${(addressNumber(ipv4) % 2 ** 16).toString(16)}`);
  if (!isIPv6(address) || Number(length) > 112) return [ipv4];
  return [ipv4, new SocketAddress({ address, family: "ipv6" }).address];
}

/**
 * `host-local` goes on after the last address that it has leased, even a requested one, which would lead a Nomad with
 * the same leases into the pool. So this restores its position after `add`.
 */
export async function keepingLeasePosition<T>(list: NetworkList, add: () => Promise<T>): Promise<T> {
  const files = requestedAddresses(list).map((_, at) => path.join(BRIDGE_LEASES, list.name, `last_reserved_ip.${at}`));
  const positions = await Promise.all(files.map((file) => readFile(file, "utf8").catch(() => "")));
  try {
    return await add();
  } finally {
    await Promise.allSettled(files.map((file, at) => writeFile(file, positions[at] ?? "")));
  }
}
