// Which version and count a group runs until a newer version has passed its deployment. The allocations cannot tell:
// they may all be lost, collected, or replaced by canaries.
import {
  type Allocation,
  type ApprovedVersions,
  type Deployment,
  type DeploymentState,
  DeploymentStatus,
  findGroup,
  hasDependencies,
  isCanary,
  type Job,
  JobType,
  lacksReplacement,
  makeRecord,
  PROJECT_META,
  serverTerminal,
  type TaskGroup,
} from "@steppe/structs";
import { jobKey, versionKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { earlierGroup, presentNamesIn, renamedGroups } from "./renamed-groups.js";

type Reader = Pick<Txn, "get" | "byIndex">;

/**
 * The last version before `job` that took over the group. Undefined if the group has started afresh since, if no
 * version has passed a deployment, or if `job` was written while a server of an older release was a member. The
 * group can have another name in that version: see `earlierGroup`.
 */
export function approvedVersion(read: Pick<Reader, "get">, job: Job, groupName: string): Job | undefined {
  const version = entryOf(recordOf(read, job)?.Groups, groupName);
  if (version === undefined) return undefined;
  const approved = read.get("jobVersions", versionKey(job.Namespace, job.ID, version));
  return approved && earlierGroup(read, approved, job, groupName) ? approved : undefined;
}

/**
 * The last count that has taken effect in a group, until `job` places copies of its own. Another count behind
 * canaries has not. Undefined if the group has started afresh, or an older release has written `job`.
 */
export function approvedCount(read: Reader, job: Job, groupName: string): number | undefined {
  const [recorded, group] = [recordedCount(read, job, groupName), findGroup(job, groupName)];
  return recorded === undefined || !group ? recorded : Math.min(recorded, countBehindCanaries(read, job, group));
}

const recordedCount = (read: Pick<Reader, "get">, job: Job, groupName: string): number | undefined =>
  entryOf(recordOf(read, job)?.Counts, groupName);

/** How many copies a group may have: a lower count waits while its release needs, or may need, promotion. */
export function countBehindCanaries(read: Reader, job: Job, { Name, Count, Update }: TaskGroup): number {
  if (job.Type !== JobType.service || !Update?.Canary || Update.MaxParallel === 0 || Count === 0) return Count;
  const approved = recordedCount(read, job, Name) ?? 0;
  if (approved <= Count) return Count;
  const deployment = deploymentOf(read, job);
  return !deployment || lacksPromotion(deployment.TaskGroups[Name]) ? approved : Count;
}

export const lacksPromotion = (group: DeploymentState | undefined): boolean =>
  group !== undefined && group.DesiredCanaries > 0 && !group.Promoted;

function recordOf(read: Pick<Reader, "get">, job: Job): ApprovedVersions | undefined {
  const row = read.get("approvedVersions", jobKey(job.Namespace, job.ID));
  return row?.JobModifyIndex === job.JobModifyIndex ? row : undefined;
}

const entryOf = (byGroup: ApprovedVersions["Counts"], groupName: string): number | undefined =>
  byGroup && Object.hasOwn(byGroup, groupName) ? byGroup[groupName] : undefined;

/** Records the approved versions as `next` supersedes `existing`. Returns their numbers, which must stay stored. */
export function recordApprovedVersions(txn: Txn, existing: Job, next: Job): number[] {
  const [Groups, Counts] = [makeRecord<number>(), makeRecord<number>()];
  const isRolledOut = existing.Type === JobType.service || existing.Type === JobType.system;
  if (isRolledOut && !existing.Stop && !next.Stop) {
    const deployment = deploymentOf(txn, existing);
    const renamed = renamedGroups(existing, next);
    const nextName = (name: string): string => renamed.get(name) ?? name;
    let withCopies: ReadonlySet<string> | undefined;
    const hasCopies = (name: string): boolean => (withCopies ??= groupsWithCopies(txn, existing)).has(name);
    for (const group of existing.TaskGroups.filter(({ Count }) => Count > 0)) {
      const { Name, Count } = group;
      const state = deployment?.TaskGroups[Name];
      // A group without a deployment is taken over by the version's first allocation.
      const tookOver = deployment && state ? hasPassed(deployment, state) : hasCopies(Name);
      const approved = tookOver ? existing : approvedVersion(txn, existing, Name);
      if (approved) Groups[nextName(Name)] = approved.Version;
      // A lower count takes effect at once, also during a wait for dependencies, but not behind canaries.
      const limit = !deployment && hasDependencies(existing) ? Count : countBehindCanaries(txn, existing, group);
      const count = tookOver || hasCopies(Name) ? Count : approvedCount(txn, existing, Name);
      if (count !== undefined) Counts[nextName(Name)] = Math.min(count, limit);
    }
    // Groups that are split or merged run until the new ones are promoted.
    const isOnTrial = ({ Name, Update }: TaskGroup): boolean =>
      Groups[nextName(Name)] === undefined &&
      (deployment ? lacksPromotion(deployment.TaskGroups[Name]) : Boolean(Update?.Canary));
    if (
      existing.Type === JobType.service &&
      existing.Meta?.[PROJECT_META] === undefined &&
      existing.TaskGroups.some(isOnTrial)
    )
      for (const [name, version] of Object.entries(recordOf(txn, existing)?.Groups ?? {}))
        if (!findGroup(existing, name)) Groups[name] = version;
  }
  const { Namespace, ID: JobID } = next;
  if (Object.keys(Groups).length + Object.keys(Counts).length === 0)
    txn.delete("approvedVersions", jobKey(Namespace, JobID));
  else txn.put("approvedVersions", { Namespace, JobID, JobModifyIndex: txn.index, Groups, Counts });
  return Object.values(Groups);
}

/**
 * Records the count for which a plan has added `alloc`, if that runs an earlier version, whose own count may be lower.
 * A group is filled up like that while a new version waits for its dependencies.
 */
export function recordAddedCopy(txn: Txn, alloc: Allocation, snapshotIndex: number): void {
  const { Namespace, JobID, Job: own } = alloc;
  if (own.Type !== JobType.service || replacesCopy(txn, alloc) || isCanary(alloc)) return;
  const job = txn.get("jobs", jobKey(Namespace, JobID));
  if (!job || job.Stop || job.CreateIndex !== own.CreateIndex || job.Version === own.Version) return;
  const nameIn = (version: Job): string => presentNamesIn(txn, version)(alloc);
  // A further version may have been registered since the plan was made.
  const planned =
    job.JobModifyIndex <= snapshotIndex
      ? job
      : txn
          .list("jobVersions", { prefix: `${jobKey(Namespace, JobID)}\0` })
          .findLast(({ JobModifyIndex }) => JobModifyIndex <= snapshotIndex);
  const count = findGroup(planned, nameIn(planned ?? job))?.Count ?? 0;
  const name = nameIn(job);
  if (count <= (recordedCount(txn, job, name) ?? 0)) return;
  const { Groups = {}, Counts } = recordOf(txn, job) ?? {};
  const { JobModifyIndex } = job;
  txn.put("approvedVersions", { Namespace, JobID, JobModifyIndex, Groups, Counts: { ...Counts, [name]: count } });
}

/** An added copy has a predecessor too, if that was stopped earlier and has left a sticky disk. */
function replacesCopy(txn: Txn, { PreviousAllocation: id }: Allocation): boolean {
  if (!id) return false;
  const previous = txn.get("allocations", id);
  return (
    !previous || !serverTerminal(previous) || previous.AllocModifyIndex === txn.index || lacksReplacement(previous)
  );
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
  if (lacksPromotion(group)) return false;
  return group.HealthyAllocs >= group.DesiredTotal || (group.Promoted && Status !== DeploymentStatus.failed);
}

/** The groups in which this version of the job has had a copy. A canary is none before its promotion. */
export function groupsWithCopies(read: Reader, job: Job): Set<string> {
  return new Set(
    read
      .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
      .filter(({ Job: own }) => own.Version === job.Version && own.CreateIndex === job.CreateIndex)
      .filter((alloc) => !isCanary(alloc))
      .map(({ TaskGroup }) => TaskGroup),
  );
}
