import { restoredAt } from "@steppe/peers";
import { inBackground, MonotonicDeadline, type Timer, timestampNs } from "@steppe/shared";
import type { Change } from "@steppe/state";
import {
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  DeploymentStatusDescription,
  type Evaluation,
} from "@steppe/structs";
import {
  deploymentEvaluation,
  failedGroups,
  healthChanged,
  isBehind,
  progressDeadlineMs,
  readyToAutoPromote,
} from "./rules/deployment-progress.js";
import { rollbackOf } from "./rules/deployment-rollback.js";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";

/** Health reports within this window share one evaluation per deployment. */
const COALESCE_MS = 100;
const DEADLINE_CHECK_MS = 1000;

/** A group's progress deadline. */
interface Progress {
  readonly deadline: MonotonicDeadline;
  /** When the group last lacked nothing, on the monotonic clock. After a setback it gets the full time again. */
  onTrackMs: number;
}

/**
 * Drives active deployments. When allocations become healthy or unhealthy, it evaluates the job, and the scheduler
 * rolls out the next ones or completes the deployment. It promotes healthy canaries if `auto_promote` is set. It fails
 * a deployment that misses its progress deadline or cannot succeed, and reverts to the latest stable version if
 * `auto_revert` is set.
 */
export class DeploymentWatcher implements LeaderLoop {
  readonly #context: LeaderContext;
  /** The progress deadlines of each active deployment, by group. */
  readonly #active = new Map<string, ReadonlyMap<string, Progress>>();
  readonly #changed = new Set<string>();
  /** Deployments with a proposal in flight. */
  readonly #busy = new Set<string>();
  #flushTimer: Timer | undefined;
  #deadlineTimer: Timer | undefined;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  get size(): number {
    return this.#active.size;
  }

  start(): void {
    const { state, clock } = this.#context;
    for (const deployment of state.scan("deployments")) {
      if (!deploymentActive(deployment)) continue;
      // The nodes have yet to report what has happened since the snapshot, so a restore counts as a setback.
      this.#track(deployment, deployment.ModifyIndex <= restoredAt(state) ? clock.monotonicMs() : -Infinity);
      // The previous leader may not have acted on the latest health reports.
      if (Object.values(deployment.TaskGroups).some((group) => group.HealthyAllocs + group.UnhealthyAllocs > 0))
        this.#markChanged(deployment.ID);
    }
    this.#deadlineTimer = clock.every(DEADLINE_CHECK_MS, () => this.#checkDeadlines(), true);
  }

  stop(): void {
    this.#flushTimer?.clear();
    this.#deadlineTimer?.clear();
    this.#flushTimer = undefined;
    this.#deadlineTimer = undefined;
    this.#active.clear();
    this.#changed.clear();
    this.#busy.clear();
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "deployments") continue;
      const { key, before, after } = change;
      if (!after || !deploymentActive(after)) {
        this.#active.delete(key);
        continue;
      }
      this.#track(after);
      if (before && healthChanged(before, after)) this.#markChanged(key);
    }
  }

  #track({ ID, TaskGroups }: Deployment, onTrackMs = -Infinity): void {
    const known = this.#active.get(ID);
    const deadlines = Object.entries(TaskGroups).map(([name, group]) => {
      const [old, dueAtMs] = [known?.get(name), progressDeadlineMs(group)];
      if (old?.deadline.dueAtMs === dueAtMs) return [name, old] as const;
      const deadline = new MonotonicDeadline(this.#context.clock, dueAtMs, group.ProgressDeadline / 1e6);
      return [name, { deadline, onTrackMs }] as const;
    });
    this.#active.set(ID, new Map(deadlines));
  }

  #markChanged(deploymentID: string): void {
    this.#changed.add(deploymentID);
    this.#flushTimer ??= this.#context.clock.after(COALESCE_MS, () => this.#flush(), true);
  }

  #flush(): void {
    this.#flushTimer = undefined;
    const { state } = this.#context;
    const evaluations: Evaluation[] = [];
    for (const id of this.#changed) {
      const deployment = state.get("deployments", id);
      if (!deployment || !deploymentActive(deployment) || this.#busy.has(id)) continue;
      const failed = failedGroups(state, deployment, this.#context.clock.nowMs());
      if (failed.length > 0)
        inBackground(this.#fail(deployment, DeploymentStatusDescription.failedAllocations, failed));
      else if (readyToAutoPromote(state, deployment)) inBackground(this.#promote(deployment));
      else evaluations.push(deploymentEvaluation(this.#context, deployment));
    }
    this.#changed.clear();
    if (evaluations.length === 0) return;
    this.#context.propose("evalUpsert", { evaluations }).catch((error: unknown) => {
      this.#context.logger.warn("deployments were not evaluated", { error: String(error) });
      // The health reports are in the state, so retrying the evaluation loses nothing.
      if (this.#deadlineTimer)
        for (const { DeploymentID } of evaluations) if (DeploymentID) this.#markChanged(DeploymentID);
    });
  }

  #checkDeadlines(): void {
    const { state, clock } = this.#context;
    const nowMs = clock.monotonicMs();
    for (const [id, groups] of this.#active) {
      const deployment = state.get("deployments", id);
      if (deployment?.Status !== DeploymentStatus.running || this.#busy.has(id)) continue;
      const behind = [...groups.keys()].filter((name) => isBehind(state, deployment, name));
      let overdue = false;
      for (const [name, progress] of groups) {
        const allowedMs = (deployment.TaskGroups[name]?.ProgressDeadline ?? 0) / 1e6;
        if (!behind.includes(name)) progress.onTrackMs = nowMs;
        else overdue ||= progress.deadline.hasPassed && nowMs - progress.onTrackMs >= allowedMs;
      }
      if (overdue) inBackground(this.#fail(deployment, DeploymentStatusDescription.progressDeadline, behind));
      // A canary that reconnects is healthy again without a change of the deployment's row.
      else if (readyToAutoPromote(state, deployment)) this.#markChanged(id);
    }
  }

  #fail(deployment: Deployment, reason: string, groups: readonly string[]): Promise<void> {
    const { state, clock, propose } = this.#context;
    const nowMs = clock.nowMs();
    const { job, description } = rollbackOf(state, deployment, reason, nowMs, groups);
    return this.#proposeExclusively(deployment, () =>
      propose("deploymentStatusUpdate", {
        update: {
          DeploymentID: deployment.ID,
          Status: DeploymentStatus.failed,
          StatusDescription: description,
        },
        job,
        decidedAt: state.index,
        evaluation: deploymentEvaluation(this.#context, deployment),
        nowNs: timestampNs(nowMs),
      }),
    );
  }

  #promote(deployment: Deployment): Promise<void> {
    const { clock, propose } = this.#context;
    return this.#proposeExclusively(deployment, () =>
      propose("deploymentPromote", {
        deploymentID: deployment.ID,
        groups: null,
        update: {
          DeploymentID: deployment.ID,
          Status: DeploymentStatus.running,
          StatusDescription: DeploymentStatusDescription.running,
        },
        evaluation: deploymentEvaluation(this.#context, deployment),
        nowNs: timestampNs(clock.nowMs()),
      }),
    );
  }

  /** Allows one proposal for a deployment at a time. If it fails, the decision is made again. */
  async #proposeExclusively({ ID }: Deployment, act: () => Promise<unknown>): Promise<void> {
    this.#busy.add(ID);
    try {
      await act();
    } catch (error) {
      this.#context.logger.warn("deployment could not be changed", { deploymentID: ID, error: String(error) });
      if (this.#deadlineTimer) this.#markChanged(ID);
    } finally {
      this.#busy.delete(ID);
    }
  }
}
