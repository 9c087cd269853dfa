import { type Change, jobKey, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  clientTerminal,
  EvalTrigger,
  isUnreachableNode,
  type Job,
  type Node,
  nodeReady,
  terminalStatus,
} from "@steppe/structs";
import type { DryRuns } from "../evaluations/dry-runs.js";
import { hasDueEvaluation } from "../evaluations/due-evaluation.js";
import { jobEvaluation } from "../evaluations/job-evaluation.js";
import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { missedSystemJobs, opensNode, recentSystemJobs } from "./missed-system-jobs.js";

/** Usually long enough for the evaluations created by the node's status change to finish. */
const CHECK_AFTER_MS = 1000;

/**
 * Evaluates jobs that still have allocations on a node that is down or purged, and system jobs that a node's command
 * has missed. A key is the ID of a node.
 *
 * The command that marks a node down carries an evaluation for each job that was on the node when it was proposed. A
 * plan in flight at that moment adds allocations which none of them covers, and which would stay pending for ever.
 */
export class StrandedAllocations implements Reconciler {
  readonly name = "stranded-allocations";
  readonly pace: Pace = { concurrency: 16 };
  readonly fullPass: FullPass = {
    keys: (view) => this.#nodesToCheck(view),
    hasWork: (nodeID) => this.#isOverlooked(nodeID),
  };
  readonly #context: LeaderContext;
  readonly #dryRuns: DryRuns;

  constructor(context: LeaderContext, dryRuns: DryRuns) {
    this.#context = context;
    this.#dryRuns = dryRuns;
  }

  start(queue: LoopQueue): void {
    for (const node of this.#context.state.scan("nodes"))
      if (isUnreachable(node)) queue.enqueue(node.ID, CHECK_AFTER_MS);
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "nodes" && isUnreachable(change.after)) queue.enqueue(change.key, CHECK_AFTER_MS);
      if (change.table === "nodes" && opensNode(change) && this.#lacksEvaluation(changes))
        queue.enqueue(change.key, CHECK_AFTER_MS);
      if (change.table !== "allocations" || change.before || !change.after) continue;
      const { NodeID } = change.after;
      if (isUnreachable(this.#context.state.get("nodes", NodeID))) queue.enqueue(NodeID, CHECK_AFTER_MS);
    }
  }

  async reconcile([nodeID = ""]: readonly string[], run: LoopRun): Promise<void> {
    const { state, propose } = this.#context;
    const jobs = this.#strandedJobs(nodeID);
    const evaluations = [...jobs]
      .filter(([key]) => !hasDueEvaluation(state, key))
      .map(([, job]) => jobEvaluation(this.#context, job, EvalTrigger.nodeUpdate, { NodeID: nodeID }));
    // A pending evaluation may have been computed before the node changed.
    if (evaluations.length < jobs.size) run.enqueue(nodeID, CHECK_AFTER_MS);
    if (evaluations.length > 0) await propose("evalUpsert", { evaluations });
  }

  /** Whether these changes leave a new system job without an evaluation. */
  #lacksEvaluation(changes: readonly Change[]): boolean {
    const { state, clock } = this.#context;
    return recentSystemJobs(state, clock.nowMs()).some(({ Namespace, ID }) =>
      changes.every(
        (one) => one.table !== "evaluations" || one.after?.JobID !== ID || one.after.Namespace !== Namespace,
      ),
    );
  }

  *#nodesToCheck(view: ReadView): Generator<string | undefined> {
    yield* unreachableNodesInUse(view);
    if (recentSystemJobs(view, this.#context.clock.nowMs()).length === 0) return;
    for (const node of view.scan("nodes")) yield nodeReady(node) ? node.ID : undefined;
  }

  #strandedJobs(nodeID: string): Map<string, Job> {
    const { state, clock } = this.#context;
    const node = state.get("nodes", nodeID);
    if (node && !isUnreachable(node))
      return new Map(missedSystemJobs(state, node, clock.nowMs()).map((job) => [jobKey(job.Namespace, job.ID), job]));
    const jobs = new Map<string, Job>();
    // A purged node will never report the end of an allocation that the servers have stopped.
    const hasEnded = node ? terminalStatus : clientTerminal;
    for (const alloc of state.byIndex("allocations", "byNode", nodeID))
      if (!hasEnded(alloc) && alloc.ClientStatus !== AllocClientStatus.unknown)
        jobs.set(jobKey(alloc.Namespace, alloc.JobID), alloc.Job);
    return jobs;
  }

  *#isOverlooked(nodeID: string): Generator<void, boolean> {
    for (const job of this.#strandedJobs(nodeID).values()) {
      const plan = yield* this.#dryRuns.missedPlan(jobEvaluation(this.#context, job, EvalTrigger.nodeUpdate));
      if (plan?.changed.has(nodeID) || plan?.placed.has(nodeID)) return true;
    }
    return false;
  }
}

/** A purged node has no row, so only its allocations name it. */
function* unreachableNodesInUse(view: ReadView): Generator<string | undefined> {
  const seen = new Set<string>();
  for (const { NodeID } of view.scan("allocations")) {
    yield !seen.has(NodeID) && isUnreachable(view.get("nodes", NodeID)) ? NodeID : undefined;
    seen.add(NodeID);
  }
}

const isUnreachable = (node: Node | undefined): boolean => node === undefined || isUnreachableNode(node);
