import {
  CLUSTER_MODE,
  type GroupEntry,
  type NamespaceEntry,
  NETWORK_ATTRIBUTES,
  type NetworkEntry,
} from "../objects/cluster-network.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { NetworkResource } from "../objects/network.js";
import type { Node } from "../objects/nodes/node.js";

/** The group's network block, if the group is in the cluster network. */
export function clusterNetworkOf(group: Pick<TaskGroup, "Networks"> | undefined): NetworkResource | undefined {
  const network = group?.Networks?.[0];
  return network?.Mode === CLUSTER_MODE ? network : undefined;
}

/** The keys of entries. A key is also the prefix of the keys below it. */
export const NETWORK_KEYS = {
  range: "range\0",
  node: (id: string): string => `node\0${id}\0`,
  namespace: (name: string): string => `namespace\0${name}\0`,
  groups: (...namespaceJobGroup: readonly string[]): string => `group\0${namespaceJobGroup.join("\0")}\0`,
} as const;

export function networkKey(entry: NetworkEntry): string {
  if (entry.Kind === "range") return NETWORK_KEYS.range;
  if (entry.Kind === "node") return NETWORK_KEYS.node(entry.NodeID);
  if (entry.Kind === "namespace") return NETWORK_KEYS.namespace(entry.Namespace);
  return NETWORK_KEYS.groups(entry.Namespace, entry.JobID, entry.TaskGroup);
}

/** The scope of the entries that every node needs. No namespace has this name. */
export const EVERY_NODE_SCOPE = "*";

/** A node needs the groups only of the namespaces that its allocations may connect to. */
export const networkScopeOf = (entry: NetworkEntry): string =>
  entry.Kind === "group" ? entry.Namespace : EVERY_NODE_SCOPE;

export const allowsConnections = ({ Namespace, AllowedFrom }: NamespaceEntry, from: string): boolean =>
  Namespace === from || AllowedFrom.includes(from) || AllowedFrom.includes("*");

/** A name that /etc/hosts can hold. Resolvers would read one of only digits and dots as an address. */
export const isHostName = (name: string): boolean => /^\w[\w.-]{0,252}$/.test(name) && !/^[\d.]+$/.test(name);

/** The names of a group within its own job. */
export const shortNames = ({ TaskGroup, Aliases }: Pick<GroupEntry, "TaskGroup" | "Aliases">): string[] =>
  [...new Set([TaskGroup, ...Aliases])].filter(isHostName);

/** Its names with a suffix. A periodic or dispatched run has none, because its ID has a slash. */
export const qualifiedNames = (entry: GroupEntry, ...suffix: readonly string[]): string[] =>
  shortNames(entry)
    .map((name) => [name, ...suffix].join("."))
    .filter(isHostName);

/** A range of IPv4 addresses, as numbers. */
export interface AddressRange {
  readonly first: number;
  readonly size: number;
}

export const SUBNET_SIZE = 256;
/**
 * Every sixteenth subnet of the range holds virtual addresses, and the others go to nodes. Unlike a split at one
 * address, this stays the same when the operator widens the range.
 */
export const SUBNETS_PER_VIRTUAL = 16;
/** The marks of namespaces. They leave out small numbers, which operators use, and bit 13, which portmap uses. */
export const NAMESPACE_MARKS: AddressRange = { first: 256, size: 0x1fff - 256 };

export const addressNumber = (address: string): number => parseRange(address)?.first ?? NaN;

export const addressText = (number: number): string => [24, 16, 8, 0].map((bits) => (number >>> bits) & 255).join(".");

const BYTE = "(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
const RANGE = new RegExp(`^${BYTE}\\.${BYTE}\\.${BYTE}\\.${BYTE}(?:/(3[0-2]|[12]?\\d))?$`);

/** Reads `10.0.0.0/8`, or a single address. Undefined unless it is written with its first address. */
export function parseRange(text: string): AddressRange | undefined {
  const match = RANGE.exec(text);
  if (!match) return undefined;
  const first = ((Number(match[1]) * 256 + Number(match[2])) * 256 + Number(match[3])) * 256 + Number(match[4]);
  const size = 2 ** (32 - Number(match[5] ?? 32));
  return first % size === 0 ? { first, size } : undefined;
}

/** Whether the second range or address lies within the first. False if either is none. */
export function rangeContains(outerText: string, innerText: string): boolean {
  const [outer, inner] = [parseRange(outerText), parseRange(innerText)];
  if (!outer || !inner) return false;
  return inner.first >= outer.first && inner.first + inner.size <= outer.first + outer.size;
}

/** RFC 1918, and the shared range of RFC 6598, which Tailscale and some providers use. */
const PRIVATE_RANGES = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"];

export const isPrivateRange = (text: string): boolean => PRIVATE_RANGES.some((range) => rangeContains(range, text));

/** Whether the text can be the range of the cluster network. */
export const isClusterRange = (text: string): boolean =>
  (isPrivateRange(text) || rangeContains("198.18.0.0/15", text)) &&
  (parseRange(text)?.size ?? 0) >= SUBNETS_PER_VIRTUAL * SUBNET_SIZE;

/** Why the node takes no allocations in the cluster network, if it gives a reason. */
export const missingForClusterNetwork = ({ Attributes }: Pick<Node, "Attributes">): string | undefined =>
  Attributes?.[NETWORK_ATTRIBUTES.missing] || Attributes?.["steppe.bridge.missing"];
