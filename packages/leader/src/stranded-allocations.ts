import { type Change, jobKey } from "@steppe/state";
import {
  AllocClientStatus,
  EvalStatus,
  EvalTrigger,
  type Job,
  type Node,
  NodeStatus,
  terminalStatus,
} from "@steppe/structs";
import { Deadlines } from "./deadlines.js";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";
import { jobEvaluation } from "./rules/job-evaluation.js";

/** Usually long enough for the evaluations created by the node's status change to finish. */
const CHECK_AFTER_MS = 1000;

/**
 * Evaluates jobs that still have allocations on a node that is down or purged.
 *
 * The command that marks a node down carries an evaluation for each job that was on the node when it was proposed. A
 * plan in flight at that moment adds allocations which none of them covers, and which would stay pending for ever.
 */
export class StrandedAllocations implements LeaderLoop {
  readonly #context: LeaderContext;
  /** By node ID. */
  readonly #checks: Deadlines;

  constructor(context: LeaderContext) {
    this.#context = context;
    this.#checks = new Deadlines(context, {
      action: "evaluate the jobs on an unreachable node",
      resolutionMs: 100,
      expire: ([nodeID = ""]) => this.#check(nodeID),
    });
  }

  start(): void {
    this.#checks.start();
    for (const node of this.#context.state.scan("nodes"))
      if (isUnreachable(node)) this.#checks.set(node.ID, CHECK_AFTER_MS);
  }

  stop(): void {
    this.#checks.stop();
  }

  observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === "nodes" && isUnreachable(change.after)) this.#checks.set(change.key, CHECK_AFTER_MS);
      if (change.table !== "allocations" || change.before || !change.after) continue;
      const { NodeID } = change.after;
      if (isUnreachable(this.#context.state.get("nodes", NodeID))) this.#checks.set(NodeID, CHECK_AFTER_MS);
    }
  }

  async #check(nodeID: string): Promise<void> {
    const { state, propose } = this.#context;
    if (!isUnreachable(state.get("nodes", nodeID))) return;
    const jobs = new Map<string, Job>();
    for (const alloc of state.byIndex("allocations", "byNode", nodeID))
      if (!terminalStatus(alloc) && alloc.ClientStatus !== AllocClientStatus.unknown)
        jobs.set(jobKey(alloc.Namespace, alloc.JobID), alloc.Job);
    const isBeingEvaluated = (key: string): boolean =>
      state.byIndex("evaluations", "byJob", key).some((row) => row.Status === EvalStatus.pending && !row.WaitUntil);
    const evaluations = [...jobs]
      .filter(([key]) => !isBeingEvaluated(key))
      .map(([, job]) => jobEvaluation(this.#context, job, EvalTrigger.nodeUpdate, { NodeID: nodeID }));
    // A pending evaluation may have been computed before the node changed.
    if (evaluations.length < jobs.size) this.#checks.set(nodeID, CHECK_AFTER_MS);
    if (evaluations.length > 0) await propose("evalUpsert", { evaluations });
  }
}

const isUnreachable = (node: Node | undefined): boolean =>
  node === undefined || node.Status === NodeStatus.down || node.Status === NodeStatus.disconnected;
