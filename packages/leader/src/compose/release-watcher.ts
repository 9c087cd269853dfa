import { assess, canEndInPart, groupsLeftOut, isWatched, type WatchMemory } from "@steppe/compose/servers";
import { timestampNs } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import { type Deployment, DeploymentStatus, DeploymentStatusDescription, PROJECT_META } from "@steppe/structs";

import { failDeployment } from "../deployments/deployment-failure.js";
import { deploymentEvaluation, readyToAutoPromote } from "../deployments/deployment-progress.js";
import { isPromotedAsRelease, promoteDeployment } from "../deployments/deployment-promotion.js";
import { composeReleaseOf } from "../deployments/deployment-rollback.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import type { Heartbeats } from "../nodes/heartbeats.js";

const POLL_MS = 1000;

/**
 * Judges the releases of Compose projects, and their reverts, by the rules of `job run`, which may have been killed or
 * detached. It promotes a release's canaries after their observation. It fails the deployment of a broken one, minutes
 * before its deadline would, and ends that of one that is healthy in part. A key is the ID of a running deployment.
 */
export class ReleaseWatcher implements Reconciler {
  readonly name = "compose-releases";
  readonly pace: Pace = {};
  /** A new leader, and a deployment that is resumed, begin to count crashes and time again. */
  readonly #memories = new Map<string, WatchMemory["own"]>();

  constructor(
    private readonly context: LeaderContext,
    private readonly heartbeats: Pick<Heartbeats, "suspectsPartition">,
  ) {}

  start(queue: LoopQueue): void {
    for (const deployment of this.context.state.scan("deployments")) this.#track(deployment, queue);
  }

  stop(): void {
    this.#memories.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) if (change.table === "deployments" && change.after) this.#track(change.after, queue);
  }

  #track({ ID, Namespace, JobID, Status }: Deployment, queue: LoopQueue): void {
    if (Status !== DeploymentStatus.running) return;
    const job = this.context.state.get("jobs", jobKey(Namespace, JobID));
    if (job?.Meta?.[PROJECT_META] !== undefined) queue.enqueue(ID, POLL_MS);
  }

  async reconcile([id = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state, clock } = this.context;
    const own = this.#memories.get(id) ?? {};
    this.#memories.delete(id);
    const deployment = state.get("deployments", id);
    if (deployment?.Status !== DeploymentStatus.running) return;
    const release = composeReleaseOf(state, deployment, (main) => isWatched(main.versions) || canEndInPart(main));
    if (!release) return;
    run.enqueue(id, POLL_MS);
    const leftOut = groupsLeftOut(release);
    if (leftOut.length > 0) return await this.#endWithout(deployment, leftOut);
    if (!isWatched(release.versions)) return;
    // Nodes that cannot reach the servers cannot report their progress.
    if (this.heartbeats.suspectsPartition()) return;
    this.#memories.set(id, own);
    const { failure, observesCanaries } = assess(release, { watchedMs: clock.monotonicMs(), own });
    if (failure)
      return void (await failDeployment(this.context, deployment, `Failed because ${failure.reason}`, failure.groups));
    if (!isPromotedAsRelease(state, deployment)) return;
    if (observesCanaries) await this.#giveRequestsToCanaries(deployment);
    else if (readyToAutoPromote(state, deployment)) await promoteDeployment(this.context, deployment);
  }

  async #giveRequestsToCanaries(deployment: Deployment): Promise<void> {
    const StatusDescription = DeploymentStatusDescription.runningObserved;
    if (deployment.StatusDescription === StatusDescription) return;
    await this.context.propose("deploymentStatusUpdate", {
      update: { DeploymentID: deployment.ID, Status: DeploymentStatus.running, StatusDescription },
      keepsStatus: true,
      nowNs: timestampNs(this.context.clock.nowMs()),
    });
  }

  async #endWithout(deployment: Deployment, groups: readonly string[]): Promise<void> {
    const StatusDescription = `${DeploymentStatusDescription.endedInPart} ${groups.join(", ")}`;
    await this.context.propose("deploymentStatusUpdate", {
      update: { DeploymentID: deployment.ID, Status: DeploymentStatus.cancelled, StatusDescription },
      evaluation: deploymentEvaluation(this.context, deployment),
      nowNs: timestampNs(this.context.clock.nowMs()),
    });
  }
}
