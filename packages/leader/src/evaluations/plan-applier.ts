import {
  copiesOf,
  overlapping,
  type PlanFit,
  planFits,
  QuotaBudget,
  quotaOf,
  type SchedulerResult,
  type UsageCache,
} from "@steppe/scheduler";
import { inBackground, Mutex, SteppeError, timestampNs, yieldToEventLoop } from "@steppe/shared";
import { jobKey, type PlanPayload } from "@steppe/state";
import {
  addAmounts,
  type Allocation,
  allocationAmounts,
  type AllocationChange,
  type Evaluation,
  type Job,
  noAmounts,
  type Plan,
  type QuotaAmounts,
  serverTerminal,
} from "@steppe/structs";
import { csiConflicts } from "../csi/plan-conflicts.js";
import type { LeaderContext } from "../loops/leader-context.js";
import { InFlightPlans, type QuotaShare } from "./in-flight-plans.js";
import { NodeReturns } from "./node-returns.js";

/**
 * How many allocations one command carries. Encoding and applying one blocks the event loop of every server, for a few
 * milliseconds at this size; a bigger plan is committed in parts, and its evaluation with the last of them.
 */
const ALLOCATIONS_PER_COMMAND = 64;
/** Also limits tasks, because a command spells out the resources of each task. */
const TASKS_PER_COMMAND = 640;
const EVALUATIONS_PER_COMMAND = 256;
/** Enough concurrent commands to keep the log busy, but too few to block the event loop when applied together. */
const MAX_IN_FLIGHT = 2;
const NODES_PER_SLICE = 64;

export type PlanOutcome = "applied" | "partial" | "failed";

interface Admission {
  /** No node was rejected. */
  readonly complete: boolean;
  readonly committed: Promise<boolean>;
}

interface Part {
  readonly payload: PlanPayload;
  readonly stopped: { nodeID: string; allocID: string }[];
  readonly done: (applied: boolean) => void;
  /** The amounts taken from the namespace's quota, once reserved. */
  quota?: QuotaShare | undefined;
}

/**
 * The one place through which plans enter the log. A plan was made on a snapshot, so each of its nodes is checked
 * again, by the scheduler's rules, against the newest state and the plans in flight. What no longer fits is left out.
 *
 * Two invariants keep a resource from being assigned twice:
 * - Plans are checked and reserved one at a time. A large check yields to the event loop, but no other plan can take
 *   the capacity that it has found. Only the commits overlap.
 * - A plan may count on capacity that an earlier command frees. So when the log refuses a command, all queued commands
 *   are dropped with it, and a check in progress starts again.
 */
export class PlanApplier {
  readonly nodeReturns = new NodeReturns();
  readonly #context: LeaderContext;
  readonly #usages: UsageCache;
  readonly #inFlight = new InFlightPlans();
  readonly #parts: Part[] = [];
  #commandsInFlight = 0;
  #flushQueued = false;
  #generation = 0;
  /** Held while a plan is checked and queued. */
  readonly #checks = new Mutex();
  #uncheckedPlans = 0;
  /** Counted across plans, so that many small plans behind a large one also yield. */
  #nodesSinceYield = 0;
  #refusals = 0;
  #wakeups: (() => void)[] = [];

  /** The caller keeps `usages` up to date. */
  constructor(context: LeaderContext, usages: UsageCache) {
    this.#context = context;
    this.#usages = usages;
  }

  /** Drops all in-flight plans after a leadership change. Whether they were committed will show in the state. */
  reset(): void {
    this.#generation++;
    this.#inFlight.clear();
    this.#commandsInFlight = 0;
    for (const part of this.#parts.splice(0)) part.done(false);
    this.#wake();
  }

  /** How many plans and commands are queued or in flight. */
  get depth(): number {
    return this.#uncheckedPlans + this.#parts.length + this.#commandsInFlight;
  }

  /** Whether an accepted plan that is not applied yet has an allocation for the node. */
  isPlacingOn(nodeID: string): boolean {
    return this.#inFlight.on(nodeID).placed.length > 0;
  }

  /** Resolves when the queue is short enough to take more. */
  async ready(): Promise<void> {
    while (this.depth > MAX_IN_FLIGHT * 2 * EVALUATIONS_PER_COMMAND) await this.#nextChange();
  }

  /**
   * Checks a scheduler result and commits the part that fits.
   * - `applied`: the whole plan and the finished evaluation were committed.
   * - `partial`: some nodes were rejected, and the evaluation must run again on the newer state.
   * - `failed`: the proposal was rejected, or its outcome is unknown.
   */
  async apply(result: SchedulerResult): Promise<PlanOutcome> {
    const { plan, evaluation, createdEvaluations } = result;
    if (!plan) {
      const payload = emptyPayload(evaluation.ID, evaluation.SnapshotIndex ?? 0);
      payload.evaluations = [evaluation, ...createdEvaluations];
      return (await this.#propose([{ payload, stopped: [] }])) ? "applied" : "failed";
    }
    const { clock, metrics } = this.#context;
    const [generation, submittedMs] = [this.#generation, clock.monotonicMs()];
    this.#uncheckedPlans++;
    const admission = this.#checks.run(() => this.#admit(plan, [evaluation, ...createdEvaluations], generation));
    const next = (): void => {
      if (--this.#uncheckedPlans === 0) this.#nodesSinceYield = 0;
      this.#wake();
    };
    admission.then(next, next);
    const { complete, committed } = await admission;
    const admittedMs = clock.monotonicMs();
    if (!(await committed)) return "failed";
    metrics.sample("nomad.nomad.plan.apply", clock.monotonicMs() - admittedMs);
    metrics.sample("nomad.nomad.plan.submit", clock.monotonicMs() - submittedMs);
    return complete ? "applied" : "partial";
  }

  /** Checks a plan, reserves what fits and queues it. Resolves without waiting for the commit. */
  async #admit(plan: Plan, evaluations: Evaluation[], generation: number): Promise<Admission> {
    const { state, clock, metrics } = this.#context;
    const [checkedFrom, startedMs] = [state.index, clock.monotonicMs()];
    let rejected: Set<string>;
    let refusals: number;
    do {
      refusals = this.#refusals;
      rejected = await this.#verify(plan);
    } while (refusals !== this.#refusals);
    if (generation !== this.#generation) return { complete: false, committed: Promise.resolve(false) };
    // Nothing below may wait: limits that span nodes are checked and reserved in one step.
    if (state.tableIndex("nodes") > checkedFrom) this.#rejectChangedNodes(plan, checkedFrom, rejected);
    for (const nodeID of this.nodeReturns.conflicts(state, plan)) rejected.add(nodeID);
    // Rejecting a node drops the plan's stops on it, which the other check may have counted on.
    for (let before = -1; before < rejected.size;) {
      this.#rejectOverQuota(plan, rejected);
      before = rejected.size;
      for (const nodeID of csiConflicts(state, plan, rejected, this.#inFlight)) rejected.add(nodeID);
    }
    const complete = rejected.size === 0;
    metrics.sample("nomad.nomad.plan.evaluate", clock.monotonicMs() - startedMs);
    if (!complete) {
      metrics.increment("nomad.nomad.plan.node_rejected", rejected.size);
      metrics.increment("nomad.plan.node_rejected", rejected.size);
    }
    // An empty part waits for the plans that took the room. Before that, the scheduler would choose the same nodes.
    const parts = plan.allAtOnce && !complete ? [emptyPart(plan)] : splitPlan(plan, rejected);
    // The changes rely on their delayed follow-ups, also if only some of them are committed.
    const isFollowUp = ({ ID, WaitUntil }: Evaluation): boolean => ID !== plan.evalID && Boolean(WaitUntil);
    const [first, last] = [parts[0], parts.at(-1)];
    if (complete && last) last.payload.evaluations = evaluations.filter((one) => !isFollowUp(one));
    if (first) first.payload.evaluations = first.payload.evaluations.concat(evaluations.filter(isFollowUp));
    for (const part of parts) this.#reserve(part);
    const committed = this.#propose(parts);
    this.nodeReturns.notePlan(plan, rejected, committed);
    return { complete, committed };
  }

  /** Returns the nodes on which the plan no longer fits. */
  async #verify(plan: Plan): Promise<Set<string>> {
    const rejected = new Set<string>();
    for (const [nodeID, proposed] of plan.placed) {
      const fit = this.#fits(plan, nodeID, proposed);
      if (!fit.ok) {
        rejected.add(nodeID);
        this.#context.logger.debug("plan for node rejected", { nodeID, evalID: plan.evalID, reason: fit.reason });
      }
      if (++this.#nodesSinceYield % NODES_PER_SLICE === 0) await yieldToEventLoop(this.#context.clock);
    }
    return rejected;
  }

  /** Checks again the nodes that changed, by a drain for example, while the check of the others yielded. */
  #rejectChangedNodes(plan: Plan, sinceIndex: number, rejected: Set<string>): void {
    for (const [nodeID, proposed] of plan.placed) {
      const changed = (this.#context.state.get("nodes", nodeID)?.ModifyIndex ?? Infinity) > sinceIndex;
      if (changed && !this.#fits(plan, nodeID, proposed).ok) rejected.add(nodeID);
    }
  }

  #fits(plan: Plan, nodeID: string, proposed: readonly Allocation[]): PlanFit {
    const { state } = this.#context;
    const inFlight = this.#inFlight.on(nodeID);
    // An in-place update writes the whole row, which would undo a preemption since the snapshot.
    const revives = (alloc: Allocation): boolean =>
      !serverTerminal(alloc) &&
      (inFlight.stopped.has(alloc.ID) || serverTerminal(state.get("allocations", alloc.ID) ?? alloc));
    if (proposed.some(revives)) return { ok: false, reason: "an updated allocation was stopped meanwhile" };
    const stopping = (plan.changed.get(nodeID) ?? []).filter((change) => change.DesiredStatus !== undefined);
    const stopped =
      stopping.length === 0 ? inFlight.stopped : new Set([...inFlight.stopped, ...stopping.map(({ ID }) => ID)]);
    const pending = { placed: inFlight.placed, stopped, snapshotIndex: plan.snapshotIndex, usages: this.#usages };
    return planFits(state, state.get("nodes", nodeID), proposed, pending);
  }

  /**
   * Rejects the nodes whose placements, with those in flight, would exceed the namespace's quota. Rejecting a node also
   * drops the plan's stops on it, which were counted as freed, so each rejection restarts the count.
   */
  #rejectOverQuota(plan: Plan, rejected: Set<string>): void {
    const { state, logger } = this.#context;
    const job = [...plan.placed.values()][0]?.[0]?.Job;
    for (let counting = job !== undefined; counting;) {
      counting = false;
      const budget = job && QuotaBudget.of(state, job.Namespace, job.Region);
      if (!job || !budget) return;
      budget.take(this.#inFlight.ofQuota(budget.name));
      for (const alloc of this.#freedBy(plan, job, rejected)) budget.release(alloc);
      for (const [nodeID, proposed] of plan.placed) {
        const amounts = rejected.has(nodeID) ? noAmounts() : this.#freshAmounts(proposed);
        const [reason] = budget.excess(amounts);
        budget.take(amounts);
        if (reason === undefined) continue;
        rejected.add(nodeID);
        logger.debug("plan for node rejected", {
          nodeID,
          evalID: plan.evalID,
          reason: `quota ${budget.name}: ${reason}`,
        });
        counting = true;
      }
    }
  }

  /** The allocations that the quota leaves out: those that the plan stops, and those that wait for a successor. */
  #freedBy(plan: Plan, job: Job, rejected: ReadonlySet<string>): Allocation[] {
    const { state } = this.#context;
    const accepted = <T>(byNode: ReadonlyMap<string, T[]>): T[] =>
      [...byNode].flatMap(([nodeID, rows]) => (rejected.has(nodeID) ? [] : rows));
    const stops = accepted(plan.changed).filter(({ DesiredStatus }) => DesiredStatus !== undefined);
    const names = new Set(accepted(plan.placed).map(({ Name }) => Name));
    // During a rename, a replacement has the group's old name or its new one.
    const stored = state.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID));
    const leaving = [stored, copiesOf(state, job, stored)].flatMap((allocs) => overlapping(allocs, names));
    const ids = new Set([...stops, ...leaving].map((row) => row.ID));
    return [...ids].flatMap((id) => state.get("allocations", id) ?? []);
  }

  /** The quota amounts of the new allocations, excluding in-place updates. */
  #freshAmounts(proposed: readonly Pick<Allocation, "ID" | "AllocatedResources">[]): QuotaAmounts {
    const fresh = proposed.filter(({ ID }) => this.#context.state.get("allocations", ID) === undefined);
    return fresh.map(allocationAmounts).reduce((sum, amounts) => addAmounts(sum, amounts), noAmounts());
  }

  #reserve(part: Omit<Part, "done">): void {
    const { payload, stopped } = part;
    const name = quotaOf(this.#context.state, payload.allocsPlaced[0]?.Namespace ?? "");
    if (name !== "") {
      part.quota = { name, amounts: this.#freshAmounts(payload.allocsPlaced) };
      this.#inFlight.takeQuota(part.quota);
    }
    for (const alloc of payload.allocsPlaced) this.#inFlight.place(alloc as Allocation);
    for (const { nodeID, allocID } of stopped) this.#inFlight.stop(nodeID, allocID);
  }

  async #propose(parts: readonly Omit<Part, "done">[]): Promise<boolean> {
    const outcomes = parts.map((part) => new Promise<boolean>((done) => this.#parts.push({ ...part, done })));
    this.#queueFlush();
    return (await Promise.all(outcomes)).every(Boolean);
  }

  /** Waits for the next event-loop iteration, so that plans that arrive together share a command. */
  #queueFlush(): void {
    if (this.#flushQueued) return;
    this.#flushQueued = true;
    this.#context.clock.immediate(() => {
      this.#flushQueued = false;
      if (this.#parts.length > 0 && this.#commandsInFlight < MAX_IN_FLIGHT) inBackground(this.#send(this.#nextBatch()));
      if (this.#parts.length > 0 && this.#commandsInFlight < MAX_IN_FLIGHT) this.#queueFlush();
    });
  }

  #nextBatch(): Part[] {
    let allocations = 0;
    let length = 0;
    while (length < this.#parts.length && length < EVALUATIONS_PER_COMMAND) {
      const { payload } = this.#parts[length] as Part;
      allocations += payload.allocsPlaced.length + payload.allocsUpdated.length;
      if (length > 0 && allocations > ALLOCATIONS_PER_COMMAND) break;
      length++;
    }
    return this.#parts.splice(0, length);
  }

  async #send(batch: readonly Part[]): Promise<void> {
    const generation = this.#generation;
    this.#commandsInFlight++;
    let applied = false;
    try {
      // The last queued command can wait to share a disk write with the next proposal. A backlog must not wait.
      const deferrable = this.#parts.length === 0;
      const plans = batch.map((part) => part.payload);
      const nowNs = timestampNs(this.#context.clock.nowMs());
      const payload = { plans, nowNs };
      await this.#context.propose("planApply", payload, { deferrable });
      applied = true;
    } catch (error) {
      // A server that shuts down leaves its plans to the next leader.
      const level = error instanceof SteppeError && error.code === "stopped" ? "debug" : "warn";
      this.#context.logger[level]("plan was not applied", { error: String(error), plans: batch.length });
    }
    let settled = batch;
    if (generation === this.#generation) {
      this.#commandsInFlight--;
      if (!applied) {
        this.#refusals++;
        settled = [...batch, ...this.#parts.splice(0)];
      }
      for (const part of settled) {
        this.#inFlight.remove(part.payload, part.stopped);
        if (part.quota) this.#inFlight.returnQuota(part.quota);
      }
    }
    for (const part of settled) part.done(applied);
    if (this.#parts.length > 0) this.#queueFlush();
    this.#wake();
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => this.#wakeups.push(resolve));
  }

  #wake(): void {
    for (const wakeup of this.#wakeups.splice(0)) wakeup();
  }
}

function emptyPayload(evalID: string, snapshotIndex: number): PlanPayload {
  return {
    evalID,
    snapshotIndex,
    allocsPlaced: [],
    allocsUpdated: [],
    deployment: null,
    deploymentUpdates: [],
    evaluations: [],
  };
}

/** Splits a plan into commands. The deployment goes into the first part, because allocations are counted in it. */
function splitPlan(plan: Plan, rejected: ReadonlySet<string>): Omit<Part, "done">[] {
  const parts: Omit<Part, "done">[] = [];
  let part = addPart(parts, plan);
  part.payload.deployment = plan.deployment;
  part.payload.deploymentUpdates = plan.deploymentUpdates;
  if (plan.deploymentGoals) part.payload.deploymentGoals = plan.deploymentGoals;
  let tasks = 0;
  const partWithSpace = (tasksMore = 0): Omit<Part, "done"> => {
    const { allocsPlaced, allocsUpdated } = part.payload;
    if (allocsPlaced.length + allocsUpdated.length >= ALLOCATIONS_PER_COMMAND || tasks > TASKS_PER_COMMAND)
      [part, tasks] = [addPart(parts, plan), 0];
    tasks += tasksMore;
    return part;
  };
  // Stops go first: the placements rely on the capacity that they free.
  for (const [nodeID, changes] of plan.changed) {
    if (!rejected.has(nodeID)) for (const change of changes) addChange(partWithSpace(), nodeID, change);
  }
  for (const [nodeID, allocs] of plan.placed) {
    if (rejected.has(nodeID)) continue;
    for (const alloc of allocs)
      partWithSpace(Object.keys(alloc.AllocatedResources.Tasks ?? {}).length).payload.allocsPlaced.push(alloc);
  }
  return parts;
}

function emptyPart(plan: Plan): Omit<Part, "done"> {
  return { payload: emptyPayload(plan.evalID, plan.snapshotIndex), stopped: [] };
}

function addPart(parts: Omit<Part, "done">[], plan: Plan): Omit<Part, "done"> {
  const part = emptyPart(plan);
  parts.push(part);
  return part;
}

function addChange({ payload, stopped }: Omit<Part, "done">, nodeID: string, change: AllocationChange): void {
  payload.allocsUpdated.push(change);
  if (change.DesiredStatus !== undefined) stopped.push({ nodeID, allocID: change.ID });
}
