// Keeps the cluster network closed while a reload of the firewall has removed its rules. The firewall marks each packet
// that it has seen, and a `tc` filter on each interface, which no reload removes, drops the others.
//
// A node without `tc` or the module `cls_bpf` drops them by a route. That is only the fallback, because it needs the
// mark before the routing decision, where other programs read and overwrite marks too.
import { createSocket } from "node:dgram";
import { writeFile } from "node:fs/promises";

import { routedVeths } from "@steppe/linux";
import { errorMessage } from "@steppe/shared";
import { rangeContains, VXLAN_DEVICE, VXLAN_PORT } from "@steppe/structs";

import { runProgram } from "../network/run-program.js";
import { FilterRemover } from "./filter-remover.js";
import { PROBE, SEEN_MARK } from "./firewall.js";
import type { Layout } from "./layout.js";

/** Classic BPF, because `u32` and `fw` need more kernel options. Each row has the opcode, two jumps and an operand. */
const DROP_UNSEEN = [
  `32 0 0 ${0xfffff014}`, // Load the packet's mark.
  `69 0 1 ${SEEN_MARK}`, // Skip one instruction unless it has this bit.
  `6 0 0 ${0xffffffff}`, // Return TC_ACT_UNSPEC, which goes on to other filters.
  "6 0 0 2", // Return TC_ACT_SHOT.
];
const FILTER = `egress pref ${VXLAN_PORT} handle 1 protocol ip bpf da bytecode "${DROP_UNSEEN.length},${DROP_UNSEEN.join()}"`;
const ROUTE_UNSEEN = `fwmark 0/${SEEN_MARK} lookup ${VXLAN_PORT}`;
/** The table of `ROUTE_UNSEEN` is empty where the filters work. */
const ROUTING_RULES = [
  `pref ${VXLAN_PORT + 1} nop`,
  // The kernel's own lookups skip the later rules, which its reverse-path checks would match. So do those of root.
  `pref ${VXLAN_PORT - 1} iif lo uidrange 0-0 goto ${VXLAN_PORT + 1}`,
  // Without the firewall, a task could forge a VXLAN packet with any namespace's mark inside.
  `pref ${VXLAN_PORT} ipproto 17 dport ${VXLAN_PORT} blackhole`,
  `pref ${VXLAN_PORT} ${ROUTE_UNSEEN}`,
  // Root's sockets have a port. The lookup by which the plugin `portmap` finds an allocation's interface has none.
  `pref ${VXLAN_PORT - 2} dport 1-65534 ${ROUTE_UNSEEN}`,
];

const ip = (command: string): Promise<string> => runProgram("ip", command.split(" "));

const vethsOf = ({ subnet }: Layout): string[] =>
  routedVeths().flatMap(({ device, address }) => (rangeContains(subnet, address) ? device : []));

export class FailClosed {
  /** Why a reload of the firewall would open the network, if it would. */
  failure: string | undefined;
  /** Whether the fallback is in use. Undefined at first, when the route of an earlier agent may exist. */
  usesRoute: boolean | undefined;
  readonly #remover = new FilterRemover();
  /** The devices that are known to be closed. An allocation's gets a new, random name whenever it is created. */
  readonly #closed = new Set<string>();

  /** Has the next `sync` repair what the devices share. systemd-networkd deletes routing rules when it restarts. */
  distrust(): void {
    this.#closed.delete(VXLAN_DEVICE);
  }

  /**
   * Call this after the firewall's rules are written. `rewriteRules` must write them again, for `usesRoute`.
   * Never rejects, because the allocations that the node has must keep their network.
   */
  async sync(layout: Layout, rewriteRules: () => Promise<unknown>): Promise<void> {
    try {
      if (!this.#closed.has(VXLAN_DEVICE)) await this.#closeShared(layout, rewriteRules);
      const veths = vethsOf(layout);
      const open = veths.filter((device) => !this.#closed.has(device));
      this.failure = undefined;
      // An interface was deleted meanwhile, or `tc` has begun to fail. The next call tries the others again.
      if (open.length > 0 && !(await (this.usesRoute ? validateSourcesByMark : addFilters)(open)))
        return await this.#closeShared(layout, rewriteRules);
      this.#closed.clear();
      for (const device of [VXLAN_DEVICE, ...veths]) this.#closed.add(device);
    } catch (error) {
      this.failure = errorMessage(error);
    }
  }

  async #closeShared(layout: Layout, rewriteRules: () => Promise<unknown>): Promise<void> {
    const { range, gateway, own } = layout;
    await this.#remover.watch(layout);
    const usesRoute = !(await addFilters([VXLAN_DEVICE]));
    const isChange = usesRoute !== this.usesRoute;
    if (isChange) this.#closed.clear();
    this.usesRoute = usesRoute;
    if (usesRoute) {
      if (isChange) await rewriteRules().then(() => validateSourcesByMark(vethsOf(layout)));
      // No node has this next hop's MAC address. A blackhole would refuse a socket before its packets get the mark.
      await ip(
        `route replace ${range} via ${own.Assigned} dev ${VXLAN_DEVICE} onlink src ${gateway} table ${VXLAN_PORT}`,
      );
    } else if (isChange) await ip(`route flush table ${VXLAN_PORT}`).catch(() => undefined);
    await addRoutingRules();
  }

  /** Leaves the filters in place for the allocations that keep running. */
  release(): void {
    this.#remover.release();
  }

  /** Call this after the devices are deleted, with which the filters and the route go. */
  async remove(): Promise<void> {
    this.#remover.stop();
    this.#closed.clear();
    const commands = ROUTING_RULES.toReversed().map((rule) => `rule del ${rule}\n`);
    await runProgram("ip", ["-force", "-batch", "-"], commands.join("")).catch(() => undefined);
  }
}

/** Returns whether all devices have got theirs. */
function addFilters(devices: readonly string[]): Promise<boolean> {
  const commands = devices.map(
    (device) => `qdisc replace dev ${device} clsact\nfilter replace dev ${device} ${FILTER}\n`,
  );
  return runProgram("tc", ["-force", "-batch", "-"], commands.join("")).then(
    () => true,
    () => false,
  );
}

/** A strict `rp_filter` would otherwise find the fallback's route. Returns whether all devices have the setting. */
async function validateSourcesByMark(devices: readonly string[]): Promise<boolean> {
  const writes = devices.map((device) => writeFile(`/proc/sys/net/ipv4/conf/${device}/src_valid_mark`, "1"));
  return (await Promise.allSettled(writes)).every(({ status }) => status === "fulfilled");
}

async function addRoutingRules(): Promise<void> {
  const isOwn = (line: string): boolean => ROUTING_RULES.some((rule) => rule.startsWith(`pref ${parseInt(line)} `));
  if ((await ip("rule show")).split("\n").filter(isOwn).length === ROUTING_RULES.length) return;
  for (const rule of ROUTING_RULES)
    await ip(`rule add ${rule}`).catch((error: Error) => {
      if (!error.message.includes("File exists")) throw error;
    });
}

/** Runs no program. `mangle` drops the first datagram, `nat` and `filter` together drop the second. */
export async function hasFirewallRules(probeAddress: string): Promise<boolean> {
  return (await isDropped("127.0.0.1", VXLAN_PORT)) && (await isDropped(probeAddress, PROBE.port));
}

/** The kernel tells a local sender. A new socket is a new flow, which passes `nat` again. */
function isDropped(address: string, port: number): Promise<boolean> {
  const socket = createSocket("udp4");
  return new Promise<boolean>((resolve) => {
    socket.on("error", () => resolve(true)).bind(0, "127.0.0.1");
    socket.send("", port, address, (error) => resolve(error !== null));
  }).finally(() => socket.close());
}
