import { type Timer, timestampNs } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import { unmetReason } from "@steppe/scheduler";
import {
  clientTerminal,
  type Evaluation,
  EvalStatus,
  hasShrunk,
  HostVolumeState,
  type Node,
  nodeReady,
} from "@steppe/structs";
import type { EvaluationBroker } from "./evaluation-broker.js";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";

/** Capacity that comes within this wakes evaluations once. */
const COALESCE_MS = 20;
/** No evaluation has ruled this class out, so capacity in it wakes all that wait for room. */
const ANY_CLASS = "*";

/**
 * Evaluations that wait for room: at most one per job. When a node comes up or gives something free, those that may run on its class are
 * handed to the broker; the scheduler then finds out whether the room is enough.
 */
export class BlockedEvaluations implements LeaderLoop {
  readonly #context: LeaderContext;
  readonly #broker: EvaluationBroker;
  readonly #byJob = new Map<string, Evaluation>();
  /** When (at which index) each class last had capacity to give. */
  readonly #capacityIndex = new Map<string, number>();
  readonly #pendingClasses = new Set<string>();
  /** Which jobs (by their keys) evaluations wait for, and the keys of the jobs that wait. */
  readonly #awaiting = new Map<string, Set<string>>();
  readonly #pendingJobs = new Set<string>();
  readonly #pendingQuotas = new Set<string>();
  readonly #superseded: Evaluation[] = [];
  #timer: Timer | undefined;

  constructor(context: LeaderContext, broker: EvaluationBroker) {
    this.#context = context;
    this.#broker = broker;
  }

  get size(): number {
    return this.#byJob.size;
  }

  start(): void {
    for (const evaluation of this.#context.state.snapshotView().scan("evaluations")) {
      if (evaluation.Status === EvalStatus.blocked) this.#track(evaluation);
    }
    // Room may have come while nobody led: each is tried once.
    for (const evaluation of this.#byJob.values()) this.#broker.enqueue(evaluation);
  }

  stop(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    this.#byJob.clear();
    this.#capacityIndex.clear();
    this.#pendingClasses.clear();
    this.#awaiting.clear();
    this.#pendingJobs.clear();
    this.#pendingQuotas.clear();
    this.#superseded.length = 0;
  }

  /** Follows what an entry changed. */
  observe(changes: readonly Change[], index: number): void {
    for (const change of changes) {
      if (change.table === "evaluations") this.#evaluationChanged(change);
      else if (change.table === "nodes") this.#nodeChanged(change, index);
      else if (change.table === "allocations") this.#allocationChanged(change, index);
      else if (change.table === "jobs") this.#jobProgressed(change.key);
      else if (change.table === "quotas") this.#quotaChanged(change.key);
      else if (change.table === "quotaUsages") this.#usageChanged(change);
      else if (change.table === "namespaces") this.#quotaChanged(change.before?.Quota ?? "");
      else if (freesVolume(change)) this.#capacity(ANY_CLASS, index);
    }
  }

  #evaluationChanged({ before, after }: Change<"evaluations">): void {
    if (after?.Status === EvalStatus.blocked) this.#track(after);
    else if (before?.Status === EvalStatus.blocked) this.#forget(before);
    // All that its job wants is placed: what waited for it has nothing left to do.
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
    // They may have come to it between the snapshot on which the evaluation was computed and now.
    for (const { Namespace, JobID } of evaluation.AwaitedJobs ?? []) this.#await(jobKey(Namespace, JobID), key);
    const quota = evaluation.QuotaLimitReached ?? "";
    const { state } = this.#context;
    const seen = evaluation.SnapshotIndex ?? 0;
    if (quota !== "" && Math.max(state.rowIndex("quotas", quota), state.rowIndex("quotaUsages", quota)) > seen)
      this.#quotaChanged(quota);
    // Room may have come between the snapshot on which the evaluation was computed and now.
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
      const waiting = this.#awaiting.get(awaited);
      waiting?.delete(key);
      if (waiting?.size === 0) this.#awaiting.delete(awaited);
    }
  }

  #await(awaited: string, by: string): void {
    const waiting = this.#awaiting.get(awaited);
    if (waiting) waiting.add(by);
    else this.#awaiting.set(awaited, new Set([by]));
    this.#jobProgressed(awaited);
  }

  /** Something of a job has changed that others may wait for. */
  #jobProgressed(key: string): void {
    if (!this.#awaiting.has(key)) return;
    this.#pendingJobs.add(key);
    this.#schedule();
  }

  #nodeChanged({ before, after }: Change<"nodes">, index: number): void {
    if (!after || !nodeReady(after)) return;
    const gained = !before || !nodeReady(before) || changedForPlacement(before, after);
    if (gained) this.#capacity(after.ComputedClass, index);
  }

  /** More may be allowed than before. */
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
    if (row && this.#awaiting.size > 0) this.#jobProgressed(jobKey(row.Namespace, row.JobID));
    if (!before) return;
    const held = !clientTerminal(before) && before.DesiredStatus === "run";
    const holds = after !== undefined && !clientTerminal(after) && after.DesiredStatus === "run";
    if (!held || holds) return;
    const node = this.#context.state.get("nodes", before.NodeID);
    if (node && nodeReady(node)) this.#capacity(node.ComputedClass, index);
  }

  #capacity(nodeClass: string, index: number): void {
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
    this.#timer ??= this.#context.clock.after(COALESCE_MS, () => this.#flush(), true);
  }

  #flush(): void {
    this.#timer = undefined;
    const classes = [...this.#pendingClasses];
    this.#pendingClasses.clear();
    const quotas = new Set(this.#pendingQuotas);
    this.#pendingQuotas.clear();
    for (const evaluation of this.#byJob.values()) {
      const roomier = classes.some((nodeClass) => mayRunOn(evaluation, nodeClass));
      if (roomier || quotas.has(evaluation.QuotaLimitReached ?? "")) this.#broker.enqueue(evaluation);
    }
    this.#wakeDependents();
    this.#cancelSuperseded();
  }

  /** Those wake for which one of the jobs has come to the condition; the scheduler finds out whether that was all. */
  #wakeDependents(): void {
    const { state } = this.#context;
    const waiting = new Set([...this.#pendingJobs].flatMap((key) => [...(this.#awaiting.get(key) ?? [])]));
    this.#pendingJobs.clear();
    for (const key of waiting) {
      const evaluation = this.#byJob.get(key);
      const met = evaluation?.AwaitedJobs?.some(
        ({ JobID, ...rest }) => unmetReason(state, { ...rest, Job: JobID }) === undefined,
      );
      if (evaluation && met) this.#broker.enqueue(evaluation);
    }
  }

  #cancelSuperseded(): void {
    const { state, clock, propose, logger } = this.#context;
    const ModifyTime = timestampNs(clock.nowMs());
    const StatusDescription = "canceled: a newer evaluation of the job takes its place";
    const evaluations = this.#superseded
      .splice(0)
      .filter(({ ID }) => state.get("evaluations", ID)?.Status === EvalStatus.blocked)
      .map((evaluation) => ({ ...evaluation, Status: EvalStatus.canceled, StatusDescription, ModifyTime }));
    if (evaluations.length === 0) return;
    propose("evalUpsert", { evaluations }).catch((error: unknown) => {
      logger.warn("superseded blocked evaluations were not canceled", { error: String(error) });
    });
  }
}

/** A volume may admit requests that it did not admit before, or a claim no longer binds its allocation to a node. */
function freesVolume(change: Change): boolean {
  if (change.table === "volumeClaims") return change.after?.Released === true;
  return change.table === "hostVolumes" && change.after?.State === HostVolumeState.ready;
}

function keyOf(evaluation: Evaluation): string {
  return jobKey(evaluation.Namespace, evaluation.JobID);
}

/** A class that the evaluation has not seen may do. One that only waits for other jobs, or for its quota, has all the room that it wants. */
function mayRunOn(evaluation: Evaluation, nodeClass: string): boolean {
  const waits = evaluation.AwaitedJobs !== undefined || evaluation.QuotaLimitReached !== undefined;
  if (waits && Object.values(evaluation.FailedTGAllocs ?? {}).every((metric) => metric.QuotaExhausted !== null))
    return false;
  return evaluation.EscapedComputedClass === true || evaluation.ClassEligibility?.[nodeClass] !== false;
}

/** Whether a ready node offers something that it did not offer before. */
function changedForPlacement(before: Node, after: Node): boolean {
  return (
    before.ComputedClass !== after.ComputedClass ||
    before.NodePool !== after.NodePool ||
    before.Datacenter !== after.Datacenter ||
    JSON.stringify([before.NodeResources, before.Drivers, before.HostVolumes]) !==
      JSON.stringify([after.NodeResources, after.Drivers, after.HostVolumes])
  );
}
