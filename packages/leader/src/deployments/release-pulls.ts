import {
  awaitedImagesOf,
  type AwaitedPull,
  type Pull,
  type SchedulerContext,
  type SchedulerResult,
} from "@steppe/scheduler";
import { timestampNs } from "@steppe/shared";
import { type Change, deploymentOf, jobKey, jobKeyOf, type ReadView } from "@steppe/state";
import {
  type Deployment,
  DeploymentStatus,
  DeploymentStatusDescription,
  EvalTrigger,
  type Evaluation,
  groupOnNode,
  imageWaitOf,
  type Job,
  JobType,
  withImageWait,
} from "@steppe/structs";

import type { Move, TargetImages } from "../allocations/target-images.js";
import { jobEvaluation } from "../evaluations/job-evaluation.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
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
 * Carries out the pulls for which the scheduler keeps old copies during a release. The end of a pull evaluates the job,
 * and the scheduler then replaces the copy, chooses another node, or gives up. That fails the job's deployment. Without
 * one, the scheduler asks again later. A key is that of a job.
 *
 * The searches are only in memory. The next leader evaluates each job that has an active deployment or a recorded pull,
 * and so begins them again.
 */
export class ReleasePulls implements Reconciler {
  readonly name = "release-pulls";
  readonly pace: Pace = { concurrency: 16 };
  readonly fullPass: FullPass = { keys: jobKeys, hasWork: (key) => this.#lacksRecordedSearch(key) };
  readonly #context: LeaderContext;
  readonly #images: TargetImages;
  /** By the key of the job, and the ID of the outdated allocation. */
  readonly #searches = new Map<string, Map<string, Search>>();
  #queue: LoopQueue | undefined;

  constructor(context: LeaderContext, images: TargetImages) {
    this.#context = context;
    this.#images = images;
  }

  start(queue: LoopQueue): void {
    const { state } = this.#context;
    this.#queue = queue;
    for (const deployment of state.scan("deployments"))
      if (imageWaitOf(deployment) !== undefined) queue.enqueue(jobKeyOf(deployment), SLOW_PULL_MS);
  }

  stop(): void {
    this.#searches.clear();
  }

  /** Whether an earlier leader was pulling for the job outside a deployment. */
  #lacksRecordedSearch(key: string): boolean {
    const { state } = this.#context;
    const job = this.#searches.has(key) ? undefined : state.get("jobs", key);
    return job !== undefined && awaitedImagesOf(state, job).some(({ IsPulling }) => IsPulling);
  }

  observe(changes: readonly Change[]): void {
    if (this.#searches.size === 0) return;
    for (const change of changes) {
      if (change.table === "jobs") this.#keepWanted(change.key);
      const deployment = change.table === "deployments" ? (change.after ?? change.before) : undefined;
      if (deployment) this.#keepWanted(jobKeyOf(deployment));
    }
  }

  readonly pullsFor: NonNullable<SchedulerContext["pullsFor"]> = (job, allocID) => {
    const search = this.#searches.get(jobKey(job.Namespace, job.ID))?.get(allocID);
    if (search?.wanted.job.JobModifyIndex !== job.JobModifyIndex) return [];
    return [...search.pulls].map(([nodeID, { readiness }]): Pull => {
      if (typeof readiness === "string") return { nodeID, status: readiness };
      return { nodeID, status: "failed", failure: readiness.failure };
    });
  };

  /** Call it when a result has been committed. It begins the pulls that the result waits for, and ends the others. */
  follow({ evaluation, awaitedPulls = [] }: SchedulerResult): void {
    if (awaitedPulls.length === 0 && this.#searches.size === 0) return;
    const key = jobKeyOf(evaluation);
    if (awaitedPulls.length === 0 && !this.#searches.has(key)) return;
    const awaited = new Map(awaitedPulls.filter((one) => this.#isWanted(one)).map((one) => [one.allocID, one]));
    this.#keepOnly(key, ({ allocID, job }) => awaited.get(allocID)?.job.JobModifyIndex === job.JobModifyIndex);
    for (const wanted of awaited.values()) this.#pullFor(key, wanted);
    this.#queue?.enqueue(key);
  }

  #pullFor(key: string, wanted: AwaitedPull): void {
    const { allocID, nodeID, job, group, isSpare } = wanted;
    const searches = this.#searches.get(key) ?? new Map<string, Search>();
    const sinceMs = this.#context.clock.monotonicMs();
    const search: Search = searches.get(allocID) ?? { wanted, sinceMs, pulls: new Map(), evaluated: new Set() };
    this.#searches.set(key, searches.set(allocID, search));
    search.wanted = wanted;
    for (const [other, pull] of wanted.isRetry ? search.pulls : []) {
      if (typeof pull.readiness === "string") continue;
      search.pulls.delete(other);
      search.evaluated.delete(pull);
    }
    if (wanted.isHopeless || search.pulls.has(nodeID)) return;
    // The scheduler has turned away from a node that still pulls.
    for (const [other, { readiness }] of search.pulls) if (readiness === "pulling") search.pulls.delete(other);
    search.pulls.set(nodeID, this.#images.begin(key, { allocID, job, group, nodeID, isSpare }));
  }

  /** A resumption of a paused deployment evaluates the job, so its pulls end with the pause. */
  #isWanted({ job, deploymentID }: AwaitedPull): boolean {
    const { state } = this.#context;
    if (state.get("jobs", jobKey(job.Namespace, job.ID))?.JobModifyIndex !== job.JobModifyIndex) return false;
    return deploymentID === "" || state.get("deployments", deploymentID)?.Status === DeploymentStatus.running;
  }

  #keepWanted(key: string): void {
    this.#keepOnly(key, (wanted) => this.#isWanted(wanted));
  }

  #keepOnly(key: string, keeps: (wanted: AwaitedPull) => boolean): void {
    const searches = this.#searches.get(key);
    for (const [allocID, { wanted }] of searches ?? []) {
      if (keeps(wanted)) continue;
      this.#images.end(key, allocID);
      searches?.delete(allocID);
    }
    if (searches?.size === 0) this.#searches.delete(key);
  }

  async reconcile([key = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state, propose } = this.#context;
    const job = state.get("jobs", key);
    if (!job) return;
    const latest = deploymentOf(state, job);
    const deployment = latest?.Status === DeploymentStatus.running ? latest : undefined;
    const searches = [...(this.#searches.get(key)?.values() ?? [])];
    // The deployment of a job's other groups cannot end well without a group that has `max_parallel = 0`.
    const hopeless = searches.find(({ wanted }) => wanted.isHopeless);
    if (deployment && hopeless) return await this.#fail(deployment, hopeless.wanted);
    if (searches.some(({ wanted }) => !wanted.isHopeless)) run.enqueue(key, POLL_MS);
    const ended = searches.flatMap(({ pulls, evaluated }) =>
      [...pulls.values()]
        .filter((pull) => pull.readiness !== "pulling" && !evaluated.has(pull))
        .map((pull) => ({ pull, evaluated })),
    );
    if (ended.length === 0 && !this.#lacksRecordedSearch(key))
      return deployment && (await this.#describe(deployment, searches));
    await propose("evalUpsert", { evaluations: [this.#evaluationOf(job, deployment)] });
    for (const { pull, evaluated } of ended) evaluated.add(pull);
  }

  #evaluationOf(job: Job, deployment: Deployment | undefined): Evaluation {
    const context = this.#context;
    return deployment ? deploymentEvaluation(context, deployment) : jobEvaluation(context, job, EvalTrigger.imagePull);
  }

  async #fail(deployment: Deployment, wanted: AwaitedPull): Promise<void> {
    const copy = groupOnNode(wanted.group, systemNodeOf(wanted));
    const reason = `${DeploymentStatusDescription.failedPull} ${copy}: ${wanted.failure}`;
    await failDeployment(this.#context, deployment, reason, [wanted.group]);
  }

  /** The description is what `job run` prints, also that of Nomad's command. */
  async #describe(deployment: Deployment, searches: readonly Search[]): Promise<void> {
    const { clock, propose } = this.#context;
    const isShown = imageWaitOf(deployment) !== undefined;
    // A search that has succeeded stays while another group pulls.
    const open = searches.filter(({ pulls }) => !pulls.values().some(({ readiness }) => readiness === "ready"));
    const slow = open.find(({ sinceMs }) => isShown || clock.monotonicMs() - sinceMs >= SLOW_PULL_MS)?.wanted;
    const StatusDescription = withImageWait(deployment, slow?.group, slow && systemNodeOf(slow));
    if (StatusDescription === deployment.StatusDescription) return;
    await propose("deploymentStatusUpdate", {
      update: { DeploymentID: deployment.ID, Status: DeploymentStatus.running, StatusDescription },
      keepsStatus: true,
      nowNs: timestampNs(clock.nowMs()),
    });
  }
}

function* jobKeys(view: ReadView): Generator<string> {
  for (const { Namespace, ID } of view.scan("jobs")) yield jobKey(Namespace, ID);
}

const systemNodeOf = ({ job, nodeID }: AwaitedPull): string | undefined =>
  job.Type === JobType.system ? nodeID : undefined;
