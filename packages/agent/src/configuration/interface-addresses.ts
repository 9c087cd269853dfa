import { readFileSync } from "node:fs";
import { isIPv4 } from "node:net";
import { networkInterfaces } from "node:os";

import { addressesIn } from "@steppe/shared/destinations";

import { defaultRouteInterface, isContainerBridge } from "@steppe/linux";

/** One address of one interface of this machine. */
export interface InterfaceAddress {
  readonly name: string;
  readonly address: string;
  /** The network's prefix length, such as 24 for a /24. */
  readonly maskBits: number;
  /** The interface has the default route. Without such a route, the first external interface by name counts. */
  readonly isDefault: boolean;
  /** The interface's own flags: up, broadcast, loopback, point-to-point, multicast. */
  readonly interfaceFlags: readonly string[];
}

/** The networks that each RFC reserves. The list for 6890 follows the current IANA registry. */
const RFC_NETWORKS: Readonly<Record<string, readonly string[]>> = {
  "1122": ["0.0.0.0/8", "127.0.0.0/8"],
  "1918": ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"],
  "3849": ["2001:db8::/32"],
  "3927": ["169.254.0.0/16"],
  "4193": ["fc00::/7"],
  "4291": ["::/128", "::1/128", "fe80::/10", "ff00::/8"],
  "5737": ["192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24"],
  "6598": ["100.64.0.0/10"],
  "6890": [
    "0.0.0.0/8",
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.0.0.0/24",
    "192.0.2.0/24",
    "192.88.99.0/24",
    "192.168.0.0/16",
    "198.18.0.0/15",
    "198.51.100.0/24",
    "203.0.113.0/24",
    "240.0.0.0/4",
    "::/128",
    "::1/128",
    "64:ff9b::/96",
    "100::/64",
    "2001::/23",
    "2001:db8::/32",
    "2002::/16",
    "fc00::/7",
    "fe80::/10",
  ],
};

/** Networks that routers do not forward. */
const NOT_FORWARDED = [
  "0.0.0.0/8",
  "127.0.0.0/8",
  "169.254.0.0/16",
  "192.0.2.0/24",
  "198.51.100.0/24",
  "203.0.113.0/24",
  "224.0.0.0/4",
  "240.0.0.0/4",
  "::/128",
  "::1/128",
  "2001:db8::/32",
  "fe80::/10",
  "ff00::/8",
];

/** Bits of an interface's flags in Linux. */
const FLAG_BITS = { up: 0x1, broadcast: 0x2, loopback: 0x8, "point-to-point": 0x10, multicast: 0x1000 };

/** This machine's addresses, except for those of interfaces that are down. */
export function machineAddresses(): InterfaceAddress[] {
  const interfaces = Object.entries(networkInterfaces());
  const external = interfaces.filter(
    ([name, found]) => !isContainerBridge(name) && found?.some((one) => !one.internal),
  );
  const routed = defaultRouteInterface() ?? external.map(([name]) => name).sort()[0];
  return interfaces.flatMap(([name, found = []]) => {
    const interfaceFlags = flagsOf(name, found[0]?.internal === true);
    return found.map(({ address, cidr }) => ({
      name,
      address,
      interfaceFlags,
      isDefault: name === routed,
      maskBits: Number(cidr?.split("/")[1] ?? (isIPv4(address) ? 32 : 128)),
    }));
  });
}

function flagsOf(name: string, internal: boolean): string[] {
  const text = readText(`/sys/class/net/${name}/flags`).trim();
  if (text === "") return internal ? ["up", "loopback"] : ["up", "broadcast", "multicast"];
  return Object.entries(FLAG_BITS).flatMap(([flag, bit]) => ((Number(text) & bit) === 0 ? [] : [flag]));
}

/** A file's text, or "" if it does not exist, as on systems other than Linux. */
function readText(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

/** Whether an address is in one of these networks (`ADDRESS/BITS`). @throws if a network is malformed */
export function isWithin(address: string, networks: readonly string[]): boolean {
  const malformed = networks.find((network) => !/^[^/]*\/\d+(\/|$)/.test(network));
  if (malformed !== undefined) throw new Error(`"${malformed}" is not a network such as 10.0.0.0/8`);
  return addressesIn(...networks)(address);
}

/** Whether an RFC reserves the address. @throws if the RFC is not in the table */
export function isOfRfc(address: string, rfc: string): boolean {
  const networks = RFC_NETWORKS[rfc];
  if (networks === undefined)
    throw new Error(`RFC "${rfc}" is not known here: choose from ${Object.keys(RFC_NETWORKS).join(", ")}`);
  return isWithin(address, networks);
}

/** Flags of the interface, and those that follow from the address. */
export function flagNames({ address, interfaceFlags }: InterfaceAddress): string[] {
  const linkLocal = isWithin(address, ["169.254.0.0/16", "fe80::/10"]);
  const loopback = isWithin(address, ["127.0.0.0/8", "::1/128"]);
  return [
    ...interfaceFlags,
    ...(isWithin(address, NOT_FORWARDED) ? [] : ["forwardable"]),
    ...(linkLocal ? ["link-local unicast"] : []),
    ...(linkLocal || loopback ? [] : ["global unicast"]),
  ];
}

/** An address as a number, for sorting. */
export function addressNumber(address: string): bigint {
  if (isIPv4(address)) return address.split(".").reduce((sum, part) => sum * 256n + BigInt(part), 0n);
  // `URL` normalizes an IPv6 address to hexadecimal groups with at most one `::`.
  const [head = "", tail] = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::");
  const [before, after] = [head, tail ?? ""].map((text) => text.split(":").filter((group) => group !== "")) as [
    string[],
    string[],
  ];
  const zeros = Array.from({ length: 8 - before.length - after.length }, () => "0");
  return [...before, ...zeros, ...after].reduce((sum, group) => sum * 65536n + BigInt(`0x${group}`), 0n);
}

/** The network that the address is in, as `10.0.0.0/8`. */
export function networkOf({ address, maskBits }: InterfaceAddress): string {
  const v4 = isIPv4(address);
  const hostBits = BigInt((v4 ? 32 : 128) - maskBits);
  const base = (addressNumber(address) >> hostBits) << hostBits;
  const part = (i: number, bits: bigint): bigint => (base >> (BigInt(i) * bits)) & ((1n << bits) - 1n);
  if (v4) return `${[3, 2, 1, 0].map((i) => part(i, 8n)).join(".")}/${maskBits}`;
  const groups = [7, 6, 5, 4, 3, 2, 1, 0].map((i) => part(i, 16n).toString(16));
  return `${new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1)}/${maskBits}`;
}

/** Whether the address is of a private network, including those of VPNs such as Tailscale. */
export const isPrivateAddress = (address: string): boolean =>
  isWithin(
    address,
    ["1918", "4193", "6598"].flatMap((rfc) => RFC_NETWORKS[rfc] ?? []),
  );
