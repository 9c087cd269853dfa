// The addresses and firewall rules with which `PortSwitch` directs new connections to ports 80 and 443.
import { networkInterfaces } from "node:os";

import { isContainerBridge } from "@steppe/linux";
import { addressesIn } from "@steppe/shared/destinations";

import { type Family, familyOf, saveRules } from "../network/iptables.js";
import type { OwnedTables } from "../network/owned-chains.js";
import { runProgram } from "../network/run-program.js";

export const CHAIN_PREFIX = "STEPPE-HTTPS-";
/** It stays down, so that no program takes its addresses for those of the machine. They are local nevertheless. */
const DEVICE = "steppe-https";
/** Enough for the present and the former configuration of three proxies, and a new one. */
export const ADDRESS_PAIRS = [1, 2, 3, 4, 5, 6, 7].map((at) => [`169.254.44.${at}`, `fd73:7465:7070:443::${at}`]);
const NEW_CONNECTION = "-p tcp --syn -m multiport --dports 80,443";
/** After this time without a listener, callers are refused, so that they try another node. */
const LISTENER_WAIT_SECONDS = 20;

export interface Direction {
  /** The addresses that get all new connections. Without them, new connections wait. */
  readonly to?: readonly string[];
  /** The rules have this time in them, so that they end without the agent too, and in a saved copy of the firewall. */
  readonly untilMs?: number;
}

const isUnroutable = addressesIn("127.0.0.0/8", "::1/128", "fe80::/10");
const addressesOf = (family: Family): string[] => ADDRESS_PAIRS.flat().filter((one) => familyOf(one) === family);

export async function addAddresses(family: Family): Promise<void> {
  // Unless the device exists already, the next command fails too.
  await runProgram("ip", ["link", "add", DEVICE, "type", "bridge"]).catch(() => undefined);
  const neverAsSource = family === "iptables" ? "scope host" : "nodad preferred_lft 0";
  const lines = addressesOf(family).map((address) => `address replace ${address} dev ${DEVICE} ${neverAsSource}\n`);
  await runProgram("ip", ["-batch", "-"], lines.join(""));
}

export const removeAddresses = (): Promise<unknown> => runProgram("ip", ["link", "delete", DEVICE]);

/** A connection waits while its first packet is dropped, because the caller's kernel repeats that. */
export function portRules(family: Family, { to = [], untilMs }: Direction): OwnedTables {
  const [entry, inner] = [`${CHAIN_PREFIX}IN`, `${CHAIN_PREFIX}NEW`];
  const isIPv4 = family === "iptables";
  const hasListener = "-m socket --nowildcard";
  // With this mask the list has one entry: the time of the first connection that has found no listener.
  const outage = `-m recent --name steppe-https --mask ${isIPv4 ? "0.0.0.0" : "::"}`;
  const end = new Date(untilMs ?? 0).toISOString().slice(0, 19);
  // The proxy calls itself on the loopback.
  const hold = `${isIPv4 ? "! -d 127.0.0.0/8 " : ""}-m time --datestop ${end} -j DROP`;
  const waiting = [
    ...(untilMs === undefined || to.length > 0 ? [] : [hold]),
    `${hasListener} ${outage} --remove`,
    `${hasListener} -j RETURN`,
    `${outage} ! --rcheck ${outage} --set`,
    `${outage} --rcheck --seconds ${LISTENER_WAIT_SECONDS} -j DROP`,
  ];
  const target = to.find((address) => familyOf(address) === family);
  const divert = `-j DNAT --to-destination ${target ?? addressesOf(family)[0]}`;
  const diverting = [
    // The other rules stay: without any, the kernel would stop translating the connections that it has diverted.
    target === undefined ? "-j RETURN" : `-m time --datestart ${end} -j RETURN`,
    // Caddy tells the `STATUS_ADDRESSES` apart by the destination.
    ...(isIPv4 ? [`-d 127.0.0.1 ${divert}`, "-d 127.0.0.0/8 -j RETURN"] : []),
    `-m addrtype --dst-type LOCAL ${divert}`,
  ];
  const onlyNew = { [entry]: [`${NEW_CONNECTION} -j ${inner}`] };
  return {
    mangle: { jumps: { INPUT: entry }, chains: { ...onlyNew, [inner]: waiting } },
    nat: { jumps: { PREROUTING: entry, OUTPUT: entry }, chains: { ...onlyNew, [inner]: diverting } },
  };
}

/** Whether the operator's firewall could treat a connection differently once its destination is translated. */
export async function filtersByDestination(families: readonly Family[]): Promise<boolean> {
  // The rules of nftables are not examined. Those of firewalld accept every translated connection.
  const chains = await runProgram("nft", ["list", "chains"]).catch(() => "");
  if (/chain (?!INPUT )\S+ \{[^}]*type filter hook input/.test(chains)) return true;
  const own = Object.entries(networkInterfaces()).flatMap(([name, found = []]) =>
    isContainerBridge(name) ? [] : found.filter(({ address }) => !isUnroutable(address)),
  );
  const saved = await Promise.all(families.map(saveRules));
  return dependsOnDestination(
    saved.join("\n"),
    own.map(({ address }) => address),
  );
}

/** `saved` is the output of `iptables-save`. Some providers' images reject all output to link-local addresses. */
export function dependsOnDestination(saved: string, ownAddresses: readonly string[]): boolean {
  const names = (rule: string, addresses: readonly string[]): boolean => {
    const range = / -d ([^/ ]+\/\d+) /.exec(rule)?.[1];
    return range !== undefined && [...addresses, ...ADDRESS_PAIRS.flat()].some(addressesIn(range));
  };
  const filtersInput = (rule: string): boolean =>
    /DNAT|--dst-range|--match-set \S+ dst/.test(rule) || names(rule, ownAddresses);
  return saved
    .split(/^\*/m)
    .some(
      (table) =>
        rulesFrom("INPUT", table).some(filtersInput) || rulesFrom("OUTPUT", table).some((rule) => names(rule, [])),
    );
}

/** The rules of a chain and of those that it leads to, without those of Steppe. */
function rulesFrom(first: string, table: string): string[] {
  const byChain = Map.groupBy(table.match(/^-A (?!STEPPE-).*/gm) ?? [], (rule) => rule.split(" ", 2)[1]);
  const reached = new Set<string | undefined>([first]);
  for (const chain of reached) for (const rule of byChain.get(chain) ?? []) reached.add(/ -[jg] (\S+)/.exec(rule)?.[1]);
  return [...reached].flatMap((chain) => byChain.get(chain) ?? []);
}
