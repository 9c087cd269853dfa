import { jobKey, type ReadView } from "@steppe/state";
import { type Allocation, type Job, JobType } from "@steppe/structs";

import { isCanary } from "./canaries.js";
import { needsStop } from "./classification.js";
import { StopReason } from "./reconciler.js";

/**
 * The earlier version that a group of a service or system job is intended to run until the job's version takes over.
 * `allocs` are the group's. Undefined if the group starts afresh: it is new, was stopped, or was scaled to 0.
 */
export function runningVersion(view: ReadView, job: Job, allocs: readonly Allocation[]): Job | undefined {
  if (job.Type !== JobType.service && job.Type !== JobType.system) return undefined;
  const earlier = allocs
    .filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex && alloc.Job.Version < job.Version && !isCanary(alloc))
    .sort((a, b) => a.Job.Version - b.Job.Version);
  // After a deployment that did not finish, the oldest version is the proven one.
  const present = earlier.find(needsStop);
  if (present) return present.Job;
  // All copies may have been lost or drained while no node had room for them.
  const vacant = earlier.findLast(
    (alloc) => !alloc.NextAllocation && alloc.DesiredDescription !== StopReason.notNeeded,
  );
  if (!vacant) return undefined;
  const wasStopped = earlierVersions(view, job).some(({ Stop, Version }) => Stop && Version >= vacant.Job.Version);
  return wasStopped ? undefined : vacant.Job;
}

export const earlierVersions = (view: ReadView, { Namespace, ID }: Job): Job[] =>
  view.withPrefix("jobVersions", `${jobKey(Namespace, ID)}\0`);
