import { must, timestampNs } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  allocationAmounts,
  type AllocMetric,
  type AwaitedJob,
  clientTerminal,
  type Evaluation,
  EvalStatus,
  type Job,
  NodeStatus,
  serverTerminal,
  type TaskGroup,
  makeRecord,
} from "@steppe/structs";
import { SchedulerCache, type SchedulerContext, type SchedulerResult } from "./context.js";
import { awaitedBy } from "./reconciliation/dependencies.js";
import { blockedEvaluation, blockedFields, type BlockedInfo, preemptionEvaluation } from "./evaluation-rows.js";
import { GroupFeasibility } from "./nodes/feasibility.js";
import { JobPlacements } from "./placement/job-placements.js";
import { disconnectPolicy } from "./reconciliation/disconnection.js";
import { type NewAllocation, PlanBuilder } from "./plans/plan-builder.js";
import { type PlacementSettings, placementSettings } from "./placement/placement-settings.js";
import { type Choice, GroupPlacer } from "./placement/placer.js";
import type { NodeSet } from "./nodes/node-set.js";
import type { Stop } from "./reconciliation/reconciler.js";
import { QuotaBudget } from "./nodes/quotas.js";
import { allocationHolding } from "./nodes/resources.js";
import { nextTurn, PLACEMENTS_PER_TURN, TASKS_PER_PLACEMENT } from "./turns.js";
import { UsageMap } from "./nodes/usage.js";
import { VolumeUsage } from "./nodes/volumes.js";

/** The parts of one evaluation that service, batch and system jobs have in common. */
export class EvaluationRun {
  readonly job: Job | undefined;
  readonly allocs: readonly Allocation[];
  readonly builder: PlanBuilder;
  readonly created: Evaluation[] = [];
  readonly queued = makeRecord<number>();
  readonly usage: UsageMap;
  readonly volumes: VolumeUsage;
  readonly placements: JobPlacements;
  readonly settings: PlacementSettings;
  deploymentID = "";
  readonly #failed = makeRecord<AllocMetric>();
  /** Groups with a failure that any other of their allocations would repeat. */
  readonly #hopeless = new Set<string>();
  /** The index of each group's first allocation that found no node. */
  readonly failedIndex = new Map<string, number>();
  #failures = 0;
  #placed = 0;
  #unfinished = false;
  readonly #awaited = new Map<string, readonly AwaitedJob[]>();
  readonly #feasibility = new Map<string, GroupFeasibility>();
  readonly #placers = new Map<string, GroupPlacer>();
  /** What is left of the namespace's quota, where it has one. */
  readonly #budget: QuotaBudget | undefined;
  #quotaReached = "";
  /** One of the evicted allocations of each job. */
  readonly #evicted = new Map<string, Allocation>();
  #nodeSet: NodeSet | undefined;

  constructor(
    readonly view: ReadView,
    readonly evaluation: Evaluation,
    readonly context: SchedulerContext,
  ) {
    const key = jobKey(evaluation.Namespace, evaluation.JobID);
    this.job = view.get("jobs", key);
    this.allocs = view.byIndex("allocations", "byJob", key);
    this.settings = placementSettings(view, this.job, context.config);
    this.builder = new PlanBuilder(evaluation, view.index, context.nowMs, {
      allAtOnce: this.job?.AllAtOnce ?? false,
      oversubscription: this.settings.oversubscription,
    });
    this.#budget = this.job && QuotaBudget.of(view, this.job.Namespace, this.job.Region);
    this.usage = new UsageMap(view, this.#budget, context.cache?.usages);
    this.volumes = new VolumeUsage(view, this.job, (alloc) => this.usage.stops(alloc));
    this.placements = new JobPlacements(view);
  }

  /** The job, unless it is stopped or gone. */
  get wantedJob(): Job | undefined {
    return this.job && !this.job.Stop ? this.job : undefined;
  }

  /** Finds the job's nodes. To be called before anything is placed; an evaluation that places nothing does without. */
  *loadNodes(): Generator<void, NodeSet> {
    const job = must(this.job, "Only a job that exists is placed.");
    const { nodeSets } = this.context.cache ?? new SchedulerCache();
    this.#nodeSet ??= yield* nodeSets.load(this.view, job, this.context.random);
    return this.#nodeSet;
  }

  /** Of the job's newest version, or of an older one that is placed beside it. */
  feasibility(job: Job, group: TaskGroup): GroupFeasibility {
    const key = `${job.Version}/${group.Name}`;
    let feasibility = this.#feasibility.get(key);
    if (!feasibility) {
      feasibility = new GroupFeasibility(this.view, job, group, this.volumes);
      this.#feasibility.set(key, feasibility);
    }
    return feasibility;
  }

  /** Made when the first allocation of the group is to be placed, after `loadNodes`. */
  placer(job: Job, group: TaskGroup): GroupPlacer {
    const key = `${job.Version}/${group.Name}`;
    let placer = this.#placers.get(key);
    if (!placer) {
      const { view, usage, volumes, placements, settings } = this;
      const nodeSet = must(this.#nodeSet, "Nodes are loaded before anything is placed.");
      const scope = { view, job, nodeSet, usage, volumes, placements, random: this.context.random, ...settings };
      placer = new GroupPlacer(scope, group, this.feasibility(job, group));
      this.#placers.set(key, placer);
    }
    return placer;
  }

  stop(stop: Stop): void {
    this.builder.stop(stop);
    this.release(stop.alloc);
  }

  /** Stops what is not counted among the job's placements: it has failed, or its node is lost. */
  stopAbsent(stop: Stop): void {
    this.builder.stop(stop);
    this.usage.stop(stop.alloc);
  }

  /** Frees what an allocation holds, for the plan's own placements. */
  release(alloc: Allocation): void {
    this.usage.stop(alloc);
    this.placements.remove(alloc.TaskGroup, alloc.NodeID);
    for (const placer of this.#placers.values()) placer.released(alloc.NodeID);
  }

  /** Puts an allocation on the node that was chosen for it, and sends those away who were in the way. */
  place(job: Job, fresh: NewAllocation, choice: Choice): void {
    const alloc = this.builder.place(job, fresh, choice);
    this.#placed += Math.max(1, fresh.group.Tasks.length / TASKS_PER_PLACEMENT);
    for (const victim of choice.victims) {
      this.builder.evict(victim, alloc);
      this.usage.stop(victim);
      this.#evicted.set(jobKey(victim.Namespace, victim.JobID), victim);
    }
    this.usage.place(choice.node, allocationHolding(alloc));
    this.volumes.place(alloc);
    this.#budget?.take(allocationAmounts(alloc));
    this.placements.add(fresh.group.Name, choice.node.ID);
  }

  /** The choice, unless the namespace's quota does not take it: then the record of that. */
  withinQuota(job: Job, group: TaskGroup, choice: Choice): Choice | AllocMetric {
    if (!this.#budget) return choice;
    const amounts = allocationAmounts(this.builder.resources(job, group, choice));
    const excess = this.#budget.excess(amounts, choice.victims);
    if (excess.length === 0) return choice;
    this.#quotaReached = this.#budget.name;
    return { ...choice.metric, QuotaExhausted: excess };
  }

  /** The quota that does not take what is left of a group. */
  quotaFailure(group: TaskGroup): { Name: string; Exhausted: readonly string[] } | null {
    const Exhausted = this.#failed[group.Name]?.QuotaExhausted;
    return Exhausted ? { Name: this.#quotaReached, Exhausted } : null;
  }

  /** Notes that what was told to stop has ended with its node: its client will not say so any more. */
  settleLost(): void {
    for (const alloc of this.allocs) {
      if (!serverTerminal(alloc) || clientTerminal(alloc)) continue;
      const status = this.view.get("nodes", alloc.NodeID)?.Status;
      // Where a client stops its tasks only after a while, what it has keeps its place until then.
      const gone = status === undefined || status === NodeStatus.down;
      if (gone && disconnectPolicy(alloc).stopAfterMs === undefined) this.builder.lose(alloc);
    }
  }

  /** Takes `release` back: there was no place for the replacement. */
  retain(alloc: Allocation): void {
    this.usage.restore(alloc);
    this.placements.add(alloc.TaskGroup, alloc.NodeID);
  }

  /** Whether a choice of this group failed before; then so many more are only counted. */
  coalesceFailures(group: TaskGroup, count: number): boolean {
    const metric = this.#failed[group.Name];
    if (!metric || !this.#hopeless.has(group.Name)) return false;
    metric.CoalescedFailures += count;
    this.queued[group.Name] = (this.queued[group.Name] ?? 0) + count;
    return true;
  }

  /** It has placed as many as one evaluation may. What is to be placed all at once cannot be divided. */
  get turnIsOver(): boolean {
    return this.#placed >= PLACEMENTS_PER_TURN && !this.job?.AllAtOnce;
  }

  /** Leaves what there was no time for to another evaluation. */
  leave(group: TaskGroup, count: number): void {
    this.#unfinished = true;
    this.queued[group.Name] = (this.queued[group.Name] ?? 0) + count;
  }

  /** `alone`: the allocation needs a volume of its own, so others of the group may still find a node. */
  fail(group: TaskGroup, metric: AllocMetric, index = 0, alone = false): void {
    this.#failures++;
    if (!alone) this.#hopeless.add(group.Name);
    const first = this.#failed[group.Name];
    if (first) first.CoalescedFailures++;
    else {
      this.#failed[group.Name] = metric;
      this.failedIndex.set(group.Name, index);
    }
    this.queued[group.Name] = (this.queued[group.Name] ?? 0) + 1;
  }

  /** What a group waits for before any of it is placed; empty for one that waits for nothing, or has started. */
  awaited(job: Job, group: TaskGroup): readonly AwaitedJob[] {
    let awaited = this.#awaited.get(group.Name);
    if (!awaited) this.#awaited.set(group.Name, (awaited = awaitedBy(this.view, job, group, this.allocs)));
    return awaited;
  }

  /** The evaluation's end: complete, or blocked again when it was a blocked one that still lacks room. */
  finish(): SchedulerResult {
    const { evaluation, context, view, created } = this;
    const evictions = [...this.#evicted.values()].map((victim) =>
      preemptionEvaluation(victim, context.nowMs, context.random),
    );
    if (this.#unfinished) created.push(nextTurn(evaluation, context.nowMs, context.random));
    const createdEvaluations = [...created, ...evictions];
    const done = this.#completed();
    const plan = this.builder.empty ? null : this.builder.plan;
    const awaited = [...this.#awaited.values()].flat();
    if (this.#failures + awaited.length === 0) return { plan, evaluation: done, createdEvaluations };
    const info = this.#blockedInfo(awaited);
    if (evaluation.Status === EvalStatus.blocked) {
      const { StatusDescription = "" } = evaluation;
      const again = { ...done, Status: EvalStatus.blocked, StatusDescription, ...blockedFields(info) };
      return { plan, evaluation: again, createdEvaluations };
    }
    const blocked = blockedEvaluation(evaluation, info, view.index, context.nowMs, context.random);
    const { ClassEligibility: _, EscapedComputedClass: __, ...reasons } = blockedFields(info);
    const failed = { ...done, ...reasons, BlockedEval: blocked.ID };
    return { plan, evaluation: failed, createdEvaluations: [...createdEvaluations, blocked] };
  }

  /** Field by field, without what an earlier attempt or a wait left behind: copying a frozen row costs ten times as much. */
  #completed(): Evaluation {
    const { evaluation } = this;
    return {
      ID: evaluation.ID,
      Namespace: evaluation.Namespace,
      Priority: evaluation.Priority,
      Type: evaluation.Type,
      TriggeredBy: evaluation.TriggeredBy,
      JobID: evaluation.JobID,
      JobModifyIndex: evaluation.JobModifyIndex,
      NodeID: evaluation.NodeID,
      NodeModifyIndex: evaluation.NodeModifyIndex,
      DeploymentID: this.deploymentID || evaluation.DeploymentID,
      Status: EvalStatus.complete,
      Wait: evaluation.Wait,
      WaitUntil: evaluation.WaitUntil,
      NextEval: this.created[0]?.ID,
      PreviousEval: evaluation.PreviousEval,
      PlanAnnotations: this.builder.plan.annotations,
      QuotaLimitReached: this.#quotaReached || undefined,
      AnnotatePlan: evaluation.AnnotatePlan,
      QueuedAllocations: this.queued,
      SnapshotIndex: this.view.index,
      CreateIndex: evaluation.CreateIndex,
      ModifyIndex: evaluation.ModifyIndex,
      CreateTime: evaluation.CreateTime,
      ModifyTime: timestampNs(this.context.nowMs),
    };
  }

  #blockedInfo(awaited: readonly AwaitedJob[]): BlockedInfo {
    const classEligibility: Record<string, boolean> = {};
    let escapedComputedClass = false;
    for (const { feasibility } of this.#placers.values()) {
      escapedComputedClass ||= feasibility.escaped;
      // A class is worth waiting for if any group may run on it.
      for (const [name, eligible] of Object.entries(feasibility.classEligibility()))
        classEligibility[name] ||= eligible;
    }
    return { failed: this.#failed, classEligibility, escapedComputedClass, awaited, quotaReached: this.#quotaReached };
  }
}

/** Whether `choose` found a node. */
export function isChoice(outcome: Choice | AllocMetric): outcome is Choice {
  return "node" in outcome;
}
