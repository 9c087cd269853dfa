// Keeps the cluster network closed while a reload of the firewall has removed its rules. The firewall marks each packet
// that it has seen, and a `tc` filter on each interface, which no reload removes, drops the others.
import { createSocket } from "node:dgram";

import { routedVeths } from "@steppe/linux";
import { rangeContains, VXLAN_DEVICE, VXLAN_PORT } from "@steppe/structs";

import { runProgram } from "../network/run-program.js";
import { PROBE, SEEN_MARK } from "./firewall.js";

/** Classic BPF, because `u32` and `fw` need more kernel options. Each row has the opcode, two jumps and an operand. */
const DROP_UNSEEN = [
  `32 0 0 ${0xfffff014}`, // Load the packet's mark.
  `69 0 1 ${SEEN_MARK}`, // Skip one instruction unless it has this bit.
  `6 0 0 ${0xffffffff}`, // Return TC_ACT_UNSPEC, which goes on to other filters.
  "6 0 0 2", // Return TC_ACT_SHOT.
];
const FILTER = `egress pref ${VXLAN_PORT} handle 1 protocol ip bpf da bytecode "${DROP_UNSEEN.length},${DROP_UNSEEN.join()}"`;
/**
 * Without the firewall, a task could forge a VXLAN packet with any namespace's mark inside. The kernel's own lookups
 * skip the rule, because before Linux 5.14 its reverse-path check would match for the packets of other nodes.
 */
const ROUTING_RULES = [
  `pref ${VXLAN_PORT + 1} nop`,
  `pref ${VXLAN_PORT - 1} iif lo uidrange 0-0 goto ${VXLAN_PORT + 1}`,
  `pref ${VXLAN_PORT} ipproto 17 dport ${VXLAN_PORT} blackhole`,
].map((rule) => rule.split(" "));

/** An allocation's interface gets a new, random name whenever it is created. */
export const devicesOf = (subnet: string): string[] => [
  VXLAN_DEVICE,
  ...routedVeths().flatMap(({ device, address }) => (rangeContains(subnet, address) ? device : [])),
];

/** Call this after the firewall's rules are written. @throws `networkFailed` */
export async function addFilters(devices: readonly string[]): Promise<void> {
  const commands = devices.map(
    (device) => `qdisc replace dev ${device} clsact\nfilter replace dev ${device} ${FILTER}\n`,
  );
  await runProgram("tc", ["-force", "-batch", "-"], commands.join(""));
  if (!devices.includes(VXLAN_DEVICE)) return;
  for (const rule of ROUTING_RULES)
    await runProgram("ip", ["rule", "add", ...rule]).catch((error: Error) => {
      if (!error.message.includes("File exists")) throw error;
    });
}

/** What does not exist is no error. */
export async function removeFilters(devices: readonly string[]): Promise<void> {
  const commands = devices.map((device) => `filter del dev ${device} egress pref ${VXLAN_PORT}\n`);
  if (commands.length > 0) await runProgram("tc", ["-force", "-batch", "-"], commands.join("")).catch(() => undefined);
  for (const rule of ROUTING_RULES.toReversed())
    await runProgram("ip", ["rule", "del", ...rule]).catch(() => undefined);
}

/** Runs no program. `mangle` drops the first datagram, `nat` and `filter` together drop the second. */
export async function hasFirewallRules(): Promise<boolean> {
  return (await isDropped("127.0.0.1", VXLAN_PORT)) && (await isDropped(PROBE.sent, PROBE.port));
}

/** The kernel tells a local sender. A new socket is a new flow, which passes `nat` again. */
function isDropped(address: string, port: number): Promise<boolean> {
  const socket = createSocket("udp4");
  return new Promise<boolean>((resolve) => {
    socket.on("error", () => resolve(true)).bind(0, "127.0.0.1");
    socket.send("", port, address, (error) => resolve(error !== null));
  }).finally(() => socket.close());
}
