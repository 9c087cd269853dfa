import type { Static } from "@sinclair/typebox";
import { list, str, struct } from "../schema/builders.js";

export const CLUSTER_NETWORK_LOG_VERSION = 7;

/** The `mode` of a group's network in which groups reach each other by name, across nodes. */
export const CLUSTER_MODE = "cluster";
/** The `host_network` that every node has without a setting. Its ports are open only on 127.0.0.1. */
export const LOOPBACK_NETWORK = "loopback";
/** The `host_network` of each node whose default address is private. Its ports are open only on that address. */
export const PRIVATE_NETWORK = "private-address";
/** "true" if the node opens every port on one address, and not on all. */
export const BINDS_ADDRESSES_ATTRIBUTE = "steppe.ports_on_one_address";

export const NETWORK_ATTRIBUTES = {
  /** The address at which other nodes reach this one. A node without it is no member of the cluster network. */
  address: "unique.steppe.cluster_network.address",
  /** The public address that it has left for a private one, and still uses with the nodes that have not moved yet. */
  formerAddress: "unique.steppe.cluster_network.former_address",
  /** The node's subnet, once the node has set it up. */
  subnet: "unique.steppe.cluster_network.subnet",
  /** The IDs of the nodes that do not respond to its probes through the network, separated by commas. */
  unreachable: "unique.steppe.cluster_network.unreachable",
  /** Why the name server of the node's containers does not work. Absent while it does. */
  nameServerFailure: "unique.steppe.cluster_network.name_server_failure",
  /** Why the agent's standby does not run. Absent while it does, or is not needed. */
  standbyFailure: "unique.steppe.standby_failure",
  /** Why the node takes no allocations in the cluster network. It is part of the class, so that a change unblocks. */
  missing: "steppe.cluster_network.missing",
  /** "true" if the node has the built-in `LOOPBACK_NETWORK`. */
  loopback: "steppe.loopback_network",
  /** The addresses of its allocations' ports that the machine has exchanged for others, separated by commas. */
  lostAddresses: "unique.steppe.lost_addresses",
} as const;

/** Beside the agent's own ports, and not VXLAN's usual 4789, which Docker's overlay networks and others use. */
export const VXLAN_PORT = 4649;
export const VXLAN_DEVICE = "steppe-vxlan";

/** The range of addresses that is in force. The network is in use from the moment that this entry exists. */
export interface RangeEntry {
  readonly Kind: "range";
  readonly Range: string;
}

/** `Assigned` is what the servers have given to the entry. It is "" while nothing is free. */
interface Assignee {
  readonly Assigned: string;
}

/** `Assigned` is the first address of the node's subnet. */
export interface NodeEntry extends Assignee {
  readonly Kind: "node";
  readonly NodeID: string;
  readonly HostIP: string;
  /** See `NETWORK_ATTRIBUTES.formerAddress`. */
  readonly FormerIP?: string;
}

/** `Assigned` is the number that marks the namespace's packets. */
export interface NamespaceEntry extends Assignee {
  readonly Kind: "namespace";
  readonly Namespace: string;
  /** The namespaces that may connect to this one, or "*". */
  readonly AllowedFrom: readonly string[];
}

/** `Assigned` is the group's virtual address. */
export interface GroupEntry extends Assignee {
  readonly Kind: "group";
  readonly Namespace: string;
  readonly JobID: string;
  readonly TaskGroup: string;
  /** The `JobModifyIndex` of the newest version of the job that this entry has seen. */
  readonly JobIndex: number;
  readonly Aliases: readonly string[];
  /** The addresses of the allocations that get the group's connections. */
  readonly Targets: readonly string[];
  /** The addresses of allocations on nodes that are silent or down, if others get their connections. */
  readonly SilentTargets?: readonly string[];
  /** The addresses of lost or silent allocations, if none serves. Those whose machine responds replace `Targets`. */
  readonly LostTargets?: readonly string[];
}

/** One fact of the cluster network. The leader derives them from nodes, namespaces, jobs and allocations. */
export type NetworkEntry = RangeEntry | NodeEntry | NamespaceEntry | GroupEntry;
export type NetworkRow = NetworkEntry & { CreateIndex: number; ModifyIndex: number };

/** Written with every change of the entries in its scope, so that a query can wait for them without reading them. */
export interface NetworkScope {
  readonly Namespace: string;
  CreateIndex: number;
  ModifyIndex: number;
}

/** What a node agent gets from the servers. */
export interface NetworkChanges {
  /** The next request asks for the changes after this index. */
  readonly Index: number;
  /** `Entries` replaces all that the node has. */
  readonly IsComplete: boolean;
  readonly Entries: readonly NetworkEntry[];
  readonly DeletedKeys: readonly string[];
}

export const GroupNamesSchema = struct("GroupNames", {
  TaskGroup: str(),
  /** As the job's own tasks resolve them. */
  Names: list(str()),
  /** Empty if no address is free. */
  Address: str(),
  /** The addresses of the allocations that get the connections. */
  Targets: list(str()),
});
export interface GroupNames extends Static<typeof GroupNamesSchema> {}
