import {
  addressNumber,
  addressText,
  type GroupEntry,
  type NamespaceEntry,
  type NetworkEntry,
  type NodeEntry,
  rangeContains,
} from "@steppe/structs";

/** The entries from the servers, as one node uses them. */
export interface Layout {
  /** The entries other than groups. It stays the same array while only groups change. */
  readonly common: readonly NetworkEntry[];
  readonly range: string;
  /** This node's subnet, with its length. */
  readonly subnet: string;
  /** The node's own address in its subnet. */
  readonly gateway: string;
  readonly own: NodeEntry;
  /** The other nodes that have a subnet. */
  readonly peers: readonly NodeEntry[];
  /** The namespaces that have a mark, by name. */
  readonly namespaces: ReadonlyMap<string, NamespaceEntry>;
  /** The groups that have an address, by namespace and in a fixed order. */
  readonly groups: ReadonlyMap<string, readonly GroupEntry[]>;
}

export const subnetOf = ({ Assigned }: Pick<NodeEntry, "Assigned">): string => `${Assigned}/24`;

/** Undefined unless the node has a subnet. While the range changes, some entries are still outside it. */
export function layoutOf(entries: readonly NetworkEntry[], nodeId: string, previous?: Layout): Layout | undefined {
  const common = entries.filter(({ Kind }) => Kind !== "group");
  const isSame = previous?.common.length === common.length && common.every((one, at) => one === previous.common[at]);
  const base = isSame ? previous : layoutWithoutGroups(common, nodeId);
  if (!base) return undefined;
  const groups = entries
    .filter((entry) => entry.Kind === "group")
    .filter(({ Assigned }) => rangeContains(base.range, Assigned))
    .sort((a, b) => (a.Assigned < b.Assigned ? -1 : 1));
  return { ...base, groups: Map.groupBy(groups, ({ Namespace }) => Namespace) };
}

function layoutWithoutGroups(common: readonly NetworkEntry[], nodeId: string): Omit<Layout, "groups"> | undefined {
  const range = common.find((entry) => entry.Kind === "range")?.Range ?? "";
  const nodes = common.filter((entry) => entry.Kind === "node").filter((one) => rangeContains(range, one.Assigned));
  const own = nodes.find(({ NodeID }) => NodeID === nodeId);
  if (!own) return undefined;
  const namespaces = common.filter((entry) => entry.Kind === "namespace").filter(({ Assigned }) => Assigned !== "");
  return {
    common,
    range,
    own,
    subnet: subnetOf(own),
    gateway: addressText(addressNumber(own.Assigned) + 1),
    // A machine that was set up anew has the address of its former node, until that is collected.
    peers: nodes.filter(({ HostIP }) => HostIP !== own.HostIP),
    namespaces: new Map(namespaces.map((entry) => [entry.Namespace, entry])),
  };
}
