// Which version a group runs until a newer one has passed its deployment. The allocations cannot tell: they may all be
// lost, collected, or replaced by canaries.
import {
  type ApprovedVersions,
  type Deployment,
  type DeploymentState,
  DeploymentStatus,
  type Job,
  JobType,
  makeRecord,
} from "@steppe/structs";
import { jobKey, versionKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

type Reader = Pick<Txn, "get" | "byIndex">;

/**
 * The last version before `job` that took over the group. Undefined if the group has started afresh since, if no
 * version has passed a deployment, or if `job` was written while a server of an older release was a member.
 */
export function approvedVersion(read: Pick<Reader, "get">, job: Job, groupName: string): Job | undefined {
  const row = read.get("approvedVersions", jobKey(job.Namespace, job.ID));
  if (row?.JobModifyIndex !== job.JobModifyIndex || !Object.hasOwn(row.Groups, groupName)) return undefined;
  return read.get("jobVersions", versionKey(job.Namespace, job.ID, row.Groups[groupName] ?? 0));
}

/** Records the approved versions as `next` supersedes `existing`. Returns their numbers, which must stay stored. */
export function recordApprovedVersions(txn: Txn, existing: Job, next: Job): number[] {
  const Groups = makeRecord<number>();
  const isRolledOut = existing.Type === JobType.service || existing.Type === JobType.system;
  if (isRolledOut && !existing.Stop && !next.Stop) {
    const tookOver = takeoverTest(txn, existing);
    for (const { Name, Count } of existing.TaskGroups) {
      const approved = tookOver(Name) ? existing : approvedVersion(txn, existing, Name);
      if (approved && Count > 0) Groups[Name] = approved.Version;
    }
  }
  const versions = Object.values(Groups);
  const row: ApprovedVersions = { Namespace: next.Namespace, JobID: next.ID, JobModifyIndex: txn.index, Groups };
  if (versions.length > 0) txn.put("approvedVersions", row);
  else txn.delete("approvedVersions", jobKey(next.Namespace, next.ID));
  return versions;
}

/** The latest deployment of this version of the job. */
export function deploymentOf(read: Reader, job: Job): Deployment | undefined {
  return read
    .byIndex("deployments", "byJob", jobKey(job.Namespace, job.ID))
    .filter(({ JobCreateIndex, JobVersion }) => JobCreateIndex === job.CreateIndex && JobVersion === job.Version)
    .sort((a, b) => a.CreateIndex - b.CreateIndex)
    .at(-1);
}

/** Whether a group has finished its part of a deployment, or was promoted and has not failed since. */
export function hasPassed({ Status }: Deployment, group: DeploymentState): boolean {
  if (Status === DeploymentStatus.successful) return true;
  if (group.DesiredCanaries > 0 && !group.Promoted) return false;
  return group.HealthyAllocs >= group.DesiredTotal || (group.Promoted && Status !== DeploymentStatus.failed);
}

/** A group without a deployment is taken over by the version's first allocation. */
function takeoverTest(read: Reader, job: Job): (groupName: string) => boolean {
  const deployment = deploymentOf(read, job);
  let placed: ReadonlySet<string> | undefined;
  return (name) => {
    const state = deployment?.TaskGroups[name];
    if (deployment && state) return hasPassed(deployment, state);
    placed ??= new Set(
      read
        .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
        .filter(({ Job: own }) => own.Version === job.Version && own.CreateIndex === job.CreateIndex)
        .map(({ TaskGroup }) => TaskGroup),
    );
    return placed.has(name);
  };
}
