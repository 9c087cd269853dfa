import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  clientTerminal,
  isExclusiveRun,
  type Job,
  JobStatus,
  type Node,
  PROJECT_META,
} from "@steppe/structs";

/**
 * The exclusive runs of a job, or of its launches, whose end these nodes have not reported. The status of a job does
 * not tell: a stopped one is `dead` at once, and a purged one is found only through the nodes.
 */
export function unendedRuns(view: ReadView, { Namespace, ID, Meta }: Job, nodes: Iterable<Node>): Allocation[] {
  if (Meta?.[PROJECT_META] === undefined) return [];
  const isOwn = (alloc: Allocation): boolean =>
    alloc.Namespace === Namespace && (alloc.JobID === ID || alloc.Job.ParentID === ID);
  const isUnended = (alloc: Allocation): boolean => !clientTerminal(alloc) && isOwn(alloc) && isExclusiveRun(alloc);
  return [...nodes].flatMap((node) => view.byIndex("allocations", "byNode", node.ID).filter(isUnended));
}

/** The ID of a launch of the periodic job that another one would overlap. */
export function unendedLaunch(view: ReadView, job: Job): string | undefined {
  const launches = view.byIndex("jobs", "byParent", jobKey(job.Namespace, job.ID));
  const live = launches.find(({ Status }) => Status !== JobStatus.dead);
  return live?.ID ?? unendedRuns(view, job, view.scan("nodes"))[0]?.JobID;
}
