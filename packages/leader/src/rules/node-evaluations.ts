import { jobKey, type ReadView } from "@steppe/state";
import { type Evaluation, EvalTrigger, type Job, JobType, newEvaluation, type Node } from "@steppe/structs";

import { newIdAndTime, type RowSource } from "./job-evaluation.js";

/**
 * The evaluations that a change of a node calls for: one per job that has allocations on it, and one per system job
 * that may run on it. They go into the command that changes the node.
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
    const key = jobKey(alloc.Namespace, alloc.JobID);
    if (jobs.has(key)) continue;
    const job = state.get("jobs", key);
    add(alloc.Namespace, alloc.JobID, job, (job ?? alloc.Job).Type);
  }
  for (const type of [JobType.system, JobType.sysbatch])
    for (const job of state.byIndex("jobs", "onEveryNode", type)) if (!job.Stop) add(job.Namespace, job.ID, job, type);
  const fields = { NodeID: node.ID, ...(node.ModifyIndex > 0 ? { NodeModifyIndex: node.ModifyIndex } : {}) };
  return [...jobs.values()].map((job) => newEvaluation(job, trigger, newIdAndTime(source), fields));
}
