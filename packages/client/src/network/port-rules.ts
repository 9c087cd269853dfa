// The plugin portmap runs iptables twelve times for each port, while the node's other allocations wait. So for many
// ports it maps only the first, which makes it create its chains and settings. The agent then adds rules for whole
// ranges in one transaction. They are in the plugin's chain for the allocation, so the plugin's DEL removes them.
import { readFile } from "node:fs/promises";
import { isIPv6, SocketAddress } from "node:net";

import { appendTo, EventLoopSlices, systemClock } from "@steppe/shared";

import type { Attachment, AttachmentResult, PortMapping } from "./attachment.js";
import { chainName, isInFamily, neededRules, PORT_RANGES, type RuleKind, usesPortRanges } from "./firewall-rules.js";
import { FAMILIES, type Family, familyOf, replaceNatRules } from "./iptables.js";
import { readLocalAddresses } from "./local-addresses.js";
import { runProgram } from "./run-program.js";

type PortRange = PortMapping & { count: number };

/** The parameters of one run of portmap. */
interface PluginRun {
  readonly portMappings: readonly PortMapping[];
  readonly result: AttachmentResult;
}

interface UdpFlow {
  readonly nodeAddress: string;
  readonly target: string;
}

/** The UDP flows to this node's addresses, by port. Undefined if the node has no way to list flows. */
export type UdpFlowLookup = (family: Family) => Promise<ReadonlyMap<number, readonly UdpFlow[]> | undefined>;

const SHARED_CHAIN = "CNI-HOSTPORT-DNAT";
const COMMENT = `-m comment --comment ${PORT_RANGES}`;
/** Other allocations can use the plugins between two runs. */
const FLOW_PORTS_PER_RUN = 45;
/** A tracked UDP flow. The groups are its destination address and port, and the address that gets its packets. */
const UDP_FLOW = /\budp .*? dst=(\S+) sport=\d+ dport=(\d+) .*?src=(\S+)/g;

/** The mappings that are left to portmap. */
export function pluginMappings(attachment: Attachment): readonly PortMapping[] {
  const { portMappings } = attachment;
  if (!usesPortRanges(attachment)) return portMappings;
  return [...new Set(FAMILIES.flatMap((family) => portMappings.find((port) => isInFamily(port, family)) ?? []))];
}

/** Writes the rules for all ports, in place of its earlier ones. Call it after portmap. @throws `networkFailed` */
export async function writePortRanges(attachment: Attachment, result: AttachmentResult): Promise<void> {
  const chain = chainName("CNI-DN-", attachment);
  for (const address of neededRules(attachment, result).portRanges) {
    const family = familyOf(address);
    const ranges = joinRanges(attachment.portMappings.filter((port) => isInFamily(port, family)));
    // Replies to these callers pass through the node only if their connections are masqueraded.
    const nearby = [...subnetsOf(result, address), ...(family === "iptables" ? ["127.0.0.1"] : [])];
    const rules = ranges.flatMap((range) => {
      const { protocol, hostPort, count, hostIP = "::" } = range;
      const onAddress = ["0.0.0.0", "::"].includes(hostIP) ? "" : `-d ${hostIP}`;
      const match = `-A ${chain} ${onAddress} -p ${protocol} --dport ${hostPort}:${hostPort + count - 1} ${COMMENT}`;
      const marks = nearby.map((source) => `${match} -s ${source} -j CNI-HOSTPORT-SETMARK`);
      return [...marks, `${match} -j DNAT --to-destination ${destination(address, range)}`];
    });
    const isOwn = (rule: string): boolean => rule.includes(chain) && rule.includes(PORT_RANGES);
    await replaceNatRules(family, isOwn, [...rules, `-I ${SHARED_CHAIN} ${COMMENT} -j ${chain}`]);
  }
}

/** Deletes the jumps to the allocation's chain at once. portmap would run iptables for each. @throws `networkFailed` */
export async function deletePortJumps(attachment: Attachment, result: AttachmentResult): Promise<void> {
  const jump = `-j ${chainName("CNI-DN-", attachment)}`;
  for (const address of neededRules(attachment, result).portRanges)
    await replaceNatRules(familyOf(address), (rule) => rule.endsWith(jump), []);
}

/**
 * A UDP flow that began before the rules keeps its old destination for as long as packets arrive. Deleting it needs
 * netlink, which Node lacks, but portmap does it for every port that it is given. With a `hostIP` of the other family
 * it writes no rules for those ports. Returns such runs for the ports with stale flows, or for all if that is unknown.
 *
 * @param written the rules that the agent has written without portmap
 */
export async function runsForStaleFlows(
  attachment: Attachment,
  result: AttachmentResult,
  written: RuleKind,
  lookUp: UdpFlowLookup = readUdpFlows,
): Promise<PluginRun[]> {
  const runs: PluginRun[] = [];
  for (const address of neededRules(attachment, result)[written]) {
    const family = familyOf(address);
    const flows = await lookUp(family);
    const ports = attachment.portMappings
      .filter((port) => port.protocol === "udp" && isInFamily(port, family))
      .filter(
        (port) => !flows || flows.get(port.hostPort)?.some((flow) => flow.target !== address && isForPort(flow, port)),
      )
      .map((port) => ({ ...port, hostIP: family === "iptables" ? "::" : "0.0.0.0" }));
    const ips = (result.ips ?? []).filter((ip) => ip.address.startsWith(`${address}/`));
    while (ports.length > 0)
      runs.push({ portMappings: ports.splice(0, FLOW_PORTS_PER_RUN), result: { ...result, ips } });
  }
  return runs;
}

/** Reads the flows of a family when they are first needed. */
export function readUdpFlowsOnce(): UdpFlowLookup {
  const flows: Partial<Record<Family, ReturnType<UdpFlowLookup>>> = {};
  return (family) => (flows[family] ??= readUdpFlows(family));
}

async function readUdpFlows(family: Family): ReturnType<UdpFlowLookup> {
  const table = await readFile("/proc/net/nf_conntrack", "latin1")
    .catch(() => runProgram("conntrack", ["-L", "-p", "udp", "-f", family === "iptables" ? "ipv4" : "ipv6"]))
    .catch(() => undefined);
  const isLocal = await readLocalAddresses(family).catch(() => undefined);
  if (table === undefined || !isLocal) return undefined;
  const flows = new Map<number, UdpFlow[]>();
  const seen = new Set<string>();
  // A busy machine tracks hundreds of thousands of flows.
  const slices = new EventLoopSlices(systemClock);
  for (const [, to = "", port, target = ""] of table.matchAll(UDP_FLOW)) {
    if (slices.isOver()) await slices.next();
    const key = `${to} ${port} ${target}`;
    if (seen.has(key) || familyOf(to) !== family) continue;
    seen.add(key);
    if (isLocal(to)) appendTo(flows, Number(port), { nodeAddress: canonical(to), target: canonical(target) });
  }
  return flows;
}

/** The kernel prints IPv6 addresses with all their zeros. */
const canonical = (address: string): string =>
  isIPv6(address) ? new SocketAddress({ address, family: "ipv6" }).address : address;

const isForPort = ({ nodeAddress }: UdpFlow, { hostIP }: PortMapping): boolean =>
  !hostIP || ["0.0.0.0", "::", nodeAddress].includes(canonical(hostIP));

const subnetsOf = ({ ips = [] }: AttachmentResult, address: string): string[] =>
  ips.map((ip) => ip.address).filter((subnet) => subnet.startsWith(`${address}/`));

/** Joins the mappings that are consecutive both on the node and in the allocation. */
function joinRanges(mappings: readonly PortMapping[]): PortRange[] {
  const ranges: PortRange[] = [];
  const latest = new Map<string, PortRange>();
  for (const mapping of mappings) {
    const { protocol, hostIP = "", hostPort, containerPort } = mapping;
    const key = `${protocol} ${hostIP} ${containerPort - hostPort}`;
    let range = latest.get(key);
    if (!range || range.hostPort + range.count !== hostPort) {
      range = { ...mapping, count: 0 };
      latest.set(key, range);
      ranges.push(range);
    }
    range.count++;
  }
  return ranges;
}

/** `FIRST-LAST/BASE` keeps each port's distance from BASE (iptables-extensions(8), DNAT). */
function destination(address: string, { hostPort, containerPort, count }: PortRange): string {
  if (hostPort === containerPort) return address;
  const first = `${familyOf(address) === "iptables" ? address : `[${address}]`}:${containerPort}`;
  return count === 1 ? first : `${first}-${containerPort + count - 1}/${hostPort}`;
}
