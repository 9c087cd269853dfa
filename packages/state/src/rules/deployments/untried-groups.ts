import { findGroup, type TaskGroup } from "@steppe/structs";
import { type Deployment, type Job, jobKey, versionKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { runsAlike } from "../jobs/rejected-versions.js";

/**
 * Whether the deployment is that of a new count, and has left out copies of a group that is not known to work. A
 * deployment judges no group with the count 0, and no copy that had failed before. So scaling after a failed release
 * can succeed without trying what has failed.
 *
 * A registration is not held to that. It changes other groups too, which a revert to an older version would undo.
 */
export function hasUntriedGroup(txn: Txn, { Namespace, JobID, JobVersion, TaskGroups: judged }: Deployment): boolean {
  const key = jobKey(Namespace, JobID);
  const current = txn.get("jobs", key);
  const job =
    current?.Version === JobVersion ? current : txn.get("jobVersions", versionKey(Namespace, JobID, JobVersion));
  if (!job || !isMadeByScaling(txn, job)) return false;
  const isLeftOut = ({ Name, Count, Update }: TaskGroup): boolean =>
    (Update?.MaxParallel ?? 0) > 0 && (judged[Name]?.DesiredTotal ?? 0) < Math.max(Count, 1);
  return job.TaskGroups.some((group) => isLeftOut(group) && isUnproven(txn, job, group));
}

export function isMadeByScaling(read: Pick<Txn, "get">, { Namespace, ID, JobModifyIndex }: Job): boolean {
  const events = Object.values(read.get("scalingEvents", jobKey(Namespace, ID))?.ScalingEvents ?? {}).flat();
  return events.some((event) => event?.CreateIndex === JobModifyIndex);
}

/** Whether the group has had to run as it is, apart from its count, and no stable version has it like that. */
function isUnproven(txn: Txn, job: Job, { Name, Count }: TaskGroup): boolean {
  const hasCopies = (version: Job): boolean => (findGroup(version, Name)?.Count ?? 0) > 0;
  const alike = txn
    .list("jobVersions", { prefix: `${jobKey(job.Namespace, job.ID)}\0` })
    .filter((version) => version.Version < job.Version && runsAlike(job, version, Name, { Count: 0 }));
  // A stable version without copies has proven nothing, but the group can be as idle as it was then.
  const isProof = (version: Job): boolean => version.Stable && (Count === 0 || hasCopies(version));
  return alike.some(hasCopies) && !alike.some(isProof);
}
