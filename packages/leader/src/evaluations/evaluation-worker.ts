import {
  nextEvaluation,
  schedule,
  SchedulerCache,
  type SchedulerContext,
  type SchedulerResult,
  StopReason,
  type UsageCache,
} from "@steppe/scheduler";
import { EventLoopSlices, inBackground, timestampNs } from "@steppe/shared";
import { jobKey, type ReadView, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import { EvalStatus, EvalTrigger, type Evaluation, JobType } from "@steppe/structs";
import type { LeaderContext } from "../loops/leader-context.js";
import { type DisruptionTurns, wasDisrupted } from "./disruption-turns.js";
import { DELIVERY_LIMIT, type EvaluationBroker } from "./evaluation-broker.js";
import { newIdAndTime } from "./job-evaluation.js";
import type { PendingEvaluations } from "./pending-evaluations.js";
import type { PlanApplier, PlanOutcome } from "./plan-applier.js";
import type { RoundPacer } from "./round-pacer.js";

/** How many evaluations run before the worker checks that the plan applier keeps up. */
const EVALUATIONS_PER_ROUND = 256;
/**
 * How often an evaluation is tried because parts of its plan did not fit any more. The jobs of a burst all choose the
 * fullest nodes, so the last of them loses once for each node that the others fill.
 */
const MAX_PLAN_ATTEMPTS = 50;
/** An evaluation that reached the delivery limit gets a follow-up after one to ten minutes. */
const FAILED_FOLLOW_UP_MS = 60_000;
const FAILED_FOLLOW_UP_SPREAD_MS = 540_000;

/** The pulls that releases wait for: see deployments/release-pulls.ts. */
type Pulls = Pick<SchedulerContext, "pullsFor"> & { follow(result: SchedulerResult): void };

/**
 * Runs the scheduler for ready evaluations, each on the newest state, and submits the results to the plan applier
 * without waiting: the next round starts while the previous round's plans are being committed.
 */
export class EvaluationWorker {
  readonly #context: LeaderContext;
  readonly #broker: EvaluationBroker;
  readonly #pending: PendingEvaluations;
  readonly #applier: PlanApplier;
  readonly #turns: DisruptionTurns;
  readonly #pulls: Pulls;
  readonly #pacer: RoundPacer | undefined;
  readonly #attempts = new Map<string, number>();
  readonly #usages: UsageCache;
  #cache: SchedulerCache;
  #running = false;
  #generation = 0;
  readonly #slices: EventLoopSlices;

  /** The caller keeps `usages` up to date. */
  constructor(
    context: LeaderContext,
    broker: EvaluationBroker,
    pending: PendingEvaluations,
    applier: PlanApplier,
    usages: UsageCache,
    turns: DisruptionTurns,
    pulls: Pulls,
    pacer?: RoundPacer,
  ) {
    this.#pulls = pulls;
    this.#pacer = pacer;
    this.#context = context;
    this.#usages = usages;
    this.#cache = new SchedulerCache(usages);
    this.#slices = new EventLoopSlices(context.clock);
    this.#broker = broker;
    this.#pending = pending;
    this.#applier = applier;
    this.#turns = turns;
  }

  start(): void {
    this.#generation++;
    this.#cache = new SchedulerCache(this.#usages);
    this.#attempts.clear();
    this.notify();
  }

  stop(): void {
    this.#generation++;
  }

  /** Wakes the worker when the broker may have ready evaluations. */
  notify(): void {
    if (this.#running) return;
    this.#running = true;
    const work = (): void => inBackground(this.#work());
    if (this.#pacer === undefined) this.#context.clock.immediate(work);
    else this.#pacer.schedule(work);
  }

  async #work(): Promise<void> {
    const generation = this.#generation;
    try {
      while (generation === this.#generation && this.#broker.readyCount > 0) {
        await this.#applier.ready();
        await this.#round(generation);
      }
    } finally {
      this.#running = false;
      if (this.#broker.readyCount > 0) this.notify();
    }
  }

  async #round(generation: number): Promise<void> {
    this.#slices.begin();
    for (let count = 0; count < EVALUATIONS_PER_ROUND; count++) {
      // Each is taken on its own, so that one that arrives between two time slices need not wait for the whole round.
      const [evaluation] = this.#broker.take(1);
      if (!evaluation) return;
      // A fresh view hits the usage cache more often, and leads to fewer plan conflicts.
      const view = this.#context.state.snapshotView();
      const result = await this.#compute(view, evaluation);
      if (generation !== this.#generation) return;
      if (result) inBackground(this.#apply(evaluation, result, view, generation));
      else await this.#retryLater(evaluation);
    }
  }

  /** Undefined when the scheduler failed, which is logged: one broken job must not stop the others. */
  async #compute(view: ReadView, evaluation: Evaluation): Promise<SchedulerResult | undefined> {
    const { clock, random, logger, metrics } = this.#context;
    const startedMs = clock.monotonicMs();
    try {
      const config = view.get("schedulerConfig", SCHEDULER_CONFIG_KEY);
      const { pullsFor } = this.#pulls;
      const steps = schedule(view, evaluation, { nowMs: clock.nowMs(), random, config, cache: this.#cache, pullsFor });
      const result = await this.#slices.run(steps);
      const kind = Object.values(JobType).find((one) => one === evaluation.Type);
      if (kind && kind !== JobType.core)
        metrics.sample(`nomad.nomad.worker.invoke_scheduler.${kind}`, clock.monotonicMs() - startedMs);
      return result;
    } catch (error) {
      logger.error("evaluation failed", { evalID: evaluation.ID, jobID: evaluation.JobID, error: String(error) });
      return undefined;
    }
  }

  async #apply(evaluation: Evaluation, result: SchedulerResult, view: ReadView, generation: number): Promise<void> {
    const outcome = await (replacesCopies(result) ? this.#applyInTurn(result, view) : this.#applier.apply(result));
    if (generation !== this.#generation) return;
    if (outcome === "outdated") return this.#requeue(evaluation);
    if (outcome === "failed") return this.#retryLater(evaluation);
    if (outcome === "applied") {
      this.#pulls.follow(result);
      return this.#finish(evaluation);
    }
    const attempts = (this.#attempts.get(evaluation.ID) ?? 0) + 1;
    this.#attempts.set(evaluation.ID, attempts);
    if (attempts >= MAX_PLAN_ATTEMPTS) await this.#block(evaluation);
    else this.#requeue(evaluation);
  }

  /** The scheduler has counted the unavailable copies in `view`, which a drain or a restart may have outdated. */
  async #applyInTurn(result: SchedulerResult, view: ReadView): Promise<PlanOutcome | "outdated"> {
    const { Namespace, JobID } = result.evaluation;
    const key = jobKey(Namespace, JobID);
    if (!this.#turns.isTaken(key) && !wasDisrupted(view, this.#context.state, Namespace, JobID))
      return await this.#turns.hold([key], this.#applier.apply(result));
    await this.#turns.whenFree(key);
    return "outdated";
  }

  #requeue(evaluation: Evaluation): void {
    this.#broker.requeue(this.#context.state.get("evaluations", evaluation.ID) ?? evaluation);
  }

  #finish(evaluation: Evaluation): void {
    this.#attempts.delete(evaluation.ID);
    this.#pending.cancel(this.#broker.ack(evaluation), "canceled after more recent eval was processed");
  }

  /** The plan was rejected too often. Fails the evaluation and creates a blocked one, so that other jobs go first. */
  async #block(evaluation: Evaluation): Promise<void> {
    const nowNs = timestampNs(this.#context.clock.nowMs());
    const blocked = nextEvaluation(evaluation, EvalTrigger.maxPlans, newIdAndTime(this.#context), {
      Status: EvalStatus.blocked,
      StatusDescription: "created due to placement conflicts",
      EscapedComputedClass: true,
    });
    const StatusDescription = `maximum attempts reached (${MAX_PLAN_ATTEMPTS})`;
    const failed = {
      ...evaluation,
      Status: EvalStatus.failed,
      StatusDescription,
      BlockedEval: blocked.ID,
      ModifyTime: nowNs,
    };
    await this.#recordFailure(evaluation, [failed, blocked]);
  }

  async #retryLater(evaluation: Evaluation): Promise<void> {
    if (this.#broker.nack(evaluation) === "retried") return;
    const { random, clock } = this.#context;
    const nowNs = timestampNs(clock.nowMs());
    const waitMs = FAILED_FOLLOW_UP_MS + Math.floor(random.next() * FAILED_FOLLOW_UP_SPREAD_MS);
    const followUp = nextEvaluation(evaluation, EvalTrigger.failedFollowUp, newIdAndTime(this.#context), {
      WaitUntil: new Date(clock.nowMs() + waitMs).toISOString(),
    });
    const StatusDescription = `evaluation reached delivery limit (${DELIVERY_LIMIT})`;
    const failed = {
      ...evaluation,
      Status: EvalStatus.failed,
      StatusDescription,
      NextEval: followUp.ID,
      ModifyTime: nowNs,
    };
    await this.#recordFailure(evaluation, [failed, followUp]);
  }

  async #recordFailure(evaluation: Evaluation, evaluations: Evaluation[]): Promise<void> {
    const generation = this.#generation;
    try {
      await this.#context.propose("evalUpsert", { evaluations });
    } catch (error) {
      this.#context.logger.warn("cannot mark an evaluation as failed", { evalID: evaluation.ID, error: String(error) });
      this.#pending.retry(evaluation);
    }
    if (generation === this.#generation) this.#finish(evaluation);
  }
}

const replacesCopies = ({ plan }: SchedulerResult): boolean =>
  [...(plan?.changed.values() ?? [])].some((changes) =>
    changes.some(({ DesiredDescription }) => DesiredDescription === StopReason.updating),
  );
