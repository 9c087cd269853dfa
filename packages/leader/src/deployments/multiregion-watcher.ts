import { errorMessage, timestampNs } from "@steppe/shared";
import { jobKeyOf } from "@steppe/state";
import {
  type Deployment,
  deploymentActive,
  DeploymentStatus,
  type Evaluation,
  evalTerminal,
  isHeldUpByRegion,
  isRolloutCoordinated,
  type Job,
  type MultiregionChanges,
} from "@steppe/structs";

import type { RegionCalls } from "@steppe/pipeline";
import type { LeaderContext } from "../loops/leader-context.js";
import { type LoopRun, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import { deploymentEvaluation } from "./deployment-progress.js";
import { rollbackOf } from "./deployment-rollback.js";
import {
  ABSENT,
  type DeploymentStep,
  HELD_UP,
  isObstacle,
  nextStep,
  NOTHING_TO_DEPLOY,
  type RegionProgress,
  waitingStep,
} from "./multiregion-progress.js";

const POLL_INTERVAL_MS = 1000;
/** An obstacle must last this many polls before it is written, because `job scale` may then end the rollout. */
const POLLS_BEFORE_REASON = 10;
/** A silent region holds a poll until it times out, which must not delay the deployments of other jobs. */
const POLLS_AT_ONCE = 64;

/**
 * The result of polling a region. `reason` says how it can hold others up, in text that is stable between polls.
 * `cause` has the details that vary, such as the address of the server that was contacted.
 */
interface PollResult {
  readonly progress: RegionProgress;
  readonly reason?: string;
  readonly cause?: unknown;
}

export interface MultiregionOptions {
  readonly regions: RegionCalls;
  /** The local region. */
  readonly region: string;
  /** The token that authenticates this region to another; "" if they have no ACLs. */
  readonly tokenFor: (region: string) => string;
  readonly intervalMs?: number;
}

/**
 * Advances multiregion deployments. It polls the other regions' progress and changes only the local deployment, so an
 * unreachable region delays the others but cannot harm them.
 */
export class MultiregionWatcher implements Reconciler {
  readonly name = "multiregion-deployments";
  readonly pace: Pace;
  readonly #context: LeaderContext;
  readonly #options: MultiregionOptions;
  /** Since when every poll for this state of a deployment has found an obstacle. */
  readonly #obstructedSinceMs = new WeakMap<Deployment, number>();

  constructor(context: LeaderContext, options: MultiregionOptions) {
    this.#context = context;
    this.#options = options;
    this.pace = { intervalMs: options.intervalMs ?? POLL_INTERVAL_MS, concurrency: POLLS_AT_ONCE };
  }

  async reconcile([key = TICK]: readonly string[], run: LoopRun): Promise<void> {
    const { state } = this.#context;
    if (key === TICK) {
      for (const one of state.scan("deployments")) if (one.IsMultiregion && deploymentActive(one)) run.enqueue(one.ID);
      return;
    }
    const deployment = state.get("deployments", key);
    if (deployment && deploymentActive(deployment)) await this.#advance(deployment, run.signal);
  }

  async #advance(deployment: Deployment, signal: AbortSignal): Promise<void> {
    const { state, clock, propose } = this.#context;
    const job = state.get("jobs", jobKeyOf(deployment));
    if (!job?.Multiregion || job.Version !== deployment.JobVersion) return;
    const { region, regions } = this.#options;
    // A retired region takes no part.
    const Regions = (job.Multiregion.Regions ?? []).filter(({ Name }) => regions.names().includes(Name));
    const multiregion = { ...job.Multiregion, Regions };
    const others = Regions.map(({ Name }) => Name).filter((name) => name !== region);
    const polledMs = clock.monotonicMs();
    const results = await Promise.all(others.map(async (name) => [name, await this.#pollRegion(name, job)] as const));
    const progress = new Map(results);
    const step = nextStep(multiregion, region, deployment.Status, (name) => progress.get(name)?.progress ?? ABSENT);
    const problems = results.flatMap(([name, result]) =>
      isObstacle(multiregion, { region, status: deployment.Status }, name, result.progress) ? result : [],
    );
    const next = step ?? this.#reasonStep(deployment, problems, polledMs);
    // Unhealthy allocations may have failed the deployment during the poll.
    if (!next || signal.aborted || state.get("deployments", deployment.ID)?.Status !== deployment.Status) return;
    const nowMs = clock.nowMs();
    const fails = next.Status === DeploymentStatus.failed;
    const rollback = fails ? rollbackOf(state, deployment, next.StatusDescription, nowMs) : undefined;
    await propose("deploymentStatusUpdate", {
      update: {
        DeploymentID: deployment.ID,
        Status: next.Status,
        StatusDescription: rollback?.description ?? next.StatusDescription,
      },
      decidedAt: state.index,
      job: rollback?.job ?? null,
      evaluation: step ? deploymentEvaluation(this.#context, deployment) : null,
      nowNs: timestampNs(nowMs),
    });
  }

  /** Undefined if the description is already current, or the problems are recent. */
  #reasonStep(deployment: Deployment, problems: readonly PollResult[], polledMs: number): DeploymentStep | undefined {
    const { clock, logger } = this.#context;
    const { intervalMs = POLL_INTERVAL_MS } = this.#options;
    if (problems.length === 0) this.#obstructedSinceMs.delete(deployment);
    else {
      const sinceMs = this.#obstructedSinceMs.get(deployment) ?? polledMs;
      this.#obstructedSinceMs.set(deployment, sinceMs);
      if (clock.monotonicMs() < sinceMs + POLLS_BEFORE_REASON * intervalMs) return undefined;
    }
    const next = waitingStep(
      deployment,
      problems.map(({ reason = "" }) => reason),
    );
    if (next && problems.length > 0)
      logger.warn("a multiregion deployment waits", {
        deployment: deployment.ID,
        reason: next.StatusDescription,
        causes: problems.flatMap(({ cause }) => (cause === undefined ? [] : [errorMessage(cause)])),
      });
    return next;
  }

  /**
   * Polls another region's progress with the local specification of the job. A region that failed to deploy it counts
   * as failed, even if it has since reverted to an older version.
   */
  async #pollRegion(region: string, job: Job): Promise<PollResult> {
    try {
      const progress = await this.#progressOf(region, job);
      if (progress === DeploymentStatus.failed) return { progress, reason: `it has failed in region ${region}` };
      if (progress === HELD_UP) return { progress, reason: `it is held up in region ${region}` };
      if (progress !== undefined) return { progress };
      return { progress: ABSENT, reason: `region ${region} does not have this version of the job: run the job again` };
    } catch (error) {
      return { progress: ABSENT, reason: errorMessage(error), cause: (error as Error).cause };
    }
  }

  /** Undefined if the region does not have this specification. */
  async #progressOf(region: string, job: Job): Promise<RegionProgress | undefined> {
    const [id, namespace] = [encodeURIComponent(job.ID), `namespace=${encodeURIComponent(job.Namespace)}`];
    const get = <T>(part: string) => this.#get<T>(region, `/v1/job/${id}/${part}?${namespace}`);
    // Until the region has registered its copy, its versions show an earlier rollout, maybe of the same file.
    const changes = await this.#get<Partial<MultiregionChanges>>(
      region,
      `/v1/multiregion/changes?job=${id}&${namespace}`,
    );
    if (changes?.Prepared?.length) throw new Error(`region ${region} has not finished a registration of the job`);
    const versions = (await get<{ Versions: Job[] }>("versions"))?.Versions ?? [];
    const theirs = versions.find(({ Multiregion, Stop }) => !Stop && Multiregion?.Hash === job.Multiregion?.Hash);
    if (theirs === undefined) return undefined;
    const later = versions.filter(({ Version }) => Version > theirs.Version);
    const deployment = ((await get<Deployment[]>("deployments")) ?? []).find(
      ({ JobVersion }) => JobVersion === theirs.Version,
    );
    if (deployment?.Status === DeploymentStatus.failed) return deployment.Status;
    if (later.some((version) => !version.Stop && isRolloutCoordinated(version))) return undefined;
    if (theirs.Stable && !deployment) return DeploymentStatus.successful;
    if (later.length > 0 || deployment?.Status === DeploymentStatus.cancelled)
      return isProven(theirs, deployment) ? DeploymentStatus.successful : DeploymentStatus.cancelled;
    if (deployment?.Status === DeploymentStatus.pending && isHeldUpByRegion(deployment)) return HELD_UP;
    if (deployment) return deployment.Status;
    // An evaluation may still create a deployment, or have created one since the deployments were read.
    const evaluations = (await get<Evaluation[]>("evaluations")) ?? [];
    const mayDeploy = (one: Evaluation): boolean =>
      !evalTerminal(one) || (Boolean(one.DeploymentID) && one.CreateIndex >= theirs.JobModifyIndex);
    // A stop since the versions were read ends the evaluations too.
    const isChanged = evaluations.some(({ JobModifyIndex = 0 }) => JobModifyIndex > theirs.ModifyIndex);
    return isChanged || evaluations.some(mayDeploy) ? DeploymentStatus.pending : NOTHING_TO_DEPLOY;
  }

  /** Undefined on 404. */
  async #get<T>(region: string, path: string): Promise<T | undefined> {
    const { regions, region: own, tokenFor } = this.#options;
    const { status, text } = await regions
      .call(region, { url: path, token: tokenFor(region) })
      .catch((cause: unknown) => {
        throw new Error(`region ${region} does not answer`, { cause });
      });
    if (status === 404) return undefined;
    if (status === 403)
      throw new Error(`region ${region} refuses the token of region ${own}: set acl.replication_token in ${own}`);
    if (status !== 200) throw new Error(`region ${region} answers ${status}`);
    return JSON.parse(text) as T;
  }
}

/** Whether a region had finished its part when the version was stopped, scaled or reverted there. */
function isProven(version: Job, deployment: Deployment | undefined): boolean {
  if (!deployment) return version.TaskGroups.every(({ Count }) => Count === 0);
  if (deployment.Status === DeploymentStatus.successful) return true;
  return Object.values(deployment.TaskGroups).every(
    (group) => group.HealthyAllocs >= group.DesiredTotal && (group.DesiredCanaries === 0 || group.Promoted),
  );
}
