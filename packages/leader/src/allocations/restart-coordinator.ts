import {
  copiesOf,
  isAbandonedIn,
  ownReschedulePolicy,
  presentGroup,
  rescheduleDecision,
  withoutSilentCopies,
} from "@steppe/scheduler";
import { approvedCount, type Change, deploymentOf, jobKey, jobKeyOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  awaitsReschedule,
  changesNodeStatus,
  type DesiredTransition,
  EvalStatus,
  EvalTrigger,
  type Evaluation,
  type Job,
  JobType,
  nodeReady,
  RollingRestartStatus,
  terminalStatus,
} from "@steppe/structs";

import type { DisruptionTurns } from "../evaluations/disruption-turns.js";
import { jobEvaluation } from "../evaluations/job-evaluation.js";
import { scanAllocations } from "../loops/allocation-scan.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { hasOpenRequest, newestRequest, nextRestarts, nodesLackingCopy, openRequestNumber } from "./rolling-restart.js";

const COALESCE_MS = 50;

/**
 * Grants the restarts of a `change_mode` and of `job restart`, within each group's `max_parallel`. The loop's
 * keys are job keys. An allocation requests a restart when an operator asks for it, or when the data in one of its
 * templates changes. That data is called the "value".
 */
export class RestartCoordinator implements Reconciler {
  readonly name = "rolling-restarts";
  readonly pace: Pace = { coalesceMs: COALESCE_MS, batchSize: Infinity };
  readonly fullPass: FullPass = { keys: jobsWithRequests, hasWork: (key) => this.#grantsOrUntrack(key).length > 0 };
  readonly #context: LeaderContext;
  readonly #turns: DisruptionTurns;
  /**
   * The jobs with open requests, each with the groups in which the newest value has proved healthy. A new leader knows
   * none, and so lets a single allocation try again.
   */
  readonly #provenGroupsByJob = new Map<string, Set<string>>();
  /** The jobs that have had a new request since their last run. */
  readonly #withNewValue = new Set<string>();

  constructor(context: LeaderContext, turns: DisruptionTurns) {
    this.#turns = turns;
    this.#context = context;
  }

  start(queue: LoopQueue): void {
    scanAllocations(this.#context, queue, hasOpenRequest, (alloc) => queue.enqueue(this.#track(alloc)));
  }

  stop(): void {
    this.#provenGroupsByJob.clear();
    this.#withNewValue.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "jobs" && this.#provenGroupsByJob.has(change.key)) queue.enqueue(change.key);
      if (change.table === "evaluations" && change.before && isPendingForSystemJob(change.before)) {
        const key = jobKeyOf(change.before);
        if (this.#provenGroupsByJob.has(key)) queue.enqueue(key);
      }
      if (change.table === "nodes" && (stopsBeingReady(change) || changesNodeStatus(change.before, change.after)))
        for (const key of this.#provenGroupsByJob.keys()) queue.enqueue(key);
      if (change.table !== "allocations" || change.after === undefined) continue;
      const { before, after } = change;
      const key = jobKeyOf(after);
      if (openRequestNumber(after) > (before ? openRequestNumber(before) : 0)) this.#track(after);
      else if (this.#provenGroupsByJob.has(key) && becameHealthy(before, after))
        this.#provenGroupsByJob.get(key)?.add(after.TaskGroup);
      if (this.#provenGroupsByJob.has(key)) queue.enqueue(key);
    }
  }

  /** Records a new request, whose value the group has yet to prove. Returns the key of the job. */
  #track({ Namespace, JobID, TaskGroup }: Allocation): string {
    const key = jobKey(Namespace, JobID);
    const proven = this.#provenGroupsByJob.get(key) ?? new Set();
    proven.delete(TaskGroup);
    this.#provenGroupsByJob.set(key, proven);
    this.#withNewValue.add(key);
    return key;
  }

  async reconcile(keys: readonly string[], run: LoopRun): Promise<void> {
    for (const key of keys) if (this.#turns.isTaken(key)) run.enqueue(key);
    const granted = keys.flatMap((key) => (this.#turns.isTaken(key) ? [] : this.#grantsOrUntrack(key)));
    const renewed = keys.filter((key) => this.#withNewValue.has(key));
    const evaluations = renewed.flatMap((key) => this.#evaluationFor(key));
    const allocs: Record<string, Partial<DesiredTransition>> = {};
    for (const alloc of granted) allocs[alloc.ID] = { RestartGranted: openRequestNumber(alloc) };
    for (const { ID } of renewed.flatMap((key) => this.#abandonedOf(key))) allocs[ID] = { ForceReschedule: true };
    const jobs = granted.map(jobKeyOf);
    if (granted.length + evaluations.length > 0)
      await this.#turns.hold(jobs, this.#context.propose("allocDesiredTransition", { allocs, evaluations }));
    for (const key of renewed) this.#withNewValue.delete(key);
  }

  /** Returns the allocations that can restart now. Stops tracking a job that is deleted or has no open request. */
  #grantsOrUntrack(key: string): Allocation[] {
    const { state } = this.#context;
    const [job, allocs] = [state.get("jobs", key), state.byIndex("allocations", "byJob", key)];
    if (job === undefined || !allocs.some(hasOpenRequest)) {
      this.#provenGroupsByJob.delete(key);
      return [];
    }
    const isBeingScheduled = state.byIndex("evaluations", "byJob", key).some(isPendingForSystemJob);
    const present = withoutSilentCopies(state, copiesOf(state, job));
    return job.TaskGroups.flatMap((group) => {
      const isProven = present
        .filter((alloc) => presentGroup(alloc) === group.Name && hasOpenRequest(alloc))
        .every(({ TaskGroup }) => this.#provenGroupsByJob.get(key)?.has(TaskGroup));
      return nextRestarts(job, group, present, {
        isProven,
        isBeingScheduled,
        approvedCount: approvedCount(state, job, group.Name),
        isNodeReady: this.#isNodeReady,
      }).granted;
    });
  }

  /** The copies that only a failed deployment keeps from being rescheduled. An earlier value may be why they failed. */
  #abandonedOf(key: string): Allocation[] {
    const { state, clock } = this.#context;
    const job = state.get("jobs", key);
    if (!job) return [];
    const deployment = deploymentOf(state, job);
    return state.byIndex("allocations", "byJob", key).filter((alloc) => {
      if (!awaitsReschedule(alloc) || !isAbandonedIn(job, deployment, alloc)) return false;
      return rescheduleDecision(alloc, ownReschedulePolicy(alloc), clock.nowMs(), "").kind !== "never";
    });
  }

  /** Nothing else replaces abandoned copies, or those of a system job that have failed. The others wait for them. */
  #evaluationFor(key: string): Evaluation[] {
    const { state } = this.#context;
    const [job, allocs] = [state.get("jobs", key), state.byIndex("allocations", "byJob", key)];
    const lacksCopies = (one: Job): boolean =>
      one.TaskGroups.some(
        ({ Name }) =>
          nodesLackingCopy(
            one,
            allocs.filter(({ TaskGroup }) => TaskGroup === Name),
            { isNodeReady: this.#isNodeReady },
          ) > 0,
      );
    const isNeeded = job !== undefined && (lacksCopies(job) || this.#abandonedOf(key).length > 0);
    return isNeeded ? [jobEvaluation(this.#context, job, EvalTrigger.retryFailedAlloc)] : [];
  }

  readonly #isNodeReady = (nodeID: string): boolean => {
    const node = this.#context.state.get("nodes", nodeID);
    return node !== undefined && nodeReady(node);
  };
}

function* jobsWithRequests(view: ReadView): Generator<string | undefined> {
  const keys = new Set<string>();
  for (const alloc of view.scan("allocations")) {
    if (hasOpenRequest(alloc)) keys.add(jobKeyOf(alloc));
    yield;
  }
  yield* keys;
}

function becameHealthy(before: Allocation | undefined, after: Allocation): boolean {
  const { done } = RollingRestartStatus;
  return !terminalStatus(after) && newestRequest(after, done) > newestRequest(before, done);
}

/** A system job does not wait for its allocation on a node that is no longer ready. */
const stopsBeingReady = ({ before, after }: Change<"nodes">): boolean =>
  before !== undefined && nodeReady(before) && !(after && nodeReady(after));

const isPendingForSystemJob = ({ Type, Status }: Evaluation): boolean =>
  Type === JobType.system && Status === EvalStatus.pending;
