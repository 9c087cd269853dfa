import { isIPv4 } from "node:net";
import { networkInterfaces } from "node:os";

import { BACKGROUND, type Clock, inBackground, type Logger, type Timer } from "@steppe/shared";
import {
  comparableResources,
  isLoopbackAddress,
  isPrivateRange,
  NETWORK_ATTRIBUTES,
  type Node,
  type NodeNetwork,
} from "@steppe/structs";

import type { ClientSettings } from "../config/settings.js";
import { fingerprintNetwork, type NetworkFingerprint } from "../fingerprint/network.js";
import { networkOptions } from "../fingerprint/node.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";

const INTERVAL_MS = 10_000;

interface AddressWatchOptions {
  readonly settings: ClientSettings;
  readonly node: () => Node;
  readonly allocations: () => Iterable<Pick<AllocationRunner, "allocation" | "terminal" | "followNodeAddress">>;
  readonly onChange: (node: Node) => void;
  readonly interfaces?: typeof networkInterfaces;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Keeps the addresses for ports up to date in the node's row, and reports those that allocations still have although
 * the machine has lost them. The leader replaces these allocations. An address without a successor is kept: its link
 * may only be down, and a replacement could not start on this node, which may have its volume.
 */
export class AddressWatch {
  readonly #options: AddressWatchOptions;
  /** The lost addresses of the previous check. One check is not enough, because a card gets its addresses in turn. */
  #suspected: readonly string[] = [];
  #timer: Timer | undefined;

  constructor(options: AddressWatchOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = this.#options.clock.every(INTERVAL_MS, () => inBackground(this.check()), BACKGROUND);
  }

  stop(): void {
    this.#timer?.clear();
  }

  async check(): Promise<void> {
    const { settings, node, interfaces: readInterfaces = networkInterfaces } = this.#options;
    const networks = node().NodeResources.NodeNetworks ?? [];
    const modes = networks.map(({ Mode }) => Mode).filter((mode) => mode !== "host");
    const options = networkOptions(settings, node().HTTPAddr, modes);
    // Ports stay on their card when the default route moves to another.
    const interfaceName = networks.find(({ Mode }) => Mode === "host")?.Device;
    const interfaces = readInterfaces();
    this.#adopt(await fingerprintNetwork({ ...options, interfaceName }, interfaces), options.advertised);
    const present = Object.values(interfaces).flatMap((all = []) => all.map(({ address }) => address));
    this.#report(this.#findLost(new Set(present), options.advertised));
  }

  #adopt({ attributes, networks, nodeNetworks }: NetworkFingerprint, chosen: string): void {
    const { node, onChange, logger } = this.#options;
    const row = node();
    const [known, found] = [portAddresses(row.NodeResources.NodeNetworks), portAddresses(nodeNetworks)];
    const isKept = ([name, old]: [string, string]): boolean => canSucceed(old, found.get(name), chosen);
    if ([...found].every(([name, address]) => known.get(name) === address) || ![...known].every(isKept)) return;
    logger.info("new ports get other addresses", { addresses: [...found.values()].join(",") });
    onChange({
      ...row,
      Attributes: { ...row.Attributes, ...attributes },
      NodeResources: { ...row.NodeResources, Networks: networks, NodeNetworks: nodeNetworks },
    });
    for (const runner of this.#options.allocations()) runner.followNodeAddress();
  }

  #findLost(present: ReadonlySet<string>, chosen: string): string[] {
    const { node, allocations } = this.#options;
    const offered = portAddresses(node().NodeResources.NodeNetworks);
    const live = [...allocations()].filter(({ terminal }) => !terminal);
    const ports = live.flatMap(({ allocation }) => comparableResources(allocation).ports);
    const lost = ports.filter(({ HostIP, HostNetwork }) => {
      // A replacement must not get the address again.
      if (!HostIP || present.has(HostIP) || [...offered.values()].includes(HostIP)) return false;
      const isConfigured = HostNetwork && Object.hasOwn(node().HostNetworks ?? {}, HostNetwork);
      const successor = offered.get(isConfigured ? HostNetwork : "default") ?? "";
      return present.has(successor) && canSucceed(HostIP, successor, chosen);
    });
    return [...new Set(lost.map(({ HostIP }) => HostIP))].sort();
  }

  #report(lost: readonly string[]): void {
    const { node, onChange, logger } = this.#options;
    const addresses = lost.filter((address) => this.#suspected.includes(address)).join(",");
    this.#suspected = lost;
    const { [NETWORK_ATTRIBUTES.lostAddresses]: reported = "", ...others } = node().Attributes;
    if (addresses === reported) return;
    if (addresses) logger.warn("allocations have ports on addresses that the machine has lost", { addresses });
    onChange({
      ...node(),
      Attributes: { ...others, ...(addresses && { [NETWORK_ATTRIBUTES.lostAddresses]: addresses }) },
    });
  }
}

/** The address that the scheduler gives to the ports of each host network, which is its first. */
function portAddresses(networks: readonly NodeNetwork[] | null): Map<string, string> {
  const all = (networks ?? []).flatMap(({ Addresses }) => Addresses ?? []);
  return new Map(all.reverse().map(({ Alias, Address }) => [Alias, Address]));
}

const isPrivate = (address: string): boolean => isPrivateRange(address) || /^f[cd]/i.test(address);
const isLinkLocal = (address: string): boolean => /^(169\.254\.|fe80:)/i.test(address);

/**
 * Whether ports may go from `old` to `next`. What merely remains on a card after a lease has ended is no successor.
 * Above all, a private port never becomes public, unless the operator has `chosen` that address.
 */
function canSucceed(old: string, next: string | undefined, chosen: string): boolean {
  if (next === undefined) return false;
  if (next === old || next === chosen) return true;
  if (isLoopbackAddress(old) || isLoopbackAddress(next) || isLinkLocal(next)) return false;
  return (isIPv4(next) || !isIPv4(old)) && (isPrivate(next) || !isPrivate(old));
}
