import { requiredLogVersion } from "@steppe/peers";
import { MonotonicDeadline, NS_PER_MS, parseTimestampMs } from "@steppe/shared";
import {
  allowsRescheduling,
  availability,
  copiesOf,
  DisruptionBudget,
  isKnownToServe,
  succeeds,
  withoutSilentCopies,
} from "@steppe/scheduler";
import { approvedCount, type Change, jobKeyOf, presentNamesIn } from "@steppe/state";
import {
  type Allocation,
  type DesiredTransition,
  EvalTrigger,
  findGroup,
  isIngressAllocation,
  JobType,
  MOVE_FAILURE_LOG_VERSION,
  nameIndex,
  type Node,
  nodeReady,
  restartsOf,
  terminalStatus,
} from "@steppe/structs";
import { moveAllocations, NO_MOVE, withoutDelay } from "../allocations/move-allocations.js";
import type { TargetImages } from "../allocations/target-images.js";
import { PluginDrainOrder } from "../csi/drain-order.js";
import type { DisruptionTurns } from "../evaluations/disruption-turns.js";
import { hasDueEvaluation } from "../evaluations/due-evaluation.js";
import type { PlanApplier } from "../evaluations/plan-applier.js";
import { scanAllocations } from "../loops/allocation-scan.js";
import type { LeaderContext } from "../loops/leader-context.js";
import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import type { DrainTargets } from "./drain-targets.js";

const CHECK_MS = 1000;
const COALESCE_MS = 50;
const FAILING_RESTARTS = 3;

/** What one run decides, in a single step of the event loop. */
interface Round {
  /** The marks to write. */
  readonly marks: Map<Allocation, Partial<DesiredTransition>>;
  /** By job key and group. */
  readonly budgets: Map<string, DisruptionBudget>;
  /** By job key. */
  readonly copies: Map<string, Allocation[]>;
  /** The IDs of the last serving copies whose turn has come. */
  readonly lastCopies: Set<string>;
}

/**
 * Empties draining nodes. Service allocations migrate a few at a time, as the group's `migrate` block allows; batch
 * allocations are left to finish; system allocations stop next, and CSI plugins in use last. At the deadline, the
 * remaining services migrate and batch work stops. The drain is complete when the node is empty.
 *
 * A group's last serving copy waits until a node that has room also has its images. The other copies do not: if their
 * replacements cannot start, `max_parallel` halts the drain, or else one of them becomes the last.
 *
 * The moves of a rebalance share that pace, and each waits until its target has the images. With `start_first`, an
 * allocation stops when its replacement is healthy.
 * A move that has lost its reason or its target is dropped, unless it has a replacement that may yet serve.
 *
 * Its only key is `TICK`: a job can span several draining nodes, and two runs must never decide on it at once.
 */
export class Drainer implements Reconciler {
  readonly name = "drainer";
  readonly pace: Pace = { coalesceMs: COALESCE_MS, intervalMs: CHECK_MS };
  readonly #context: LeaderContext;
  readonly #applier: Pick<PlanApplier, "isPlacingOn">;
  readonly #turns: DisruptionTurns;
  readonly #images: TargetImages;
  readonly #targets: DrainTargets;
  /** The deadline of each draining node. */
  readonly #draining = new Map<string, MonotonicDeadline>();
  /** The allocations that a rebalance moves, or that wait for their replacements or images. */
  readonly #marked = new Set<string>();
  readonly #pluginOrders = new Map<string, PluginDrainOrder>();

  constructor(
    context: LeaderContext,
    applier: Pick<PlanApplier, "isPlacingOn">,
    turns: DisruptionTurns,
    images: TargetImages,
    targets: DrainTargets,
  ) {
    this.#targets = targets;
    this.#images = images;
    this.#turns = turns;
    this.#context = context;
    this.#applier = applier;
  }

  get size(): number {
    return this.#draining.size;
  }

  start(queue: LoopQueue): void {
    for (const node of this.#context.state.scan("nodes")) this.#track(node.ID, node.DrainStrategy);
    scanAllocations(this.#context, queue, isMarked, ({ ID }) => this.#marked.add(ID));
    if (this.#draining.size > 0) queue.enqueue(TICK);
  }

  stop(): void {
    this.#draining.clear();
    this.#marked.clear();
    this.#pluginOrders.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "nodes") {
        const { key, after } = change;
        this.#track(key, after?.DrainStrategy);
        if (after?.DrainStrategy || this.#marked.size > 0) queue.enqueue(TICK);
      } else if (change.table === "allocations") {
        if (change.after && isMarked(change.after)) this.#marked.add(change.key);
        else this.#marked.delete(change.key);
        if (this.#draining.size + this.#marked.size > 0) queue.enqueue(TICK);
      }
    }
  }

  #track(nodeID: string, strategy: Node["DrainStrategy"] | undefined): void {
    if (!strategy) {
      this.#pluginOrders.delete(nodeID);
      this.#draining.delete(nodeID);
      return;
    }
    const dueAtMs = deadlineMs(strategy);
    if (this.#draining.get(nodeID)?.dueAtMs === dueAtMs) return;
    this.#draining.set(nodeID, new MonotonicDeadline(this.#context.clock, dueAtMs, strategy.Deadline / NS_PER_MS));
  }

  async reconcile(_keys: readonly string[], run: LoopRun): Promise<void> {
    const { state } = this.#context;
    const round: Round = { marks: new Map(), budgets: new Map(), copies: new Map(), lastCopies: new Set() };
    const empty: string[] = [];
    for (const nodeID of this.#draining.keys()) {
      const node = state.get("nodes", nodeID);
      if (node && this.#drain(node, round) === "empty") empty.push(nodeID);
    }
    for (const alloc of [...this.#marked].flatMap((id) => state.get("allocations", id) ?? []))
      if (!round.marks.has(alloc)) this.#advanceMarked(alloc, round);
    this.#targets.keepOnly(round.lastCopies);
    // Another loop is disrupting these jobs. Its entry starts the next run.
    const allocs = [...round.marks.keys()].filter((alloc) => !this.#turns.isTaken(jobKeyOf(alloc)));
    const completions = empty.map((nodeID) => this.#complete(nodeID));
    if (allocs.length > 0 && !run.signal.aborted) {
      const isDrain = allocs.some(({ NodeID }) => this.#draining.has(NodeID));
      const trigger = isDrain ? EvalTrigger.nodeDrain : EvalTrigger.allocStop;
      const marked = moveAllocations(this.#context, allocs, trigger, (alloc) => round.marks.get(alloc) ?? {});
      completions.push(this.#turns.hold(allocs.map(jobKeyOf), marked));
    }
    await Promise.all(completions);
  }

  /** Starts the next move of a rebalance, releases an allocation that need not wait any longer, or drops its move. */
  #advanceMarked(alloc: Allocation, round: Round): void {
    const { Migrate, StartFirst, MoveTo, DrainWait } = alloc.DesiredTransition ?? {};
    if (DrainWait && !round.lastCopies.has(alloc.ID)) return void round.marks.set(alloc, waitMark(""));
    if (!Migrate) return MoveTo ? this.#advancePlanned(alloc, round) : undefined;
    const copies = this.#copiesOf(alloc, round);
    const leaving = copies.find(({ ID }) => ID === alloc.ID) ?? alloc;
    const successors = copies.filter((other) => succeeds(other, leaving) && !terminalStatus(other));
    const isReplaced = StartFirst === true && successors.some((other) => this.#keepsServing(other));
    if (isReplaced || this.#isOverdue(alloc)) round.marks.set(alloc, withoutDelay(alloc));
    else if (successors.length === 0 ? this.#leadsNowhere(alloc) : this.#isBetterHere(alloc, successors))
      round.marks.set(alloc, NO_MOVE);
  }

  #advancePlanned(alloc: Allocation, round: Round): void {
    const { state } = this.#context;
    const target = state.get("nodes", alloc.DesiredTransition?.MoveTo ?? "");
    if (!target || !nodeReady(target)) return void round.marks.set(alloc, NO_MOVE);
    const readiness = this.#images.readinessOf(alloc, target);
    if (readiness === "pulling") return;
    if (readiness !== "ready") round.marks.set(alloc, this.#giveUp(alloc, readiness.failure));
    // Unlike a drain, a rebalance has no reason to hurry with a copy that is down.
    else if (!this.#budgetOf(alloc, round).isDown(alloc)) this.#chooseWithinMaxParallel([alloc], round);
  }

  #giveUp({ ID, DesiredTransition: marks }: Allocation, MoveFailure: string): Partial<DesiredTransition> {
    const { state, logger } = this.#context;
    logger.warn("a rebalance leaves an allocation where it is", {
      alloc: ID,
      node: marks?.MoveTo,
      reason: MoveFailure,
    });
    return requiredLogVersion(state) >= MOVE_FAILURE_LOG_VERSION ? { ...NO_MOVE, MoveFailure } : NO_MOVE;
  }

  /** A move that no drain needs gives way to a copy that serves. The scheduler then stops the replacement. */
  #isBetterHere(alloc: Allocation, successors: readonly Allocation[]): boolean {
    const { StartFirst, MoveTo } = alloc.DesiredTransition ?? {};
    if (!StartFirst || !MoveTo || this.#draining.has(alloc.NodeID)) return false;
    return isKnownToServe(this.#context.state, alloc, Infinity) && successors.every(keepsFailing);
  }

  /** A replacement that is itself about to be stopped makes up for nothing. */
  #keepsServing(alloc: Allocation): boolean {
    const { Migrate, StartFirst } = alloc.DesiredTransition ?? {};
    const isLeaving = this.#isOverdue(alloc) || (Migrate === true && !StartFirst);
    return !isLeaving && isKnownToServe(this.#context.state, alloc);
  }

  /** For a move without a replacement: whether the scheduler has had its turn, and no drain needs the move. */
  #leadsNowhere(alloc: Allocation): boolean {
    if (!alloc.DesiredTransition?.MoveTo && this.#draining.has(alloc.NodeID)) return false;
    return !hasDueEvaluation(this.#context.state, jobKeyOf(alloc));
  }

  #isOverdue({ NodeID }: Allocation): boolean {
    return this.#draining.get(NodeID)?.hasPassed === true;
  }

  /** What a new mark has besides `Migrate`. */
  #detailsOf(alloc: Allocation): Partial<DesiredTransition> {
    if (staysStopped(alloc)) return { MigrateDisablePlacement: true };
    if (this.#isOverdue(alloc)) return withoutDelay(alloc);
    const startsFirst = findGroup(alloc.Job, alloc.TaskGroup)?.Migrate?.StartFirst === true;
    const { MoveTo } = alloc.DesiredTransition ?? {};
    return {
      ...(startsFirst && alloc.ClientStatus === "running" && { StartFirst: true }),
      // A drain takes any node. A rebalance repeats its target, which a cancellation may be removing just now.
      ...(MoveTo && { MoveTo: this.#draining.has(alloc.NodeID) ? "" : MoveTo }),
    };
  }

  #drain(node: Node, round: Round): "empty" | "busy" {
    const isOverdue = this.#draining.get(node.ID)?.hasPassed === true;
    // The ingress stays, because DNS still sends callers to this node.
    const left = this.#context.state
      .byIndex("allocations", "byNode", node.ID)
      .filter((one) => !terminalStatus(one) && !isIngressAllocation(one) && !(isOverdue && leavesAtReturn(one)));
    const leaving = node.DrainStrategy?.IgnoreSystemJobs ? left.filter((alloc) => !isSystem(alloc)) : left;
    // A plan that was accepted before the drain began could still place an allocation on this node.
    if (leaving.length === 0) return this.#applier.isPlacingOn(node.ID) ? "busy" : "empty";
    const order = this.#pluginOrders.get(node.ID) ?? new PluginDrainOrder(this.#context, node.ID);
    this.#pluginOrders.set(node.ID, order);
    const remaining = order.withoutNeededPlugins(leaving, isOverdue);
    const others = remaining.filter((alloc) => !isSystem(alloc));
    if (isOverdue || others.length === 0) for (const alloc of remaining) this.#choose(alloc, round);
    else this.#chooseWithinMaxParallel(others, round);
    return "busy";
  }

  #complete(nodeID: string): Promise<unknown> {
    const { state, clock, propose } = this.#context;
    const end = { drainStrategy: null, markEligible: false, complete: true };
    return propose("nodeDrain", { nodeID, ...end, nowMs: clock.nowMs(), decidedAt: state.index });
  }

  /** Chooses service allocations up to each group's `max_parallel`. Batch allocations are left to finish. */
  #chooseWithinMaxParallel(allocs: readonly Allocation[], round: Round): void {
    // The highest index goes first, as in scaling down, and a canary after its sibling. The order of IDs is random.
    for (const alloc of allocs.toSorted((a, b) => nameIndex(b) - nameIndex(a) || a.CreateIndex - b.CreateIndex)) {
      if (alloc.Job.Type !== JobType.service || alloc.DesiredTransition?.Migrate) continue;
      const maxParallel = findGroup(alloc.Job, alloc.TaskGroup)?.Migrate?.MaxParallel ?? 1;
      const budget = this.#budgetOf(alloc, round);
      if (!budget.take(alloc, maxParallel)) continue;
      if (budget.isLastToServe(alloc) && this.#stopsFirstInDrain(alloc)) this.#chooseLastCopy(alloc, round);
      else this.#choose(alloc, round);
    }
  }

  /** Whether a drain's mark would stop a running copy before its replacement serves. */
  #stopsFirstInDrain(alloc: Allocation): boolean {
    if (!this.#draining.has(alloc.NodeID) || alloc.ClientStatus !== "running") return false;
    return !this.#detailsOf(alloc).StartFirst && withoutSilentCopies(this.#context.state, [alloc]).length > 0;
  }

  /** With `MoveTo`, the scheduler stops the copy only when it places the replacement on that node. */
  #chooseLastCopy(alloc: Allocation, round: Round): void {
    round.lastCopies.add(alloc.ID);
    const departure = this.#targets.departureOf(alloc);
    const shown = alloc.DesiredTransition?.DrainWait ?? "";
    if ("nodeID" in departure) {
      const target = departure.nodeID === "" ? {} : { MoveTo: departure.nodeID };
      round.marks.set(alloc, { ...this.#detailsOf(alloc), ...target, ...(shown && { DrainWait: "" }) });
    } else if (departure.waitsFor !== shown && requiredLogVersion(this.#context.state) >= MOVE_FAILURE_LOG_VERSION) {
      round.marks.set(alloc, waitMark(departure.waitsFor));
    }
  }

  #copiesOf(alloc: Allocation, round: Round): readonly Allocation[] {
    const { state } = this.#context;
    const copies =
      round.copies.get(jobKeyOf(alloc)) ?? copiesOf(state, state.get("jobs", jobKeyOf(alloc)) ?? alloc.Job);
    round.copies.set(jobKeyOf(alloc), copies);
    return copies;
  }

  /** The copies on nodes whose deadline has passed are about to go, whatever the budget says. */
  #budgetOf(alloc: Allocation, round: Round): DisruptionBudget {
    const { state } = this.#context;
    const job = state.get("jobs", jobKeyOf(alloc)) ?? alloc.Job;
    const group = presentNamesIn(state, job)(alloc);
    const key = `${jobKeyOf(alloc)}\0${group}`;
    let budget = round.budgets.get(key);
    if (!budget) {
      const allocs = withoutSilentCopies(state, this.#copiesOf(alloc, round));
      budget = new DisruptionBudget(job, group, allocs, { approvedCount: approvedCount(state, job, group) });
      for (const one of allocs) if (this.#isOverdue(one)) budget.take(one, Infinity);
      round.budgets.set(key, budget);
    }
    return budget;
  }

  #choose(alloc: Allocation, { marks }: Round): void {
    if (!alloc.DesiredTransition?.Migrate) marks.set(alloc, this.#detailsOf(alloc));
  }
}

export const keepsFailing = (alloc: Allocation): boolean =>
  availability(alloc) === "down" &&
  (restartsOf(alloc) >= FAILING_RESTARTS || alloc.DeploymentStatus?.Healthy === false);

function isMarked(alloc: Allocation): boolean {
  const { StartFirst, MoveTo, DrainWait } = alloc.DesiredTransition ?? {};
  return Boolean(StartFirst || MoveTo || DrainWait) && !terminalStatus(alloc);
}

/** Null leaves `Migrate` as it is, which an `alloc stop` may be setting just now. */
const waitMark = (DrainWait: string): Partial<DesiredTransition> => ({ Migrate: null, DrainWait });

/** A disconnected node cannot stop an allocation, but the mark outlasts the drain. */
const leavesAtReturn = ({ ClientStatus, DesiredTransition }: Allocation): boolean =>
  ClientStatus === "unknown" && DesiredTransition?.Migrate === true;

/** Batch work moves only if it has not started yet, and its job allows rescheduling. */
function staysStopped(alloc: Allocation): boolean {
  if (alloc.Job.Type !== JobType.batch) return false;
  const hasStarted = alloc.ClientStatus !== "pending" || waitsForRestart(alloc);
  return hasStarted || !allowsRescheduling(findGroup(alloc.Job, alloc.TaskGroup)?.ReschedulePolicy);
}

const waitsForRestart = ({ ClientStatus, TaskStates }: Allocation): boolean =>
  ClientStatus === "pending" && Object.values(TaskStates ?? {}).some(({ Restarts }) => Restarts > 0);

function isSystem(alloc: Allocation): boolean {
  return alloc.Job.Type === JobType.system || alloc.Job.Type === JobType.sysbatch;
}

/** A negative deadline forces the drain at once; 0 means no deadline. */
function deadlineMs(strategy: NonNullable<Node["DrainStrategy"]>): number {
  if (strategy.Deadline === 0) return Infinity;
  return strategy.Deadline < 0 ? 0 : (parseTimestampMs(strategy.ForceDeadline) ?? Infinity);
}
