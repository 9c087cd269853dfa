// The VXLAN device, and for each other node a route, a neighbor entry and a forwarding entry. Nothing is learned from
// packets, and nothing is broadcast.
import { existsSync } from "node:fs";

import { parseRange, rangeContains, VXLAN_DEVICE, VXLAN_PORT } from "@steppe/structs";

import { runProgram } from "../network/run-program.js";
import { type Layout, subnetOf } from "./layout.js";
import type { Peer } from "./peers.js";
import type { Underlay } from "./underlay.js";

/** The outer IPv4, UDP and VXLAN headers, and the inner Ethernet header. */
const OVERHEAD_BYTES = 50;
/** Tasks reach the internet through the same interface, and not every path reports that a packet is too large. */
const MTU_MAX = 1500;
/** Routes wider than a /8 are halves of a default route, as VPN clients write them. */
const NETWORK_SIZE_MAX = 2 ** 24;

// The parts of iproute2's JSON that are used here.
interface Link {
  readonly ifname: string;
  readonly mtu: number;
  readonly address?: string;
  readonly flags: readonly string[];
  readonly ifalias?: string;
  readonly group?: string;
  readonly addr_info?: readonly { readonly local?: string }[];
}
interface Route {
  readonly dst: string;
  readonly dev?: string;
  readonly gateway?: string;
}

interface Neighbor {
  readonly dst: string;
  readonly lladdr?: string;
}

/** What `ip` shows. The last three are those of the VXLAN device. */
export interface LinkState {
  readonly links: readonly Link[];
  /** The routing rules, if they were requested. */
  readonly rules: readonly { readonly priority: number }[];
  /** The routes of all tables that are within the cluster's range, or contain it. */
  readonly routesNearRange: readonly Route[];
  readonly addresses: readonly Link[];
  readonly routes: readonly Route[];
  readonly neighbors: readonly Neighbor[];
}

async function list<Row>(program: "ip" | "bridge", command: string): Promise<Row[]> {
  const output = await runProgram(program, ["-json", ...command.split(" ")]);
  return JSON.parse(output.trim() || "[]") as Row[];
}

/** The list of each command, from one run of `ip`. Starting programs is the largest cost of an idle node. */
async function listTogether(commands: readonly string[]): Promise<never[][]> {
  const output = await runProgram("ip", ["-json", "-4", "-batch", "-"], `${commands.join("\n")}\n`);
  const lines = output.trim().split("\n");
  if (lines.length === commands.length) return lines.map((line) => JSON.parse(line) as never[]);
  // A version that prints nothing for an empty list leaves it open which line belongs to which command.
  return await Promise.all(commands.map((command) => list<never>("ip", `-4 ${command}`)));
}

/** The state has no rules if `ip` fails to list them. @throws `networkFailed` */
export function readLinkState(range: string, withRules = false): Promise<LinkState> {
  return withRules ? listState(range, true).catch(() => listState(range, false)) : listState(range, false);
}

async function listState(range: string, withRules: boolean): Promise<LinkState> {
  // Unlike /sys, this directory always belongs to the agent's network namespace.
  const hasDevice = existsSync(`/proc/sys/net/ipv4/conf/${VXLAN_DEVICE}`);
  const ofDevice = hasDevice ? ["route show", "neighbor show nud permanent", "address show"] : [];
  const commands = [
    `route show table all root ${range}`,
    `route show table all match ${range}`,
    ...ofDevice.map((command) => `${command} dev ${VXLAN_DEVICE}`),
    ...(withRules ? ["rule show"] : []),
    // It is last, because it sets the address family, which later commands of the batch could inherit.
    "link show",
  ];
  const lists = await listTogether(commands);
  const links = lists.pop() ?? [];
  const rules = withRules ? (lists.pop() ?? []) : [];
  const [within = [], around = [], routes = [], neighbors = [], addresses = []] = lists;
  return { links, rules, routesNearRange: [...within, ...around], addresses, routes, neighbors };
}

async function runBatch(program: "ip" | "bridge", commands: readonly string[]): Promise<void> {
  if (commands.length > 0) await runProgram(program, ["-batch", "-"], `${commands.join("\n")}\n`);
}

/** A node's MAC address follows from its subnet, so the servers need not know it. */
function macOf(subnet: string): string {
  const bytes = subnet.split(".", 3).map((part) => Number(part).toString(16).padStart(2, "0"));
  return ["02", "53", "74", ...bytes].join(":");
}

/** A network or address of this node that the range would hide. A wider route through a gateway is not one. */
export function findOverlap(range: string, { routesNearRange }: LinkState): string | undefined {
  // `ip` prints the number of an interface that is deleted meanwhile.
  const isOwn = ({ dev = "", dst }: Route): boolean =>
    dev === VXLAN_DEVICE || (/^(veth|if\d+$)/.test(dev) && !dst.includes("/"));
  const isConnected = ({ dst, gateway }: Route): boolean =>
    (gateway === undefined || rangeContains(range, dst)) && (parseRange(dst)?.size ?? Infinity) <= NETWORK_SIZE_MAX;
  const found = routesNearRange.find((route) => route.dev && !isOwn(route) && isConnected(route));
  return found && `${found.dst} on ${found.dev}`;
}

/**
 * Creates or corrects the device and its entries. Returns the MTU for allocations, and whether the device is new.
 * @throws `networkFailed`
 */
export async function syncLinks(
  layout: Layout,
  peers: readonly Peer[],
  underlay: Underlay,
  state: LinkState,
): Promise<Pick<DeviceChanges, "mtu" | "isNew">> {
  const { mtu, isNew, isReplaced, commands } = await deviceChanges(layout, underlay, state);
  const on = `dev ${VXLAN_DEVICE}`;
  const { routes, neighbors } = isNew ? { routes: [], neighbors: [] } : state;
  const forwarding = isNew ? [] : await list<{ mac: string; dst?: string }>("bridge", `fdb show ${on}`);
  // While a device is replaced, TCP repeats a dropped packet. One that took the default route would be refused.
  const drop = (verb: string): string[] => (isReplaced ? [`route ${verb} blackhole ${layout.range} metric 1`] : []);
  await runBatch("ip", [
    ...drop("replace"),
    ...commands,
    ...differences(
      // The entry in the node's own subnet is that of `filter-remover.ts`.
      neighbors
        .filter(({ dst }) => !rangeContains(layout.subnet, dst))
        .map(({ dst, lladdr }) => `${dst} lladdr ${lladdr} ${on}`),
      peers.map(({ Assigned }) => `${Assigned} lladdr ${macOf(Assigned)} ${on}`),
      (entry) => `neighbor del ${entry}`,
      (entry) => `neighbor replace ${entry} nud permanent`,
    ),
    ...differences(
      routes.map(({ dst, gateway }) => (gateway ? `${dst} via ${gateway}` : dst)),
      // The route for the whole range keeps packets for unused addresses from leaving by the default route.
      [layout.range, ...peers.map((peer) => `${subnetOf(peer)} via ${peer.Assigned}`)],
      (entry) => `route del ${entry} ${on}`,
      (entry) => `route replace ${entry} ${on} src ${layout.gateway}${entry.includes("via") ? " onlink" : ""}`,
    ),
    ...drop("del"),
  ]);
  await runBatch(
    "bridge",
    differences(
      forwarding.filter(({ dst }) => dst).map(({ mac, dst }) => `${mac} ${on} dst ${dst}`),
      peers.map(({ Assigned, destination }) => `${macOf(Assigned)} ${on} dst ${destination}`),
      (entry) => `fdb del ${entry}`,
      (entry) => `fdb replace ${entry} self permanent`,
    ),
  );
  return { mtu, isNew };
}

interface DeviceChanges {
  readonly mtu: number;
  readonly isNew: boolean;
  readonly isReplaced: boolean;
  readonly commands: readonly string[];
}

async function deviceChanges(
  { subnet, gateway }: Layout,
  underlay: Underlay,
  state: LinkState,
): Promise<DeviceChanges> {
  const { links } = state;
  const underlayMtu = links.find(({ ifname }) => ifname === underlay.device)?.mtu ?? MTU_MAX;
  const mtu = Math.min(MTU_MAX, underlayMtu - OVERHEAD_BYTES);
  const found = links.find(({ ifname }) => ifname === VXLAN_DEVICE);
  // After `link set ... local`, a recent kernel drops every packet that has a group policy, so the device is replaced.
  const kept = found?.address === macOf(subnet) && (await localAddressOf(found)) === underlay.address && found;
  const [addresses] = kept ? state.addresses : [];
  const options = `id 1 local ${underlay.address} dstport ${VXLAN_PORT} nolearning gbp`;
  const commands = [
    found && !kept && `link del ${VXLAN_DEVICE}`,
    !kept && `link add ${VXLAN_DEVICE} address ${macOf(subnet)} type vxlan ${options}`,
    !(kept && kept.ifalias) && `link set ${VXLAN_DEVICE} alias ${underlay.address}`,
    !(kept && kept.mtu === mtu && kept.flags.includes("UP")) && `link set ${VXLAN_DEVICE} mtu ${mtu} up`,
    !addresses?.addr_info?.some(({ local }) => local === gateway) && `address add ${gateway}/32 dev ${VXLAN_DEVICE}`,
  ].filter((command) => typeof command === "string");
  return { mtu, isNew: !kept, isReplaced: found !== undefined && !kept, commands };
}

/**
 * The device's alias repeats its local address, because on Ubuntu 24.04 with Linux 6.14 or later, `ip -details` prints
 * invalid JSON for a VXLAN device, or crashes. A device from 0.2.0 has no alias, and is replaced if `ip` crashes.
 */
async function localAddressOf({ ifalias }: Link): Promise<string | undefined> {
  if (ifalias) return ifalias;
  const text = await runProgram("ip", ["-details", "link", "show", "dev", VXLAN_DEVICE]).catch(() => "");
  return /\blocal (\S+)/.exec(text)?.[1];
}

/** The group of each device. `ip` prints group 0 as "default". */
export const deviceGroupsOf = (links: readonly Link[]): Map<string, number> =>
  new Map(links.map(({ ifname, group }) => [ifname, Number(group) || 0]));

/** @throws `networkFailed` */
export const listLinks = (): Promise<Link[]> => list<Link>("ip", "link show");

/** The routes and entries go with the device. @throws `networkFailed` */
export async function removeLinks(): Promise<void> {
  const links = await listLinks();
  if (links.some(({ ifname }) => ifname === VXLAN_DEVICE)) await runBatch("ip", [`link del ${VXLAN_DEVICE}`]);
}

/** The commands that turn the entries found into those wanted. */
function differences(
  found: readonly string[],
  wanted: readonly string[],
  remove: (entry: string) => string,
  add: (entry: string) => string,
): string[] {
  const [has, wants] = [new Set(found), new Set(wanted)];
  return [...found.filter((one) => !wants.has(one)).map(remove), ...wanted.filter((one) => !has.has(one)).map(add)];
}
