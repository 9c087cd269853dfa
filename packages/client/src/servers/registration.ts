import { NODE_INSTANCE_ATTRIBUTE } from "@steppe/api";
import {
  Backoff,
  type Clock,
  errorMessage,
  inBackground,
  isDiskFull,
  type Logger,
  NS_PER_MS,
  pause,
  type Random,
} from "@steppe/shared";
import {
  type AgentReport,
  isShuttingDown,
  type LastCopy,
  type Node,
  type NodeContactResponse,
  NodeEligibility,
  NodeStatus,
  SHUTDOWN_ATTRIBUTE,
} from "@steppe/structs";

import type { AgentInstance } from "./agent-instance.js";
import type { ClusterBinding } from "./cluster-binding.js";
import { reconnectDelayMs } from "./fleet-pace.js";
import type { NodeProof } from "./node-proof.js";
import { OrderedReports } from "./ordered-reports.js";
import {
  hasStatus,
  isFromAnotherCluster,
  type NodeCallOptions,
  type PoolRequest,
  responseText,
  type ServerPool,
} from "./server-pool.js";

const REQUEST_TIMEOUT_MS = 10_000;
const DEFAULT_TTL_MS = 10_000;
/** A new cluster gets its ID a moment after its first election. The node sends heartbeats this often until then. */
const CLUSTER_ID_WAIT_MS = 500;
/** The time between heartbeats while a shutdown waits for the replacement of a last copy. */
const REPLACEMENT_POLL_MS = 250;
/** The shortest time between two attempts to move to the first server in this node's order. */
const REBALANCE_INTERVAL_MS = 60_000;
/** How often an agent that has been refused as a clone tells the servers that it still runs. */
const REFUSED_REPORT_MS = 20_000;
/**
 * A heartbeat without a response after this share of the TTL makes the pool check its server. In a large fleet that is
 * longer than the request's timeout, so that the nodes of a busy server do not all move at once.
 */
const SLOW_PER_TTL = 0.1;
const SLOW_MIN_MS = 1000;
const CONFLICT = 409;

/** What the servers' responses can show. */
export interface RegistrationListeners {
  /** The servers may have marked the node as lost and dropped its data, or have never had it. */
  readonly onReconnect: () => void;
  /** The servers have gone back to an earlier state. `onReconnect` follows. */
  readonly onRestore: () => void;
  /** Another agent holds the node's ID. */
  readonly onRefused: () => void;
  /** The servers have accepted a heartbeat or a registration. `wasGivenUp`: since this agent's last one, or ever. */
  readonly onContact: (wasGivenUp: boolean) => void;
  /** Some job uses the cluster network. Called for every response. */
  readonly onClusterNetwork: () => void;
}

/** What the agent stores about its node, its cluster and its own process. */
export interface OwnRecords {
  readonly proof: Pick<NodeProof, "credentials" | "renewalRequest" | "accept">;
  readonly cluster: Pick<ClusterBinding, "headers" | "checkCaller" | "conflict" | "accepted" | "refused">;
  readonly instance: Pick<AgentInstance, "id" | "refusal" | "refuse">;
}

/** `Deadline` is in nanoseconds. A negative one forces the drain at once. */
export interface DrainSpec {
  readonly Deadline: number;
  readonly IgnoreSystemJobs: boolean;
}

/**
 * Registers the node, sends a heartbeat well before each TTL expires, and registers again if a server does not know the
 * node. A node that misses its TTL is marked down and loses its allocations.
 */
export class Registration {
  /** Resolves when the node has been registered and is ready. */
  readonly ready: Promise<void>;
  readonly #pool: ServerPool;
  readonly #registrations: OrderedReports;
  readonly #node: () => Node;
  readonly #report: (() => AgentReport) | undefined;
  readonly #proof: OwnRecords["proof"];
  readonly #cluster: OwnRecords["cluster"];
  readonly #instance: OwnRecords["instance"];
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #stop = new AbortController();
  #retry: Backoff;
  #wake = new AbortController();
  #registered = false;
  #renewals = 0;
  #awaitsClusterId = false;
  #eligibility: string | undefined;
  #lastContactMs: number | undefined;
  #heartbeatDueMs: number | undefined;
  /** When the present heartbeat or registration was last sent to a server. */
  #sentMs = 0;
  readonly #noteAttempt = (): void => void (this.#sentMs = this.#clock.monotonicMs());
  readonly #createdMs: number;
  #pastOutagesMs = 0;
  #ordersRestarts = false;
  #onlyNamespace: string | undefined;
  #ttlMs = DEFAULT_TTL_MS;
  #intervalMs: number | undefined;
  #rebalancedMs: number | undefined;
  readonly #ready = Promise.withResolvers<void>();
  #listeners: Partial<RegistrationListeners> = {};
  #restoredAt: number | undefined;
  #missedIndex = 0;
  /** What the servers say about another agent with this node's ID, or "". */
  #duplicate = "";
  /** Set once the machine shuts down, and opened when the servers know that. */
  #shutdownKnown: PromiseWithResolvers<void> | undefined;
  #lastCopies: ReadonlyMap<string, LastCopy> | undefined = new Map();
  #unansweredSinceMs: number | undefined;
  #loop: Promise<void> | undefined;

  constructor(
    options: OwnRecords & Omit<NodeCallOptions, "nodeId"> & { node: () => Node; report?: () => AgentReport },
  ) {
    this.#pool = options.pool;
    this.#registrations = new OrderedReports(options.pool);
    this.#node = options.node;
    this.#report = options.report;
    this.#proof = options.proof;
    this.#cluster = options.cluster;
    this.#instance = options.instance;
    this.#clock = options.clock;
    this.#createdMs = options.clock.monotonicMs();
    this.#random = options.random;
    this.#logger = options.logger;
    this.#retry = new Backoff({ minMs: 100, maxMs: 3_000, random: options.random });
    this.ready = this.#ready.promise;
  }

  listen(listeners: Partial<RegistrationListeners>): void {
    this.#listeners = { ...this.#listeners, ...listeners };
  }

  /** The node with its status and eligibility from the servers' last response. */
  get row(): Node {
    const node = this.#node();
    if (this.#eligibility === undefined) return node;
    return { ...node, Status: NodeStatus.ready, SchedulingEligibility: this.#eligibility };
  }

  /** Milliseconds since a server last responded. Undefined before the first response. */
  get lastContactMs(): number | undefined {
    return this.#lastContactMs === undefined ? undefined : this.#clock.monotonicMs() - this.#lastContactMs;
  }

  /**
   * When the heartbeat after the last accepted one is or was due, on the monotonic clock. It counts from the request,
   * so it is never later than the leader's time for it. Undefined before the first response.
   */
  get heartbeatDueMs(): number | undefined {
    return this.#heartbeatDueMs;
  }

  /** The sum of all times without a leader's response that were longer than the TTL, including the present one. */
  get outageMs(): number {
    const silentMs = this.lastContactMs ?? this.#clock.monotonicMs() - this.#createdMs;
    return this.#pastOutagesMs + (silentMs > this.#ttlMs ? silentMs : 0);
  }

  /** Whether a leader responds that grants the restarts of `change_mode = "restart"`. */
  get ordersRestarts(): boolean {
    return this.#ordersRestarts && (this.lastContactMs ?? Infinity) <= this.#ttlMs;
  }

  /** Undefined until a leader of this release has responded. */
  get onlyNamespace(): string | undefined {
    return this.#onlyNamespace;
  }

  /** For how long the agent has been trying to get a leader's response. 0 between two heartbeats that succeed. */
  get unansweredMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - (this.#unansweredSinceMs ?? nowMs);
  }

  /** By allocation ID. Undefined while an announced shutdown has no response, and empty with an older leader. */
  get lastCopies(): ReadonlyMap<string, LastCopy> | undefined {
    return this.#lastCopies;
  }

  get heartbeatTtlMs(): number {
    return this.#ttlMs;
  }

  /** A random delay before a request is repeated after a failure. It grows with the size of the fleet. */
  reconnectDelayMs(): number {
    return reconnectDelayMs(this.#ttlMs, this.#random);
  }

  start(): void {
    if (this.#instance.refusal !== undefined) this.#listeners.onRefused?.();
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#wake.abort();
    await this.#loop;
  }

  /** Asks the servers to drain the node. Returns false if they are too old to support that. */
  async drain(spec: DrainSpec): Promise<boolean> {
    const response = await this.#put("heartbeat", { Status: NodeStatus.ready, Drain: spec });
    return response.SchedulingEligibility === NodeEligibility.ineligible;
  }

  /** Tells the servers that the machine shuts down. After `waitMs` it resolves, and keeps trying. */
  async announceShutdown(waitMs: number): Promise<void> {
    const known = (this.#shutdownKnown = Promise.withResolvers<void>());
    this.#lastCopies = undefined;
    this.renew();
    await pause(this.#clock, waitMs, this.#stop.signal, known.promise);
  }

  /** Registers again at once. Call this if the servers do not know the node, or if its attributes have changed. */
  renew(): void {
    this.#renewals++;
    this.#registered = false;
    this.#wake.abort();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const delayMs = await (this.#instance.refusal === undefined ? this.#contact() : this.#reportRefused());
      if (signal.aborted) return;
      await pause(this.#clock, delayMs, this.#wake.signal);
      this.#wake = new AbortController();
    }
  }

  /** Registers or sends a heartbeat; returns how long to wait until the next one. */
  async #contact(): Promise<number> {
    const silentMs = this.lastContactMs ?? 0;
    const [known, missedIndex] = [this.#registered, this.#missedIndex];
    this.#unansweredSinceMs ??= this.#clock.monotonicMs();
    try {
      if (this.#registered) {
        const body = { Status: NodeStatus.ready, Report: this.#report?.(), ...this.#proof.renewalRequest() };
        await this.#accept(await this.#put("heartbeat", body, this.#noteAttempt));
      } else await this.#register();
      if (this.#retry.hasFailed) this.#logger.info("the servers answer again");
      this.#retry.reset();
      // A leader that has stood still can answer a heartbeat and mark the node as down in the same moment.
      const wasMissed = silentMs > this.#ttlMs || this.#missedIndex !== missedIndex;
      if (!known || wasMissed) this.#listeners.onReconnect?.();
      this.#ready.resolve();
      this.#rebalance();
      if (this.#awaitsClusterId) return Math.min(CLUSTER_ID_WAIT_MS, this.#ttlMs * 0.4);
      if (this.#lastCopies?.values().some(({ AwaitsReplacement }) => AwaitsReplacement)) return REPLACEMENT_POLL_MS;
      // Two attempts fit into each TTL, and the jitter spreads out nodes that started together.
      const betweenMs = this.#intervalMs ?? this.#ttlMs * (0.4 + 0.1 * this.#random.next());
      // Count from the response, because saving the identity since then may have taken long.
      return Math.max(0, betweenMs - (this.lastContactMs ?? 0));
    } catch (error) {
      if (this.#stop.signal.aborted) return 0;
      const reason = errorMessage(error);
      if (isFromAnotherCluster(error)) {
        this.#registered = false;
        this.#cluster.refused();
      } else if (hasStatus(error, CONFLICT)) {
        await this.#instance.refuse(responseText(error));
        this.#listeners.onRefused?.();
        return REFUSED_REPORT_MS;
      } else if (hasStatus(error, 404)) this.#registered = false;
      else if (this.#retry.isNewReason(reason)) this.#logger.warn("cannot reach the servers", { error: reason });
      return reconnectDelayMs(this.#ttlMs, this.#random, this.#retry.failures) + this.#retry.nextMs();
    }
  }

  async #register(): Promise<void> {
    const renewals = this.#renewals;
    const described = this.#node();
    const node: Node = {
      ...described,
      // Register as ready: fingerprinting and task recovery are complete before the first request. A node that
      // registered as `initializing` would get no placements until its first heartbeat.
      Status: NodeStatus.ready,
      StatusDescription: this.#duplicate,
      Attributes: {
        ...described.Attributes,
        [NODE_INSTANCE_ATTRIBUTE]: this.#instance.id,
        ...(this.#shutdownKnown && { [SHUTDOWN_ATTRIBUTE]: "true" }),
      },
    };
    const silentMs = this.lastContactMs;
    const past = { WasRegistered: silentMs !== undefined, WasInContact: (silentMs ?? Infinity) <= this.#ttlMs };
    const proof = { ...this.#proof.credentials(), ...this.#proof.renewalRequest() };
    const body = { Node: node, ...past, ...proof };
    const request = this.#requestTo("register", this.#noteAttempt);
    const response = await this.#registrations.send<NodeContactResponse>(request, body);
    if (isShuttingDown(node)) this.#lastCopies ??= new Map();
    await this.#accept(response);
    // The servers do not have a change that was made during the request.
    this.#registered = renewals === this.#renewals;
    if (this.#registered) this.#shutdownKnown?.resolve();
    this.#logger.info("node registered", { node: node.ID });
  }

  /** The servers show a refused agent in the node's status for as long as it reports. They always respond with 409. */
  async #reportRefused(): Promise<number> {
    const { Name, HTTPAddr } = this.#node();
    await this.#put("register", { RefusedAgent: { Name, HTTPAddr } }).catch(() => undefined);
    return REFUSED_REPORT_MS;
  }

  /** It follows a heartbeat, so the servers' limit on heartbeats also limits how many nodes move each second. */
  #rebalance(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#rebalancedMs ??= nowMs;
    if (nowMs - this.#rebalancedMs < REBALANCE_INTERVAL_MS) return;
    this.#rebalancedMs = nowMs;
    inBackground(this.#pool.rebalance(this.#stop.signal));
  }

  async #put(action: "register" | "heartbeat", body: unknown, onAttempt?: () => void): Promise<NodeContactResponse> {
    const request = this.#requestTo(action, onAttempt);
    return (await this.#pool.request<NodeContactResponse>({ ...request, method: "PUT", body })).data;
  }

  #requestTo(action: "register" | "heartbeat", onAttempt?: () => void): Omit<PoolRequest, "method" | "body"> {
    return {
      path: `/v1/node/${this.#node().ID}/${action}`,
      timeoutMs: Math.min(REQUEST_TIMEOUT_MS, this.#ttlMs / 2),
      heartbeat: { slowAfterMs: Math.max(SLOW_MIN_MS, this.#ttlMs * SLOW_PER_TTL), onAttempt },
      signal: this.#stop.signal,
    };
  }

  async #accept(response: NodeContactResponse): Promise<void> {
    this.#pastOutagesMs = this.outageMs;
    this.#lastContactMs = this.#clock.monotonicMs();
    this.#unansweredSinceMs = undefined;
    this.#lastCopies &&= new Map(response.LastCopies?.map((copy) => [copy.ID, copy]));
    if (response.HeartbeatTTL > 0) this.#ttlMs = response.HeartbeatTTL / NS_PER_MS;
    this.#intervalMs = response.HeartbeatInterval ? response.HeartbeatInterval / NS_PER_MS : undefined;
    this.#heartbeatDueMs = this.#sentMs + (this.#intervalMs ?? this.#ttlMs / 2);
    const missedIndex = response.LastMissedHeartbeatIndex ?? this.#missedIndex;
    this.#listeners.onContact?.(missedIndex !== this.#missedIndex);
    this.#ordersRestarts = response.OrdersRestarts === true;
    this.#onlyNamespace = response.OnlyNamespace ?? undefined;
    this.#eligibility = response.SchedulingEligibility;
    this.#missedIndex = missedIndex;
    this.#pool.announce(response.Servers);
    this.#awaitsClusterId = response.ClusterID === "";
    this.#noteRestore(response.RestoredAt ?? undefined);
    this.#noteDuplicate(response.Duplicate ?? "");
    if (response.HasClusterNetwork) this.#listeners.onClusterNetwork?.();
    await this.#cluster.accepted(response);
    if (response.SignedIdentity === undefined) return;
    // A full disk must not fail the heartbeat. The next one asks for an identity again.
    await this.#proof.accept(response.SignedIdentity).catch((error: unknown) => {
      if (!isDiskFull(error)) throw error;
    });
  }

  /** Older servers do not send `restoredAt`. */
  #noteRestore(restoredAt: number | undefined): void {
    const before = this.#restoredAt;
    this.#restoredAt = restoredAt ?? before;
    if (before === undefined || before === this.#restoredAt) return;
    this.#logger.info("the servers have gone back to an earlier state: reporting everything again");
    this.#listeners.onRestore?.();
    this.renew();
  }

  #noteDuplicate(message: string): void {
    if (message === this.#duplicate) return;
    this.#duplicate = message;
    if (message !== "") this.#logger.warn(message);
    this.renew();
  }
}
