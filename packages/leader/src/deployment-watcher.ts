import { type Timer, timestampNs } from "@steppe/shared";
import type { Change } from "@steppe/state";
import {
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  DeploymentStatusDescription,
  type Evaluation,
} from "@steppe/structs";
import {
  cannotSucceed,
  deploymentEvaluation,
  failedAtOnce,
  healthChanged,
  overdue,
  progressDeadlineMs,
  promotesItself,
} from "./rules/deployment-progress.js";
import { rollbackOf } from "./rules/deployment-rollback.js";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";

/** Health reports that come within this share one evaluation per deployment. */
const COALESCE_MS = 100;
const DEADLINE_CHECK_MS = 1000;

/**
 * Moves deployments on. When allocations of one become healthy or unhealthy its job is evaluated: the scheduler rolls out the next ones, or
 * finds it complete. Healthy canaries are promoted where the job says so. A deployment that makes no progress within its deadline, or cannot
 * make any, fails, and with it goes the version: the latest stable one takes its place where the job says so.
 */
export class DeploymentWatcher implements LeaderLoop {
  readonly #context: LeaderContext;
  /** With the time before which nothing is to be looked at: there may be thousands of them. */
  readonly #active = new Map<string, number>();
  readonly #changed = new Set<string>();
  /** Deployments about which a proposal is on its way. */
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
      this.#active.set(deployment.ID, progressDeadlineMs(deployment));
      // Reports that the last leader did not act on are looked at once.
      if (Object.values(deployment.TaskGroups).some((group) => group.HealthyAllocs + group.UnhealthyAllocs > 0))
        this.#touch(deployment.ID);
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
      this.#active.set(key, progressDeadlineMs(after));
      if (before && healthChanged(before, after)) this.#touch(key);
    }
  }

  #touch(deploymentID: string): void {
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
      const isLost = failedAtOnce(state, deployment) || cannotSucceed(state, deployment, this.#context.clock.nowMs());
      if (isLost) void this.#fail(deployment, DeploymentStatusDescription.failedAllocations);
      else if (promotesItself(state, deployment)) void this.#promote(deployment);
      else evaluations.push(deploymentEvaluation(this.#context, deployment));
    }
    this.#changed.clear();
    if (evaluations.length === 0) return;
    this.#context.propose("evalUpsert", { evaluations }).catch((error: unknown) => {
      this.#context.logger.warn("deployments were not evaluated", { error: String(error) });
      // The health is in state; what is lost is only the look at it.
      if (this.#deadlineTimer) for (const { DeploymentID } of evaluations) if (DeploymentID) this.#touch(DeploymentID);
    });
  }

  #checkDeadlines(): void {
    const nowMs = this.#context.clock.nowMs();
    for (const [id, deadlineMs] of this.#active) {
      if (deadlineMs > nowMs) continue;
      const deployment = this.#context.state.get("deployments", id);
      if (!deployment || deployment.Status !== DeploymentStatus.running || this.#busy.has(id)) continue;
      if (overdue(this.#context.state, deployment, nowMs))
        void this.#fail(deployment, DeploymentStatusDescription.progressDeadline);
    }
  }

  #fail(deployment: Deployment, reason: string): Promise<void> {
    const { state, clock, propose } = this.#context;
    const nowMs = clock.nowMs();
    const { job, description } = rollbackOf(state, deployment, reason, nowMs);
    return this.#once(deployment, () =>
      propose("deploymentStatusUpdate", {
        update: {
          DeploymentID: deployment.ID,
          Status: DeploymentStatus.failed,
          StatusDescription: description,
        },
        job,
        keepStable: true,
        decidedAt: state.index,
        evaluation: deploymentEvaluation(this.#context, deployment),
        nowNs: timestampNs(nowMs),
      }),
    );
  }

  #promote(deployment: Deployment): Promise<void> {
    const { clock, propose } = this.#context;
    return this.#once(deployment, () =>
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

  /** One decision about a deployment at a time; one that could not be recorded is made again. */
  async #once({ ID }: Deployment, act: () => Promise<unknown>): Promise<void> {
    this.#busy.add(ID);
    try {
      await act();
    } catch (error) {
      this.#context.logger.warn("deployment could not be changed", { deploymentID: ID, error: String(error) });
      if (this.#deadlineTimer) this.#touch(ID);
    } finally {
      this.#busy.delete(ID);
    }
  }
}
