import { isIPv4 } from "node:net";

import type { TemplateFunction } from "@steppe/template";

import {
  addressNumber,
  flagNames,
  type InterfaceAddress,
  isOfRfc,
  isWithin,
  networkOf,
} from "./interface-addresses.js";

type Addresses = readonly InterfaceAddress[];

/** The attributes for `attr` and `join`. */
const ATTRIBUTES: Readonly<Record<string, (item: InterfaceAddress) => string>> = {
  address: ({ address }) => address,
  host: ({ address }) => address,
  name: ({ name }) => name,
  flags: (item) => flagNames(item).join("|"),
  network: networkOf,
  mask_bits: ({ maskBits }) => String(maskBits),
  size: (item) => String(sizeOf(item)),
  type: ({ address }) => (isIPv4(address) ? "IPv4" : "IPv6"),
};

/** The selectors for `include` and `exclude`. In a value like "10.0.0.0/8|fd00::/8", any one part may match. */
const FILTERS: Readonly<Record<string, (item: InterfaceAddress, value: string) => boolean>> = {
  address: ({ address }, value) => new RegExp(value).test(address),
  name: ({ name }, value) => new RegExp(value).test(name),
  flag: hasFlag,
  flags: hasFlag,
  network: ({ address }, value) => isWithin(address, value.split("|")),
  rfc: ({ address }, value) => value.split("|").some((rfc) => isOfRfc(address, rfc)),
  size: ({ maskBits }, value) => value.replace(/^\//, "") === String(maskBits),
  type: ({ address }, value) =>
    value.split("|").some((type) => ["ip", isIPv4(address) ? "ipv4" : "ipv6"].includes(type.toLowerCase())),
};

const FLAGS = [
  "broadcast",
  "down",
  "forwardable",
  "global unicast",
  "interface-local multicast",
  "link-local multicast",
  "link-local unicast",
  "loopback",
  "multicast",
  "point-to-point",
  "unspecified",
  "up",
];

function hasFlag(item: InterfaceAddress, value: string): boolean {
  const flags = flagNames(item);
  return value.split("|").some((flag) => flags.includes(known(FLAGS, flag, "flag")));
}

/** The keys for `sort`, each in ascending order. */
const ORDERS: Readonly<Record<string, (item: InterfaceAddress) => string | number | bigint>> = {
  address: ({ address }) => addressNumber(address),
  default: ({ isDefault }) => (isDefault ? 0 : 1),
  name: ({ name }) => name,
  private: ({ address }) => (isOfRfc(address, "6890") ? 0 : 1),
  // The larger network first.
  size: (item) => -sizeOf(item),
  type: ({ address }) => (isIPv4(address) ? 4 : 6),
};

function sizeOf({ address, maskBits }: InterfaceAddress): bigint {
  return 1n << BigInt((isIPv4(address) ? 32 : 128) - maskBits);
}

/**
 * The template functions of go-sockaddr (pkg.go.dev/github.com/hashicorp/go-sockaddr/template), over a machine's
 * addresses. `math` and the functions for ports and Unix sockets are not supported.
 */
export function addressFunctions(all: Addresses): Record<string, TemplateFunction> {
  const chosen = sort("default,type,size", all);
  const isReachable = (item: InterfaceAddress): boolean => flagNames(item).includes("forwardable");
  const isPrivate = (item: InterfaceAddress): boolean => isReachable(item) && isOfRfc(item.address, "6890");
  const isPublic = (item: InterfaceAddress): boolean => isReachable(item) && !isOfRfc(item.address, "6890");
  const onDefault = chosen.filter(({ isDefault }) => isDefault);
  const addresses = (items: Addresses): string => items.map(({ address }) => address).join(" ");
  // Names are patterns, but an exact match wins, so that "eth0" does not select "veth0".
  const ofInterface = (name: unknown): Addresses => {
    const exact = chosen.filter((item) => item.name === name);
    return exact.length > 0 ? exact : filter("name", name, chosen, true);
  };
  return {
    GetAllInterfaces: () => all,
    GetDefaultInterfaces: () => onDefault,
    GetPrivateInterfaces: () => onDefault.filter(isPrivate),
    GetPublicInterfaces: () => onDefault.filter(isPublic),
    GetPrivateIP: () => addresses(onDefault.filter(isPrivate).slice(0, 1)),
    GetPrivateIPs: () => addresses(chosen.filter(isPrivate)),
    GetPublicIP: () => addresses(onDefault.filter(isPublic).slice(0, 1)),
    GetPublicIPs: () => addresses(chosen.filter(isPublic)),
    // Skip link-local IPv6 addresses, which are unusable without an interface name.
    GetInterfaceIP: (name) => addresses(filter("network", "fe80::/10", ofInterface(name), false).slice(0, 1)),
    GetInterfaceIPs: (name) => addresses(ofInterface(name)),
    include: (selector, value, items) => filter(selector, value, items, true),
    exclude: (selector, value, items) => filter(selector, value, items, false),
    sort,
    unique: (selector, items) => {
      const attribute = entry(ATTRIBUTES, selector, "attribute");
      const texts = listOf(items).map(attribute);
      return listOf(items).filter((_item, i) => texts.indexOf(texts[i] ?? "") === i);
    },
    limit: (count, items) => listOf(items).slice(0, Number(count)),
    offset: (count, items) => listOf(items).slice(Number(count)),
    attr: (selector, items) =>
      listOf(items)
        .slice(0, 1)
        .map(entry(ATTRIBUTES, selector, "attribute"))
        .join(""),
    join: (selector, separator, items) =>
      listOf(items)
        .map(entry(ATTRIBUTES, selector, "attribute"))
        .join(String(separator)),
  };
}

function filter(selector: unknown, value: unknown, items: unknown, wanted: boolean): Addresses {
  const matches = entry(FILTERS, selector, "filter");
  return listOf(items).filter((item) => matches(item, String(value)) === wanted);
}

/** Sorts by a list of keys, such as "default,-size". The first key that differs decides. */
function sort(criteria: unknown, items: unknown): Addresses {
  const orders = String(criteria)
    .split(",")
    .map((text) => ({ of: entry(ORDERS, text.replace(/^[+-]/, ""), "order"), sign: text.startsWith("-") ? -1 : 1 }));
  return listOf(items).toSorted((a, b) => {
    for (const { of, sign } of orders) {
      const [left, right] = [of(a), of(b)];
      if (left !== right) return left < right ? -sign : sign;
    }
    return 0;
  });
}

/** Accepts a single address, as `range` passes it, as well as a list. */
function listOf(items: unknown): Addresses {
  if (Array.isArray(items)) return items as Addresses;
  if (typeof items === "object" && items !== null) return [items as InterfaceAddress];
  throw new Error('addresses are needed here, as "GetAllInterfaces" gives them');
}

function entry<T>(table: Readonly<Record<string, T>>, name: unknown, what: string): T {
  return table[known(Object.keys(table), name, what)] as T;
}

/** Validates a name, ignoring case. */
function known(names: readonly string[], name: unknown, what: string): string {
  const found = String(name).toLowerCase();
  if (names.includes(found)) return found;
  throw new Error(`"${String(name)}" is not a known ${what}: choose from ${names.join(", ")}`);
}
