import { isKnownToServe, mayServeUntilReplaced, survivesDisconnect } from "@steppe/scheduler";
import { type Change, jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  deploymentActive,
  EvalTrigger,
  findGroup,
  isShuttingDown,
  isUnreachableNode,
  terminalStatus,
} from "@steppe/structs";

import { moveAllocations, NO_MOVE } from "../allocations/move-allocations.js";
import { moveToOtherNodes } from "../allocations/move-to-other-nodes.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";

/**
 * Moves the last copies of a service away from a machine that shuts down. They would otherwise be replaced only when
 * the node is down, half a minute after they have stopped serving. A key is the ID of a node.
 */
export class NodeShutdowns implements Reconciler {
  readonly name = "node-shutdowns";
  readonly pace: Pace = {};

  constructor(private readonly context: LeaderContext) {}

  start(queue: LoopQueue): void {
    for (const node of this.context.state.scan("nodes")) if (isShuttingDown(node)) queue.enqueue(node.ID);
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes)
      if (change.table === "nodes" && isShuttingDown(change.after)) queue.enqueue(change.key);
  }

  async reconcile([nodeID = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state } = this.context;
    const node = state.get("nodes", nodeID);
    if (!node || !isShuttingDown(node) || node.DrainStrategy) return;
    if (!isUnreachableNode(node))
      return await moveToOtherNodes(this.context, (view) => lastCopiesOn(view, nodeID), run.signal, START_FIRST);
    // The returning node must be able to keep such a copy, if its replacement has not started by then.
    const marked = state.byIndex("allocations", "byNode", nodeID).filter(isLostInMove);
    if (marked.length > 0) await moveAllocations(this.context, marked, EvalTrigger.nodeUpdate, () => NO_MOVE);
  }
}

/** The copy starts again after a quick reboot, in case its replacement does not become healthy. */
const START_FIRST = { StartFirst: true };

function isLostInMove(alloc: Allocation): boolean {
  const { StartFirst, MoveTo } = alloc.DesiredTransition ?? {};
  const mayReturn = alloc.ClientStatus === AllocClientStatus.lost || !terminalStatus(alloc);
  return StartFirst === true && Boolean(MoveTo) && mayReturn && !survivesDisconnect(alloc);
}

const lastCopiesOn = (view: ReadView, nodeID: string): Allocation[] =>
  view.byIndex("allocations", "byNode", nodeID).filter((alloc) => mayMove(alloc) && isLastCopy(view, alloc));

/** Only `start_first` allows two copies at once. Callers of a fixed port expect it on this machine. */
function mayMove(alloc: Allocation): boolean {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (!group?.Migrate?.StartFirst || group.Networks?.some(({ ReservedPorts }) => ReservedPorts?.length)) return false;
  if (terminalStatus(alloc) || alloc.DesiredTransition?.Migrate) return false;
  return mayServeUntilReplaced(alloc) && !survivesDisconnect(alloc);
}

/** A deployment starts copies of its own. */
function isLastCopy(view: ReadView, { Namespace, JobID, TaskGroup }: Allocation): boolean {
  const key = jobKey(Namespace, JobID);
  if (view.byIndex("deployments", "byJob", key).some(deploymentActive)) return false;
  return !view
    .byIndex("allocations", "byJob", key)
    .some((other) => other.TaskGroup === TaskGroup && isKnownToServe(view, other, Infinity));
}
