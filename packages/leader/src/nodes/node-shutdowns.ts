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

function lastCopiesOn(view: ReadView, nodeID: string): Allocation[] {
  const movable = view.byIndex("allocations", "byNode", nodeID).filter(mayMove);
  return [...Map.groupBy(movable, ({ Namespace, JobID }) => jobKey(Namespace, JobID))].flatMap(([key, allocs]) => {
    // A deployment starts copies of its own.
    if (view.byIndex("deployments", "byJob", key).some(deploymentActive)) return [];
    const serving = view.byIndex("allocations", "byJob", key).filter((one) => isKnownToServe(view, one, Infinity));
    const served = new Set(serving.map(({ TaskGroup }) => TaskGroup));
    return withDependencies(
      allocs.filter(({ TaskGroup }) => !served.has(TaskGroup)),
      served,
    );
  });
}

/** Leaves out each copy that needs a group which neither serves nor moves. Its replacement would only crash. */
function withDependencies(allocs: Allocation[], served: ReadonlySet<string>): Allocation[] {
  const available = served.union(new Set(allocs.map(({ TaskGroup }) => TaskGroup)));
  const kept = allocs.filter(({ Job, TaskGroup }) =>
    (findGroup(Job, TaskGroup)?.DependsOn ?? []).every(({ Group }) => !Group || available.has(Group)),
  );
  return kept.length === allocs.length ? kept : withDependencies(kept, served);
}

/** Only `start_first` allows two copies at once. Callers of a fixed port expect it on this machine. */
function mayMove(alloc: Allocation): boolean {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (!group?.Migrate?.StartFirst || group.Networks?.some(({ ReservedPorts }) => ReservedPorts?.length)) return false;
  if (terminalStatus(alloc) || alloc.DesiredTransition?.Migrate) return false;
  return mayServeUntilReplaced(alloc) && !survivesDisconnect(alloc);
}
