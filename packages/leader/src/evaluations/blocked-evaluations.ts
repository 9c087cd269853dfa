import { type Change, jobKey, pluginIDsOf, pluginStateOn } from "@steppe/state";
import { admittedChildren, unmetReason } from "@steppe/scheduler";
import {
  clientTerminal,
  deepEqual,
  EvalStatus,
  EvalTrigger,
  type Evaluation,
  type Job,
  hasShrunk,
  HostVolumeState,
  type Node,
  nodeReady,
  QUEUED,
} from "@steppe/structs";
import type { LeaderContext } from "../loops/leader-context.js";
import { type FullPass, type LoopQueue, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import type { DryRuns } from "./dry-runs.js";
import type { EvaluationBroker } from "./evaluation-broker.js";
import type { PendingEvaluations } from "./pending-evaluations.js";

/** Capacity changes within this window unblock evaluations once. */
const COALESCE_MS = 20;
/** A class that no evaluation has ruled out, so new capacity in it unblocks all that wait for capacity. */
const ANY_CLASS = "*";
/** Each check runs the scheduler, so a longer backlog is spread over several full passes. */
const CHECKS_PER_PASS = 200;
/** The wait of an evaluation that was blocked by conflicts between plans. It lacks no capacity, so no event is due. */
const CONFLICT_RETRY_MS = 60_000;

/**
 * Tracks blocked evaluations, at most one per job. When a node becomes ready or frees resources, the evaluations that
 * can run on its computed class are enqueued in the broker. The scheduler then decides whether they fit.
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
  readonly #byJob = new Map<string, Evaluation>();
  /** The index at which each computed class last gained capacity. */
  readonly #capacityIndex = new Map<string, number>();
  readonly #pendingClasses = new Set<string>();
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
  ) {
    this.#context = context;
    this.#broker = broker;
    this.#pending = pending;
    this.#dryRuns = dryRuns;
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
    const awaited = (evaluation.AwaitedJobs ?? []).map(({ Namespace, JobID }) => jobKey(Namespace, JobID));
    return (
      this.#queue?.has(key) === true || this.#hasGained(evaluation) || awaited.some((job) => this.#pendingJobs.has(job))
    );
  }

  start(queue: LoopQueue): void {
    this.#queue = queue;
    for (const evaluation of this.#context.state.snapshotView().scan("evaluations")) {
      if (evaluation.Status === EvalStatus.blocked) this.#track(evaluation);
    }
    // Capacity may have appeared while there was no leader, so each evaluation is retried once.
    this.#wakeAll();
  }

  stop(): void {
    this.#unchecked = [];
    this.#byJob.clear();
    this.#capacityIndex.clear();
    this.#pendingClasses.clear();
    this.#dependents.clear();
    this.#pendingJobs.clear();
    this.#pendingQuotas.clear();
    this.#superseded.length = 0;
  }

  observe(changes: readonly Change[], _queue: LoopQueue, index: number): void {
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

  #wakeAll(): void {
    for (const evaluation of this.#byJob.values()) this.#broker.enqueue(evaluation);
  }

  #evaluationChanged({ before, after }: Change<"evaluations">): void {
    if (after?.Status === EvalStatus.blocked) this.#track(after);
    else if (before?.Status === EvalStatus.blocked) this.#forget(before);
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
    if (known) this.#forget(known);
    this.#byJob.set(key, evaluation);
    if (evaluation.TriggeredBy === EvalTrigger.maxPlans && !evaluation.SnapshotIndex)
      this.#queue?.enqueue(key, CONFLICT_RETRY_MS);
    // A dependency may have been met since the snapshot that the evaluation was computed on.
    for (const { Namespace, JobID } of evaluation.AwaitedJobs ?? []) this.#addDependent(jobKey(Namespace, JobID), key);
    const quota = evaluation.QuotaLimitReached ?? "";
    const { state } = this.#context;
    const seen = evaluation.SnapshotIndex ?? 0;
    if (quota !== "" && Math.max(state.rowIndex("quotas", quota), state.rowIndex("quotaUsages", quota)) > seen)
      this.#quotaChanged(quota);
    // Capacity may have appeared since the snapshot that the evaluation was computed on.
    for (const [nodeClass, index] of this.#capacityIndex) {
      if (index > (evaluation.SnapshotIndex ?? 0) && mayRunOn(evaluation, nodeClass))
        return this.#unblockSoon(nodeClass);
    }
  }

  #forget(evaluation: Evaluation): void {
    const key = keyOf(evaluation);
    const known = this.#byJob.get(key);
    if (known?.ID !== evaluation.ID) return;
    this.#byJob.delete(key);
    for (const { Namespace, JobID } of known.AwaitedJobs ?? []) {
      const awaited = jobKey(Namespace, JobID);
      const waiting = this.#dependents.get(awaited);
      waiting?.delete(key);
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
    if (after && before?.Status !== after.Status && this.#dependents.size > 0)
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
    if (row && this.#dependents.size > 0) this.#jobProgressed(jobKey(row.Namespace, row.JobID));
    if (!before) return;
    const held = !clientTerminal(before) && before.DesiredStatus === "run";
    const holds = after !== undefined && !clientTerminal(after) && after.DesiredStatus === "run";
    if (!held || holds) return;
    const node = this.#context.state.get("nodes", before.NodeID);
    if (node && nodeReady(node)) this.#capacityGained(node.ComputedClass, index);
  }

  #capacityGained(nodeClass: string, index: number): void {
    this.#capacityIndex.set(nodeClass, index);
    if (this.#byJob.size > 0) this.#unblockSoon(nodeClass);
  }

  #unblockSoon(nodeClass: string): void {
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
    for (const evaluation of this.#byJob.values()) if (this.#hasGained(evaluation)) this.#broker.enqueue(evaluation);
    this.#pendingClasses.clear();
    this.#pendingQuotas.clear();
    this.#wakeDependents();
    this.#pending.cancel(this.#superseded.splice(0), "canceled: a newer evaluation of the job takes its place");
  }

  #hasGained(evaluation: Evaluation): boolean {
    for (const nodeClass of this.#pendingClasses) if (mayRunOn(evaluation, nodeClass)) return true;
    return this.#pendingQuotas.has(evaluation.QuotaLimitReached ?? "");
  }

  /** Enqueues evaluations for which at least one dependency is now met. The scheduler checks the rest. */
  #wakeDependents(): void {
    const { state } = this.#context;
    const waiting = new Set([...this.#pendingJobs].flatMap((key) => this.#mayProceed(key)));
    this.#pendingJobs.clear();
    for (const key of waiting) {
      const evaluation = this.#byJob.get(key);
      const met = evaluation?.AwaitedJobs?.some(
        ({ JobID, ...rest }) => rest.Condition === QUEUED || unmetReason(state, { ...rest, Job: JobID }) === undefined,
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

function keyOf(evaluation: Evaluation): string {
  return jobKey(evaluation.Namespace, evaluation.JobID);
}

/**
 * Whether new capacity in a class can help; a class that the evaluation has not checked counts as eligible. Capacity
 * does not help an evaluation that waits only for other jobs or for its quota.
 */
function mayRunOn(evaluation: Evaluation, nodeClass: string): boolean {
  const waits = evaluation.AwaitedJobs !== undefined || evaluation.QuotaLimitReached !== undefined;
  if (waits && Object.values(evaluation.FailedTGAllocs ?? {}).every((metric) => metric.QuotaExhausted !== null))
    return false;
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
