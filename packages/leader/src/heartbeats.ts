import { survivesDisconnect } from "@steppe/scheduler";
import type { Change, ReadView } from "@steppe/state";
import { type Node, NodeStatus, terminalStatus } from "@steppe/structs";
import { Deadlines } from "./deadlines.js";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";
import { nodeEvaluations } from "./rules/node-evaluations.js";

/** After an election nodes need time to find the new leader. */
const FAILOVER_TTL_MS = 300_000;

/** Marks a node down when its heartbeat is overdue, and evaluates its jobs. */
export class Heartbeats implements LeaderLoop {
  readonly #context: LeaderContext;
  readonly #deadlines: Deadlines;
  readonly #failoverTTLMs: number;

  constructor(context: LeaderContext, options: { readonly failoverTTLMs?: number } = {}) {
    this.#context = context;
    this.#failoverTTLMs = options.failoverTTLMs ?? FAILOVER_TTL_MS;
    this.#deadlines = new Deadlines(context, {
      action: "mark a node down",
      resolutionMs: 500,
      expire: ([nodeID = ""]) => this.#markDown(nodeID),
    });
  }

  /** How many nodes have a heartbeat deadline. */
  get size(): number {
    return this.#deadlines.size;
  }

  start(): void {
    this.#deadlines.start();
    for (const node of this.#context.state.scan("nodes"))
      if (isUp(node) && this.#reportsHere(node.ID)) this.#deadlines.set(node.ID, this.#failoverTTLMs);
  }

  stop(): void {
    this.#deadlines.stop();
  }

  /**
   * Records a heartbeat and returns the TTL for the next one, in milliseconds. The TTL grows with the number of nodes,
   * to keep the total under `max_heartbeats_per_second`, and has jitter so that nodes do not synchronize.
   */
  beat(nodeID: string): number {
    const { config, random } = this.#context;
    const spreadMs = (this.#deadlines.size / config.settings.max_heartbeats_per_second) * 1000;
    const baseMs = Math.max(config.settings.min_heartbeat_ttl, spreadMs);
    const ttlMs = Math.round(baseMs * (1 + random.next()));
    this.#deadlines.set(nodeID, ttlMs + config.settings.heartbeat_grace);
    return ttlMs;
  }

  /** Starts tracking new and reconnected nodes, and stops tracking those that are down or removed. */
  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "nodes") continue;
      const { key, after } = change;
      if (!after || !isUp(after)) this.#deadlines.delete(key);
      else if (!this.#deadlines.has(key) && this.#reportsHere(key)) this.beat(key);
    }
  }

  /** Hosts of the Controller API send their reports there, and have separate deadlines. */
  #reportsHere(nodeID: string): boolean {
    return this.#context.state.get("controllerHosts", nodeID) === undefined;
  }

  async #markDown(nodeID: string): Promise<void> {
    const { state, clock, logger, metrics, propose } = this.#context;
    const node = state.get("nodes", nodeID);
    if (!node || !isUp(node)) return;
    const startedMs = clock.monotonicMs();
    await propose("nodeStatusUpdate", {
      nodeID,
      status: statusWithoutHeartbeat(state, nodeID),
      nowMs: clock.nowMs(),
      message: "Node heartbeat missed",
      evaluations: nodeEvaluations(this.#context, node),
    });
    logger.warn("node missed its heartbeat", { nodeID, name: node.Name });
    metrics.sample("nomad.nomad.heartbeat.invalidate", clock.monotonicMs() - startedMs);
    metrics.increment("nomad.heartbeat.invalidate");
  }
}

const isUp = ({ Status }: Node): boolean => Status !== NodeStatus.down && Status !== NodeStatus.disconnected;

/** A node is disconnected rather than down if any of its allocations can survive a disconnect. */
function statusWithoutHeartbeat(view: ReadView, nodeID: string): string {
  const survives = view
    .byIndex("allocations", "byNode", nodeID)
    .some((alloc) => !terminalStatus(alloc) && survivesDisconnect(alloc));
  return survives ? NodeStatus.disconnected : NodeStatus.down;
}
