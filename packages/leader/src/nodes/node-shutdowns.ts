import {
  availability,
  hasServedAtLastReport,
  isKnownToServe,
  mayServeUntilReplaced,
  survivesDisconnect,
} from "@steppe/scheduler";
import { type Change, jobKey, jobKeyOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  awaitedGroups,
  dependenciesOf,
  DependencyCondition,
  deploymentActive,
  EvalTrigger,
  findGroup,
  isShuttingDown,
  isUnreachableNode,
  isUnresponsiveNode,
  JobType,
  type LastCopy,
  terminalStatus,
} from "@steppe/structs";

import { moveAllocations, NO_MOVE } from "../allocations/move-allocations.js";
import { moveToOtherNodes } from "../allocations/move-to-other-nodes.js";
import { hasDueEvaluation } from "../evaluations/due-evaluation.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { keepsFailing } from "./drainer.js";

/**
 * Moves the last copies of a service away from a machine that shuts down. Its node agent learns from the responses to
 * its heartbeats which of them to keep until their replacements serve. A key is the ID of a node.
 */
export class NodeShutdowns implements Reconciler {
  readonly name = "node-shutdowns";
  readonly pace: Pace = {};
  /** The nodes whose last copies have been marked for a move, as far as they have somewhere to go. */
  readonly #planned = new Set<string>();

  constructor(private readonly context: LeaderContext) {}

  start(queue: LoopQueue): void {
    for (const node of this.context.state.scan("nodes")) if (isShuttingDown(node)) queue.enqueue(node.ID);
  }

  stop(): void {
    this.#planned.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table !== "nodes") continue;
      if (isShuttingDown(change.after)) queue.enqueue(change.key);
      else this.#planned.delete(change.key);
    }
  }

  lastCopiesOn(nodeID: string): LastCopy[] {
    const { state } = this.context;
    const copies = new GroupCopies(state);
    const toMove = new Set(this.#planned.has(nodeID) ? [] : copiesToMove(copies, nodeID).map(({ ID }) => ID));
    const last = state
      .byIndex("allocations", "byNode", nodeID)
      .filter((alloc) => alloc.Job.Type === JobType.service && !terminalStatus(alloc) && hasServedAtLastReport(alloc))
      .filter((alloc) => !copies.isServed(jobKeyOf(alloc), alloc.TaskGroup));
    const replaced = last.filter((alloc) => toMove.has(alloc.ID) || isBeingReplaced(copies, alloc));
    const awaiting = new Set(withDependencies(copies, replaced));
    return last.map((alloc) => ({ ID: alloc.ID, AwaitsReplacement: awaiting.has(alloc) }));
  }

  async reconcile([nodeID = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state } = this.context;
    const node = state.get("nodes", nodeID);
    if (!node || !isShuttingDown(node)) return;
    if (!isUnreachableNode(node)) {
      await moveToOtherNodes(
        this.context,
        (view) => copiesToMove(new GroupCopies(view), nodeID),
        run.signal,
        START_FIRST,
      );
      if (!run.signal.aborted && isShuttingDown(state.get("nodes", nodeID))) this.#planned.add(nodeID);
      return;
    }
    if (node.DrainStrategy) return;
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

/** The copies of each group, for one decision. Each heartbeat of the node needs one, so a job is read only once. */
class GroupCopies {
  readonly #byJob = new Map<string, Map<string, Allocation[]>>();
  readonly #served = new Map<readonly Allocation[], boolean>();

  constructor(readonly view: ReadView) {}

  of(key: string, group: string): readonly Allocation[] {
    const groups =
      this.#byJob.get(key) ?? Map.groupBy(this.view.byIndex("allocations", "byJob", key), ({ TaskGroup }) => TaskGroup);
    this.#byJob.set(key, groups);
    return groups.get(group) ?? [];
  }

  isServed(key: string, group: string): boolean {
    const copies = this.of(key, group);
    const isServed = this.#served.get(copies) ?? copies.some((alloc) => isKnownToServe(this.view, alloc, Infinity));
    this.#served.set(copies, isServed);
    return isServed;
  }
}

function copiesToMove(copies: GroupCopies, nodeID: string): Allocation[] {
  const { view } = copies;
  // A drain and a deployment start copies of their own.
  if (view.get("nodes", nodeID)?.DrainStrategy) return [];
  const last = view
    .byIndex("allocations", "byNode", nodeID)
    .filter((alloc) => mayMove(alloc) && !copies.isServed(jobKeyOf(alloc), alloc.TaskGroup))
    .filter((alloc) => !view.byIndex("deployments", "byJob", jobKeyOf(alloc)).some(deploymentActive));
  return withDependencies(copies, last);
}

/** Whether a copy of the same group is being placed or started on a machine that stays, and may yet serve. */
function isBeingReplaced(copies: GroupCopies, alloc: Allocation): boolean {
  const { view } = copies;
  if (!mayServeUntilReplaced(alloc)) return false;
  if (alloc.DesiredTransition?.StartFirst && hasDueEvaluation(view, jobKeyOf(alloc))) return true;
  return copies.of(jobKeyOf(alloc), alloc.TaskGroup).some((other) => {
    const node = view.get("nodes", other.NodeID);
    if (!node || isUnresponsiveNode(node) || terminalStatus(other) || keepsFailing(other)) return false;
    const hasTurnedUnhealthy =
      other.ClientStatus === AllocClientStatus.running &&
      other.DeploymentStatus?.Healthy === true &&
      availability(other) === "down";
    return !hasTurnedUnhealthy;
  });
}

/** Leaves out each copy that needs a group which neither serves nor moves. Its replacement would only crash. */
function withDependencies(copies: GroupCopies, allocs: Allocation[]): Allocation[] {
  const isAvailable = (key: string, group: string): boolean =>
    allocs.some((alloc) => alloc.TaskGroup === group && jobKeyOf(alloc) === key) || copies.isServed(key, group);
  const kept = allocs.filter((alloc) =>
    dependenciesOf(alloc.Job, alloc.TaskGroup).every(({ Namespace, Job: id, Group, Condition }) => {
      const key = jobKey(Namespace, id);
      const job = copies.view.get("jobs", key);
      if (Condition === DependencyCondition.complete || !job || job.Type.endsWith("batch")) return true;
      return awaitedGroups({ Group }, job).every(({ Name }) => isAvailable(key, Name));
    }),
  );
  return kept.length === allocs.length ? kept : withDependencies(copies, kept);
}

/** Only `start_first` allows two copies at once. Callers of a fixed port expect it on this machine. */
function mayMove(alloc: Allocation): boolean {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (!group?.Migrate?.StartFirst || group.Networks?.some(({ ReservedPorts }) => ReservedPorts?.length)) return false;
  if (terminalStatus(alloc) || alloc.DesiredTransition?.Migrate) return false;
  return mayServeUntilReplaced(alloc) && !survivesDisconnect(alloc);
}
