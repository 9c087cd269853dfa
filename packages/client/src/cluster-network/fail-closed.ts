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
import { MARK_MASK, PROBE, SEEN_MARK } from "./firewall.js";
import type { Layout } from "./layout.js";
import type { LinkState } from "./links.js";
import type { Underlay } from "./underlay.js";

interface NodeLinks {
  readonly layout: Layout;
  readonly underlay: Underlay;
}

// Classic BPF, because `u32` and `fw` need more kernel options. Each row has the opcode, the numbers of rows to skip if
// its test is true or false, and an operand.
const LOAD_MARK = `32 0 0 ${0xfffff014}`;
/** TC_ACT_UNSPEC, which goes on to other filters, and TC_ACT_SHOT. */
const [PASS, DROP] = [`6 0 0 ${0xffffffff}`, "6 0 0 2"];
const IP_HEADER = 0xfff00000;
const DROP_UNSEEN = [LOAD_MARK, `69 0 1 ${SEEN_MARK}`, PASS, DROP];
/** On the underlay's device, this replaces the blackhole of `ROUTING_RULES` in a kernel without policy routing. */
const DROP_FORGED = [
  LOAD_MARK,
  `69 7 0 ${SEEN_MARK + Number(MARK_MASK)}`, // Pass with any of these bits.
  `48 0 0 ${IP_HEADER + 9}`,
  "21 0 5 17", // Pass unless it is UDP.
  `40 0 0 ${IP_HEADER + 6}`,
  `69 3 0 ${0x1fff}`, // Pass a later fragment.
  `177 0 0 ${IP_HEADER}`, // Load the header's length.
  `72 0 0 ${IP_HEADER + 2}`, // Load the destination port after it.
  `21 1 0 ${VXLAN_PORT}`,
  PASS,
  DROP,
];
const ROUTE_UNSEEN = `fwmark 0/${SEEN_MARK} lookup ${VXLAN_PORT}`;
/** The table of `ROUTE_UNSEEN` is empty where the filters work. */
const ROUTING_RULES = [
  `pref ${VXLAN_PORT + 1} nop`,
  // The kernel's own lookups skip the later rules, which its reverse-path checks would match. So do those of root.
  `pref ${VXLAN_PORT - 1} iif lo uidrange 0-0 goto ${VXLAN_PORT + 1}`,
  // Without the firewall, a task could forge a VXLAN packet with any namespace's mark inside.
  `pref ${VXLAN_PORT} fwmark 0/${SEEN_MARK} ipproto 17 dport ${VXLAN_PORT} blackhole`,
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
  /** Whether the kernel has accepted the routing rules, so that `readLinkState` can list them. */
  hasPolicyRouting?: boolean;
  /** Whether the state that `distrust` has just got has all routing rules. */
  #hasSeenRules = false;
  readonly #remover: FilterRemover;
  /** The devices that are known to be closed. An allocation's gets a new, random name whenever it is created. */
  readonly #closed = new Set<string>();

  /** `removerFile` is a path among the secret providers: see `filter-remover.ts`. */
  constructor(removerFile: string) {
    this.#remover = new FilterRemover(removerFile);
  }

  /** Has the next `sync` repair what the devices share. systemd-networkd deletes routing rules when it restarts. */
  distrust({ neighbors, rules }: Pick<LinkState, "neighbors" | "rules">): void {
    this.#hasSeenRules = areComplete(rules.map(({ priority }) => priority));
    this.#closed.delete(VXLAN_DEVICE);
    this.#remover.checkEntry(neighbors);
  }

  /**
   * Call this after the firewall's rules are written. `rewriteRules` must write them again, for `usesRoute`.
   * Never rejects, because the allocations that the node has must keep their network.
   */
  async sync(links: NodeLinks, rewriteRules: () => Promise<unknown>): Promise<void> {
    try {
      if (!this.#closed.has(VXLAN_DEVICE)) await this.#closeShared(links, rewriteRules);
      const veths = vethsOf(links.layout);
      const open = veths.filter((device) => !this.#closed.has(device));
      this.failure = undefined;
      // An interface was deleted meanwhile, or `tc` has begun to fail. The next call tries the others again.
      if (open.length > 0 && !(await (this.usesRoute ? validateSourcesByMark : addFilters)(open)))
        return await this.#closeShared(links, rewriteRules);
      this.#closed.clear();
      for (const device of [VXLAN_DEVICE, ...veths]) this.#closed.add(device);
    } catch (error) {
      this.failure = `it needs tc with the module cls_bpf, or policy routing: ${errorMessage(error)}`;
    }
  }

  async #closeShared({ layout, underlay }: NodeLinks, rewriteRules: () => Promise<unknown>): Promise<void> {
    const { range, gateway, own } = layout;
    const hasRules = this.#hasSeenRules;
    this.#hasSeenRules = false;
    await this.#remover.watch(layout);
    const usesRoute = !(await addFilters([VXLAN_DEVICE]));
    const isChange = usesRoute !== this.usesRoute;
    if (isChange) this.#closed.clear();
    // Without policy routing, the fallback's route would replace that of the main table.
    try {
      if (!hasRules) await addRoutingRules();
      this.hasPolicyRouting = true;
    } catch (error) {
      this.hasPolicyRouting = false;
      if (usesRoute || !(await addFilters([underlay.device], DROP_FORGED))) throw error;
    }
    this.usesRoute = usesRoute;
    if (usesRoute) {
      if (isChange) await rewriteRules().then(() => validateSourcesByMark(vethsOf(layout)));
      // No node has this next hop's MAC address. A blackhole would refuse a socket before its packets get the mark.
      await ip(
        `route replace ${range} via ${own.Assigned} dev ${VXLAN_DEVICE} onlink src ${gateway} table ${VXLAN_PORT}`,
      );
    } else if (isChange) await ip(`route flush table ${VXLAN_PORT}`).catch(() => undefined);
  }

  /** Leaves the filters in place for the allocations that keep running. */
  release(): void {
    this.#remover.release();
  }

  /** Call this after the devices are deleted, with which the filters and the route go. */
  async remove(): Promise<void> {
    this.#remover.stop();
    this.#hasSeenRules = false;
    this.#closed.clear();
    const commands = ROUTING_RULES.toReversed().map((rule) => `rule del ${rule}\n`);
    await runProgram("ip", ["-force", "-batch", "-"], commands.join("")).catch(() => undefined);
  }
}

/** Returns whether all devices have got theirs. */
function addFilters(devices: readonly string[], program = DROP_UNSEEN): Promise<boolean> {
  const filter = `egress pref ${VXLAN_PORT} handle 1 protocol ip bpf da bytecode "${program.length},${program.join()}"`;
  const commands = devices.map(
    (device) => `qdisc replace dev ${device} clsact\nfilter replace dev ${device} ${filter}\n`,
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

/** Whether the node's routing rules, which have these priorities, include all of `ROUTING_RULES`. */
function areComplete(priorities: readonly number[]): boolean {
  const isOwn = (priority: number): boolean => ROUTING_RULES.some((rule) => rule.startsWith(`pref ${priority} `));
  return priorities.filter(isOwn).length === ROUTING_RULES.length;
}

async function addRoutingRules(): Promise<void> {
  if (areComplete((await ip("rule show")).split("\n").map((line) => parseInt(line)))) return;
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
