import { Backoff, type Clock, errorMessage, inBackground, type Logger, pause, type Random } from "@steppe/shared";
import { type Node, type NodeContactResponse, NodeEligibility, NodeStatus } from "@steppe/structs";

import type { ClusterBinding } from "./cluster-binding.js";
import { reconnectDelayMs } from "./fleet-pace.js";
import type { NodeProof } from "./node-proof.js";
import { hasStatus, isFromAnotherCluster, type ServerPool } from "./server-pool.js";

const REQUEST_TIMEOUT_MS = 10_000;
const DEFAULT_TTL_MS = 10_000;
/** A new cluster gets its ID a moment after its first election. The node sends heartbeats this often until then. */
const CLUSTER_ID_WAIT_MS = 500;
/** The shortest time between two attempts to move to the first server in this node's order. */
const REBALANCE_INTERVAL_MS = 60_000;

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
  readonly #node: () => Node;
  readonly #proof: NodeProof;
  readonly #cluster: ClusterBinding;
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
  #ttlMs = DEFAULT_TTL_MS;
  #rebalancedMs: number | undefined;
  #markReady: () => void = () => undefined;
  #onReconnect: () => void = () => undefined;
  #loop: Promise<void> | undefined;

  constructor(options: {
    pool: ServerPool;
    node: () => Node;
    proof: NodeProof;
    cluster: ClusterBinding;
    clock: Clock;
    random: Random;
    logger: Logger;
  }) {
    this.#pool = options.pool;
    this.#node = options.node;
    this.#proof = options.proof;
    this.#cluster = options.cluster;
    this.#clock = options.clock;
    this.#random = options.random;
    this.#logger = options.logger;
    this.#retry = new Backoff({ minMs: 100, maxMs: 3_000, random: options.random });
    this.ready = new Promise((resolve) => (this.#markReady = resolve));
  }

  /** Sets the listener for a reconnect after the servers may have marked the node as lost and dropped its data. */
  onReconnect(listener: () => void): void {
    this.#onReconnect = listener;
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

  get heartbeatTtlMs(): number {
    return this.#ttlMs;
  }

  /** A random delay before a request is repeated after a failure. It grows with the size of the fleet. */
  reconnectDelayMs(): number {
    return reconnectDelayMs(this.#ttlMs, this.#random);
  }

  start(): void {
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

  /** Registers again at once. Call this if the servers do not know the node, or if its attributes have changed. */
  renew(): void {
    this.#renewals++;
    this.#registered = false;
    this.#wake.abort();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const delayMs = await this.#contact();
      if (signal.aborted) return;
      await pause(this.#clock, delayMs, this.#wake.signal);
      this.#wake = new AbortController();
    }
  }

  /** Registers or sends a heartbeat; returns how long to wait until the next one. */
  async #contact(): Promise<number> {
    const silentMs = this.lastContactMs ?? 0;
    const known = this.#registered;
    try {
      if (this.#registered) {
        await this.#accept(await this.#put("heartbeat", { Status: NodeStatus.ready, ...this.#proof.renewalRequest() }));
      } else {
        // Register as ready: fingerprinting and task recovery are complete before the first request. A node that
        // registered as `initializing` would get no placements until its first heartbeat.
        const renewals = this.#renewals;
        const node = { ...this.#node(), Status: NodeStatus.ready };
        const proof = { ...this.#proof.credentials(), ...this.#proof.renewalRequest() };
        await this.#accept(await this.#put("register", { Node: node, ...proof }));
        // The servers do not have a change that was made during the request.
        this.#registered = renewals === this.#renewals;
        this.#logger.info("node registered", { node: node.ID });
      }
      if (this.#retry.hasFailed) this.#logger.info("the servers answer again");
      this.#retry.reset();
      if (!known || silentMs > this.#ttlMs) this.#onReconnect();
      this.#markReady();
      this.#rebalance();
      if (this.#awaitsClusterId) return Math.min(CLUSTER_ID_WAIT_MS, this.#ttlMs * 0.4);
      // Two attempts fit into each TTL, and the jitter spreads out nodes that started together.
      const betweenMs = this.#ttlMs * (0.4 + 0.1 * this.#random.next());
      // Count from the response, because saving the identity since then may have taken long.
      return Math.max(0, betweenMs - (this.lastContactMs ?? 0));
    } catch (error) {
      if (this.#stop.signal.aborted) return 0;
      const reason = errorMessage(error);
      if (isFromAnotherCluster(error)) {
        this.#registered = false;
        this.#cluster.refused();
      } else if (hasStatus(error, 404)) this.#registered = false;
      else if (this.#retry.isNewReason(reason)) this.#logger.warn("cannot reach the servers", { error: reason });
      return reconnectDelayMs(this.#ttlMs, this.#random, this.#retry.failures) + this.#retry.nextMs();
    }
  }

  /** It follows a heartbeat, so the servers' limit on heartbeats also limits how many nodes move each second. */
  #rebalance(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#rebalancedMs ??= nowMs;
    if (nowMs - this.#rebalancedMs < REBALANCE_INTERVAL_MS) return;
    this.#rebalancedMs = nowMs;
    inBackground(this.#pool.rebalance(this.#stop.signal));
  }

  async #put(action: "register" | "heartbeat", body: unknown): Promise<NodeContactResponse> {
    const path = `/v1/node/${this.#node().ID}/${action}`;
    const timeoutMs = Math.min(REQUEST_TIMEOUT_MS, this.#ttlMs / 2);
    const { signal } = this.#stop;
    return (await this.#pool.request<NodeContactResponse>({ method: "PUT", path, body, timeoutMs, signal })).data;
  }

  async #accept(response: NodeContactResponse): Promise<void> {
    this.#lastContactMs = this.#clock.monotonicMs();
    if (response.HeartbeatTTL > 0) this.#ttlMs = response.HeartbeatTTL / 1e6;
    this.#eligibility = response.SchedulingEligibility;
    this.#pool.announce(response.Servers);
    this.#awaitsClusterId = response.ClusterID === "";
    await this.#cluster.accepted(response.ClusterID ?? "");
    if (response.SignedIdentity !== undefined) await this.#proof.accept(response.SignedIdentity);
  }
}
