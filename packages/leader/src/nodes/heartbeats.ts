import { requiredLogVersion } from "@steppe/peers";
import { OutageEvent, survivesDisconnect } from "@steppe/scheduler";
import { inBackground, MonotonicDeadline } from "@steppe/shared";
import type { Change, ReadView } from "@steppe/state";
import {
  disconnectPolicy,
  GIVE_UP_MIN_MS,
  isShuttingDown,
  isSilentNode,
  isUnreachableNode,
  type Node,
  NodeStatus,
  SILENT_NODES_LOG_VERSION,
  serverTerminal,
  clientTerminal,
} from "@steppe/structs";
import { Deadlines } from "../loops/deadlines.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LeaderLoop, LoopQueue } from "../loops/leader-loop.js";
import { failoverMs, fleetTTLMs, heartbeatIntervalMs, heartbeatTTLMs } from "./heartbeat-times.js";
import { nodeEvaluations } from "./node-evaluations.js";

/** Long enough for a lost SYN to be sent again. */
const PROBE_TIMEOUT_MS = 1500;
/** The time between two probes of a machine, and between two decisions on a node in a suspected partition. */
const RECHECK_MS = 1000;
/** A node whose machine responds is silent for this last part of `heartbeat_grace`. */
const SILENCE_MAX_MS = 10_000;
/** The least time that a new leader waits for a node whose machine responds, whatever its TTL. */
const FIRST_WAIT_MIN_MS = 20_000;
/** How much longer a node is waited for while most nodes are silent. */
const PARTITION_WAIT_MAX_MS = 300_000;

/** What the leader can find out about a node's machine without its node agent. */
export interface MachineProbe {
  /** False if the machine's kernel neither accepts nor refuses a connection in time. Never rejects. */
  responds(node: Node, timeoutMs: number): Promise<boolean>;
  /** Whether its public address accepts HTTPS, as it can while its private network is down. Never rejects. */
  acceptsCallers?(node: Node, timeoutMs: number): Promise<boolean>;
  /** Whether this port of its private address accepts a connection. Never rejects. */
  acceptsAt?(node: Node, port: number, timeoutMs: number): Promise<boolean>;
  /** When gossip last heard from a server on that machine, on the monotonic clock. Undefined if it has none. */
  serverSeenMs(node: Node): number | undefined;
  /** Whether the machine's server is no member any more. A recovery without it has declared the machine lost. */
  hasLeftRaft?(node: Node): boolean;
}

export interface HeartbeatOptions {
  /** The setting `failover_heartbeat_ttl`, if the operator has set it. */
  readonly failoverTTLMs?: number | undefined;
  readonly machines?: MachineProbe | undefined;
}

/** What happens to a node unless it sends a heartbeat. Times are monotonic. */
interface Timeline {
  /** The next probe of its machine. Infinity if none is to come. */
  probeAtMs: number;
  /** From then on it counts towards a suspected partition. */
  lateAtMs: number;
  silentAtMs: number;
  downAtMs: number;
  /** A failed probe brings `downAtMs` forward, but not before this. */
  readonly earliestDownAtMs: number;
  /** When its next heartbeat is due at the latest. The node counts the deadline of its tasks from then. */
  readonly dueAtMs: number;
  /** The node was down before a restore, so no partition explains its silence. */
  readonly isKnownDown?: true;
}

/**
 * Gives up a node without heartbeats in two steps. First it is marked as silent, which moves traffic and is cheap to
 * undo. Then it is marked as down, and its jobs are evaluated.
 *
 * Both steps come early if the node's machine does not respond either. A shorter TTL for all nodes would be simpler,
 * but would take traffic and work from a machine whose agent only restarts, while its tasks serve.
 */
export class Heartbeats implements LeaderLoop {
  readonly name = "heartbeats";
  readonly #context: LeaderContext;
  readonly #options: HeartbeatOptions;
  readonly #timelines = new Map<string, Timeline>();
  /** The next time at which each node's timeline has a step. */
  readonly #deadlines: Deadlines;
  #isRunning = false;
  #countedAtMs = -Infinity;
  #partitionUntilMs = -Infinity;

  constructor(context: LeaderContext, options: HeartbeatOptions = {}) {
    this.#context = context;
    this.#options = options;
    this.#deadlines = new Deadlines(context, {
      action: "mark a node as silent or down",
      resolutionMs: 250,
      expire: ([nodeID = ""]) => this.#reconcile(nodeID),
    });
  }

  /** How many nodes have a heartbeat deadline. */
  get size(): number {
    return this.#timelines.size;
  }

  start(queue: LoopQueue): void {
    this.#isRunning = true;
    this.#deadlines.start(queue);
    const nodes = [...this.#context.state.scan("nodes")].filter((node) => this.#isTracked(node));
    for (const node of nodes) this.#follow(node.ID, this.#firstTimeline(node, nodes.length));
  }

  stop(): void {
    this.#isRunning = false;
    this.#deadlines.stop();
    this.#timelines.clear();
    this.#countedAtMs = this.#partitionUntilMs = -Infinity;
  }

  /** The nodes that are up, as far as this leader knows. */
  tracked(): ReadonlySet<string> {
    return new Set(this.#timelines.keys());
  }

  /** After a restore of this cluster's own state: marks the nodes down again that have gone since the snapshot. */
  expireAllBut(nodeIDs: ReadonlySet<string>): void {
    const downAtMs = this.#context.clock.monotonicMs();
    for (const [nodeID, timeline] of this.#timelines)
      if (!nodeIDs.has(nodeID)) this.#follow(nodeID, { ...timeline, lateAtMs: Infinity, downAtMs, isKnownDown: true });
  }

  /**
   * Records a heartbeat and returns the TTL for the next one, in milliseconds. The TTL grows with the number of nodes,
   * to keep the total at `max_heartbeats_per_second`.
   */
  beat(nodeID: string): number {
    const { config, random, state, clock } = this.#context;
    const [node, nowMs] = [state.get("nodes", nodeID), clock.monotonicMs()];
    const intervalMs = this.#intervalMs(node);
    const ttlMs = heartbeatTTLMs(config.settings, this.size, intervalMs !== undefined, random.next());
    const probeAtMs = nowMs + 2 * (intervalMs ?? Infinity);
    const steps = this.#stepsBefore(nowMs + ttlMs + config.settings.heartbeat_grace, ttlMs);
    this.#follow(nodeID, { ...steps, probeAtMs, earliestDownAtMs: nowMs, dueAtMs: nowMs + (intervalMs ?? ttlMs / 2) });
    if (isSilentNode(node) !== isShuttingDown(node)) this.#deadlines.set(nodeID, 0);
    return ttlMs;
  }

  /**
   * Whether most nodes are late, or have been a moment ago. The servers are then more likely to be cut off than all
   * those machines to be dead. The suspicion outlasts its cause, so that the last nodes to return are not given up.
   */
  suspectsPartition(): boolean {
    const { clock, config, logger } = this.#context;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#countedAtMs >= RECHECK_MS) {
      this.#countedAtMs = nowMs;
      let late = 0;
      for (const { lateAtMs } of this.#timelines.values()) if (lateAtMs <= nowMs) late++;
      if (late > 1 && late > this.size / 2) {
        if (nowMs >= this.#partitionUntilMs)
          logger.warn("most nodes are silent, so their allocations stay: check the servers' network", { late });
        this.#partitionUntilMs = nowMs + Math.max(FIRST_WAIT_MIN_MS, fleetTTLMs(config.settings, this.size));
      }
    }
    return nowMs < this.#partitionUntilMs;
  }

  /** Starts tracking new and reconnected nodes, and stops tracking those that are down or removed. */
  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "nodes") continue;
      const { key, after } = change;
      if (!after || isUnreachableNode(after)) this.#forget(key);
      else if (!this.#timelines.has(key) && this.#isTracked(after)) this.beat(key);
    }
  }

  #intervalMs(node: Node | undefined): number | undefined {
    const { config, state } = this.#context;
    return heartbeatIntervalMs(config.settings, state.count("nodes"), node);
  }

  #stepsBefore(downAtMs: number, ttlMs: number): Pick<Timeline, "lateAtMs" | "silentAtMs" | "downAtMs"> {
    const silentAtMs = downAtMs - Math.min(this.#context.config.settings.heartbeat_grace, SILENCE_MAX_MS);
    return { lateAtMs: silentAtMs - ttlMs / 2, silentAtMs, downAtMs };
  }

  /** The timeline of a node that this leader has not heard from. */
  #firstTimeline(node: Node, nodes: number): Timeline {
    const { clock, config } = this.#context;
    const { failoverTTLMs, machines } = this.#options;
    const { heartbeat_grace: graceMs } = config.settings;
    const [nowMs, intervalMs] = [clock.monotonicMs(), this.#intervalMs(node)];
    const ttlMs = heartbeatTTLMs(config.settings, nodes, intervalMs !== undefined, 1);
    // In a very large fleet, the TTL that the last leader gave is longer than the time allowed for a failover.
    const earliestDownAtMs = nowMs + Math.max(failoverTTLMs ?? failoverMs(nodes), fleetTTLMs(config.settings, nodes));
    const usualMs = failoverTTLMs === undefined ? Math.max(ttlMs + graceMs, FIRST_WAIT_MIN_MS) : 0;
    const steps = this.#stepsBefore(Math.max(earliestDownAtMs, nowMs + usualMs), ttlMs);
    const limits = { earliestDownAtMs, dueAtMs: nowMs + (intervalMs ?? ttlMs / 2) };
    if (isSilentNode(node) && !isShuttingDown(node)) {
      // The time runs on from the earlier leader's mark. A node without an interval needs its TTL to report.
      const grace = new MonotonicDeadline(clock, (node.SilentSince ?? 0) * 1000 + graceMs, graceMs);
      const downAtMs = Math.max(earliestDownAtMs, nowMs + Math.max(grace.remainingMs, intervalMs ? 0 : ttlMs));
      return { probeAtMs: Infinity, lateAtMs: nowMs, silentAtMs: nowMs, downAtMs, ...limits };
    }
    if (intervalMs === undefined) return { ...steps, probeAtMs: Infinity, ...limits };
    // The machine of the last leader has been silent since before the election, and gossip knows since when.
    const seenMs = machines?.serverSeenMs(node);
    const probeAtMs = seenMs === undefined ? nowMs + failoverMs(nodes) : seenMs + 2 * intervalMs;
    return { ...steps, probeAtMs, ...limits };
  }

  /** Hosts of the Controller API send their reports to that API, and have separate deadlines. */
  #isTracked(node: Node): boolean {
    return !isUnreachableNode(node) && this.#context.state.get("controllerHosts", node.ID) === undefined;
  }

  #forget(nodeID: string): void {
    this.#timelines.delete(nodeID);
    this.#deadlines.delete(nodeID);
  }

  /** Waits for the timeline's next step. `#reconcile` takes it. */
  #follow(nodeID: string, timeline: Timeline): void {
    if (!this.#isRunning) return;
    const nowMs = this.#context.clock.monotonicMs();
    const { probeAtMs, silentAtMs, downAtMs } = timeline;
    this.#timelines.set(nodeID, timeline);
    this.#deadlines.set(nodeID, Math.min(probeAtMs, downAtMs, silentAtMs > nowMs ? silentAtMs : Infinity) - nowMs);
  }

  /** Whether a silent node's machine responds. False if this leader cannot probe machines. */
  async machineResponds(node: Node, address: "private" | "any" | { readonly port: number }): Promise<boolean> {
    const { machines } = this.#options;
    if (!machines) return false;
    if (typeof address === "object") return (await machines.acceptsAt?.(node, address.port, PROBE_TIMEOUT_MS)) === true;
    const acceptsCallers = address === "any" && machines.acceptsCallers?.(node, PROBE_TIMEOUT_MS);
    return (await machines.responds(node, PROBE_TIMEOUT_MS)) || (await acceptsCallers) === true;
  }

  /** Makes the node's row agree with its timeline. A heartbeat can replace the timeline during each write. */
  async #reconcile(nodeID: string): Promise<void> {
    const { state, clock } = this.#context;
    for (;;) {
      const [node, timeline, nowMs] = [state.get("nodes", nodeID), this.#timelines.get(nodeID), clock.monotonicMs()];
      if (!node || !timeline || isUnreachableNode(node)) return this.#forget(nodeID);
      const [isSilent, isOverdue] = [nowMs >= timeline.silentAtMs || isShuttingDown(node), nowMs >= timeline.downAtMs];
      if (isOverdue && !this.#awaitsEndOfPartition(node, timeline) && !this.#awaitsClientStops(node, timeline))
        return await this.#markDown(node);
      if (isSilent !== isSilentNode(node) && this.#canMarkSilent(node)) await this.#markSilent(node, isSilent);
      else if (isOverdue) return this.#deadlines.set(nodeID, RECHECK_MS);
      else {
        if (nowMs >= timeline.probeAtMs) inBackground(this.#probe(node, timeline));
        return this.#follow(nodeID, timeline);
      }
    }
  }

  #awaitsEndOfPartition(node: Node, { downAtMs, isKnownDown }: Timeline): boolean {
    if (isKnownDown || this.#options.machines?.hasLeftRaft?.(node)) return false;
    const limitMs = this.#options.failoverTTLMs ?? PARTITION_WAIT_MAX_MS;
    return this.#context.clock.monotonicMs() < downAtMs + limitMs && this.suspectsPartition();
  }

  /** The wait of a replacement begins when the node is down, and relies on the time before that. */
  #awaitsClientStops(node: Node, { dueAtMs, isKnownDown }: Timeline): boolean {
    const { clock, state } = this.#context;
    if (isKnownDown || clock.monotonicMs() >= dueAtMs + GIVE_UP_MIN_MS) return false;
    return state
      .byIndex("allocations", "byNode", node.ID)
      .some((alloc) => !clientTerminal(alloc) && Boolean(disconnectPolicy(alloc).stopAfterMs));
  }

  async #probe(node: Node, timeline: Timeline): Promise<void> {
    const { clock, config } = this.#context;
    const startedMs = clock.monotonicMs();
    timeline.probeAtMs = Infinity;
    if (!this.#options.machines || startedMs >= timeline.silentAtMs) return;
    const responds = await this.#options.machines.responds(node, PROBE_TIMEOUT_MS);
    if (this.#timelines.get(node.ID) !== timeline) return;
    if (responds) timeline.probeAtMs = clock.monotonicMs() + RECHECK_MS;
    else {
      // A router can report at once that the machine is unreachable. The heartbeat gets the same time in that case.
      const silentAtMs = Math.min(timeline.silentAtMs, startedMs + PROBE_TIMEOUT_MS);
      const downAtMs = Math.min(timeline.downAtMs, silentAtMs + config.settings.heartbeat_grace);
      timeline.lateAtMs = Math.min(timeline.lateAtMs, silentAtMs);
      timeline.silentAtMs = silentAtMs;
      timeline.downAtMs = Math.max(timeline.earliestDownAtMs, downAtMs);
    }
    this.#deadlines.set(node.ID, 0);
  }

  #canMarkSilent({ Status }: Node): boolean {
    return Status === NodeStatus.ready && requiredLogVersion(this.#context.state) >= SILENT_NODES_LOG_VERSION;
  }

  /** The scheduler leaves a silent node's allocations alone, and skips the node for system jobs until it responds. */
  async #markSilent(node: Node, isSilent: boolean): Promise<void> {
    const { clock, logger, propose } = this.#context;
    const evaluations = isSilent ? [] : nodeEvaluations(this.#context, node);
    await propose("nodeSilence", { nodeID: node.ID, isSilent, nowMs: clock.nowMs(), evaluations });
    const fields = { nodeID: node.ID, name: node.Name };
    if (isSilent) logger.warn("node is silent: other instances get its traffic", fields);
    else logger.info("node responds again", fields);
  }

  async #markDown(node: Node): Promise<void> {
    const { state, clock, logger, metrics, propose } = this.#context;
    const startedMs = clock.monotonicMs();
    await propose("nodeStatusUpdate", {
      nodeID: node.ID,
      status: statusWithoutHeartbeat(state, node.ID),
      nowMs: clock.nowMs(),
      message: OutageEvent.missed,
      evaluations: nodeEvaluations(this.#context, node),
    });
    logger.warn("node missed its heartbeat", { nodeID: node.ID, name: node.Name });
    metrics.sample("nomad.nomad.heartbeat.invalidate", clock.monotonicMs() - startedMs);
    metrics.increment("nomad.heartbeat.invalidate");
  }
}

/** A node is disconnected rather than down if any of its allocations can survive a disconnect. */
function statusWithoutHeartbeat(view: ReadView, nodeID: string): string {
  const survives = view
    .byIndex("allocations", "byNode", nodeID)
    .filter((alloc) => !clientTerminal(alloc))
    .some((alloc) => (serverTerminal(alloc) ? !disconnectPolicy(alloc).replace : survivesDisconnect(alloc)));
  return survives ? NodeStatus.disconnected : NodeStatus.down;
}
