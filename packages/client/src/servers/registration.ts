import { Backoff, type Clock, errorMessage, type Logger, pause, type Random } from "@steppe/shared";
import { type Node, type NodeContactResponse, NodeEligibility, NodeStatus } from "@steppe/structs";

import type { ClusterBinding } from "./cluster-binding.js";
import type { NodeProof } from "./node-proof.js";
import { hasStatus, isFromAnotherCluster, type ServerPool } from "./server-pool.js";

const REQUEST_TIMEOUT_MS = 10_000;
const DEFAULT_TTL_MS = 10_000;
/** A new cluster gets its ID a moment after its first election. The node sends heartbeats this often until then. */
const CLUSTER_ID_WAIT_MS = 500;

/** `Deadline` in nanoseconds; below 0 nothing is waited for. */
export interface DrainSpec {
  readonly Deadline: number;
  readonly IgnoreSystemJobs: boolean;
}

/**
 * Keeps the node known to the servers: registers it, then sends a heartbeat well before each TTL ends, and registers again when a server
 * does not know the node. A node that is not heard of within its TTL is down and loses its allocations.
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
  #awaitsClusterId = false;
  #eligibility: string | undefined;
  #lastContactMs: number | undefined;
  #ttlMs = DEFAULT_TTL_MS;
  #markReady: () => void = () => undefined;
  #onReturn: () => void = () => undefined;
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

  /** Called when the node is known again after the servers may have taken it for lost, with all that it had told them. */
  onReturn(listener: () => void): void {
    this.#onReturn = listener;
  }

  /** The node as the servers had it when they last answered. */
  get row(): Node {
    const node = this.#node();
    if (this.#eligibility === undefined) return node;
    return { ...node, Status: NodeStatus.ready, SchedulingEligibility: this.#eligibility };
  }

  /** Milliseconds since a server last answered; undefined before the first answer. */
  get lastContactMs(): number | undefined {
    return this.#lastContactMs === undefined ? undefined : this.#clock.monotonicMs() - this.#lastContactMs;
  }

  get heartbeatTtlMs(): number {
    return this.#ttlMs;
  }

  start(): void {
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#wake.abort();
    await this.#loop;
  }

  /** Asks the servers to move the node's allocations elsewhere; false where they do not know how to be asked. */
  async drain(spec: DrainSpec): Promise<boolean> {
    const answer = await this.#put("heartbeat", { Status: NodeStatus.ready, Drain: spec });
    return answer.SchedulingEligibility === NodeEligibility.ineligible;
  }

  /** The servers have forgotten the node, or its attributes have changed: register at once. */
  renew(): void {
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
        await this.#accept(await this.#put("heartbeat", { Status: NodeStatus.ready, ...this.#proof.wish() }));
      } else {
        // Ready at once: what a node has is known, and earlier tasks are in hand, before it speaks to a server.
        // A node that came back as `initializing` would be unfit for placements until its first heartbeat.
        const node = { ...this.#node(), Status: NodeStatus.ready };
        const proof = { ...this.#proof.shown(), ...this.#proof.wish() };
        await this.#accept(await this.#put("register", { Node: node, ...proof }));
        this.#registered = true;
        this.#logger.info("node registered", { node: node.ID });
      }
      if (this.#retry.hasFailed) this.#logger.info("the servers answer again");
      this.#retry.reset();
      if (!known || silentMs > this.#ttlMs) this.#onReturn();
      this.#markReady();
      if (this.#awaitsClusterId) return Math.min(CLUSTER_ID_WAIT_MS, this.#ttlMs * 0.4);
      // Two attempts fit into each TTL, and nodes that were started together drift apart.
      const betweenMs = this.#ttlMs * (0.4 + 0.1 * this.#random.next());
      // Counted from the answer: what was stored since may have taken long.
      return Math.max(0, betweenMs - (this.lastContactMs ?? 0));
    } catch (error) {
      if (this.#stop.signal.aborted) return 0;
      const reason = errorMessage(error);
      if (isFromAnotherCluster(error)) {
        this.#registered = false;
        this.#cluster.refused();
      } else if (hasStatus(error, 404)) this.#registered = false;
      else if (this.#retry.isNewReason(reason)) this.#logger.warn("cannot reach the servers", { error: reason });
      return this.#retry.nextMs();
    }
  }

  async #put(action: "register" | "heartbeat", body: unknown): Promise<NodeContactResponse> {
    const path = `/v1/node/${this.#node().ID}/${action}`;
    const timeoutMs = Math.min(REQUEST_TIMEOUT_MS, this.#ttlMs / 2);
    const { signal } = this.#stop;
    return (await this.#pool.request<NodeContactResponse>({ method: "PUT", path, body, timeoutMs, signal })).data;
  }

  async #accept(answer: NodeContactResponse): Promise<void> {
    this.#lastContactMs = this.#clock.monotonicMs();
    if (answer.HeartbeatTTL > 0) this.#ttlMs = answer.HeartbeatTTL / 1e6;
    this.#eligibility = answer.SchedulingEligibility;
    this.#pool.announce(answer.Servers);
    this.#awaitsClusterId = answer.ClusterID === "";
    await this.#cluster.accepted(answer.ClusterID ?? "");
    if (answer.SignedIdentity !== undefined) await this.#proof.accept(answer.SignedIdentity);
  }
}
