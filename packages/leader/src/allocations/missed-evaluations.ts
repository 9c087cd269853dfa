import { type Change, jobKey, type ReadView } from "@steppe/state";
import { EvalTrigger, type Job } from "@steppe/structs";
import type { DryRuns } from "../evaluations/dry-runs.js";
import { hasDueEvaluation } from "../evaluations/due-evaluation.js";
import { jobEvaluation } from "../evaluations/job-evaluation.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";

/** Usually long enough for the evaluations created by the node's change to finish. */
const CHECK_AFTER_MS = 1000;

/** One way in which a node's command can miss a job. Nodes are given by their IDs. */
export interface NodeRace {
  readonly loopName: string;
  /** The nodes that a new leader checks before its first full pass. */
  nodesAtStart?(view: ReadView): Iterable<string>;
  /** The nodes that a full pass checks. `undefined` lets it yield. */
  allNodes(view: ReadView, nowMs: number): Iterable<string | undefined>;
  changedNodes(view: ReadView, changes: readonly Change[], nowMs: number): Iterable<string>;
  missedJobs(view: ReadView, nodeID: string, nowMs: number): Job[];
}

/**
 * The command that changes a node carries an evaluation for each job that it affected when it was proposed. An entry in
 * flight at that moment can add another such job, which this loop evaluates. A key is the ID of a node.
 */
export class MissedEvaluations implements Reconciler {
  readonly name: string;
  readonly pace: Pace = { concurrency: 16 };
  readonly fullPass: FullPass = {
    keys: (view) => this.#race.allNodes(view, this.#context.clock.nowMs()),
    hasWork: (nodeID) => this.#isOverlooked(nodeID),
  };
  readonly #context: LeaderContext;
  readonly #dryRuns: DryRuns;
  readonly #race: NodeRace;

  constructor(context: LeaderContext, dryRuns: DryRuns, race: NodeRace) {
    this.name = race.loopName;
    this.#context = context;
    this.#dryRuns = dryRuns;
    this.#race = race;
  }

  start(queue: LoopQueue): void {
    for (const nodeID of this.#race.nodesAtStart?.(this.#context.state) ?? []) queue.enqueue(nodeID, CHECK_AFTER_MS);
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    const { state, clock } = this.#context;
    for (const nodeID of this.#race.changedNodes(state, changes, clock.nowMs())) queue.enqueue(nodeID, CHECK_AFTER_MS);
  }

  async reconcile([nodeID = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state, clock, propose } = this.#context;
    const jobs = this.#race.missedJobs(state, nodeID, clock.nowMs());
    const evaluations = jobs
      .filter(({ Namespace, ID }) => !hasDueEvaluation(state, jobKey(Namespace, ID)))
      .map((job) => jobEvaluation(this.#context, job, EvalTrigger.nodeUpdate, { NodeID: nodeID }));
    // A pending evaluation may have been computed before the node changed.
    if (evaluations.length < jobs.length) run.enqueue(nodeID, CHECK_AFTER_MS);
    if (evaluations.length > 0) await propose("evalUpsert", { evaluations });
  }

  *#isOverlooked(nodeID: string): Generator<void, boolean> {
    const { state, clock } = this.#context;
    for (const job of this.#race.missedJobs(state, nodeID, clock.nowMs())) {
      const plan = yield* this.#dryRuns.missedPlan(jobEvaluation(this.#context, job, EvalTrigger.nodeUpdate));
      if (plan?.changed.has(nodeID) || plan?.placed.has(nodeID)) return true;
    }
    return false;
  }
}
