import { jobKey, jobKeyOf, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  clientTerminal,
  type Evaluation,
  EvalTrigger,
  type Job,
  JobStatus,
  JobType,
  type Node,
} from "@steppe/structs";
import { newEvaluation } from "@steppe/scheduler";

import { newIdAndTime, type RowSource } from "../evaluations/job-evaluation.js";

/**
 * The evaluations that a change of a node calls for: one per job that has allocations on it, and one per system job
 * that may run on it. They go into the command that changes the node. A sysbatch job is for the nodes that were there
 * when it was run, so only its unfinished allocations count.
 *
 * @param trigger `node-update` or `node-drain`
 */
export function nodeEvaluations(
  { state, ...source }: RowSource & { readonly state: ReadView },
  node: Node,
  trigger: string = EvalTrigger.nodeUpdate,
): Evaluation[] {
  const jobs = new Map<string, Pick<Evaluation, "Namespace" | "JobID" | "Priority" | "Type">>();
  const add = (Namespace: string, JobID: string, job: Job | undefined, Type: string) =>
    jobs.set(jobKey(Namespace, JobID), { Namespace, JobID, Priority: job?.Priority ?? 50, Type });
  for (const alloc of state.byIndex("allocations", "byNode", node.ID)) {
    const key = jobKeyOf(alloc);
    if (jobs.has(key) || (alloc.Job.Type === JobType.sysbatch && clientTerminal(alloc))) continue;
    const job = state.get("jobs", key);
    // An evaluation would make finished work pending for a moment, and `prohibit_overlap` would skip a launch for it.
    const hasEnded = clientTerminal(alloc) && alloc.ClientStatus !== AllocClientStatus.lost;
    if (hasEnded && job?.Type === JobType.batch && job.Status === JobStatus.dead) continue;
    add(alloc.Namespace, alloc.JobID, job, (job ?? alloc.Job).Type);
  }
  for (const job of state.byIndex("jobs", "onEveryNode", JobType.system))
    if (!job.Stop) add(job.Namespace, job.ID, job, job.Type);
  const fields = { NodeID: node.ID, ...(node.ModifyIndex > 0 ? { NodeModifyIndex: node.ModifyIndex } : {}) };
  return [...jobs.values()].map((job) => newEvaluation(job, trigger, newIdAndTime(source), fields));
}
