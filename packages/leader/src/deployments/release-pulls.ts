import type { AwaitedPull, PullStatus, SchedulerContext, SchedulerResult } from "@steppe/scheduler";
import { timestampNs } from "@steppe/shared";
import type { Change } from "@steppe/state";
import {
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  DeploymentStatusDescription,
  imageWaitOf,
  withImageWait,
} from "@steppe/structs";

import type { Move, TargetImages } from "../allocations/target-images.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { failDeployment } from "./deployment-failure.js";
import { deploymentEvaluation } from "./deployment-progress.js";

const POLL_MS = 100;
/** A shorter pull is not worth an entry in the log. */
const SLOW_PULL_MS = 2_000;

/** The search for a node that has the images of one copy's replacement. */
interface Search {
  /** What the scheduler has last asked for. */
  wanted: AwaitedPull;
  readonly sinceMs: number;
  /** By node, the oldest first. */
  readonly pulls: Map<string, Move>;
  /** The pulls whose end has had its evaluation. */
  readonly evaluated: Set<Move>;
}

/**
 * Carries out the pulls for which the scheduler keeps a group's last serving copy during a rolling update. The end of a
 * pull evaluates the job, and the scheduler then replaces the copy, chooses another node, or gives up, which fails the
 * deployment. A key is the ID of a deployment.
 *
 * The searches are only in memory: the next leader evaluates each active deployment, and so begins them again.
 */
export class ReleasePulls implements Reconciler {
  readonly name = "release-pulls";
  readonly pace: Pace = { concurrency: 16 };
  readonly #context: LeaderContext;
  readonly #images: TargetImages;
  /** By the ID of the deployment, and of the outdated allocation. */
  readonly #searches = new Map<string, Map<string, Search>>();
  #queue: LoopQueue | undefined;

  constructor(context: LeaderContext, images: TargetImages) {
    this.#context = context;
    this.#images = images;
  }

  start(queue: LoopQueue): void {
    this.#queue = queue;
    for (const deployment of this.#context.state.scan("deployments"))
      if (imageWaitOf(deployment) !== undefined) queue.enqueue(deployment.ID, SLOW_PULL_MS);
  }

  stop(): void {
    this.#searches.clear();
  }

  observe(changes: readonly Change[]): void {
    if (this.#searches.size === 0) return;
    for (const change of changes)
      if (change.table === "deployments" && !(change.after && deploymentActive(change.after)))
        this.#keepOnly(change.key, []);
  }

  readonly pullsFor: NonNullable<SchedulerContext["pullsFor"]> = (deploymentID, allocID) =>
    [...(this.#searches.get(deploymentID)?.get(allocID)?.pulls ?? [])].map(([nodeID, { readiness }]) => {
      const status: PullStatus = typeof readiness === "string" ? readiness : "failed";
      return [nodeID, status];
    });

  /** Call it when a result has been committed. It begins the pulls that the result waits for, and ends the others. */
  follow({ evaluation: { DeploymentID: id = "" }, awaitedPulls = [] }: SchedulerResult): void {
    if (awaitedPulls.length === 0 && !this.#searches.has(id)) return;
    const { state, clock } = this.#context;
    const isRunning = state.get("deployments", id)?.Status === DeploymentStatus.running;
    this.#keepOnly(id, isRunning ? awaitedPulls : []);
    for (const wanted of isRunning ? awaitedPulls : []) {
      const { allocID, nodeID, job, group } = wanted;
      const searches = this.#searches.get(id) ?? new Map<string, Search>();
      const fresh: Search = { wanted, sinceMs: clock.monotonicMs(), pulls: new Map(), evaluated: new Set() };
      const search = searches.get(allocID) ?? fresh;
      this.#searches.set(id, searches.set(allocID, search));
      search.wanted = wanted;
      if (wanted.isHopeless || search.pulls.has(nodeID)) continue;
      // The scheduler has turned away from a node that still pulls.
      for (const [other, { readiness }] of search.pulls) if (readiness === "pulling") search.pulls.delete(other);
      search.pulls.set(nodeID, this.#images.begin(id, { allocID, job, group, nodeID }));
    }
    this.#queue?.enqueue(id);
  }

  #keepOnly(id: string, awaited: readonly AwaitedPull[]): void {
    const searches = this.#searches.get(id);
    for (const allocID of searches?.keys() ?? []) {
      if (awaited.some((one) => one.allocID === allocID)) continue;
      this.#images.end(id, allocID);
      searches?.delete(allocID);
    }
    if (searches?.size === 0) this.#searches.delete(id);
  }

  async reconcile([id = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state, propose } = this.#context;
    const deployment = state.get("deployments", id);
    // A resumption evaluates the job.
    if (deployment?.Status !== DeploymentStatus.running) return this.#keepOnly(id, []);
    const searches = [...(this.#searches.get(id)?.values() ?? [])];
    const hopeless = searches.find(({ wanted }) => wanted.isHopeless);
    if (hopeless) return await this.#fail(deployment, hopeless);
    if (searches.length > 0) run.enqueue(id, POLL_MS);
    const ended = searches.flatMap(({ pulls, evaluated }) =>
      [...pulls.values()]
        .filter((pull) => pull.readiness !== "pulling" && !evaluated.has(pull))
        .map((pull) => ({ pull, evaluated })),
    );
    if (ended.length === 0) return await this.#describe(deployment, searches);
    await propose("evalUpsert", { evaluations: [deploymentEvaluation(this.#context, deployment)] });
    for (const { pull, evaluated } of ended) evaluated.add(pull);
  }

  async #fail(deployment: Deployment, { pulls, wanted }: Search): Promise<void> {
    const failures = [...pulls.values()].flatMap(({ readiness }) => (typeof readiness === "string" ? [] : readiness));
    const reason = `${DeploymentStatusDescription.failedPull} ${wanted.group}: ${failures.at(-1)?.failure}`;
    await failDeployment(this.#context, deployment, reason, [wanted.group]);
  }

  /** The description is what `job run` prints, also that of Nomad's command. */
  async #describe(deployment: Deployment, searches: readonly Search[]): Promise<void> {
    const { clock, propose } = this.#context;
    const isShown = imageWaitOf(deployment) !== undefined;
    const slow = searches.find(({ sinceMs }) => isShown || clock.monotonicMs() - sinceMs >= SLOW_PULL_MS);
    const StatusDescription = withImageWait(deployment, slow?.wanted.group);
    if (StatusDescription === deployment.StatusDescription) return;
    await propose("deploymentStatusUpdate", {
      update: { DeploymentID: deployment.ID, Status: DeploymentStatus.running, StatusDescription },
      keepsStatus: true,
      nowNs: timestampNs(clock.nowMs()),
    });
  }
}
