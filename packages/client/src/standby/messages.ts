// What the agent and the standby send each other. These only grow: an agent of a later release reads
// `Handover`, and after an upgrade the keeper starts that release's standby with the last `Update`.
import type { PortableTls } from "@steppe/api";
import type { NetworkEntry } from "@steppe/structs";

import type { WantedSetup } from "../cluster-network/node-setup.js";
import type { ProxyPlace } from "../https/proxy-directory.js";
import type { Given } from "../https/proxy-record.js";

export const MESSAGE_CHARACTERS_MAX = 64 * 1024 * 1024;
/** The standby prints this when it begins. */
export const BEGUN = "begun";

/** How the node reaches the servers, and proves itself to them. */
export interface Access {
  readonly nodeId: string;
  readonly secretId: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly servers: readonly {
    readonly address: string;
    readonly isEncrypted: boolean;
    /** Such a server is probably part of the agent, and so is away too. */
    readonly isOnThisMachine: boolean;
  }[];
  readonly tls: PortableTls | undefined;
  /** The agent has locked this file and serves HTTP there, and so would the next one. */
  readonly lockFile: string;
  readonly listener: { readonly host: string; readonly port: number } | undefined;
}

/** One proxy of the ingress. */
export interface ProxyOrders extends ProxyPlace {
  readonly kind: "proxy";
  readonly given: Given;
  /** See `writeLayout`. */
  readonly layoutFile: string;
}

/** The node's part of the cluster network. */
export interface NetworkOrders extends Omit<WantedSetup, "layout"> {
  readonly kind: "network";
  readonly subnet: string;
  /** See `FailClosed`. */
  readonly usesRoute: boolean | undefined;
}

export type Orders = ProxyOrders | NetworkOrders;
export type NamedOrders = Orders & { readonly name?: string };

/** From the agent, at least once a second. Each field replaces the last value. */
export interface Update {
  readonly access?: Access;
  readonly orders?: readonly NamedOrders[];
}

/** The last message of a standby that has done the agent's work. */
export interface Handover {
  /** The entries of the cluster network that it has last read. */
  readonly entries?: readonly NetworkEntry[] | undefined;
  /** Why its last step has failed. */
  readonly failure?: string | undefined;
  /** What it has worked on. */
  readonly orders?: Update["orders"];
}
