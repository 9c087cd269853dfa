import type { Readable } from "node:stream";

import type {
  AclSettings,
  Acme,
  Keyring,
  ManagedTls,
  NodeIdentities,
  OidcRequests,
  WorkloadIdentities,
} from "@steppe/access";
import type { sendLimitedRequest } from "@steppe/api";
import type { AgentReport, LastCopy, Node, Problem } from "@steppe/structs";

import type { ApiRequest, ApiResponse, Metrics, PipelineContext, RegionCalls } from "@steppe/pipeline";
import type { BackupStorage } from "./backup.js";
import type { ImageStore } from "./images/image-store.js";
import type { SERVER_SETTINGS } from "./server-settings.js";
import type { GossipKeysResponse, GossipOperation, Members, ServerHealth, StateComparison } from "@steppe/peers";

/** Whether a new node needs an introduction token, and how long such tokens are valid. */
export interface IntroductionSettings {
  /**
   * What happens to a new node without a token. `none`: it is admitted. `warn`: it is admitted and logged.
   * `certificate`: it is admitted if it presents a node agent's certificate. `strict`: it is rejected.
   */
  readonly enforcement: "none" | "warn" | "certificate" | "strict";
  readonly defaultTTLMs: number;
  readonly maxTTLMs: number;
}

/** A server's name, addresses and settings. */
export interface ServerConfig {
  readonly name: string;
  /** The server's UUID. */
  readonly id: string;
  readonly region: string;
  readonly datacenter: string;
  readonly version: string;
  /** The effective `server` block, with defaults filled in and durations in milliseconds. */
  readonly settings: ReturnType<typeof SERVER_SETTINGS.settle>;
  readonly introduction: IntroductionSettings;
  /** `vault { enabled }`: tasks read secrets from Vault instead of variables. */
  readonly vaultEnabled: boolean;
  /** This server offers the built-in catalog as Consul's API. */
  readonly consulApiEnabled: boolean;
  /** The agent's whole configuration with secrets redacted, as `/v1/agent/self` shows it. */
  readonly agent: Readonly<Record<string, unknown>>;
}

/**
 * The calls from handlers into the leader's loops. All but the scheduler kinds belong to writes, so they are made only
 * on the leader.
 */
export interface LeaderLoopControls {
  /** Resets a node's heartbeat deadline. Returns the heartbeat TTL in milliseconds. */
  heartbeat(nodeID: string): number;
  /**
   * Whether the node's machine responds at its private address or at any, with or without an agent. A port of the
   * private address has to accept the connection.
   */
  machineResponds(node: Node, address: "private" | "any" | { readonly port: number }): Promise<boolean>;
  /** What a node whose machine shuts down should keep running for the moment. */
  lastCopiesOn(nodeID: string): LastCopy[];
  /** Runs a write that may bring a node back, while no plan gives up the node's allocations. */
  returnNode<T>(nodeID: string, write: () => Promise<T>): Promise<T>;
  /** Resets the TTL of a variable's lock. */
  renewLock(namespace: string, path: string): boolean;
  /** The time of day to compare the variable's lock delay with, corrected for jumps of the clock. */
  timeForLockMs(namespace: string, path: string): number;
  /** The turns in which deployments, drains and restarts take copies of a job down. The keys are job keys. */
  disruptionTurns(): { isTaken(key: string): boolean; hold<T>(keys: string[], proposal: Promise<T>): Promise<T> };
  /** Deletes finished objects regardless of their age. Resolves when the deletion is committed. */
  collectGarbage(): Promise<void>;
  /** The job types that this server schedules while it is the leader. */
  schedulerKinds(): readonly string[];
  setSchedulerKinds(kinds: readonly string[]): void;
  /** The last error of each loop that is failing, by the name of the loop. */
  loopErrors(): Record<string, string>;
}

/** The present problems of the region. */
export interface Problems {
  /** The leader's list, or this server's own if it reaches no leader. */
  list(): Promise<readonly Problem[]>;
  /** The list from what this server knows, without a request to another. */
  ownList(): Promise<readonly Problem[]>;
  /** Takes the report from a node's heartbeat. */
  noteReport(nodeID: string, report: AgentReport): void;
}

/** Operator actions on the Raft cluster. */
export interface ClusterOperations {
  /** Removes a server by its UUID. Runs on the leader. Rejects with `unknownServer` or `lastVoter`. */
  removePeer(id: string): Promise<void>;
  /** Resolves when this server is no longer the leader. Rejects with `noTransferTarget` or `transferFailed`. */
  transferLeadership(id: string): Promise<void>;
  /** Available only on the leader. */
  serverHealth(): readonly ServerHealth[];
  /** Forwards a request and streams its body, which an RPC frame cannot do. Rejects with `noLeader`. */
  forwardToLeader(request: ApiRequest): Promise<ApiResponse>;
  /** The first entry of the log that a responding follower lacks. Infinity if there is no such follower. */
  firstNeededEntry(): number;
  /** The directory in which snapshot archives are assembled. */
  readonly archiveDirectory: string;
}

/** A server's connection to the node agents. */
export interface NodeAgents {
  /** Forwards an authorized request to a node's agent. Rejects with `nodeUnreachable` or `unknownOutcome`. */
  serve(node: Node, request: ApiRequest): Promise<ApiResponse>;
}

/** Options for streaming an agent's live log. */
export interface LogStreamOptions {
  /** The lowest level to include: error, warn, info, debug or trace. */
  readonly level: string;
  /** Lines of text or of JSON, as they are or in Nomad's frames. */
  readonly format: "plain" | "json" | "frames" | "json-frames";
}

/** Options for exporting an agent's past log. */
export interface LogExportOptions {
  /** The systemd unit whose journal is read. Undefined selects the agent's own log file. */
  readonly unit: string | undefined;
  /** For the journal only: how far back to start, and whether to follow new entries. */
  readonly sinceSeconds: number;
  readonly follow: boolean;
  readonly format: "frames" | "plain";
}

/** Operator actions on the local agent. */
export interface AgentOperations {
  readonly debug: boolean;
  /** The directory with the files of the API reference page. */
  readonly referenceDirectory: string;
  /** Streams new log entries. Returns undefined if the level is unknown. */
  followLogs(options: LogStreamOptions): Readable | undefined;
  /** Streams past log entries. Rejects if the file or journal does not exist. */
  exportLog(options: LogExportOptions): Promise<Readable>;
  /** Reloads the configuration. If it is invalid, this rejects and changes nothing. */
  reload(): Promise<void>;
  /** Joins other servers by the `host:port` of their gossip listeners. */
  join(addresses: readonly string[]): Promise<{ joined: number; errors: string[] }>;
  /** Leaves the cluster permanently and exits the process. */
  leave(): void;
  /** Returns false if no failed member has that name. */
  forceLeave(name: string, prune: boolean): boolean;
  /** Whether gossip is encrypted. */
  readonly gossipEncrypted: boolean;
  /** Lists or changes the gossip keys on all servers. Rejects if there are no keys, or if this server refuses. */
  gossipKeys(operation: GossipOperation, key: string): Promise<GossipKeysResponse>;
  /** Forwards a request to another agent at the `host:port` of its HTTP API. */
  forwardTo(request: ApiRequest, address: string): Promise<ApiResponse>;
}

/** The dependencies of handlers and leader loops. The composition root builds it once. */
export interface ServerContext extends PipelineContext {
  readonly config: ServerConfig;
  readonly metrics: Metrics;
  readonly members: Members;
  /** Absent in a context that runs without Raft. */
  readonly stateComparison?: Pick<StateComparison, "result" | "differs">;
  readonly duties: LeaderLoopControls;
  readonly operations: ClusterOperations;
  /** Absent in a context that runs without other servers and loops. */
  readonly problems?: Problems;
  readonly acl: AclSettings;
  /** OIDC logins that are waiting for the user's browser to return. */
  readonly oidcRequests: OidcRequests;
  readonly nodeAgents: NodeAgents;
  readonly regions: RegionCalls;
  readonly keyring: Keyring;
  /** The way to the certificate authority of the ingress. */
  readonly acme: Acme;
  /** Replaces the real requests to the URLs for alerts, in a simulation. */
  readonly sendAlertRequest?: typeof sendLimitedRequest | undefined;
  /** Absent in a context that makes no backups. */
  readonly backups?: BackupStorage | undefined;
  /** Absent in a context without a data directory. */
  readonly images?: ImageStore | undefined;
  /** Absent unless the cluster issues its own certificates. */
  readonly managedTls?: ManagedTls | undefined;
  /** The local agent. */
  readonly agent: AgentOperations;
  readonly identities: WorkloadIdentities;
  readonly nodeIdentities: NodeIdentities;
  /** The node agent in this process, if there is one: its health, and its statistics by section. */
  readonly client?: {
    health(): { readonly ok: boolean; readonly message: string };
    stats(): Readonly<Record<string, string>>;
    /** The `host:port` addresses of its servers. */
    servers(): readonly string[];
    /** Its node's ID, or undefined during startup. */
    nodeID(): string | undefined;
    setServers(addresses: readonly string[]): void;
  };
}
