import { MonotonicDeadline } from "@steppe/shared";
import { parseTimestampMs, succeeds } from "@steppe/scheduler";
import { type Change, jobKey } from "@steppe/state";
import {
  type Allocation,
  allowsRescheduling,
  type DesiredTransition,
  EvalTrigger,
  findGroup,
  JobType,
  nameIndex,
  type Node,
  runsNodePlugin,
  terminalStatus,
} from "@steppe/structs";
import type { LeaderContext } from "./leader-context.js";
import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "./leader-loop.js";
import type { PlanApplier } from "./plan-applier.js";
import { moveAllocations, withoutDelay } from "./rules/move-allocations.js";

const CHECK_MS = 1000;
const COALESCE_MS = 50;
/** How long CSI plugins stay after the deadline, for volumes that are not detached yet. */
const RELEASE_GRACE_MS = 120_000;

/**
 * Empties draining nodes. Service allocations migrate a few at a time, as the group's `migrate` block allows; batch
 * allocations are left to finish; system allocations stop next, and CSI node plugins last. At the deadline, the
 * remaining services migrate and batch work stops. The drain is complete when the node is empty.
 *
 * The moves of a rebalance share that pace. With `start_first`, an allocation stops when its replacement is healthy.
 *
 * Its only key is `TICK`: a job can span several draining nodes, and two runs must never decide on it at once.
 */
export class Drainer implements Reconciler {
  readonly name = "drainer";
  readonly pace: Pace = { coalesceMs: COALESCE_MS, intervalMs: CHECK_MS };
  readonly #context: LeaderContext;
  readonly #applier: Pick<PlanApplier, "isPlacingOn">;
  /** The deadline of each draining node. */
  readonly #draining = new Map<string, MonotonicDeadline>();
  /** The allocations that a rebalance moves, or that wait for their replacements. */
  readonly #marked = new Set<string>();
  /** Since when each overdue node has only waited for its CSI volumes to be detached. */
  readonly #releasingSinceMs = new Map<string, number>();

  constructor(context: LeaderContext, applier: Pick<PlanApplier, "isPlacingOn">) {
    this.#context = context;
    this.#applier = applier;
  }

  get size(): number {
    return this.#draining.size;
  }

  start(queue: LoopQueue): void {
    for (const node of this.#context.state.scan("nodes")) this.#track(node.ID, node.DrainStrategy);
    for (const alloc of this.#context.state.scan("allocations")) if (isMarked(alloc)) this.#marked.add(alloc.ID);
    if (this.#draining.size > 0) queue.enqueue(TICK);
  }

  stop(): void {
    this.#draining.clear();
    this.#marked.clear();
    this.#releasingSinceMs.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "nodes") {
        const { key, after } = change;
        this.#track(key, after?.DrainStrategy);
        if (after?.DrainStrategy) queue.enqueue(TICK);
      } else if (change.table === "allocations") {
        if (change.after && isMarked(change.after)) this.#marked.add(change.key);
        else this.#marked.delete(change.key);
        if (this.#draining.size + this.#marked.size > 0) queue.enqueue(TICK);
      }
    }
  }

  #track(nodeID: string, strategy: Node["DrainStrategy"] | undefined): void {
    if (!strategy) this.#releasingSinceMs.delete(nodeID);
    if (!strategy) return void this.#draining.delete(nodeID);
    const dueAtMs = deadlineMs(strategy);
    if (this.#draining.get(nodeID)?.dueAtMs === dueAtMs) return;
    this.#draining.set(nodeID, new MonotonicDeadline(this.#context.clock, dueAtMs, strategy.Deadline / 1e6));
  }

  async reconcile(_keys: readonly string[], { signal }: LoopRun): Promise<void> {
    const moves = new Map<string, Allocation>();
    for (const nodeID of this.#draining.keys()) {
      const node = this.#context.state.get("nodes", nodeID);
      if (node?.DrainStrategy) await this.#drain(node, moves);
      if (signal.aborted) return;
    }
    this.#advanceMarked(moves);
    const allocs = [...moves.values()];
    const trigger = allocs.some(({ NodeID }) => this.#draining.has(NodeID))
      ? EvalTrigger.nodeDrain
      : EvalTrigger.allocStop;
    if (allocs.length > 0) await moveAllocations(this.#context, allocs, trigger, (alloc) => this.#detailsOf(alloc));
  }

  /** Starts the next moves of a rebalance, and releases the allocations that need not wait any longer. */
  #advanceMarked(moves: Map<string, Allocation>): void {
    const { state } = this.#context;
    const marked = [...this.#marked].flatMap((id) => state.get("allocations", id) ?? []);
    /** Groups whose next move has to wait, so that their allocations are not counted again for each mark. */
    const full = new Set<string>();
    for (const alloc of marked) {
      const key = jobKey(alloc.Namespace, alloc.JobID);
      const { Migrate, StartFirst } = alloc.DesiredTransition ?? {};
      if (Migrate) {
        const isReady = (other: Allocation) =>
          succeeds(other, alloc) && !terminalStatus(other) && countsAsHealthy(other);
        const isReplaced = StartFirst === true && state.byIndex("allocations", "byJob", key).some(isReady);
        if (isReplaced || this.#isOverdue(alloc)) moves.set(alloc.ID, alloc);
      } else if (!full.has(`${key}\0${alloc.TaskGroup}`)) {
        this.#chooseWithinMaxParallel([alloc], moves);
        if (!moves.has(alloc.ID)) full.add(`${key}\0${alloc.TaskGroup}`);
      }
    }
  }

  #isOverdue({ NodeID }: Allocation): boolean {
    return this.#draining.get(NodeID)?.hasPassed === true;
  }

  #detailsOf(alloc: Allocation): Partial<DesiredTransition> {
    if (staysStopped(alloc)) return { MigrateDisablePlacement: true };
    if (alloc.DesiredTransition?.Migrate || this.#isOverdue(alloc)) return withoutDelay(alloc);
    const startsFirst = findGroup(alloc.Job, alloc.TaskGroup)?.Migrate?.StartFirst === true;
    return startsFirst && alloc.ClientStatus === "running" ? { StartFirst: true } : {};
  }

  async #drain(node: Node, moves: Map<string, Allocation>): Promise<void> {
    const strategy = node.DrainStrategy;
    if (!strategy) return;
    const { state, clock, propose } = this.#context;
    const left = state.byIndex("allocations", "byNode", node.ID).filter((alloc) => !terminalStatus(alloc));
    const leaving = strategy.IgnoreSystemJobs ? left.filter((alloc) => !isSystem(alloc)) : left;
    if (leaving.length === 0) {
      // A plan that was accepted before the drain began could still place an allocation on this node.
      if (this.#applier.isPlacingOn(node.ID)) return;
      await propose("nodeDrain", {
        nodeID: node.ID,
        drainStrategy: null,
        markEligible: false,
        nowMs: clock.nowMs(),
        complete: true,
        decidedAt: state.index,
      });
      return;
    }
    const remaining = this.#withoutNeededPlugins(node, leaving);
    if (this.#draining.get(node.ID)?.hasPassed) {
      for (const alloc of remaining) this.#choose(alloc, moves);
      return;
    }
    const others = remaining.filter((alloc) => !isSystem(alloc));
    this.#chooseWithinMaxParallel(others, moves);
    if (others.length === 0) for (const alloc of remaining) this.#choose(alloc, moves);
  }

  /** CSI node plugins leave last, when the volumes of the allocations that have left are detached. */
  #withoutNeededPlugins({ ID }: Node, leaving: readonly Allocation[]): readonly Allocation[] {
    const { state, clock } = this.#context;
    const others = leaving.filter((alloc) => !runsNodePlugin(findGroup(alloc.Job, alloc.TaskGroup)));
    if (others.length > 0) return others;
    const isReleasing = state.byIndex("csiClaims", "byNode", ID).some(({ AllocID }) => {
      const alloc = state.get("allocations", AllocID);
      return !alloc || terminalStatus(alloc);
    });
    if (!isReleasing) return leaving;
    if (!this.#draining.get(ID)?.hasPassed) return [];
    const sinceMs = this.#releasingSinceMs.get(ID) ?? clock.monotonicMs();
    this.#releasingSinceMs.set(ID, sinceMs);
    return clock.monotonicMs() - sinceMs < RELEASE_GRACE_MS ? [] : leaving;
  }

  /** Chooses service allocations up to each group's `max_parallel`. Batch allocations are left to finish. */
  #chooseWithinMaxParallel(allocs: readonly Allocation[], moves: Map<string, Allocation>): void {
    // The highest index goes first, as in scaling down, and a canary after its sibling. The order of IDs is random.
    for (const alloc of allocs.toSorted((a, b) => nameIndex(b) - nameIndex(a) || a.CreateIndex - b.CreateIndex)) {
      if (alloc.Job.Type !== JobType.service || alloc.DesiredTransition?.Migrate) continue;
      const group = findGroup(alloc.Job, alloc.TaskGroup);
      const maxParallel = group?.Migrate?.MaxParallel ?? 1;
      // A task in restart back-off serves no traffic, and would hold up the drain until the deadline.
      if (waitsForRestart(alloc) || this.#unavailableCount(alloc, group?.Count ?? 0, moves) < maxParallel)
        this.#choose(alloc, moves);
    }
  }

  /** How many of the group's allocations are unavailable: migrating, or not yet healthy. */
  #unavailableCount(sibling: Allocation, count: number, moves: ReadonlyMap<string, Allocation>): number {
    const { state } = this.#context;
    let staying = 0;
    for (const alloc of state.byIndex("allocations", "byJob", jobKey(sibling.Namespace, sibling.JobID))) {
      if (
        alloc.TaskGroup !== sibling.TaskGroup ||
        terminalStatus(alloc) ||
        alloc.DesiredTransition?.Migrate ||
        moves.has(alloc.ID)
      )
        continue;
      if (countsAsHealthy(alloc)) staying++;
    }
    return count - staying;
  }

  #choose(alloc: Allocation, moves: Map<string, Allocation>): void {
    if (!alloc.DesiredTransition?.Migrate) moves.set(alloc.ID, alloc);
  }
}

const isMarked = (alloc: Allocation): boolean =>
  Boolean(alloc.DesiredTransition?.StartFirst || alloc.DesiredTransition?.MoveTo) && !terminalStatus(alloc);

/** Batch work moves only if it has not started yet, and its job allows rescheduling. */
function staysStopped(alloc: Allocation): boolean {
  if (alloc.Job.Type !== JobType.batch) return false;
  const hasStarted = alloc.ClientStatus !== "pending" || waitsForRestart(alloc);
  return hasStarted || !allowsRescheduling(findGroup(alloc.Job, alloc.TaskGroup)?.ReschedulePolicy);
}

const waitsForRestart = ({ ClientStatus, TaskStates }: Allocation): boolean =>
  ClientStatus === "pending" && Object.values(TaskStates ?? {}).some(({ Restarts }) => Restarts > 0);

/** If the client does not track the allocation's health, running counts as healthy. */
function countsAsHealthy(alloc: Allocation): boolean {
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  const tracksHealth = alloc.Job.Type === JobType.service && group?.Migrate && group.Migrate.HealthCheck !== "manual";
  return tracksHealth ? alloc.DeploymentStatus?.Healthy === true : alloc.ClientStatus === "running";
}

function isSystem(alloc: Allocation): boolean {
  return alloc.Job.Type === JobType.system || alloc.Job.Type === JobType.sysbatch;
}

/** A negative deadline forces the drain at once; 0 means no deadline. */
function deadlineMs(strategy: NonNullable<Node["DrainStrategy"]>): number {
  if (strategy.Deadline === 0) return Infinity;
  return strategy.Deadline < 0 ? 0 : (parseTimestampMs(strategy.ForceDeadline) ?? Infinity);
}
