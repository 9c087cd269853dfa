import { DISK_WAIT_MS } from "@steppe/scheduler";
import { MonotonicDeadline, NS_PER_MS } from "@steppe/shared";
import { type Change, jobKey, jobKeyOf } from "@steppe/state";
import {
  type Deployment,
  deploymentActive,
  type DeploymentState,
  DeploymentStatus,
  DeploymentStatusDescription,
  JobType,
  nodeReady,
} from "@steppe/structs";
import type { DryRuns } from "../evaluations/dry-runs.js";
import type { LeaderContext } from "../loops/leader-context.js";
import { type FullPass, type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import type { Heartbeats } from "../nodes/heartbeats.js";
import { failDeployment } from "./deployment-failure.js";
import {
  awaitedStopMs,
  awaitsDisk,
  changesBudget,
  deploymentEvaluation,
  failedGroups,
  healthChanged,
  isBehind,
  progressDeadlineMs,
  readyToAutoPromote,
} from "./deployment-progress.js";
import { isPromotedAsRelease, promoteDeployment } from "./deployment-promotion.js";
import { groupsToRevertAtOnce } from "./early-revert.js";

/** Health reports within this window share one evaluation per deployment. */
const COALESCE_MS = 100;
const DEADLINE_CHECK_MS = 1000;

/** A group's progress deadline. */
interface Progress {
  readonly deadline: MonotonicDeadline;
  /** When the group last lacked nothing, on the monotonic clock. After a setback it gets the full time again. */
  onTrackMs: number;
  /** Since when the group waits for old copies to exit, on the same clock. */
  waitingSinceMs?: number | undefined;
  /** Since when the group waits for the node of a sticky disk. */
  diskWaitSinceMs?: number | undefined;
}

/**
 * Drives active deployments. When allocations become healthy or unhealthy, it evaluates the job, and the scheduler
 * rolls out the next ones or completes the deployment. It promotes healthy canaries if `auto_promote` is set. It fails
 * a deployment that misses its progress deadline or cannot succeed, and reverts to the latest stable version if
 * `auto_revert` is set.
 *
 * A key is the ID of a deployment. `TICK` checks the deadlines of all.
 */
export class DeploymentWatcher implements Reconciler {
  readonly name = "deployments";
  readonly pace: Pace = {
    coalesceMs: COALESCE_MS,
    intervalMs: DEADLINE_CHECK_MS,
    batchSize: Infinity,
    concurrency: 16,
  };
  readonly fullPass: FullPass = { keys: () => [...this.#active.keys()], hasWork: (id) => this.#couldAdvance(id) };
  readonly #dryRuns: DryRuns;
  readonly #heartbeats: Pick<Heartbeats, "suspectsPartition">;
  readonly #context: LeaderContext;
  /** The progress deadlines of each active deployment, by group. */
  readonly #active = new Map<string, ReadonlyMap<string, Progress>>();

  constructor(context: LeaderContext, dryRuns: DryRuns, heartbeats: Pick<Heartbeats, "suspectsPartition">) {
    this.#heartbeats = heartbeats;
    this.#dryRuns = dryRuns;
    this.#context = context;
  }

  get size(): number {
    return this.#active.size;
  }

  start(queue: LoopQueue): void {
    const { state, clock } = this.#context;
    for (const deployment of state.scan("deployments")) {
      if (!deploymentActive(deployment)) continue;
      // Nothing records how long the deployment could not advance, so an election or a restore counts as a setback.
      this.#track(deployment, clock.monotonicMs());
      // The previous leader may not have acted on the latest health reports, or on those of an older version's copies.
      if (deployment.JobVersion > 0 || Object.values(deployment.TaskGroups).some(hasVerdicts))
        queue.enqueue(deployment.ID);
    }
  }

  stop(): void {
    this.#active.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "allocations" && this.#active.size > 0) this.#allocationChanged(change, queue);
      if (change.table === "nodes" && this.#active.size > 0) this.#nodeChanged(change, queue);
      if (change.table !== "deployments") continue;
      const { key, before, after } = change;
      if (!after || !deploymentActive(after)) {
        this.#active.delete(key);
        continue;
      }
      this.#track(after);
      if (before && healthChanged(before, after)) queue.enqueue(key);
    }
  }

  #allocationChanged({ before, after }: Change<"allocations">, queue: LoopQueue): void {
    if (!after) return;
    const { state } = this.#context;
    const key = jobKeyOf(after);
    const deployment = state.byIndex("deployments", "byJob", key).find(({ ID }) => this.#active.has(ID));
    const job = deployment && state.get("jobs", key);
    if (deployment && job && changesBudget(deployment, job, before, after)) queue.enqueue(deployment.ID);
  }

  /** A system job's deployment continues without a node that is closed, and a cordon or a drain evaluates no job. */
  #nodeChanged({ before, after }: Change<"nodes">, queue: LoopQueue): void {
    if (!before || !after || !nodeReady(before) || nodeReady(after)) return;
    const { state } = this.#context;
    for (const { Namespace, ID } of state.byIndex("jobs", "onEveryNode", JobType.system))
      for (const deployment of state.byIndex("deployments", "byJob", jobKey(Namespace, ID)))
        if (this.#active.has(deployment.ID)) queue.enqueue(deployment.ID);
  }

  #track({ ID, TaskGroups }: Deployment, onTrackMs = -Infinity): void {
    const known = this.#active.get(ID);
    const deadlines = Object.entries(TaskGroups).map(([name, group]) => {
      const [old, dueAtMs] = [known?.get(name), progressDeadlineMs(group)];
      if (old?.deadline.dueAtMs === dueAtMs) return [name, old] as const;
      const deadline = new MonotonicDeadline(this.#context.clock, dueAtMs, group.ProgressDeadline / NS_PER_MS);
      return [name, { deadline, onTrackMs }] as const;
    });
    this.#active.set(ID, new Map(deadlines));
  }

  async reconcile(keys: readonly string[], run: LoopRun): Promise<void> {
    const { state, propose } = this.#context;
    if (keys.includes(TICK)) this.#poll(run);
    const steps: Promise<unknown>[] = [];
    const unfinished: Deployment[] = [];
    for (const id of keys) {
      const deployment = state.get("deployments", id);
      if (!deployment || !deploymentActive(deployment)) continue;
      const step = this.#failOrPromote(deployment);
      if (step) steps.push(step.catch((error: unknown) => run.fail([id], error)));
      else unfinished.push(deployment);
    }
    if (unfinished.length > 0) {
      const evaluations = unfinished.map((deployment) => deploymentEvaluation(this.#context, deployment));
      const ids = unfinished.map(({ ID }) => ID);
      steps.push(propose("evalUpsert", { evaluations }).catch((error: unknown) => run.fail(ids, error)));
    }
    await Promise.all(steps);
  }

  #poll(run: LoopRun): void {
    const { state, clock } = this.#context;
    for (const id of this.#active.keys()) {
      const deployment = state.get("deployments", id);
      if (!deployment) continue;
      if (this.#overdueGroups(deployment).length > 0) run.enqueue(id, 0);
      else if (groupsToRevertAtOnce(state, deployment, clock.nowMs()).length > 0) run.enqueue(id, 0);
      // A canary that reconnects is healthy again without a change of the deployment's row.
      else if (this.#mayPromote(deployment)) run.enqueue(id);
    }
  }

  /** Deadlines, early reverts and promotions are left to `#poll`, which finds them within a second. */
  *#couldAdvance(id: string): Generator<void, boolean> {
    const { state, clock } = this.#context;
    const deployment = state.get("deployments", id);
    if (deployment?.Status !== DeploymentStatus.running) return false;
    if (failedGroups(state, deployment, clock.nowMs()).length > 0) return true;
    const plan = yield* this.#dryRuns.missedPlan(deploymentEvaluation(this.#context, deployment));
    return plan !== null && plan.placed.size + plan.deploymentUpdates.length > 0;
  }

  /** Undefined if the scheduler must take the next step. */
  #failOrPromote(deployment: Deployment): Promise<unknown> | undefined {
    const { state, clock } = this.#context;
    const nowMs = clock.nowMs();
    const failed = [...failedGroups(state, deployment, nowMs), ...groupsToRevertAtOnce(state, deployment, nowMs)];
    if (failed.length > 0)
      return failDeployment(this.#context, deployment, DeploymentStatusDescription.failedAllocations, failed);
    const overdue = this.#overdueGroups(deployment);
    if (overdue.length > 0)
      return failDeployment(this.#context, deployment, DeploymentStatusDescription.progressDeadline, overdue);
    return this.#mayPromote(deployment) ? promoteDeployment(this.#context, deployment) : undefined;
  }

  #mayPromote(deployment: Deployment): boolean {
    const { state } = this.#context;
    return readyToAutoPromote(state, deployment) && !isPromotedAsRelease(state, deployment);
  }

  /** All groups that are behind, if one of them has missed its deadline. Notes which groups are on track. */
  #overdueGroups(deployment: Deployment): string[] {
    const { state, clock } = this.#context;
    const groups = this.#active.get(deployment.ID);
    if (!groups || deployment.Status !== DeploymentStatus.running) return [];
    const nowMs = clock.monotonicMs();
    const behind = [...groups.keys()].filter((name) => isBehind(state, deployment, name));
    let overdue = false;
    for (const [name, progress] of groups) {
      const allowedMs = (deployment.TaskGroups[name]?.ProgressDeadline ?? 0) / NS_PER_MS;
      const stopMs = behind.includes(name) ? awaitedStopMs(state, deployment, name) : 0;
      const lacksDisk = behind.includes(name) && awaitsDisk(state, deployment, name, clock.nowMs());
      if (!behind.includes(name)) progress.waitingSinceMs = progress.diskWaitSinceMs = undefined;
      // The waits are limited, or a copy that never exits or a node that keeps rebooting would prevent the failure.
      const waitsForStop = stopMs > 0 && nowMs - (progress.waitingSinceMs ??= nowMs) < stopMs;
      const waitsForDisk = lacksDisk && nowMs - (progress.diskWaitSinceMs ??= nowMs) < DISK_WAIT_MS;
      const isWaiting = waitsForStop || waitsForDisk;
      // Nodes that cannot reach the servers cannot report their progress.
      if (!behind.includes(name) || isWaiting || this.#heartbeats.suspectsPartition()) progress.onTrackMs = nowMs;
      else overdue ||= progress.deadline.hasPassed && nowMs - progress.onTrackMs >= allowedMs;
    }
    return overdue ? behind : [];
  }
}

const hasVerdicts = (group: DeploymentState): boolean => group.HealthyAllocs + group.UnhealthyAllocs > 0;
