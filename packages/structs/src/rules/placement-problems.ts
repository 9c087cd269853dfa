// Why the scheduler cannot place a job, in words. It reads only what Nomad's plans have too.
import type { AllocMetric } from "../objects/allocations/alloc-metric.js";
import type { Job } from "../objects/jobs/job.js";
import { JobType } from "../objects/status.js";

const NO_NODE = "no node is ready in the job's datacenters and node pool";

/** The part of a plan's response that says what would be placed. */
export interface PlannedPlacements {
  readonly FailedTGAllocs: Readonly<Record<string, AllocMetric>> | null | undefined;
  readonly Annotations: { readonly DesiredTGUpdates: Readonly<Record<string, GroupUpdates>> | null } | null | undefined;
}

type GroupUpdates = Readonly<Record<"Place" | "Ignore" | "InPlaceUpdate" | "DestructiveUpdate", number>>;

/** One text for each group that would not run, or not with all its allocations. */
export function placementProblems(job: Job, { FailedTGAllocs, Annotations }: PlannedPlacements): string[] {
  const isOnEveryNode = job.Type === JobType.system || job.Type === JobType.sysbatch;
  return job.TaskGroups.flatMap(({ Name, Count }) => {
    const failure = FailedTGAllocs?.[Name];
    const updates = Annotations?.DesiredTGUpdates?.[Name];
    const isPlaced = updates && updates.Place + updates.Ignore + updates.InPlaceUpdate + updates.DestructiveUpdate > 0;
    // For a system job, a node that its constraints exclude is no problem, and having no node is no failure.
    const hasProblem = isOnEveryNode ? Count > 0 && (!isPlaced || Boolean(failure?.NodesExhausted)) : failure;
    return hasProblem ? `group ${Name}: ${failure ? placementFailureReason(failure) : NO_NODE}` : [];
  });
}

export function placementFailureReason(metric: AllocMetric): string {
  const reasons = { ...metric.ConstraintFiltered, ...metric.ClassFiltered, ...metric.DimensionExhausted };
  const [most] = Object.entries(reasons).sort(([, a], [, b]) => b - a);
  if ((metric.QuotaExhausted ?? []).length > 0) return "the quota of the namespace is used up";
  if (most === undefined) return NO_NODE;
  return `${most[0]} on ${most[1] === 1 ? "1 node" : `${most[1]} nodes`}`;
}
