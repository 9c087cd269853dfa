import { isIPv4, isIPv6, SocketAddress } from "node:net";

import { CONSUL_SERVICE } from "../catalog-names.js";

/** The meaning of a queried name. Names and regions are in lower case. */
export type DnsLookup =
  | { readonly kind: "service"; readonly service: string; readonly tag: string; readonly datacenter: string }
  /** A service's sidecars and native instances, its ingress gateways, or its address for transparent proxies. */
  | { readonly kind: "connect" | "ingress"; readonly service: string; readonly tag: ""; readonly datacenter: string }
  | { readonly kind: "virtual"; readonly service: string; readonly datacenter: string }
  | { readonly kind: "node"; readonly node: string; readonly datacenter: string }
  | { readonly kind: "query"; readonly query: string; readonly datacenter: string }
  | { readonly kind: "address"; readonly address: string }
  /** A reverse (PTR) lookup. */
  | { readonly kind: "reverse"; readonly address: string }
  /** The domain itself. */
  | { readonly kind: "apex" }
  /** A name in the domain that matches none of the forms. */
  | { readonly kind: "none" };

const KINDS: ReadonlySet<string> = new Set(["service", "node", "query", "addr"]);
const MESH_KINDS = ["connect", "ingress", "virtual"] as const;
const NONE: DnsLookup = { kind: "none" };

/**
 * Parses a name. Returns undefined if it is outside `domain`, which must be in lower case without a trailing dot.
 *
 * The forms are `[TAG.]NAME.service`, `_NAME._TAG[.service]` (RFC 2782; `_tcp` and `_udp` are not tags), `NAME.node`,
 * `NAME.query`, `NAME.connect`, `NAME.ingress`, `NAME.virtual` and `HEX.addr`,
 * each optionally followed by `.DC` or `.DC.dc`, and reverse names under `in-addr.arpa`
 * and `ip6.arpa`.
 *
 * Sources: Consul's documentation, "Discover services with DNS"; RFC 1035 3.5, RFC 3596 2.5.
 */
export function parseName(name: string, domain: string): DnsLookup | undefined {
  const lower = name.toLowerCase().replace(/\.$/, "");
  if (lower === domain) return { kind: "apex" };
  // The name server in the SOA record resolves to the servers.
  if (lower === `ns.${domain}`) return { kind: "service", service: CONSUL_SERVICE, tag: "", datacenter: "" };
  if (lower.endsWith(".arpa")) return reverse(lower.split("."));
  if (!lower.endsWith(`.${domain}`)) return undefined;
  const labels = lower.slice(0, -domain.length - 1).split(".");
  const at = labels.findLastIndex((label) => KINDS.has(label));
  const kind = labels[at];
  if (kind === undefined || at === 0)
    return isRfc2782(labels) ? rfc2782(labels.slice(0, 2), labels.slice(2)) : meshLookup(labels);
  const before = labels.slice(0, at);
  if (kind === "service" && isRfc2782(before))
    return before.length === 2 ? rfc2782(before, labels.slice(at + 1)) : NONE;
  const datacenter = datacenterOf(labels.slice(at + 1));
  if (datacenter === undefined) return NONE;
  switch (kind) {
    case "service":
      return { kind, service: before.at(-1) ?? "", tag: before.slice(0, -1).join("."), datacenter };
    case "node":
      return { kind, node: before.join("."), datacenter };
    case "query":
      return { kind, query: before.join("."), datacenter };
    default:
      return addressOf(before);
  }
}

/** These forms come second, because a region may be named like one of them. */
function meshLookup([service = "", label, ...rest]: readonly string[]): DnsLookup {
  const kind = MESH_KINDS.find((one) => one === label);
  const datacenter = datacenterOf(rest);
  if (kind === undefined || datacenter === undefined) return NONE;
  return kind === "virtual" ? { kind, service, datacenter } : { kind, service, tag: "", datacenter };
}

/**
 * The datacenter of a name that only has other names below it, such as `service.consul` or `dc1.consul`; "" for this
 * region. Returns undefined for any other name.
 */
export function datacenterOfParent(name: string, domain: string): string | undefined {
  const labels = name
    .toLowerCase()
    .replace(/\.$/, "")
    .slice(0, -domain.length - 1)
    .split(".");
  if (labels.join(".") === "dc") return "";
  const hasKind = [...KINDS, ...MESH_KINDS].includes(labels[0] ?? "");
  return datacenterOf(hasKind ? labels.slice(1) : labels);
}

/** Parses a reverse name. Returns undefined if it is not a complete address. */
function reverse(labels: readonly string[]): DnsLookup | undefined {
  const [parts, zone] = [labels.slice(0, -2).reverse(), labels.at(-2)];
  if (zone === "in-addr" && isIPv4(parts.join("."))) return { kind: "reverse", address: parts.join(".") };
  if (zone !== "ip6" || parts.length !== 32 || !parts.every((part) => /^[0-9a-f]$/.test(part))) return undefined;
  return { kind: "reverse", address: ipv6Of(parts.join("")) };
}

/** Converts 32 hexadecimal digits to the compressed IPv6 notation. */
function ipv6Of(hex: string): string {
  const groups = hex.match(/.{4}/g) ?? [];
  return new SocketAddress({ address: groups.join(":"), family: "ipv6" }).address;
}

const isRfc2782 = ([service, tag]: readonly string[]): boolean =>
  service?.startsWith("_") === true && tag?.startsWith("_") === true;

function rfc2782([service = "", tag = ""]: readonly string[], rest: readonly string[]): DnsLookup {
  const datacenter = datacenterOf(rest);
  if (datacenter === undefined) return NONE;
  const serviceTag = tag === "_tcp" || tag === "_udp" ? "" : tag.slice(1);
  return { kind: "service", service: service.slice(1), tag: serviceTag, datacenter };
}

/** `[]`, `[DC]` or `[DC, "dc"]`; "" for this region, undefined for anything else. */
function datacenterOf(labels: readonly string[]): string | undefined {
  if (labels.length === 2 && labels[1] === "dc") return labels[0];
  return labels.length <= 1 ? (labels[0] ?? "") : undefined;
}

/** A name for an IP address that belongs to no node, because the target of an SRV record must be a name. */
export function addressName(address: string, datacenter: string, domain: string): string {
  return `${isIPv6(address) ? hexOfIpv6(address) : hexOfIpv4(address)}.addr.${datacenter}.${domain}`;
}

const hexOfIpv4 = (address: string): string => Buffer.from(address.split(".").map(Number)).toString("hex");

/** Expands an IPv6 address to 32 digits. A zone (`%eth0`) is dropped, because it is local to one host. */
function hexOfIpv6(address: string): string {
  // `URL` normalizes an embedded IPv4 address (`::ffff:1.2.3.4`) to hexadecimal groups.
  const [before = "", after = ""] = new URL(`http://[${address.split("%")[0]}]`).hostname.slice(1, -1).split("::");
  const digits = (part: string): string =>
    part.replace(/[^:]+/g, (group) => group.padStart(4, "0")).replaceAll(":", "");
  return digits(before) + digits(after).padStart(32 - digits(before).length, "0");
}

function addressOf([hex = "", ...more]: readonly string[]): DnsLookup {
  if (more.length > 0 || !/^([0-9a-f]{8}|[0-9a-f]{32})$/.test(hex)) return NONE;
  return { kind: "address", address: hex.length === 32 ? ipv6Of(hex) : [...Buffer.from(hex, "hex")].join(".") };
}

/** Whether a message can carry the name: labels of 1 to 63 bytes, and 255 bytes with their lengths (RFC 1035 2.3.4). */
export function isDnsName(name: string): boolean {
  const bare = name.replace(/\.$/, "");
  return (
    Buffer.byteLength(bare) <= 253 && bare.split(".").every((label) => label !== "" && Buffer.byteLength(label) <= 63)
  );
}
