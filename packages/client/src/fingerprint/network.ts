import { readFile } from "node:fs/promises";
import * as os from "node:os";

import { defaultRouteInterface, isContainerBridge } from "@steppe/linux";
import { addressesIn } from "@steppe/shared/destinations";
import type { NetworkResource, NodeNetwork } from "@steppe/structs";

import type { ClientSettings } from "../config/settings.js";

type HostNetwork = Partial<ClientSettings["host_network"][string]>;

export interface NetworkFingerprint {
  attributes: Record<string, string>;
  networks: NetworkResource[];
  nodeNetworks: NodeNetwork[];
}

const DEFAULT_MBITS = 1_000;

export interface NetworkOptions {
  interfaceName: string | undefined;
  /** Ports get this address if the interface has several. Some providers add the private one after the public one. */
  advertised: string;
  speedMBits: number | undefined;
  /** The network modes that groups can use besides `host`. */
  modes: readonly string[];
  /** The `host_network` blocks, which ports select by name. */
  hostNetworks: Readonly<Record<string, HostNetwork>>;
}

/**
 * Fingerprints the addresses of one interface for host mode. It is the configured interface, or else that of the
 * default route, any external one that is no container bridge, or loopback, in this order.
 */
export async function fingerprintNetwork(
  options: NetworkOptions,
  interfaces = os.networkInterfaces(),
): Promise<NetworkFingerprint> {
  const device = options.interfaceName || defaultInterface(interfaces);
  const mbits = options.speedMBits || (await linkSpeed(device)) || DEFAULT_MBITS;
  // Link-local addresses are skipped: they need a zone ID, so a service cannot advertise them.
  const found = (interfaces[device] ?? []).filter((address) => !/^fe80:/i.test(address.address));
  const rank = ({ family, address }: os.NetworkInterfaceInfo): number =>
    (family === "IPv6" ? 2 : 0) + (address === options.advertised ? 0 : 1);
  const addresses = found.sort((a, b) => rank(a) - rank(b));
  return {
    attributes: addresses[0] ? { "unique.network.ip-address": addresses[0].address } : {},
    networks: [
      ...options.modes.map((mode) => ({ Mode: mode })),
      ...addresses.map(({ address, family }) => ({
        Mode: "host",
        Device: device,
        CIDR: `${address}/${family === "IPv4" ? 32 : 128}`,
        IP: address,
        MBits: mbits,
      })),
    ],
    nodeNetworks: [
      ...options.modes.map((mode) => ({ Mode: mode, Device: "", MacAddress: "", Speed: 0, Addresses: null })),
      {
        Mode: "host",
        Device: device,
        MacAddress: addresses[0]?.internal === false ? addresses[0].mac : "",
        Speed: mbits,
        Addresses: addresses.map(({ address, family }) => ({
          Family: family.toLowerCase(),
          Alias: "default",
          Address: address,
          ReservedPorts: "",
          Gateway: "",
        })),
      },
      ...Object.entries(options.hostNetworks).flatMap(([name, wanted]) => namedNetworks(name, wanted, interfaces)),
    ],
  };
}

/** The addresses that a `host_network` block selects by interface, by CIDR range, or by both. */
export function namedNetworks(
  name: string,
  { cidr = "", interface: device = "", reserved_ports: reserved = "" }: HostNetwork,
  interfaces: NodeJS.Dict<os.NetworkInterfaceInfo[]>,
): NodeNetwork[] {
  const isInRange = cidr === "" ? (): boolean => true : addressesIn(cidr);
  return Object.entries(interfaces)
    .filter(([found]) => device === "" || found === device)
    .map(([found, addresses = []]) => ({ found, matching: addresses.filter(({ address }) => isInRange(address)) }))
    .filter(({ matching }) => matching.length > 0)
    .map(({ found, matching }) => ({
      Mode: "host",
      Device: found,
      MacAddress: matching[0]?.internal === false ? matching[0].mac : "",
      Speed: 0,
      Addresses: matching.map(({ address, family }) => ({
        Family: family.toLowerCase(),
        Alias: name,
        Address: address,
        ReservedPorts: reserved,
        Gateway: "",
      })),
    }));
}

function defaultInterface(interfaces: NodeJS.Dict<os.NetworkInterfaceInfo[]>): string {
  const routed = defaultRouteInterface();
  if (routed !== undefined && interfaces[routed]) return routed;
  const names = Object.keys(interfaces).filter((name) => !isContainerBridge(name));
  return names.find((name) => interfaces[name]?.some((address) => !address.internal)) ?? names[0] ?? "lo";
}

/** In MBit/s. Undefined for loopback and virtual devices, which report no speed. */
async function linkSpeed(device: string): Promise<number | undefined> {
  const text = await readFile(`/sys/class/net/${device}/speed`, "utf8").catch(() => "");
  const speed = Number(text.trim());
  return speed > 0 ? speed : undefined;
}
