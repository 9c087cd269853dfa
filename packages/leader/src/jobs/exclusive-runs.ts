import type { ReadView } from "@steppe/state";
import { type Allocation, clientTerminal, isExclusiveRun, type Job, type Node, PROJECT_META } from "@steppe/structs";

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
