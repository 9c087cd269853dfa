import { timestampNs } from "@steppe/shared";
import { type Change, type ReadView, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import { EvalStatus, evalTerminal, type Evaluation } from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, Pace, Reconciler } from "../loops/leader-loop.js";
import type { EvaluationBroker } from "./evaluation-broker.js";

const RETRY_MS = 1000;

/** Keeps every pending evaluation in the broker, and cancels those that a newer one replaces. A key is an ID. */
export class PendingEvaluations implements Reconciler {
  readonly name = "pending-evaluations";
  readonly pace: Pace = { batchSize: 1000, concurrency: 4 };
  readonly fullPass: FullPass = {
    keys: pendingIDs,
    hasWork: (id) =>
      !this.#broker.paused &&
      !this.#broker.has(id) &&
      this.#context.state.get("evaluations", id)?.Status === EvalStatus.pending,
  };
  readonly #context: LeaderContext;
  readonly #broker: EvaluationBroker;
  /** The status descriptions of the evaluations to cancel. */
  readonly #superseded = new Map<string, string>();
  #queue: LoopQueue | undefined;

  constructor(context: LeaderContext, broker: EvaluationBroker) {
    this.#context = context;
    this.#broker = broker;
  }

  start(queue: LoopQueue): void {
    this.#queue = queue;
    this.#broker.setPaused(this.#context.state.get("schedulerConfig", SCHEDULER_CONFIG_KEY)?.PauseEvalBroker ?? false);
    this.#submitAll();
  }

  stop(): void {
    this.#broker.clear();
    this.#superseded.clear();
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === "evaluations" && change.after) this.#submit(change.after);
      if (change.table === "schedulerConfig") this.#pause(change.after?.PauseEvalBroker ?? false);
    }
  }

  cancel(evaluations: readonly Evaluation[], description: string): void {
    for (const { ID } of evaluations) {
      this.#superseded.set(ID, description);
      this.#queue?.enqueue(ID);
    }
  }

  /** Returns an evaluation to the broker soon, because its outcome could not be recorded. */
  retry({ ID }: Evaluation): void {
    this.#queue?.enqueue(ID, RETRY_MS);
  }

  async reconcile(ids: readonly string[]): Promise<void> {
    const { state, clock, propose } = this.#context;
    const ModifyTime = timestampNs(clock.nowMs());
    const evaluations: Evaluation[] = [];
    for (const id of ids) {
      const [evaluation, StatusDescription] = [state.get("evaluations", id), this.#superseded.get(id)];
      if (!evaluation || evalTerminal(evaluation)) continue;
      if (StatusDescription === undefined) this.#broker.enqueue(evaluation);
      else evaluations.push({ ...evaluation, Status: EvalStatus.canceled, StatusDescription, ModifyTime });
    }
    if (evaluations.length > 0) await propose("evalUpsert", { evaluations });
    for (const id of ids) this.#superseded.delete(id);
  }

  /** Follows `PauseEvalBroker`, which an operator sets in order to delete evaluations. */
  #pause(paused: boolean): void {
    if (paused === this.#broker.paused) return;
    this.#context.logger.warn(paused ? "The evaluation broker is paused" : "The evaluation broker has resumed");
    this.#broker.setPaused(paused);
    if (!paused) this.#submitAll();
  }

  #submitAll(): void {
    for (const evaluation of this.#context.state.scan("evaluations")) this.#submit(evaluation);
  }

  #submit(evaluation: Evaluation): void {
    if (evaluation.Status === EvalStatus.pending) this.#broker.enqueue(evaluation);
    else if (evaluation.Status === EvalStatus.canceled) this.#broker.dropDelayed(evaluation.ID);
  }
}

function* pendingIDs(view: ReadView): Generator<string | undefined> {
  for (const { ID, Status } of view.scan("evaluations")) yield Status === EvalStatus.pending ? ID : undefined;
}
