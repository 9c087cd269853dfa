import { allowsRescheduling, planRebalance } from "@steppe/scheduler";
import { EventLoopSlices } from "@steppe/shared";
import { type Change, jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  EvalTrigger,
  failedEngines,
  findGroup,
  isUnreachableNode,
  JobType,
  type Node,
  terminalStatus,
  waitsForEngine,
} from "@steppe/structs";

import { moveAllocations } from "../allocations/move-allocations.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";

/** A restart or an upgrade of the engine normally takes less. */
const GRACE_MS = 30_000;

/**
 * Moves the allocations that wait for a node's container engine, as a rebalance does. One that has nowhere else to go
 * stays, and so keeps its disk. A key is the ID of a node.
 */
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
    const { state, clock, random } = this.#context;
    if (!hasFailedEngine(state.get("nodes", nodeID))) return;
    // Another node may get room.
    run.enqueue(nodeID, GRACE_MS);
    const view = state.snapshotView();
    const stuck = stuckOn(view, nodeID);
    const jobs = new Set(stuck.flatMap(({ Namespace, JobID }) => view.get("jobs", jobKey(Namespace, JobID)) ?? []));
    const planning = planRebalance(view, jobs, random, new Set(stuck.map(({ ID }) => ID)));
    const { Moves } = await new EventLoopSlices(clock).run(planning);
    const targets = new Map(Moves.map(({ AllocID, NodeID }) => [AllocID, NodeID]));
    const moving = stuckOn(state, nodeID).filter(({ ID }) => targets.has(ID));
    if (moving.length === 0 || run.signal.aborted) return;
    await moveAllocations(this.#context, moving, EvalTrigger.nodeUpdate, ({ ID }) => ({
      MoveTo: targets.get(ID) ?? "",
    }));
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
