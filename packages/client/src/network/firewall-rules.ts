// The rules that an allocation needs in the node's firewall. CNI plugins write most of them when it starts.
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";

import {
  addressesOf,
  type Attachment,
  type AttachmentResult,
  type PluginConfig,
  type PortMapping,
} from "./attachment.js";
import {
  deleteRule,
  DOCKER_USER_CHAIN,
  ensureChain,
  ensureRule,
  FAMILIES,
  type Family,
  familyOf,
  hasRule,
  type Rule,
} from "./iptables.js";

/**
 * - `firewall`: the rules of that plugin, which accept the allocation's own connections.
 * - `portmap`: the rules of that plugin, which translate the node's ports to the allocation's.
 * - `portRanges`: our rules, which do the same for an allocation with many ports.
 * - `masquerade`: the rules of a plugin with `ipMasq`, which give outgoing connections the node's address.
 * - `publishedPorts`: our rules, which accept the connections that `portmap` has translated, after `DOCKER-USER`.
 * - `loopbackPorts`: our rule, which keeps other machines from ports on 127.0.0.1.
 */
export type RuleKind = "firewall" | "portmap" | "portRanges" | "masquerade" | "publishedPorts" | "loopbackPorts";

const PUBLISHED_PORTS = "steppe-published-ports";
export const LOOPBACK_PORTS = "steppe-loopback-ports-of-";
export const PORT_RANGES = "steppe-port-ranges";
/** Three ports, each for TCP and UDP. Up to here portmap is about as fast as rules for ranges. */
const PLUGIN_MAPPINGS_MAX = 6;
/** Any other option of portmap changes its rules. */
const PLAIN_PORTMAP_FIELDS = ["type", "capabilities", "snat", "backend", "markMasqBit"];
const MULTICAST = { iptables: "224.0.0.0/4", ip6tables: "ff00::/8" };
/** The length of the plugins' chain names, which is the limit of iptables. */
const CHAIN_NAME_LENGTH = 28;

/** How `iptables-save` prints a rule of each kind. The first group is the allocation's address. */
const SAVED_RULES: Readonly<Record<RuleKind, RegExp>> = {
  firewall: /^-A CNI-FORWARD -s (\S+)\/\d+ -j ACCEPT$/gm,
  portmap: /^-A CNI-DN-.* --to-destination \[?([^\]\s]+)\]?:\d+$/gm,
  portRanges: new RegExp(`^-A CNI-DN-.*${PORT_RANGES}.* --to-destination \\[?(\\d+\\.[\\d.]+|[\\da-f:]+)`, "gm"),
  masquerade: /^-A POSTROUTING -s (\S+)\/\d+ .*-j CNI-/gm,
  publishedPorts: new RegExp(`^-A CNI-FORWARD -d (\\S+)/\\d+ .*${PUBLISHED_PORTS}`, "gm"),
  loopbackPorts: new RegExp(`^-A PREROUTING .*${LOOPBACK_PORTS}([\\d.]+)`, "gm"),
};

const SAVED_DOCKER_USER_RULES = new RegExp(`^-A CNI-FORWARD -d (\\S+)/\\d+ .*-j ${DOCKER_USER_CHAIN}$`, "gm");

/** The rules of a kind have no effect without these jumps, which all allocations share. */
const SAVED_JUMPS: Readonly<Partial<Record<RuleKind, readonly RegExp[]>>> = {
  firewall: [/^-A FORWARD .*-j CNI-FORWARD$/m],
  portmap: [/^-A PREROUTING .*-j CNI-HOSTPORT-DNAT$/m, /^-A OUTPUT .*-j CNI-HOSTPORT-DNAT$/m],
};

/** The addresses that have working rules of a kind, by the output of `iptables-save` or `ip6tables-save`. */
export function addressesWithRules(saved: string, kind: RuleKind): Set<string> {
  if (SAVED_JUMPS[kind]?.some((jump) => !jump.test(saved))) return new Set();
  const addressesIn = (rules: RegExp): string[] => [...saved.matchAll(rules)].map(([, address = ""]) => address);
  const checked = kind === "publishedPorts" ? new Set(addressesIn(SAVED_DOCKER_USER_RULES)) : undefined;
  return new Set(addressesIn(SAVED_RULES[kind]).filter((address) => checked?.has(address) !== false));
}

/** The addresses of an allocation that need rules, for each kind. Backends other than iptables are left out. */
export function neededRules(attachment: Attachment, result: AttachmentResult): Record<RuleKind, string[]> {
  const { list, portMappings } = attachment;
  const addresses = addressesOf(result);
  // portmap uses the first address of each family, and a port with an address of the node is mapped in its family only.
  const mapped = FAMILIES.filter((family) => portMappings.some((port) => isInFamily(port, family))).flatMap(
    (family) => addresses.find((address) => familyOf(address) === family) ?? [],
  );
  const portmap = list.plugins.find(({ type, capabilities }) => type === "portmap" && capabilities?.["portMappings"]);
  const hasLoopbackPorts = portmap !== undefined && portMappings.some(({ hostIP }) => hostIP?.startsWith("127."));
  const hasFirewall = list.plugins.some(isIptablesFirewall);
  return {
    firewall: hasFirewall ? addresses : [],
    portmap: portmap && isIptables(portmap["backend"]) ? mapped : [],
    portRanges: usesPortRanges(attachment) ? mapped : [],
    masquerade: list.plugins.some(masqueradesWithIptables) ? addresses : [],
    publishedPorts: hasFirewall && portmap ? mapped : [],
    loopbackPorts: hasLoopbackPorts ? mapped.filter((address) => familyOf(address) === "iptables") : [],
  };
}

export const isInFamily = ({ hostIP }: PortMapping, family: Family): boolean =>
  hostIP === undefined || familyOf(hostIP) === family;

/** Whether the agent writes the rules for the allocation's ports in place of portmap: see `port-rules.ts`. */
export function usesPortRanges({ list: { plugins }, portMappings }: Attachment): boolean {
  const [plugin, ...others] = plugins.filter(({ capabilities }) => capabilities?.["portMappings"]);
  if (portMappings.length <= PLUGIN_MAPPINGS_MAX || plugin?.type !== "portmap" || others.length > 0) return false;
  const isPlain =
    plugin["snat"] !== false && Object.keys(plugin).every((field) => PLAIN_PORTMAP_FIELDS.includes(field));
  // Without a backend, portmap uses nftables on a node that has no iptables.
  return isPlain && (plugin["backend"] ? isIptables(plugin["backend"]) : plugins.some(isIptablesFirewall));
}

/** The name that a plugin gives its chain for an allocation. */
export function chainName(
  prefix: string,
  { list, containerId }: { list: { name: string }; containerId: string },
): string {
  const hash = createHash("sha512").update(`${list.name}${containerId}`).digest("hex");
  return `${prefix}${hash}`.slice(0, CHAIN_NAME_LENGTH);
}

const isIptables = (backend: unknown): boolean => !backend || backend === "iptables";

/** Without a backend in its configuration, the plugin uses firewalld if that runs. */
function isIptablesFirewall({ type, backend }: PluginConfig): boolean {
  return type === "firewall" && (backend ? backend === "iptables" : !existsSync("/run/firewalld"));
}

function masqueradesWithIptables({ type, ipMasq, ipMasqBackend }: PluginConfig): boolean {
  return ["bridge", "ptp"].includes(type) && ipMasq === true && isIptables(ipMasqBackend);
}

/**
 * The plugin `firewall` accepts only replies to an allocation. Where the policy of FORWARD is DROP, as Docker sets it,
 * no other machine would reach a published port. Nomad accepts everything for the bridge's subnet, which also opens
 * unpublished ports to any neighbor that adds a route. This rule accepts only translated connections. It comes after
 * the jump to the operator's chain, so the operator's rules take precedence.
 */
function publishedPortsRule(address: string): Rule {
  const matches = ["-d", address, "-m", "conntrack", "--ctstate", "DNAT", "-m", "comment", "--comment"];
  const words = [...matches, PUBLISHED_PORTS, "-j", "ACCEPT"];
  return { family: familyOf(address), table: "filter", chain: "CNI-FORWARD", words };
}

/** It precedes `publishedPortsRule`. The plugin's jump stands above Docker's own jump to that chain. */
function dockerUserRule(address: string): Rule {
  const matches = ["-d", address, "-m", "conntrack", "--ctstate", "DNAT", "--ctdir", "ORIGINAL"];
  return { ...publishedPortsRule(address), words: [...matches, "-j", DOCKER_USER_CHAIN] };
}

/**
 * Call this between the plugins `firewall` and `portmap`. Where the policy of FORWARD is ACCEPT, portmap's rules alone
 * publish a port, also to the callers that the operator's rules refuse. @throws `networkFailed`
 */
export async function guardPublishedPorts(attachment: Attachment, result: AttachmentResult): Promise<void> {
  for (const address of neededRules(attachment, result).publishedPorts) {
    const check = dockerUserRule(address);
    if (await hasRule(check)) continue;
    await ensureChain({ ...check, chain: DOCKER_USER_CHAIN });
    await deleteRule(publishedPortsRule(address));
    await ensureRule(check);
  }
}

/** @throws `networkFailed` */
export async function openPublishedPorts(attachment: Attachment, result: AttachmentResult): Promise<void> {
  // A reload may have removed the guard while the plugins ran.
  await guardPublishedPorts(attachment, result);
  for (const address of neededRules(attachment, result).publishedPorts) await ensureRule(publishedPortsRule(address));
}

/** @throws `networkFailed` */
export async function closePublishedPorts(attachment: Attachment, result: AttachmentResult): Promise<void> {
  for (const address of neededRules(attachment, result).publishedPorts)
    for (const rule of [publishedPortsRule(address), dockerUserRule(address)]) await deleteRule(rule);
}

/**
 * A neighbor can send the node a packet for 127.0.0.1. The kernel would discard it, but only after portmap's rules have
 * translated it, and not at all with `route_localnet`. The table `raw` comes before both.
 */
function loopbackPortsRule(address: string): Rule {
  const comment = ["-m", "comment", "--comment", `${LOOPBACK_PORTS}${address}`];
  const words = ["-d", "127.0.0.0/8", "!", "-i", "lo", ...comment, "-j", "DROP"];
  return { family: "iptables", table: "raw", chain: "PREROUTING", words };
}

/** Call this before portmap runs. @throws `networkFailed` */
export async function guardLoopbackPorts(attachment: Attachment, result: AttachmentResult): Promise<void> {
  for (const address of neededRules(attachment, result).loopbackPorts) await ensureRule(loopbackPortsRule(address));
}

/** Call this when portmap has removed its rules. @throws `networkFailed` */
export async function removeLoopbackGuard(attachment: Attachment, result: AttachmentResult): Promise<void> {
  for (const address of neededRules(attachment, result).loopbackPorts) await deleteRule(loopbackPortsRule(address));
}

/**
 * A plugin with `ipMasq` cannot run again for an interface that exists. So this writes its rules, with the plugin's own
 * chain name and comment, by which the plugin finds and deletes them in the end. @throws `networkFailed`
 */
export async function restoreMasquerade({ list, containerId }: Attachment, result: AttachmentResult): Promise<void> {
  if (!list.plugins.some(masqueradesWithIptables)) return;
  const chain = chainName("CNI-", { list, containerId });
  const comment = ["-m", "comment", "--comment", `name: "${list.name}" id: "${containerId}"`];
  for (const { address: subnet } of result.ips ?? []) {
    const [address = ""] = subnet.split("/");
    const family = familyOf(address);
    const rule = (inChain: string, match: readonly string[], target: string): Rule => {
      return { family, table: "nat", chain: inChain, words: [...match, ...comment, "-j", target] };
    };
    const jump = rule("POSTROUTING", ["-s", address], chain);
    if (await hasRule(jump)) continue;
    const withinSubnet = rule(chain, ["-d", subnet], "ACCEPT");
    await ensureChain(withinSubnet);
    await ensureRule(withinSubnet);
    await ensureRule(rule(chain, ["!", "-d", MULTICAST[family]], "MASQUERADE"));
    await ensureRule(jump);
  }
}
