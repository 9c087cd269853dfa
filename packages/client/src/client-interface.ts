import type { JsonTransportOptions, PortableTls } from "@steppe/api";
import type { Listener } from "@steppe/linux";
import type { Clock, Logger, Random } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import type { ClientConfig } from "./config/config.js";
import type { ConsulSettings } from "./config/consul-settings.js";
import type { HookFactory, NodeContext } from "./hooks/node-context.js";
import type { NodeRequest, NodeResponse, UPGRADED } from "./http/message.js";
import type { AllocationRunner } from "./runners/allocation-runner.js";
import type { Gauge } from "./hooks/hook.js";

export interface ClientOptions {
  config: ClientConfig;
  /** The servers' HTTP addresses (`host:port`). Called for every request. */
  servers: () => string[];
  /** Addresses that go before `servers`, such as that of a server in the same process. */
  preferredServers?: () => readonly string[];
  /** Called when a request has found no server that answers. */
  onServersUnreachable?: () => void;
  /** The agent's data directory: the client uses `client/` and `alloc/` in it. */
  dataDir: string;
  /** The file in it that a running agent has locked. */
  lockFile?: string;
  clock: Clock;
  random: Random;
  logger: Logger;
  nodeName: string;
  region: string;
  datacenter: string;
  /** The `host:port` at which servers and users reach this agent. */
  httpAdvertiseAddress: string;
  /** TLS settings for connections to the servers. */
  tls?: JsonTransportOptions["tls"];
  /** The same for another process. */
  portableTls?: () => PortableTls;
  /** Whether this agent itself serves HTTPS. */
  tlsEnabled?: boolean;
  /** When the agent's certificate expires, if it should have been renewed by now. Heartbeats report it. */
  overdueCertificateMs?: () => number | undefined;
  /** The agent's own ports, which no task gets. That of HTTP is the first. */
  listeners?: readonly Listener[];
  /** A server runs in the same process, so more is reserved. */
  hasServer?: boolean;
  /** Changes defaults: raw_exec is enabled, tasks get loopback addresses, and only ports are reserved. */
  devMode?: boolean;
  /** Evaluates a go-sockaddr template, such as `GetPrivateIP`, on this machine. */
  sockaddr?: (expression: string) => string;
  /** Attributes `NAME.version`, e.g. `{nomad: "1.10.5", steppe: "0.2.0"}`. */
  versions?: Readonly<Record<string, string>>;
  /** The commit that was built, for the attribute `nomad.revision`. */
  revision?: string;
  /** An external Consul for services and templates. Without it they use the built-in catalog. */
  consul?: ConsulSettings | undefined;
  /** The agent's DNS listener, which answers for the tasks behind a transparent proxy. */
  catalogDns?: NodeContext["catalogDns"];
  /** Called when the servers may have lost what this node has reported, as after a restore. */
  onReconnect?: () => void;
  /** Replaces the built-in hook list. */
  hooks?: readonly HookFactory[];
}

export interface ClientStats {
  nodeId: string;
  /** Set while the servers refuse this agent, as a clone or as a node of another cluster: what the operator can do. */
  conflict?: string | undefined;
  knownServers: string[];
  /** The time since a server last responded. Undefined before the first response. */
  lastContactMs: number | undefined;
  heartbeatTtlMs: number;
  /** Allocations with a runner, terminal ones included. */
  allocations: number;
  /** By client status. */
  allocationsByStatus: Record<string, number>;
}

/** The node agent, as the rest of the program uses it. */
export interface Client {
  /**
   * Recovers running tasks and begins to contact the servers, without waiting for them. Throws if the data directory is
   * unusable.
   */
  start(): Promise<void>;
  /**
   * If `drain_on_shutdown` is set, drains the node and waits until its allocations have stopped or the deadline has
   * passed.
   */
  drain(): Promise<void>;
  /** If the machine shuts down: the node gets no new work until its next agent registers. */
  announceShutdown(): Promise<void>;
  /** Before `stop`, if the machine shuts down: stops the tasks so that the next agent starts them again. */
  interruptTasks(): Promise<void>;
  /** Either leaves the tasks running, or kills them and waits until they have exited. */
  stop(options: { leaveTasksRunning: boolean }): Promise<void>;
  /** The members below can be used once this is true. */
  readonly started: boolean;
  readonly nodeId: string;
  /** The node's row as it was last registered. */
  readonly node: Node;
  /** Resolves when the node has been registered and is ready. */
  readonly ready: Promise<void>;
  /** An allocation of this node: for signals, restarts, logs and files. */
  allocation(id: string): AllocationRunner | undefined;
  allocations(): Iterable<AllocationRunner>;
  stats(): ClientStats;
  /** The servers in the order in which to try them. A `failed` one has gone silent. */
  servers(): readonly { address: string; failed: boolean }[];
  /** The gauges of the node and its tasks, under Nomad's names. Sampling can take 200 ms. */
  gauges(): Promise<Gauge[]>;
  /** Those of the ingress, if this node runs a proxy. */
  hookMetrics(): Promise<Gauge[]>;
  /**
   * Handles `/v1/client/*` for this node and its allocations. Never rejects. The caller must have authorized the
   * request.
   */
  serve(request: NodeRequest): Promise<NodeResponse | typeof UPGRADED>;
  /** For a server's call that `serve` does not handle. @throws 421 if it names another cluster than the node's */
  checkCaller(raftClusterId: string | undefined): void;
  /** The shared secret with which the node and the servers authenticate each other. */
  readonly secretId: string;
}
