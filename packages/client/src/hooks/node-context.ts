import type { JsonTransportOptions } from "@steppe/api";
import type { Driver } from "@steppe/drivers";
import type { MemoryDirectories } from "@steppe/linux";
import type { Clock, Logger, Random } from "@steppe/shared";
import type { Node, ServiceKey, ServiceRegistration } from "@steppe/structs";

import type { ClientConfig } from "../config/config.js";
import type { ExternalConsul } from "../consul/external-consul.js";
import type { FirewallWatch } from "../network/firewall-watch.js";
import type { NodeNetworks } from "../network/node-networks.js";
import type { IdentitySigner } from "../servers/identity-signer.js";
import type { ServerPool } from "../servers/server-pool.js";
import type { Standby } from "../standby/standby.js";
import type { StateStore } from "../state/state-store.js";
import type { HookProvider } from "./hook.js";

/** The node-wide services that hooks are built from. */
export interface NodeContext {
  readonly config: ClientConfig;
  /** The node as it was last registered. */
  readonly node: () => Node;
  /** Replaces the node's row, and registers it again. */
  readonly changeNode: (row: Node) => void;
  readonly region: string;
  readonly drivers: ReadonlyMap<string, Driver>;
  readonly networks: NodeNetworks;
  /** The node agent's own directory. A hook that stores state has a subdirectory in it. */
  readonly clientDirectory: string;
  /** The directory of the secret provider plugins. */
  readonly providersDirectory: string;
  readonly allocationsDirectory: string;
  readonly memory: MemoryDirectories;
  readonly store: StateStore;
  readonly pool: ServerPool;
  /** Keeps the node's routes up to date while the agent is away. */
  readonly standby: Standby;
  /** TLS settings for connections to the servers. */
  readonly tls: JsonTransportOptions["tls"] | undefined;
  /** The node's own token for Consul's API on the servers. */
  readonly consulToken: string;
  readonly signer: IdentitySigner;
  /** Replaces an allocation's service registrations on the servers, and removes `stale` ones of an earlier agent. */
  readonly registerServices: (
    allocationId: string,
    rows: readonly ServiceRegistration[],
    stale: readonly ServiceKey[],
  ) => void;
  /** Sets the function to call whenever the servers say that some job uses the cluster network. */
  readonly onClusterNetwork: (listener: () => void) => void;
  /** Undefined while the agent starts. */
  readonly firewall: () => FirewallWatch | undefined;
  /** Undefined if services and templates use the built-in catalog. */
  readonly consul: ExternalConsul | undefined;
  /** The agent's DNS listener. */
  readonly catalogDns?: { readonly host: string; readonly port: number; readonly domain: string } | undefined;
  /** Evaluates a go-sockaddr template, such as `GetPrivateIP`, on this machine. */
  readonly sockaddr: ((expression: string) => string) | undefined;
  /** A backup pauses tasks, whose checks cannot pass meanwhile. */
  readonly pauses?: { wasPausedSince(allocationId: string, monotonicMs: number): boolean };
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** The part that needs no operating system. The simulator runs the hooks that use no more than this. */
export type PortableContext = Pick<
  NodeContext,
  "config" | "node" | "pool" | "registerServices" | "consul" | "sockaddr" | "pauses" | "clock" | "random" | "logger"
>;

/** A row of the hook list. Called once, when the agent starts. Providers that share state come from one row. */
export type HookFactory = (node: NodeContext) => HookProvider | Promise<readonly HookProvider[]>;
