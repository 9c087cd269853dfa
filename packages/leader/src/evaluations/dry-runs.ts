import { schedule, SchedulerCache, type SchedulerContext, type UsageCache } from "@steppe/scheduler";
import { jobKeyOf, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import type { Evaluation, Plan } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";

/** Runs the scheduler without applying its result, so that a full pass can find a job that lacks an evaluation. */
export class DryRuns {
  readonly #context: LeaderContext;
  readonly #usages: UsageCache;
  readonly #willBeEvaluated: (jobKey: string) => boolean;
  readonly #pullsFor: SchedulerContext["pullsFor"];
  #cache: SchedulerCache;

  constructor(
    context: LeaderContext,
    usages: UsageCache,
    willBeEvaluated: (jobKey: string) => boolean,
    pullsFor?: SchedulerContext["pullsFor"],
  ) {
    this.#pullsFor = pullsFor;
    this.#context = context;
    this.#usages = usages;
    this.#willBeEvaluated = willBeEvaluated;
    this.#cache = new SchedulerCache(usages);
  }

  /** Drops what was derived from a state that may have been replaced. */
  reset(): void {
    this.#cache = new SchedulerCache(this.#usages);
  }

  /** The plan that the evaluation would make. Null if there is none, or a real evaluation takes care of the job. */
  *missedPlan(evaluation: Evaluation): Generator<void, Plan | null> {
    const { state, clock, random } = this.#context;
    const key = jobKeyOf(evaluation);
    if (this.#willBeEvaluated(key)) return null;
    const view = state.snapshotView();
    const config = view.get("schedulerConfig", SCHEDULER_CONFIG_KEY);
    const context = { nowMs: clock.nowMs(), random, config, cache: this.#cache, pullsFor: this.#pullsFor };
    const { plan } = yield* schedule(view, evaluation, context);
    if (plan === null || this.#willBeEvaluated(key)) return null;
    // A real evaluation may have begun and ended while the scheduler yielded.
    return state.byIndex("evaluations", "byJob", key).some(({ ModifyIndex }) => ModifyIndex > view.index) ? null : plan;
  }
}
