import { allowsRescheduling } from "@steppe/scheduler";
import type { Change, ReadView } from "@steppe/state";
import {
  type Allocation,
  failedEngines,
  findGroup,
  isUnreachableNode,
  JobType,
  type Node,
  terminalStatus,
  waitsForEngine,
} from "@steppe/structs";

import { moveToOtherNodes } from "../allocations/move-to-other-nodes.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";

/** A restart or an upgrade of the engine normally takes less. */
const GRACE_MS = 30_000;

/** Moves the allocations that wait for a node's container engine. A key is the ID of a node. */
export class FailedEngines implements Reconciler {
  readonly name = "failed-engines";
  readonly pace: Pace = {};
  readonly #context: LeaderContext;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  start(queue: LoopQueue): void {
    for (const node of this.#context.state.scan("nodes")) if (hasFailedEngine(node)) queue.enqueue(node.ID, GRACE_MS);
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes)
      if (change.table === "nodes" && hasFailedEngine(change.after)) queue.enqueue(change.key, GRACE_MS);
  }

  async reconcile([nodeID = ""]: readonly string[], run: LoopRun): Promise<void> {
    if (!hasFailedEngine(this.#context.state.get("nodes", nodeID))) return;
    // Another node may get room.
    run.enqueue(nodeID, GRACE_MS);
    await moveToOtherNodes(this.#context, (view) => stuckOn(view, nodeID), run.signal);
  }
}

const hasFailedEngine = (node: Node | undefined): boolean =>
  node !== undefined && failedEngines(node).length > 0 && !isUnreachableNode(node);

/** Batch work that is not to be rescheduled, such as a one-off command, must not run a second time elsewhere. */
function mayRunElsewhere({ Job, TaskGroup }: Allocation): boolean {
  const policy = findGroup(Job, TaskGroup)?.ReschedulePolicy ?? null;
  return Job.Type === JobType.service || (Job.Type === JobType.batch && allowsRescheduling(policy));
}

const stuckOn = (view: ReadView, nodeID: string): Allocation[] =>
  view
    .byIndex("allocations", "byNode", nodeID)
    .filter(mayRunElsewhere)
    .filter((alloc) => !terminalStatus(alloc) && !alloc.DesiredTransition?.Migrate && waitsForEngine(alloc));
