// The firewall rules of the cluster network.
//
// Each allocation has a routed veth pair and no bridge, so every packet passes these rules, and the reverse-path check
// proves its source address. The sending node marks the packet with the number of the sender's namespace. VXLAN carries
// the mark in its group policy field, and the receiving node compares it with the receiver's namespace.
//
// The rejected design is a list of each namespace's addresses on every node. A node with an old list would drop the
// first connection of a new allocation, and would trust an address that another namespace has got since.
import { createHash } from "node:crypto";

import {
  addressText,
  allowsConnections,
  parseRange,
  SUBNET_SIZE,
  SUBNETS_PER_VIRTUAL,
  VXLAN_DEVICE,
  VXLAN_PORT,
} from "@steppe/structs";

import { DOCKER_USER_CHAIN } from "../network/iptables.js";
import { chainByAddress, type Chains, type OwnedTable, type OwnedTables } from "../network/owned-chains.js";
import type { Layout } from "./layout.js";
import type { Member } from "./members.js";
import type { Peer } from "./peers.js";

export const CHAIN_PREFIX = "STEPPE-NET-";
/** The operator's chain, which bridge networks have too. */
const ADMIN_CHAIN = "NOMAD-ADMIN";
/** It lacks the prefix, so that an older agent leaves it in place for the filters of `fail-closed.ts`. */
export const SEEN_CHAIN = "STEPPE-SEEN";
/** VXLAN does not carry this bit, and a container's mark ends at its veth. */
export const SEEN_MARK = 0x1000000;
/** The datagram of `hasFirewallRules` goes to the discard port of the loopback. */
export const PROBE = { translated: "127.46.49.2", port: 9 };
export const MARK_MASK = "0x1fff";
/** The mark of processes in a node's own network. No namespace gets it. */
const HOST_MARK = 0x1fff;
const IS_REPLY = "-m conntrack --ctstate ESTABLISHED --ctdir REPLY";

export interface FirewallInput {
  readonly layout: Layout;
  /** The nodes that this one exchanges packets with. */
  readonly peers: readonly Peer[];
  /** The allocations whose addresses are in the node's subnet. */
  readonly members: readonly Member[];
  readonly isTrackingStrict?: boolean;
  /** From `findDeadTargets`. */
  readonly deadTargets: readonly string[];
  /** For the fallback of `fail-closed.ts`. */
  readonly marksBeforeRouting?: boolean;
  readonly digests?: RuleDigests;
}

/** The device groups of `device-groups.ts`. */
export interface RuleDigests {
  readonly peers: number;
  /** By address. */
  readonly members: ReadonlyMap<string, number>;
}

const hashOf = (value: unknown): Buffer => createHash("sha256").update(JSON.stringify(value)).digest();

export function ruleDigests({ layout, peers, members }: FirewallInput): RuleDigests {
  // `ip` takes 31 bits, and operators use the low numbers.
  const digestOf = (value: unknown): number => 2 ** 30 + (hashOf(value).readUInt32BE() % 2 ** 30);
  const rulesOf = (member: Member): unknown[] => [
    [member.jobId, member.group, layout.namespaces.get(member.namespace)?.Assigned],
    admitted(layout, member),
  ];
  return {
    peers: digestOf(peers.flatMap(({ senders }) => senders).sort()),
    members: new Map(members.map((member) => [member.address, digestOf(rulesOf(member))])),
  };
}

/** All rules but those of `nameChains` and `probeChain`, which change more often. */
export const firewallRules = (input: FirewallInput): Required<OwnedTables> => ({
  mangle: input.marksBeforeRouting ? withRoutingMarks(isolation(input), input.layout) : isolation(input),
  filter: forwarding(input),
  nat: translation(input),
});

/** The virtual addresses of a range as an address and a mask, whose bits are not contiguous. */
export function virtualAddresses(range: string): { address: string; mask: string } {
  const { first = 0, size = 1 } = parseRange(range) ?? {};
  const lastSubnet = (SUBNETS_PER_VIRTUAL - 1) * SUBNET_SIZE;
  return { address: addressText(first + lastSubnet), mask: addressText(2 ** 32 - size + lastSubnet) };
}

function toVirtual({ range }: Layout): string {
  const { address, mask } = virtualAddresses(range);
  return `-d ${address}/${mask}`;
}

const hasMark = (mark: string | number): string => `-m mark --mark ${mark}/${MARK_MASK}`;
const setMark = (mark: string | number): string => `-j MARK --set-xmark ${mark}/${MARK_MASK}`;

/**
 * These rules are in `mangle`, where no ACCEPT that Docker or a CNI plugin puts at the top of FORWARD can skip them.
 * POSTROUTING sees forwarded and local packets alike, after their translation. Every packet towards a receiver is
 * checked, so a withdrawn permission or a reused address also ends the connections that exist.
 */
function isolation({ layout, peers, members, digests }: FirewallInput): OwnedTable {
  const { range, subnet, gateway, namespaces } = layout;
  const vxlan = `-p udp --dport ${VXLAN_PORT}`;
  const fromHost = "-m addrtype --src-type LOCAL";
  const hostAddresses = [...new Set(peers.flatMap(({ senders }) => senders))];
  const marks = members.flatMap(({ address, namespace }) => {
    const mark = namespaces.get(namespace)?.Assigned;
    return mark === undefined ? [] : [[address, [setMark(Number(mark))]] as const];
  });
  const receivers = members.map((member) => [member.address, admitted(layout, member)] as const);
  return {
    jumps: { PREROUTING: `${CHAIN_PREFIX}IN`, POSTROUTING: [SEEN_CHAIN, `${CHAIN_PREFIX}OUT`] },
    chains: {
      [SEEN_CHAIN]: ["veth+", VXLAN_DEVICE].map((device) => `-o ${device} -j MARK --or-mark ${SEEN_MARK}`),
      [`${CHAIN_PREFIX}IN`]: [
        // This also stops containers, whose packets to another node's port would get this node's address.
        `${vxlan} -m rpfilter --invert -j DROP`,
        `${vxlan} -j ${CHAIN_PREFIX}NODES`,
        // This node may be the router between two others, which `fail-closed.ts` allows only with the mark.
        `${vxlan} -m addrtype ! --dst-type LOCAL -j MARK --or-mark ${SEEN_MARK}`,
        `-s ${range} -m rpfilter --invert -j DROP`,
        ...(digests ? [`-i ${VXLAN_DEVICE} ${dropIfOutdated("src", digests.peers)}`] : []),
        `-s ${subnet} -d ${range} -i veth+ -j ${CHAIN_PREFIX}SRC-GROUP`,
      ],
      ...chainByAddress(`${CHAIN_PREFIX}SRC-GROUP`, "-s", groupChecks("src", digests)),
      ...chainByAddress(`${CHAIN_PREFIX}DST-GROUP`, "-d", groupChecks("dst", digests)),
      ...chainByAddress(
        `${CHAIN_PREFIX}NODES`,
        "-s",
        hostAddresses.map((address) => [address, ["-j RETURN"]]),
        ["-j DROP"],
      ),
      [`${CHAIN_PREFIX}OUT`]: [
        // The kernel's VXLAN packets keep the inner packet's mark. One without a mark is forged by a local process.
        `${vxlan} ${hasMark(0)} ${fromHost} -j DROP`,
        `! -d ${range} -j RETURN`,
        `-o veth+ -j ${CHAIN_PREFIX}DST-GROUP`,
        `${fromHost} ${setMark(HOST_MARK)}`,
        `-s ${subnet} -j ${CHAIN_PREFIX}MARK`,
        // Replies from allocations are left to `admitted`.
        ...[`! -s ${range}`, hasMark(0), hasMark(HOST_MARK)].map((sender) => `${sender} ${IS_REPLY} -j RETURN`),
        "-m conntrack --ctstate RELATED -j RETURN",
        // Published ports are open to all, as in bridge mode.
        `-d ${subnet} -m conntrack --ctstate DNAT ! --ctorigdst ${range} -j RETURN`,
        `! -s ${range} -m addrtype ! --src-type LOCAL -j DROP`,
        `-d ${subnet} -j ${CHAIN_PREFIX}TO`,
      ],
      ...chainByAddress(`${CHAIN_PREFIX}MARK`, "-s", marks),
      ...chainByAddress(`${CHAIN_PREFIX}TO`, "-d", [[gateway, ["-j RETURN"]], ...receivers], ["-j DROP"]),
    },
  };
}

const dropIfOutdated = (side: "src" | "dst", digest: number): string =>
  `-m devgroup ! --${side}-group ${digest} -m devgroup ! --${side}-group 0 -j DROP`;

const groupChecks = (side: "src" | "dst", digests?: RuleDigests): [string, string[]][] =>
  [...(digests?.members ?? [])].map(([address, digest]) => [address, [dropIfOutdated(side, digest)]]);

/** Marks each packet that is from the range, or can be for it after its translation. */
function withRoutingMarks({ jumps, chains }: OwnedTable, { range }: Layout): OwnedTable {
  const name = `${SEEN_CHAIN}-ROUTE`;
  const matches = [
    `-s ${range}`,
    `-d ${range}`,
    `-m conntrack --ctorigsrc ${range}`,
    `-m conntrack --ctreplsrc ${range}`,
    "-m conntrack --ctstate NEW -m addrtype --dst-type LOCAL",
  ];
  return {
    jumps: { ...jumps, PREROUTING: [name, `${CHAIN_PREFIX}IN`], OUTPUT: name },
    chains: { ...chains, [name]: matches.map((match) => `${match} -j MARK --or-mark ${SEEN_MARK}`) },
  };
}

/** The rules that let packets reach an allocation. */
function admitted({ namespaces }: Layout, { namespace, declaredPorts }: Member): string[] {
  const own = namespaces.get(namespace);
  const callers = own?.AllowedFrom.includes("*")
    ? [`-m mark ! --mark 0/${MARK_MASK} -m mark ! --mark ${HOST_MARK}/${MARK_MASK}`]
    : [...namespaces.values()]
        .filter(({ Namespace }) => own && allowsConnections(own, Namespace))
        .map(({ Assigned }) => hasMark(Number(Assigned)))
        .sort();
  // This node also tracks a flow that the other node has dropped, so being a reply proves no permission.
  const replies = [...namespaces.values()]
    .filter((other) => other !== own && allowsConnections(other, namespace))
    .map(({ Assigned }) => `${hasMark(Number(Assigned))} ${IS_REPLY}`)
    .sort();
  const ports = portRanges(declaredPorts).flatMap((range) =>
    ["tcp", "udp"].map((protocol) => `-p ${protocol} --dport ${range} ${hasMark(HOST_MARK)}`),
  );
  return [...callers, ...replies, ...ports].map((match) => `${match} -j RETURN`);
}

function portRanges(ascending: readonly number[]): string[] {
  const firsts = ascending.filter((port, at) => ascending[at - 1] !== port - 1);
  const lasts = ascending.filter((port, at) => ascending[at + 1] !== port + 1);
  return firsts.map((first, at) => `${first}:${lasts[at]}`);
}

/** Lets the network's packets pass where the policy of FORWARD is DROP, as Docker sets it. */
function forwarding({ layout, deadTargets, isTrackingStrict }: FirewallInput): OwnedTable {
  const { range, subnet, gateway } = layout;
  const reset = "-p tcp -j REJECT --reject-with tcp-reset";
  // conntrack does not translate a segment outside its window, so the receiver would reset the connection.
  const invalid = "-p tcp --tcp-flags SYN,FIN,RST NONE -m conntrack --ctstate INVALID";
  const rejections = [
    // A virtual address that is still there after the translation has no target.
    `${toVirtual(layout)} ${reset}`,
    `${toVirtual(layout)} -j REJECT`,
    `-d ${range} -j ${CHAIN_PREFIX}DEAD`,
  ];
  return {
    jumps: { INPUT: `${CHAIN_PREFIX}INPUT`, FORWARD: `${CHAIN_PREFIX}FORWARD`, OUTPUT: `${CHAIN_PREFIX}OUTPUT` },
    shared: [ADMIN_CHAIN, DOCKER_USER_CHAIN],
    chains: {
      ...chainByAddress(
        `${CHAIN_PREFIX}DEAD`,
        "-d",
        deadTargets.map((address) => [address, [reset]]),
      ),
      // The probes of other nodes get their response even where the policy of INPUT is DROP.
      [`${CHAIN_PREFIX}INPUT`]: [
        `-i ${VXLAN_DEVICE} -d ${gateway} -p tcp --dport ${VXLAN_PORT} -j REJECT --reject-with tcp-reset`,
      ],
      [`${CHAIN_PREFIX}OUTPUT`]: [...rejections, `-d ${PROBE.translated} -p udp --dport ${PROBE.port} -j DROP`],
      [`${CHAIN_PREFIX}FORWARD`]: [
        ...rejections,
        ...(isTrackingStrict ? [] : [`-s ${range} -d ${subnet} ${invalid} -j DROP`]),
        `-s ${subnet} -j ${ADMIN_CHAIN}`,
        `! -s ${subnet} -d ${subnet} -j ${ADMIN_CHAIN}`,
        `! -s ${range} -d ${subnet} -m conntrack --ctstate DNAT --ctdir ORIGINAL -j ${DOCKER_USER_CHAIN}`,
        `-s ${subnet} -j ACCEPT`,
        `-i ${VXLAN_DEVICE} -s ${range} -d ${subnet} -j ACCEPT`,
        `-d ${subnet} -m conntrack --ctstate ESTABLISHED,RELATED,DNAT -j ACCEPT`,
      ],
    },
  };
}

function translation({ layout, peers, members }: FirewallInput): OwnedTable {
  const { range, subnet } = layout;
  return {
    jumps: { PREROUTING: `${CHAIN_PREFIX}DNAT`, OUTPUT: `${CHAIN_PREFIX}PROBE`, POSTROUTING: `${CHAIN_PREFIX}SNAT` },
    chains: {
      [`${CHAIN_PREFIX}DNAT`]: [`-s ${subnet} ${toVirtual(layout)} -j ${CHAIN_PREFIX}NAMES`],
      [`${CHAIN_PREFIX}SNAT`]: [
        ...peers
          .filter(({ source }) => source)
          .map(
            ({ destination, source }) => `-d ${destination} -p udp --dport ${VXLAN_PORT} -j SNAT --to-source ${source}`,
          )
          .sort(),
        `! -s ${subnet} -j RETURN`,
        `! -d ${range} -j MASQUERADE`,
        // Within the range a receiver sees the caller's address, except that it would ignore packets from its own.
        ...members.map(({ address }) => `-s ${address} -d ${address} -j MASQUERADE`).sort(),
      ],
    },
  };
}

/** The chains in `nat` that translate each virtual address to one of its targets. */
export function nameChains(targets: ReadonlyMap<string, readonly string[]>): Chains {
  const rules = [...targets].map(([address, all]) => [address, all.map(pickTarget)] as const);
  return chainByAddress(`${CHAIN_PREFIX}NAMES`, "-d", rules);
}

/** Each rule takes an equal share of the connections that the earlier ones have left. */
function pickTarget(target: string, at: number, { length }: readonly string[]): string {
  const share = at === length - 1 ? "" : `-m statistic --mode random --probability ${(1 / (length - at)).toFixed(6)} `;
  return `${share}-j DNAT --to-destination ${target}`;
}

/** An address of the loopback that follows from the rules, so that rules from a saved file fail the probe. */
export function probeAddress(rules: unknown): string {
  const [first = 0, ...rest] = hashOf(rules).subarray(0, 3);
  return [127, 64 + (first % 128), ...rest].join(".");
}

export const probeChain = (address: string): Chains => ({
  [`${CHAIN_PREFIX}PROBE`]: [`-d ${address} -p udp --dport ${PROBE.port} -j DNAT --to-destination ${PROBE.translated}`],
});
