import type { Readable } from "node:stream";

import type { AclSettings, Keyring, NodeIdentities, OidcRequests, WorkloadIdentities } from "@steppe/access";
import type { Node } from "@steppe/structs";

import type { ApiRequest, ApiResponse, Metrics, PipelineContext, RegionCalls } from "@steppe/pipeline";
import type { SERVER_SETTINGS } from "./server-settings.js";
import type { GossipKeysResponse, GossipOperation, Members, ServerHealth, StateComparison } from "@steppe/peers";

/** Whether a new node needs an introduction token, and how long such tokens are good for. */
export interface IntroductionSettings {
  /**
   * `none`: nobody asks for one; `warn`: a node without one is let in and logged; `certificate`: it is let in with a certificate for node agents;
   * `strict`: it is refused.
   */
  readonly enforcement: "none" | "warn" | "certificate" | "strict";
  readonly defaultTTLMs: number;
  readonly maxTTLMs: number;
}

/** What a server is called and where it is reached. */
export interface ServerConfig {
  readonly name: string;
  /** The server's UUID. */
  readonly id: string;
  readonly region: string;
  readonly datacenter: string;
  readonly version: string;
  /** `host:port` as others reach it. */
  readonly httpAddress: string;
  readonly rpcAddress: string;
  /** The block `server` as it is in force: with defaults, and durations in milliseconds. */
  readonly settings: ReturnType<typeof SERVER_SETTINGS.settle>;
  readonly introduction: IntroductionSettings;
  /** The agent's whole configuration with secrets blanked, as `/v1/agent/self` shows it. */
  readonly agent: Readonly<Record<string, unknown>>;
}

/** What handlers ask of the leader's loops. But for the kinds of jobs they are called on the leader only: writes run there. */
export interface LeaderDuties {
  /** The node has been heard: its deadline starts anew. Returns how long it may be silent, in milliseconds. */
  heartbeat(nodeID: string): number;
  /** The holder of a variable's lock lives: its time starts anew. */
  renewLock(namespace: string, path: string): boolean;
  /** The time of day to compare the variable's lock delay with, corrected for jumps of the clock. */
  timeForLockMs(namespace: string, path: string): number;
  /** Forgets what is over, whatever its age; resolves when that is committed. */
  collectGarbage(): Promise<void>;
  /** The kinds of jobs that this server schedules while it leads. */
  schedulerKinds(): readonly string[];
  setSchedulerKinds(kinds: readonly string[]): void;
}

/** What operators may do to the cluster itself. */
export interface ClusterOperations {
  /** Removes a server by its UUID; on the leader. Rejects with `unknownServer`, `lastVoter`. */
  removePeer(id: string): Promise<void>;
  /** Resolves when this server leads no more. Rejects with `noTransferTarget`, `transferFailed`. */
  transferLeadership(id: string): Promise<void>;
  /** On the leader. */
  serverHealth(): readonly ServerHealth[];
  /** Hands a request over with its body as it comes, which a frame between servers cannot; rejects with `noLeader`. */
  forwardToLeader(request: ApiRequest): Promise<ApiResponse>;
  /** Where archives of the state are put together. */
  readonly archiveDirectory: string;
}

/** The node agents, as servers reach them. */
export interface NodeAgents {
  /** Hands an authorized request to the agent of a node; rejects with `nodeUnreachable`, `unknownOutcome`. */
  serve(node: Node, request: ApiRequest): Promise<ApiResponse>;
}

/** How a log is written out to somebody who follows it. */
export interface LogFollowing {
  /** The lowest level that is wanted: error, warn, info, debug or trace. */
  readonly level: string;
  readonly format: "frames" | "plain" | "json";
}

/** What of an agent's past log is wanted. */
export interface LogExport {
  /** The unit in systemd's journal; undefined for the agent's own file. */
  readonly unit: string | undefined;
  /** Of the journal: from how long ago on, and whether what is to come is wanted too. */
  readonly sinceSeconds: number;
  readonly follow: boolean;
  readonly format: "frames" | "plain";
}

/** What operators may do to this very agent. */
export interface AgentOperations {
  readonly debug: boolean;
  /** Where the files of the API's reference page are. */
  readonly referenceDirectory: string;
  /** The log from now on; undefined where there is no such level. */
  followLogs(options: LogFollowing): Readable | undefined;
  /** The log as it was. Rejects where there is no such file or journal. */
  exportLog(wanted: LogExport): Promise<Readable>;
  /** Reads the configuration again. Rejects with what is wrong with it; nothing has changed then. */
  reload(): Promise<void>;
  /** Contacts other servers, `host:port` of their member exchange. */
  join(addresses: readonly string[]): Promise<{ joined: number; errors: string[] }>;
  /** Leaves the cluster for good and stops: the process ends. */
  leave(): void;
  /** False where no member of that name has failed. */
  forceLeave(name: string, prune: boolean): boolean;
  /** Whether members are exchanged under gossip keys. */
  readonly gossipSealed: boolean;
  /** Has all servers tell or change their gossip keys. Rejects where there are none, and where this server refuses. */
  gossipKeys(operation: GossipOperation, key: string): Promise<GossipKeysResponse>;
  /** Passes a request on to another agent, `host:port` of its HTTP API. */
  forwardTo(request: ApiRequest, address: string): Promise<ApiResponse>;
}

/** Everything that handlers and leader loops work with; made once, by the composition root. */
export interface ServerContext extends PipelineContext {
  readonly config: ServerConfig;
  readonly metrics: Metrics;
  readonly members: Members;
  /** Absent in a context that runs without Raft. */
  readonly stateComparison?: Pick<StateComparison, "result">;
  readonly duties: LeaderDuties;
  readonly operations: ClusterOperations;
  readonly acl: AclSettings;
  /** Logins by OIDC that wait for the user's browser. */
  readonly oidcRequests: OidcRequests;
  readonly nodeAgents: NodeAgents;
  readonly regions: RegionCalls;
  readonly keyring: Keyring;
  /** This very agent. */
  readonly agent: AgentOperations;
  readonly identities: WorkloadIdentities;
  readonly nodeIdentities: NodeIdentities;
  /** The client part of this agent, where it has one: its health and its statistics by section. */
  readonly client?: {
    health(): { readonly ok: boolean; readonly message: string };
    stats(): Readonly<Record<string, string>>;
    /** `host:port` of the servers that it talks to. */
    servers(): readonly string[];
    /** The id of its node; undefined while it starts. */
    nodeID(): string | undefined;
    setServers(addresses: readonly string[]): void;
  };
}
