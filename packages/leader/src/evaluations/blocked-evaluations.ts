import { type Change, jobKey, jobKeyOf, pluginIDsOf, pluginStateOn, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import { admittedChildren, isStillAwaited, preemptionEnabled, type UsageCache } from "@steppe/scheduler";
import {
  changesNodeStatus,
  clientTerminal,
  deepEqual,
  EvalStatus,
  EvalTrigger,
  type Evaluation,
  hasShrunk,
  HostVolumeState,
  type Job,
  type Node,
  nodeReady,
  QUEUED,
} from "@steppe/structs";
import type { LeaderContext } from "../loops/leader-context.js";
import { type FullPass, type LoopQueue, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import { type Backlog, Backlogs } from "./backlogs.js";
import type { DryRuns } from "./dry-runs.js";
import { type EvaluationBroker, keyOf } from "./evaluation-broker.js";
import type { PendingEvaluations } from "./pending-evaluations.js";

/** Capacity changes within this window unblock evaluations once. */
const COALESCE_MS = 20;
/** A class that no evaluation has ruled out, so new capacity in it unblocks all that wait for capacity. */
const ANY_CLASS = "*";
/** Each check runs the scheduler, so a longer backlog is spread over several full passes. */
const CHECKS_PER_PASS = 200;
/** The wait of an evaluation that was blocked by conflicts between plans. It lacks no capacity, so no event is due. */
const CONFLICT_RETRY_MS = 60_000;
/** With more nodes than this, running the scheduler for each backlog is cheaper than comparing it with each node. */
const COMPARED_NODES_MAX = 8;
/** The end of a batch normally shows as a change of its evaluations. This covers a batch that wrote nothing. */
const BATCH_CHECK_MS = 1000;
/** Finding an evaluation's backlog takes up to 0.1 ms, so a new leader does that in steps of this many. */
const JOINS_PER_STEP = 200;

/**
 * Tracks blocked evaluations, at most one per job. When a node becomes ready or frees resources, the backlogs that
 * could use it are woken. The scheduler then decides whether their evaluations fit.
 *
 * `TICK` wakes the evaluations that the noted changes concern. Any other key is a job whose evaluation is to run.
 */
export class BlockedEvaluations implements Reconciler {
  readonly name = "blocked-evaluations";
  readonly pace: Pace = { coalesceMs: COALESCE_MS, batchSize: Infinity };
  readonly fullPass: FullPass = { keys: () => this.#nextToCheck(), hasWork: (key) => this.#couldPlace(key) };
  readonly #context: LeaderContext;
  readonly #broker: EvaluationBroker;
  readonly #pending: Pick<PendingEvaluations, "cancel">;
  readonly #dryRuns: DryRuns;
  readonly #usages: UsageCache;
  readonly #byJob = new Map<string, Evaluation>();
  /** Those of `#byJob` that capacity or a quota can help. */
  readonly #backlogs: Backlogs;
  /** The jobs that were blocked before the start and have yet to join their backlogs, by priority and age. */
  readonly #inherited = new Set<string>();
  /** The index at which each computed class last gained capacity. */
  readonly #capacityIndex = new Map<string, number>();
  readonly #pendingClasses = new Set<string>();
  /** The IDs of the nodes on which an allocation has stopped. */
  readonly #pendingNodes = new Set<string>();
  /** Maps the key of a job to the keys of the blocked jobs that depend on it. */
  readonly #dependents = new Map<string, Set<string>>();
  readonly #pendingJobs = new Set<string>();
  readonly #pendingQuotas = new Set<string>();
  readonly #superseded: Evaluation[] = [];
  /** The jobs that the full passes have yet to check in this round. */
  #unchecked: string[] = [];
  #queue: LoopQueue | undefined;

  constructor(
    context: LeaderContext,
    broker: EvaluationBroker,
    pending: Pick<PendingEvaluations, "cancel">,
    dryRuns: DryRuns,
    usages: UsageCache,
  ) {
    this.#context = context;
    this.#broker = broker;
    this.#pending = pending;
    this.#dryRuns = dryRuns;
    this.#usages = usages;
    this.#backlogs = new Backlogs(broker);
  }

  get size(): number {
    return this.#byJob.size;
  }

  evaluations(): Evaluation[] {
    return [...this.#byJob.values()];
  }

  /** Whether a change that is still being coalesced may wake the job's evaluation. */
  isAboutToWake(key: string): boolean {
    const evaluation = this.#byJob.get(key);
    if (evaluation === undefined) return false;
    if (this.#inherited.has(key)) return true;
    const awaited = (evaluation.AwaitedJobs ?? []).map(jobKeyOf);
    const backlog = this.#backlogs.of(key);
    if (backlog && (this.#backlogs.isAwake(backlog) || this.#gainTest()(backlog))) return true;
    return this.#queue?.has(key) === true || awaited.some((job) => this.#pendingJobs.has(job));
  }

  start(queue: LoopQueue): void {
    this.#queue = queue;
    const evaluations = [...this.#context.state.snapshotView().scan("evaluations")];
    const blocked = evaluations.filter(({ Status }) => Status === EvalStatus.blocked);
    for (const evaluation of blocked.sort((a, b) => b.Priority - a.Priority || byAgeOfJob(a, b)))
      this.#track(evaluation);
    for (const key of this.#byJob.keys()) this.#inherited.add(key);
    this.#joinInherited();
  }

  stop(): void {
    this.#unchecked = [];
    this.#byJob.clear();
    this.#backlogs.clear();
    this.#inherited.clear();
    this.#pendingNodes.clear();
    this.#capacityIndex.clear();
    this.#pendingClasses.clear();
    this.#dependents.clear();
    this.#pendingJobs.clear();
    this.#pendingQuotas.clear();
    this.#superseded.length = 0;
  }

  observe(changes: readonly Change[], _queue: LoopQueue, index: number): void {
    // The same entry may end the evaluation, which takes the job out of its backlog.
    if (this.#byJob.size > 0) this.#notePlacements(changes);
    for (const change of changes) {
      if (change.table === "evaluations") this.#evaluationChanged(change);
      else if (change.table === "nodes") this.#nodeChanged(change, index);
      else if (change.table === "allocations") this.#allocationChanged(change, index);
      else if (change.table === "jobs") this.#jobChanged(change, index);
      else if (change.table === "quotas") this.#quotaChanged(change.key);
      else if (change.table === "quotaUsages") this.#usageChanged(change);
      else if (change.table === "namespaces") this.#quotaChanged(change.before?.Quota ?? "");
      else if (resumesBroker(change)) this.#wakeAll();
      else if (freesVolume(change) || changesPlacementRules(change)) this.#capacityGained(ANY_CLASS, index);
    }
    if (this.#byJob.size === 0) return;
    const written = changes.flatMap((change) => (change.table === "evaluations" && change.after) || []);
    const blocked = written.filter((evaluation) => this.#byJob.get(keyOf(evaluation)) === evaluation);
    for (const evaluation of blocked.sort(byAgeOfJob)) this.#joinBacklog(evaluation);
  }

  reconcile(keys: readonly string[]): void {
    for (const key of keys) {
      const evaluation = this.#byJob.get(key);
      if (key === TICK) this.#flush();
      else if (evaluation) this.#broker.enqueue(evaluation);
    }
  }

  #nextToCheck(): string[] {
    if (this.#unchecked.length === 0) this.#unchecked = [...this.#byJob.keys()];
    return this.#unchecked.splice(0, CHECKS_PER_PASS);
  }

  *#couldPlace(key: string): Generator<void, boolean> {
    const evaluation = this.#byJob.get(key);
    const plan = evaluation && (yield* this.#dryRuns.missedPlan(evaluation));
    return (plan?.placed.size ?? 0) > 0;
  }

  #notePlacements(changes: readonly Change[]): void {
    for (const change of changes)
      if (change.table === "allocations" && change.after && !change.before)
        this.#backlogs.notePlacement(jobKeyOf(change.after));
  }

  /** Capacity may have appeared while there was no leader, so each backlog is woken, and each other job retried. */
  #joinInherited(): void {
    const joined = new Set<Backlog>();
    let count = 0;
    for (const key of this.#inherited) {
      if (count++ === JOINS_PER_STEP) break;
      this.#inherited.delete(key);
      const evaluation = this.#byJob.get(key);
      if (evaluation === undefined) continue;
      this.#joinBacklog(evaluation);
      const backlog = this.#backlogs.of(key);
      if (backlog) joined.add(backlog);
      else this.#broker.enqueue(evaluation);
    }
    this.#wake(joined);
    if (this.#inherited.size > 0) this.#schedule();
  }

  #wakeAll(): void {
    for (const [key, evaluation] of this.#byJob) if (!this.#backlogs.of(key)) this.#broker.enqueue(evaluation);
    this.#wake(this.#backlogs.all());
  }

  #wake(backlogs: Iterable<Backlog>): void {
    this.#backlogs.wake(backlogs);
    if (this.#backlogs.isWaking) this.#schedule();
  }

  #evaluationChanged({ before, after }: Change<"evaluations">): void {
    if (after?.Status === EvalStatus.blocked) this.#track(after);
    else if (before?.Status === EvalStatus.blocked) this.#forget(before);
    if (before?.Status === EvalStatus.blocked && this.#backlogs.isWaking) this.#schedule();
    // The job is fully placed, so its blocked evaluation is no longer needed.
    if (after?.Status === EvalStatus.complete && !after.FailedTGAllocs && !after.AwaitedJobs) {
      const waiting = this.#byJob.get(keyOf(after));
      if (waiting && waiting.ID !== after.ID) {
        this.#forget(waiting);
        this.#supersede(waiting);
      }
    }
  }

  #track(evaluation: Evaluation): void {
    const key = keyOf(evaluation);
    const known = this.#byJob.get(key);
    if (known && known.ID !== evaluation.ID)
      this.#supersede(known.CreateIndex > evaluation.CreateIndex ? evaluation : known);
    if (known && known.CreateIndex > evaluation.CreateIndex) return;
    if (known) this.#removeDependent(known);
    this.#byJob.set(key, evaluation);
    if (evaluation.TriggeredBy === EvalTrigger.maxPlans && !evaluation.SnapshotIndex)
      this.#queue?.enqueue(key, CONFLICT_RETRY_MS);
    // A dependency may have been met since the snapshot that the evaluation was computed on.
    for (const { Namespace, JobID } of evaluation.AwaitedJobs ?? []) this.#addDependent(jobKey(Namespace, JobID), key);
  }

  #joinBacklog(evaluation: Evaluation): void {
    const { state } = this.#context;
    const { QuotaLimitReached: quota = "", SnapshotIndex: seen = 0 } = evaluation;
    if (quota === "" && !needsCapacity(evaluation)) return this.#backlogs.delete(keyOf(evaluation));
    const backlog = this.#backlogs.set(state, evaluation);
    // The quota may have changed, or capacity appeared, since the snapshot that the evaluation was computed on.
    const isOutdated =
      (quota !== "" && Math.max(state.rowIndex("quotas", quota), state.rowIndex("quotaUsages", quota)) > seen) ||
      [...this.#capacityIndex].some(([nodeClass, index]) => index > seen && mayRunOn(evaluation, nodeClass));
    if (isOutdated) this.#wake([backlog]);
  }

  #forget(evaluation: Evaluation): void {
    const key = keyOf(evaluation);
    const known = this.#byJob.get(key);
    if (known?.ID !== evaluation.ID) return;
    this.#byJob.delete(key);
    this.#backlogs.delete(key);
    this.#removeDependent(known);
  }

  #removeDependent(evaluation: Evaluation): void {
    for (const { Namespace, JobID } of evaluation.AwaitedJobs ?? []) {
      const awaited = jobKey(Namespace, JobID);
      const waiting = this.#dependents.get(awaited);
      waiting?.delete(keyOf(evaluation));
      if (waiting?.size === 0) this.#dependents.delete(awaited);
    }
  }

  #addDependent(awaited: string, by: string): void {
    const waiting = this.#dependents.get(awaited);
    if (waiting) waiting.add(by);
    else this.#dependents.set(awaited, new Set([by]));
    this.#jobProgressed(awaited);
  }

  #jobChanged({ key, before, after }: Change<"jobs">, index: number): void {
    // Without its controller's job, a plugin's volumes are mounted without a controller.
    if (before && pluginsText(before) !== pluginsText(after)) this.#capacityGained(ANY_CLASS, index);
    const { Namespace = "", ParentID = "" } = after ?? before ?? {};
    this.#jobProgressed(key);
    if (ParentID !== "") this.#jobProgressed(jobKey(Namespace, ParentID));
  }

  /** A job or one of its allocations has changed, which may meet another job's dependency. */
  #jobProgressed(key: string): void {
    if (!this.#dependents.has(key)) return;
    this.#pendingJobs.add(key);
    this.#schedule();
  }

  #nodeChanged({ before, after }: Change<"nodes">, index: number): void {
    // A CSI controller serves all nodes, even if its own is not eligible. Once it is gone, none may be needed.
    const plugins = [before, after].flatMap((node) => (node ? pluginIDsOf(node) : []));
    if (plugins.some((id) => pluginStateOn(before, id) !== pluginStateOn(after, id)))
      this.#capacityGained(ANY_CLASS, index);
    // Its allocations serve again, even if no evaluation has changed their rows meanwhile.
    if (after && changesNodeStatus(before, after) && this.#dependents.size > 0)
      for (const { Namespace, JobID } of this.#context.state.byIndex("allocations", "byNode", after.ID))
        this.#jobProgressed(jobKey(Namespace, JobID));
    if (!after || !nodeReady(after)) return;
    const gained = !before || !nodeReady(before) || changedForPlacement(before, after);
    if (gained) this.#capacityGained(after.ComputedClass, index);
  }

  /** The quota may allow more than before. */
  #quotaChanged(quota: string): void {
    if (quota === "" || this.#byJob.size === 0) return;
    this.#pendingQuotas.add(quota);
    this.#schedule();
  }

  #usageChanged({ key, before, after }: Change<"quotaUsages">): void {
    if (before && after && hasShrunk(before, after)) this.#quotaChanged(key);
  }

  #allocationChanged({ before, after }: Change<"allocations">, index: number): void {
    const row = after ?? before;
    if (row && this.#dependents.size > 0) this.#jobProgressed(jobKeyOf(row));
    if (!before) return;
    const held = !clientTerminal(before) && before.DesiredStatus === "run";
    const holds = after !== undefined && !clientTerminal(after) && after.DesiredStatus === "run";
    if (!held || holds) return;
    const node = this.#context.state.get("nodes", before.NodeID);
    if (!node || !nodeReady(node)) return;
    this.#capacityIndex.set(node.ComputedClass, index);
    if (this.#byJob.size === 0) return;
    this.#pendingNodes.add(node.ID);
    this.#schedule();
  }

  #capacityGained(nodeClass: string, index: number): void {
    this.#capacityIndex.set(nodeClass, index);
    if (this.#byJob.size === 0) return;
    this.#pendingClasses.add(nodeClass);
    this.#schedule();
  }

  #supersede(evaluation: Evaluation): void {
    this.#superseded.push(evaluation);
    this.#schedule();
  }

  #schedule(): void {
    this.#queue?.enqueue(TICK);
  }

  #flush(): void {
    if (this.#inherited.size > 0) this.#joinInherited();
    const gains = [this.#pendingClasses, this.#pendingNodes, this.#pendingQuotas];
    if (gains.some(({ size }) => size > 0)) this.#backlogs.wake([...this.#backlogs.all()].filter(this.#gainTest()));
    for (const pending of gains) pending.clear();
    this.#backlogs.advance();
    if (this.#backlogs.isWaking) this.#queue?.enqueue(TICK, BATCH_CHECK_MS);
    this.#wakeDependents();
    this.#pending.cancel(this.#superseded.splice(0), "canceled: a newer evaluation of the job takes its place");
  }

  /** Returns a function that says whether the changes since the last flush can help a backlog. */
  #gainTest(): (backlog: Backlog) => boolean {
    const { state, random } = this.#context;
    const config = state.get("schedulerConfig", SCHEDULER_CONFIG_KEY);
    const nodes = [...this.#pendingNodes].flatMap((id) => state.get("nodes", id) ?? []);
    const [classes, freedClasses] = [[...this.#pendingClasses], [...new Set(nodes.map((node) => node.ComputedClass))]];
    const usages = nodes.length > COMPARED_NODES_MAX ? undefined : nodes.map((node) => this.#usages.of(state, node));
    return ({ newest, demands }) => {
      const isEligible = (nodeClass: string): boolean => mayRunOn(newest, nodeClass);
      if (this.#pendingQuotas.has(newest.QuotaLimitReached ?? "") || classes.some(isEligible)) return true;
      if (!usages || !demands || preemptionEnabled(config, newest.Type)) return freedClasses.some(isEligible);
      return usages.some(
        (usage) => isEligible(usage.node.ComputedClass) && demands.some((demand) => usage.fits(demand, random).ok),
      );
    };
  }

  /** Enqueues evaluations for which at least one dependency is now met. The scheduler checks the rest. */
  #wakeDependents(): void {
    const { state } = this.#context;
    const waiting = new Set([...this.#pendingJobs].flatMap((key) => this.#mayProceed(key)));
    this.#pendingJobs.clear();
    for (const key of waiting) {
      const evaluation = this.#byJob.get(key);
      const met = evaluation?.AwaitedJobs?.some(
        (awaited) => awaited.Condition === QUEUED || !isStillAwaited(state, key, awaited),
      );
      if (evaluation && met) this.#broker.enqueue(evaluation);
    }
  }

  /** The jobs that wait for this job. Of its queue of children, which can be very long, only those at the front. */
  #mayProceed(key: string): string[] {
    const waiting = this.#dependents.get(key) ?? new Set();
    const admitted = admittedChildren(this.#context.state, key)?.map(({ Namespace, ID }) => jobKey(Namespace, ID));
    return admitted?.filter((child) => waiting.has(child)) ?? [...waiting];
  }
}

/** The broker has dropped its evaluations when it was paused. */
const resumesBroker = (change: Change): boolean =>
  change.table === "schedulerConfig" && change.before?.PauseEvalBroker === true && !change.after?.PauseEvalBroker;

/** A node pool may serve another namespace than before, or the scheduler may preempt where it could not. */
function changesPlacementRules(change: Change): boolean {
  if (change.table === "nodePools") return change.before !== undefined;
  if (change.table !== "schedulerConfig") return false;
  return !deepEqual(change.before?.PreemptionConfig, change.after?.PreemptionConfig);
}

/** A volume may accept requests that it rejected before, or a claim no longer binds its allocation to a node. */
function freesVolume(change: Change): boolean {
  if (change.table === "volumeClaims") return change.after?.Released === true;
  if (change.table === "csiClaims") return change.after === undefined;
  if (change.table === "csiVolumes") return change.after !== undefined && !(change.before && onlyCountsClaims(change));
  return change.table === "hostVolumes" && change.after?.State === HostVolumeState.ready;
}

const pluginsText = (job: Job | undefined): string =>
  (job && !job.Stop ? job.TaskGroups : [])
    .flatMap(({ Tasks }) => Tasks.flatMap(({ CSIPluginConfig: plugin }) => (plugin ? [plugin.ID, plugin.Type] : [])))
    .join();

const onlyCountsClaims = ({ before, after }: Change<"csiVolumes">): boolean =>
  before?.CurrentReaders !== after?.CurrentReaders || before?.CurrentWriters !== after?.CurrentWriters;

const byAgeOfJob = (a: Evaluation, b: Evaluation): number => (a.JobModifyIndex ?? 0) - (b.JobModifyIndex ?? 0);

/** Capacity does not help an evaluation that waits only for other jobs or for its quota. */
function needsCapacity({ AwaitedJobs, QuotaLimitReached, FailedTGAllocs }: Evaluation): boolean {
  if (AwaitedJobs === undefined && QuotaLimitReached === undefined) return true;
  return Object.values(FailedTGAllocs ?? {}).some((metric) => metric.QuotaExhausted === null);
}

/** Whether new capacity in a class can help. A class that the evaluation has not checked counts as eligible. */
function mayRunOn(evaluation: Evaluation, nodeClass: string): boolean {
  if (!needsCapacity(evaluation)) return false;
  return evaluation.EscapedComputedClass === true || evaluation.ClassEligibility?.[nodeClass] !== false;
}

/** Whether a ready node offers something that it did not offer before. Its class leaves out the `unique.` keys. */
function changedForPlacement(before: Node, after: Node): boolean {
  return (
    before.ComputedClass !== after.ComputedClass ||
    !deepEqual([before.Meta, before.Attributes], [after.Meta, after.Attributes]) ||
    before.NodePool !== after.NodePool ||
    before.Datacenter !== after.Datacenter ||
    JSON.stringify([before.NodeResources, before.Drivers, before.HostVolumes]) !==
      JSON.stringify([after.NodeResources, after.Drivers, after.HostVolumes])
  );
}
