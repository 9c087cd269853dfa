import { OutageEvent, survivesDisconnect } from "@steppe/scheduler";
import type { Change, ReadView } from "@steppe/state";
import {
  clientTerminal,
  disconnectPolicy,
  isExclusiveRun,
  type Node,
  NodeStatus,
  serverTerminal,
} from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { nodeEvaluations } from "./node-evaluations.js";

/**
 * Marks a disconnected node down once none of its allocations can return. Only then do its stopped allocations count as
 * lost, and the node is collected. A key is the ID of a node.
 */
export class DisconnectedNodes implements Reconciler {
  readonly name = "disconnected-nodes";
  readonly pace: Pace = { coalesceMs: 1000, concurrency: 16 };
  readonly fullPass: FullPass = { keys: disconnectedNodes, hasWork: (id) => this.#remainingMs(id) < Infinity };
  readonly #context: LeaderContext;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "nodes" && isDisconnected(change.after)) queue.enqueue(change.key);
      const nodeID = change.table === "allocations" ? change.before?.NodeID : undefined;
      if (nodeID !== undefined && isDisconnected(this.#context.state.get("nodes", nodeID))) queue.enqueue(nodeID);
    }
  }

  async reconcile([nodeID = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state, clock, propose } = this.#context;
    const [node, remainingMs] = [state.get("nodes", nodeID), this.#remainingMs(nodeID)];
    if (!node || remainingMs === Infinity) return;
    if (remainingMs > 0) return run.enqueue(nodeID, remainingMs);
    await propose("nodeStatusUpdate", {
      nodeID,
      status: NodeStatus.down,
      nowMs: clock.nowMs(),
      message: OutageEvent.expired,
      evaluations: nodeEvaluations(this.#context, node),
    });
  }

  /** Infinity while the scheduler waits for an allocation. A stopped one is waited for until its `lost_after`. */
  #remainingMs(nodeID: string): number {
    const { state, clock } = this.#context;
    const node = state.get("nodes", nodeID);
    if (!node || !isDisconnected(node)) return Infinity;
    const awaited = state
      .byIndex("allocations", "byNode", nodeID)
      .filter((alloc) => !clientTerminal(alloc) && survivesDisconnect(alloc));
    const waitMs = awaited.reduce((longest, alloc) => {
      // With `replace = false` alone there is no limit, which matters only if a successor waits, or a later run will.
      const isAwaited = Boolean(alloc.NextAllocation) || isExclusiveRun(alloc);
      const ownMs = disconnectPolicy(alloc).lostAfterMs || (isAwaited ? Infinity : 0);
      return Math.max(longest, serverTerminal(alloc) ? ownMs : Infinity);
    }, 0);
    return node.StatusUpdatedAt * 1000 + waitMs - clock.nowMs();
  }
}

const isDisconnected = (node: Node | undefined): boolean => node?.Status === NodeStatus.disconnected;

function* disconnectedNodes(view: ReadView): Generator<string | undefined> {
  for (const node of view.scan("nodes")) yield isDisconnected(node) ? node.ID : undefined;
}
