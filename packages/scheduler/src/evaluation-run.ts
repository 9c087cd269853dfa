import { must, timestampNs } from "@steppe/shared";
import { earlierGroup, jobKeyOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  allocationAmounts,
  type AllocMetric,
  type AwaitedDisk,
  type AwaitedImages,
  type AwaitedJob,
  type Evaluation,
  EvalStatus,
  findGroup,
  type Job,
  type Node,
  type TaskGroup,
  makeRecord,
} from "@steppe/structs";
import { type AwaitedPull, SchedulerCache, type SchedulerContext, type SchedulerResult } from "./context.js";
import { unmetDependencies } from "./reconciliation/dependencies.js";
import { describeDiskWait } from "./reconciliation/disk-wait-terms.js";
import { keptVersions } from "./reconciliation/kept-versions.js";
import { earlierAllocations } from "./reconciliation/predecessors.js";
import { awaitedImagesOf } from "./reconciliation/recorded-image-waits.js";
import { findRegrouping, type Regrouping } from "./reconciliation/regrouping.js";
import { copiesOf, newGroupNames } from "./reconciliation/renamed-copies.js";
import { awaitedQueue } from "./reconciliation/launch-queue.js";
import { blockedEvaluation, blockedFields, type BlockedInfo, preemptionEvaluation } from "./evaluation-rows.js";
import { GroupFeasibility } from "./nodes/feasibility.js";
import { ImageHistory } from "./placement/image-nodes.js";
import { JobPlacements } from "./placement/job-placements.js";
import { type NewAllocation, PlanBuilder } from "./plans/plan-builder.js";
import { type PlacementSettings, placementSettings } from "./placement/placement-settings.js";
import { type Choice, GroupPlacer } from "./placement/placer.js";
import type { NodeSet } from "./nodes/node-set.js";
import type { Stop } from "./reconciliation/reconciler.js";
import { overlapping } from "./reconciliation/start-first.js";
import { QuotaBudget } from "./nodes/quotas.js";
import { heldResources } from "./nodes/resources.js";
import { nextBatchEvaluation, PLACEMENTS_PER_BATCH, TASKS_PER_PLACEMENT } from "./placement-batches.js";
import { UsageMap } from "./nodes/usage.js";
import { VolumeUsage } from "./nodes/volumes.js";

/** The state and steps of one evaluation that the service, batch and system schedulers share. */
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
  readonly regrouping: Regrouping | undefined;
  /** See reconciliation/stand-ins.ts. */
  readonly standIns: Allocation[] = [];
  deploymentID = "";
  readonly #failed = makeRecord<AllocMetric>();
  /** Groups with a placement failure that every further allocation of the group would repeat. */
  readonly #unplaceableGroups = new Set<string>();
  /** The index of each group's first allocation that found no node. */
  readonly failedIndex = new Map<string, number>();
  /** By group: a node for which a replacement waits, because it has the sticky disk. */
  readonly awaitedDiskNodes = new Map<string, Node>();
  /** See reconciliation/awaited-images.ts. */
  readonly awaitedPulls: AwaitedPull[] = [];
  /** The groups for which `awaitsImages` holds. */
  readonly groupsWithoutImages = new Set<string>();
  /** The groups of a service in which this plan places a copy on a node that has pulled its images. */
  readonly switchedGroups = new Set<string>();
  #recordedImageWaits: readonly AwaitedImages[] | undefined;
  #failures = 0;
  #placed = 0;
  #unfinished = false;
  readonly #awaitedJobs = new Map<string, readonly AwaitedJob[]>();
  #keptVersions: ReadonlyMap<string, Job> | undefined;
  readonly #feasibility = new Map<string, GroupFeasibility>();
  readonly #imageHistory: ImageHistory;
  readonly #placers = new Map<string, GroupPlacer>();
  /** The remaining quota of the namespace, if it has one. */
  readonly #budget: QuotaBudget | undefined;
  #quotaReached = "";
  /** The names of this plan's placements, if the job has a quota and allocations that move with `start_first`. */
  readonly #placedNames: Set<string> | undefined;
  /** One preempted allocation for each affected job. */
  readonly #evicted = new Map<string, Allocation>();
  /** By job version: an older one keeps its own datacenters and node pool. */
  readonly #nodeSets = new Map<number, NodeSet>();

  constructor(
    readonly view: ReadView,
    readonly evaluation: Evaluation,
    readonly context: SchedulerContext,
  ) {
    const key = jobKeyOf(evaluation);
    this.job = view.get("jobs", key);
    this.allocs = this.activeJob ? copiesOf(view, this.activeJob) : view.byIndex("allocations", "byJob", key);
    this.settings = placementSettings(view, this.job, context.config);
    this.builder = new PlanBuilder(evaluation, view.index, context.nowMs, {
      allAtOnce: this.job?.AllAtOnce ?? false,
      oversubscription: this.settings.oversubscription,
    });
    this.#budget = this.job && QuotaBudget.of(view, this.job.Namespace, this.job.Region);
    if (this.#budget && this.allocs.some((alloc) => alloc.DesiredTransition?.StartFirst)) this.#placedNames = new Set();
    this.usage = new UsageMap(view, this.#budget, context.cache?.usages);
    this.volumes = new VolumeUsage(view, this.job, (alloc) => this.usage.stops(alloc));
    const newNames = newGroupNames(this.allocs);
    for (const oldName of newNames.keys()) this.queued[oldName] = 0;
    this.placements = new JobPlacements(view, newNames);
    this.#imageHistory = new ImageHistory(view, evaluation.Namespace, evaluation.JobID);
    this.regrouping = this.activeJob && findRegrouping(view, this.activeJob, this.allocs);
  }

  /** The job, unless it is stopped or purged. */
  get activeJob(): Job | undefined {
    return this.job && !this.job.Stop ? this.job : undefined;
  }

  /** The definition that a group of the job has in one of the job's versions, possibly under another name. */
  groupIn(version: Job, group: TaskGroup): TaskGroup {
    return earlierGroup(this.view, version, this.job ?? version, group.Name) ?? group;
  }

  /** Loads a job version's candidate nodes. Call it before placing; an evaluation that places nothing can skip it. */
  *loadNodes(job: Job = must(this.job, "Only a job that exists is placed.")): Generator<void, NodeSet> {
    let nodeSet = this.#nodeSets.get(job.Version);
    if (!nodeSet) {
      const { nodeSets } = this.context.cache ?? new SchedulerCache();
      nodeSet = yield* nodeSets.load(this.view, job, this.context.random);
      this.#nodeSets.set(job.Version, nodeSet);
    }
    return nodeSet;
  }

  /** The group's cached feasibility checks. `job` can be an older version, which is placed alongside canaries. */
  feasibility(job: Job, group: TaskGroup): GroupFeasibility {
    const key = `${job.Version}/${group.Name}`;
    let feasibility = this.#feasibility.get(key);
    if (!feasibility) {
      feasibility = new GroupFeasibility(this.view, job, group, this.volumes);
      this.#feasibility.set(key, feasibility);
    }
    return feasibility;
  }

  /** The group's placer, created on first use. Requires `loadNodes`. */
  placer(job: Job, group: TaskGroup): GroupPlacer {
    const key = `${job.Version}/${group.Name}`;
    let placer = this.#placers.get(key);
    if (!placer) {
      const { view, usage, volumes, placements, settings } = this;
      const nodeSet = must(this.#nodeSets.get(job.Version), "Nodes are loaded before anything is placed.");
      const scope = { view, job, nodeSet, usage, volumes, placements, random: this.context.random, ...settings };
      placer = new GroupPlacer({ ...scope, imageHistory: this.#imageHistory }, group, this.feasibility(job, group));
      this.#placers.set(key, placer);
    }
    return placer;
  }

  stop(stop: Stop): void {
    this.builder.stop(stop);
    this.release(stop.alloc);
  }

  /** Stops an allocation that `placements` does not count, because it has failed or its node is lost. */
  stopAbsent(stop: Stop): void {
    this.builder.stop(stop);
    this.usage.stop(stop.alloc);
  }

  /** Frees an allocation's resources for the placements of this plan. */
  release(alloc: Allocation): void {
    this.usage.stop(alloc);
    this.placements.remove(alloc.TaskGroup, alloc.NodeID);
    for (const placer of this.#placers.values()) placer.released(alloc.NodeID);
  }

  /** Adds an allocation to the plan on the chosen node, and evicts the allocations that it preempts. */
  place(job: Job, fresh: NewAllocation, choice: Choice): void {
    const earlier = fresh.previous ? earlierAllocations(this.view, fresh.previous) : [];
    const alloc = this.builder.place(job, fresh, choice, earlier);
    this.#placed += Math.max(1, fresh.group.Tasks.length / TASKS_PER_PLACEMENT);
    for (const victim of choice.victims) {
      this.builder.evict(victim, alloc);
      this.usage.stop(victim);
      this.#evicted.set(jobKeyOf(victim), victim);
    }
    this.usage.place(choice.node, heldResources(alloc));
    this.volumes.place(alloc);
    this.#placedNames?.add(alloc.Name);
    this.#budget?.take(allocationAmounts(alloc));
    this.placements.add(fresh.group.Name, choice.node.ID);
  }

  /** Returns the choice, or a failure metric if it would exceed the namespace's quota. */
  withinQuota(job: Job, group: TaskGroup, choice: Choice, name = ""): Choice | AllocMetric {
    if (!this.#budget) return choice;
    const amounts = allocationAmounts(this.builder.resources(job, group, choice));
    const leaving = this.#placedNames ? overlapping(this.allocs, new Set([...this.#placedNames, name])) : [];
    const freed = [...choice.victims, ...leaving.filter((alloc) => !this.usage.stops(alloc))];
    const excess = this.#budget.excess(amounts, freed);
    if (excess.length === 0) return choice;
    this.#quotaReached = this.#budget.name;
    return { ...choice.metric, QuotaExhausted: excess };
  }

  /** The quota that prevents the rest of a group from being placed, if any. */
  quotaFailure(group: TaskGroup): { Name: string; Exhausted: readonly string[] } | null {
    const Exhausted = this.#failed[group.Name]?.QuotaExhausted;
    return Exhausted ? { Name: this.#quotaReached, Exhausted } : null;
  }

  /** Undoes `release` when the replacement could not be placed. */
  retain(alloc: Allocation): void {
    this.usage.restore(alloc);
    this.placements.add(alloc.TaskGroup, alloc.NodeID);
  }

  /** If the group has already failed to place, counts `count` more failures without trying, and returns true. */
  coalesceFailures(group: TaskGroup, count: number): boolean {
    const metric = this.#failed[group.Name];
    if (!metric || !this.#unplaceableGroups.has(group.Name)) return false;
    metric.CoalescedFailures += count;
    this.queued[group.Name] = (this.queued[group.Name] ?? 0) + count;
    return true;
  }

  /** Whether this evaluation has reached its placement limit. An `all_at_once` job cannot be split into batches. */
  get batchIsFull(): boolean {
    return this.#placed >= PLACEMENTS_PER_BATCH && !this.job?.AllAtOnce;
  }

  /** Leaves `count` placements to the evaluation of the next batch. */
  deferToNextBatch(group: TaskGroup, count: number): void {
    this.#unfinished = true;
    this.queued[group.Name] = (this.queued[group.Name] ?? 0) + count;
  }

  /**
   * Records a failed placement. `alone` means that the allocation needs its own volume, so the rest of the group may
   * still find nodes.
   */
  fail(group: TaskGroup, metric: AllocMetric, index = 0, alone = false): void {
    this.#failures++;
    if (!alone) this.#unplaceableGroups.add(group.Name);
    const first = this.#failed[group.Name];
    if (first) first.CoalescedFailures++;
    else {
      this.#failed[group.Name] = metric;
      this.failedIndex.set(group.Name, index);
    }
    this.queued[group.Name] = (this.queued[group.Name] ?? 0) + 1;
  }

  /** The queue or the unmet dependencies that the group waits for. If there are any, the evaluation is blocked. */
  awaitedJobs(job: Job, group: TaskGroup): readonly AwaitedJob[] {
    let awaitedJobs = this.#awaitedJobs.get(group.Name);
    if (!awaitedJobs) {
      const queue = awaitedQueue(this.view, job, group);
      awaitedJobs = queue.length > 0 ? queue : unmetDependencies(this.view, job, group, this.allocs);
      this.#awaitedJobs.set(group.Name, awaitedJobs);
    }
    return awaitedJobs;
  }

  /**
   * Records what the group waits for, and returns whether it must place nothing. A group that keeps an earlier version
   * waits too, but places that version.
   */
  holdsPlacements(job: Job, group: TaskGroup, hasPlacements: boolean): boolean {
    if (this.keptGroup(group.Name)) return false;
    const keepsVersion = this.keptVersion(group.Name) !== undefined;
    const waits = (hasPlacements || keepsVersion) && this.awaitedJobs(job, group).length > 0;
    return waits && !keepsVersion;
  }

  /** The earlier version that a group stays on while the job's version waits for its dependencies, or regroups it. */
  keptVersion(groupName: string): Job | undefined {
    const job = this.activeJob;
    if (!job) return undefined;
    this.#keptVersions ??= keptVersions(this.view, job, this.allocs);
    const regrouped = this.regrouping?.isPromoted === false ? this.regrouping.removed.get(groupName) : undefined;
    return this.#keptVersions.get(groupName) ?? regrouped;
  }

  /** The definition of a group that the job no longer has, if the group stays while the job's version waits. */
  keptGroup(groupName: string): TaskGroup | undefined {
    return findGroup(this.job, groupName) ? undefined : findGroup(this.keptVersion(groupName), groupName);
  }

  /** The group's wait for images, as the job's previous evaluation has recorded it. */
  recordedImageWait(groupName: string): AwaitedImages | undefined {
    this.#recordedImageWaits ??= this.activeJob ? awaitedImagesOf(this.view, this.activeJob) : [];
    return this.#recordedImageWaits.find(({ TaskGroup }) => TaskGroup === groupName);
  }

  /** Builds the result. The evaluation is complete, unless it was a blocked one and still cannot place everything. */
  finish(awaitedImages: AwaitedImages[] | undefined): SchedulerResult {
    const result = this.#result(awaitedImages);
    return this.awaitedPulls.length === 0 ? result : { ...result, awaitedPulls: this.awaitedPulls };
  }

  #result(awaitedImages: AwaitedImages[] | undefined): SchedulerResult {
    const { evaluation, context, view, created } = this;
    const evictions = [...this.#evicted.values()].map((victim) =>
      preemptionEvaluation(victim, context.nowMs, context.random),
    );
    if (this.#unfinished) created.push(nextBatchEvaluation(evaluation, context.nowMs, context.random));
    const createdEvaluations = [...created, ...evictions];
    const done = this.#completed(awaitedImages);
    const plan = this.builder.empty ? null : this.builder.plan;
    const awaitedJobs = [...this.#awaitedJobs.values()].flat();
    if (this.#failures + awaitedJobs.length === 0) return { plan, evaluation: done, createdEvaluations };
    const info = this.#blockedInfo(awaitedJobs);
    if (evaluation.Status === EvalStatus.blocked) {
      const { StatusDescription = "" } = evaluation;
      const blockedAgain = { ...done, Status: EvalStatus.blocked, StatusDescription, ...blockedFields(info) };
      return { plan, evaluation: blockedAgain, createdEvaluations };
    }
    const blocked = blockedEvaluation(evaluation, info, view.index, context.nowMs, context.random);
    const { ClassEligibility: _, EscapedComputedClass: __, ...reasons } = blockedFields(info);
    const failed = { ...done, ...reasons, BlockedEval: blocked.ID };
    return { plan, evaluation: failed, createdEvaluations: [...createdEvaluations, blocked] };
  }

  /**
   * The completed evaluation, without fields left over from an earlier attempt or from being blocked. It is built field
   * by field because spreading a frozen row is ten times slower.
   */
  #completed(AwaitedImages: AwaitedImages[] | undefined): Evaluation {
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
      AwaitedDisks: this.#awaitedDisks(),
      AwaitedImages,
      AnnotatePlan: evaluation.AnnotatePlan,
      QueuedAllocations: this.queued,
      SnapshotIndex: this.view.index,
      CreateIndex: evaluation.CreateIndex,
      ModifyIndex: evaluation.ModifyIndex,
      CreateTime: evaluation.CreateTime,
      ModifyTime: timestampNs(this.context.nowMs),
    };
  }

  #awaitedDisks(): AwaitedDisk[] | undefined {
    if (this.awaitedDiskNodes.size === 0) return undefined;
    return [...this.awaitedDiskNodes].map(([TaskGroup, node]) => ({
      TaskGroup,
      NodeID: node.ID,
      Reason: describeDiskWait(node, { namesNode: true }),
    }));
  }

  #blockedInfo(awaitedJobs: readonly AwaitedJob[]): BlockedInfo {
    const classEligibility: Record<string, boolean> = {};
    let escapedComputedClass = false;
    for (const { feasibility } of this.#placers.values()) {
      escapedComputedClass ||= feasibility.escaped;
      // A class is worth waiting for if any group may run on it.
      for (const [name, eligible] of Object.entries(feasibility.classEligibility()))
        classEligibility[name] ||= eligible;
    }
    return {
      failed: this.#failed,
      classEligibility,
      escapedComputedClass,
      awaitedJobs,
      quotaReached: this.#quotaReached,
    };
  }
}

/** Whether `choose` found a node. */
export function isChoice(outcome: Choice | AllocMetric): outcome is Choice {
  return "node" in outcome;
}
