import { approvedVersion, type ReadView } from "@steppe/state";
import { type Allocation, isCanary, type Job, JobType } from "@steppe/structs";

import { needsStop } from "./classification.js";
import { wasStoppedSince } from "./job-versions.js";
import { StopReason } from "./stop-reasons.js";

/**
 * The earlier version that a group of a service or system job is intended to run until the job's version takes over.
 * `allocs` are the group's. Undefined if the group starts afresh: it is new, was stopped, or was scaled to 0.
 */
export function runningVersion(
  view: ReadView,
  job: Job,
  groupName: string,
  allocs: readonly Allocation[],
): Job | undefined {
  if (job.Type !== JobType.service && job.Type !== JobType.system) return undefined;
  return approvedVersion(view, job, groupName) ?? versionOfCopies(view, job, allocs);
}

/** For a group without a record: no version has passed its deployment yet, or an older release has stored the job. */
function versionOfCopies(view: ReadView, job: Job, allocs: readonly Allocation[]): Job | undefined {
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
  return vacant && !wasStoppedSince(view, job)(vacant.Job) ? vacant.Job : undefined;
}
