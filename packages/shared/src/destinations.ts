// Limits where a connection may lead, before it is made. A refusal does not show whether the port is open.
import type { LookupAddress, LookupOptions } from "node:dns";
import { lookup } from "node:dns/promises";
import { BlockList, isIP, type LookupFunction } from "node:net";

/** Returns the reason if a connection to this IP address and port is not permitted. */
export type DestinationRule = (address: string, port: number) => string | undefined;

export interface Destination {
  /** A name or an IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

const DEFAULT_PORTS: Readonly<Record<string, number>> = { "http:": 80, "https:": 443, "ssh:": 22, "git:": 9418 };

export const destinationOf = ({ hostname, port, protocol }: URL): Destination => ({
  host: hostname.replace(/^\[|\]$/g, ""),
  port: Number(port || DEFAULT_PORTS[protocol]),
});

/** A test for addresses in these ranges. An IPv4 range also contains its addresses in their IPv6 form. */
export function addressesIn(...ranges: readonly string[]): (address: string) => boolean {
  const familyOf = (address: string): "ipv4" | "ipv6" => (address.includes(":") ? "ipv6" : "ipv4");
  const list = new BlockList();
  for (const [first = "", bits] of ranges.map((range) => range.split("/")))
    list.addSubnet(first, Number(bits), familyOf(first));
  return (address) => list.check(address.replace(/%.*/, ""), familyOf(address));
}

/** Connect only to the returned addresses, because a second lookup can return others. @throws the rule's reason */
export async function permittedAddresses(
  { host, port }: Destination,
  rule: DestinationRule,
  options: LookupOptions = {},
): Promise<[LookupAddress, ...LookupAddress[]]> {
  const found = await lookup(host, { ...options, all: true });
  const [first, ...others] = found.filter(({ address }) => rule(address, port) === undefined);
  if (first === undefined) throw new Error(rule(found[0]?.address ?? host, port));
  return [first, ...others];
}

/** The options with which `net.connect` and `http.request` obey the rule. @throws the rule's reason */
export function connectOptions(destination: Destination, rule?: DestinationRule): { lookup?: LookupFunction } {
  if (rule === undefined) return {};
  // Node.js does not call `lookup` for an IP address.
  const refusal = isIP(destination.host) === 0 ? undefined : rule(destination.host, destination.port);
  if (refusal !== undefined) throw new Error(refusal);
  return {
    lookup: (host, options, done) => {
      permittedAddresses({ ...destination, host }, rule, options).then(
        (all) => (options.all ? done(null, all) : done(null, all[0].address, all[0].family)),
        (error: Error) => done(error, []),
      );
    },
  };
}
