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

/** What `attr` and `join` can show of an address. */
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

/** What `include` and `exclude` can look at. Where a value has several parts, as in "10.0.0.0/8|fd00::/8", one of them is enough. */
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

/** What `sort` can compare; each ascending. */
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
 * The functions of go-sockaddr's templates (pkg.go.dev/github.com/hashicorp/go-sockaddr/template), over the addresses of a machine.
 * `math` is not among them, nor what is about ports and Unix sockets, which interfaces do not have.
 */
export function addressFunctions(all: Addresses): Record<string, TemplateFunction> {
  const chosen = sort("default,type,size", all);
  const isReachable = (item: InterfaceAddress): boolean => flagNames(item).includes("forwardable");
  const isPrivate = (item: InterfaceAddress): boolean => isReachable(item) && isOfRfc(item.address, "6890");
  const isPublic = (item: InterfaceAddress): boolean => isReachable(item) && !isOfRfc(item.address, "6890");
  const onDefault = chosen.filter(({ isDefault }) => isDefault);
  const addresses = (items: Addresses): string => items.map(({ address }) => address).join(" ");
  // Who says "eth0" does not mean "veth0", though names are patterns.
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
    // Nobody can be reached at a link-local address of IPv6 alone: it takes the name of an interface, too.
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

/** By several criteria, such as "default,-size": the first that tells two addresses apart decides. */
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

/** `range` hands on single addresses, everything else lists. */
function listOf(items: unknown): Addresses {
  if (Array.isArray(items)) return items as Addresses;
  if (typeof items === "object" && items !== null) return [items as InterfaceAddress];
  throw new Error('addresses are needed here, as "GetAllInterfaces" gives them');
}

function entry<T>(table: Readonly<Record<string, T>>, name: unknown, what: string): T {
  return table[known(Object.keys(table), name, what)] as T;
}

/** Names are written in any case. */
function known(names: readonly string[], name: unknown, what: string): string {
  const found = String(name).toLowerCase();
  if (names.includes(found)) return found;
  throw new Error(`"${String(name)}" is no ${what}: choose from ${names.join(", ")}`);
}
