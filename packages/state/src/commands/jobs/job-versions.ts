import { jobSpecEqual, PROJECT_META } from "@steppe/structs";

import { errors } from "../../errors.js";
import { allocJobKey, type Job, jobKey, versionKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";

/** How many superseded versions of a job are kept, not counting tagged ones. */
const SUPERSEDED_VERSIONS = 6;

/** Stores a superseded version, and deletes the oldest ones if there are too many. The `approved` ones stay. */
export function supersedeVersion(txn: Txn, job: Job, keepStable: boolean, approved: readonly number[]): void {
  txn.put("jobVersions", job);
  const versions = txn.list("jobVersions", { prefix: `${jobKey(job.Namespace, job.ID)}\0` });
  const stable = keepStable ? versions.findLast((version) => version.Stable) : undefined;
  const untagged = versions.filter((version) => !version.VersionTag);
  const excess = Math.max(0, untagged.length - SUPERSEDED_VERSIONS);
  const unneeded = untagged.filter((each) => each !== stable && !approved.includes(each.Version));
  const keepsReleases = excess > 0 && job.Meta?.[PROJECT_META] !== undefined && txn.uses("keepReleases");
  const repeated = keepsReleases ? unneeded.filter((each) => isOnlyScaledOrStopped(each, versions)) : [];
  const proven = keepsReleases && txn.uses("keepProvenReleases") ? provenReleases(versions, repeated) : [];
  for (const version of [...new Set([...repeated, ...unneeded])].slice(0, excess))
    if (!proven.includes(version)) deleteVersion(txn, version);
}

/**
 * The last two releases of a project that have been healthy. Each failed correction of the second takes two versions,
 * and must not end the way back to the first. They stay in addition, because a revert needs the newest versions.
 */
function provenReleases(versions: readonly Job[], repeated: readonly Job[]): Job[] {
  const proven = versions.filter(
    (each) => each.Stable && each.ComposeRelease && !each.ComposeRelease.IsPartial && !repeated.includes(each),
  );
  return proven.slice(-2);
}

/** Whether the version before serves a rollback as well. A stop is recognized by its predecessor, so that one stays. */
function isOnlyScaledOrStopped(version: Job, versions: readonly Job[]): boolean {
  const at = versions.indexOf(version);
  const [before, next] = [versions[at - 1], versions[at + 1]];
  if (!before || !next || before.Stop || next.Stop || (version.Stable && !before.Stable)) return false;
  return jobSpecEqual(withoutCounts(before), withoutCounts({ ...version, Stop: false }));
}

const withoutCounts = (job: Job): Job => ({
  ...job,
  TaskGroups: job.TaskGroups.map((group) => ({ ...group, Count: 0 })),
});

function deleteVersion(txn: Txn, version: Job): void {
  keepForAllocations(txn, version);
  const key = versionKey(version.Namespace, version.ID, version.Version);
  txn.delete("jobVersions", key);
  txn.delete("jobSubmissions", key);
  txn.delete("versionSubmitters", key);
}

/** Part of a payload that may make a version of a job. */
export interface Submitted {
  /** Names the caller. */
  submitter?: string;
}

/** Records who has made the version, if this entry has made it. */
export function putSubmitter(txn: Txn, job: Job, Submitter: string | undefined): void {
  if (Submitter !== undefined && job.JobModifyIndex === txn.index)
    txn.put("versionSubmitters", { Namespace: job.Namespace, JobID: job.ID, Version: job.Version, Submitter });
}

/** Deletes all superseded versions. Those that allocations still refer to move to `allocJobs`. */
export function deleteVersions(txn: Txn, job: Job): void {
  keepForAllocations(txn, job);
  for (const version of txn.list("jobVersions", { prefix: `${jobKey(job.Namespace, job.ID)}\0` }))
    deleteVersion(txn, version);
}

function keepForAllocations(txn: Txn, version: Job): void {
  const allocs = txn.byIndex("allocations", "byJob", jobKey(version.Namespace, version.ID));
  const referred = allocs.some(
    ({ Job: job }) => job.Version === version.Version && job.CreateIndex === version.CreateIndex,
  );
  if (referred && !txn.get("allocJobs", allocJobKey(version))) txn.put("allocJobs", version);
}

/** Updates any version of a job. The `jobVersions` table does not set ModifyIndex itself. */
function putVersion(txn: Txn, version: Job, change: Partial<Job>): void {
  if (txn.get("jobs", jobKey(version.Namespace, version.ID)) === version) txn.put("jobs", { ...version, ...change });
  else txn.put("jobVersions", { ...version, ...change, ModifyIndex: txn.index });
}

function version(txn: Txn, namespace: string, jobID: string, number: number): Job | undefined {
  const current = txn.get("jobs", jobKey(namespace, jobID));
  return current?.Version === number ? current : txn.get("jobVersions", versionKey(namespace, jobID, number));
}

/** Marks a version as stable or unstable, without creating a new version. False if there is no such version. */
export function setStability(
  txn: Txn,
  namespace: string,
  jobID: string,
  versionNumber: number,
  stable: boolean,
): boolean {
  const row = version(txn, namespace, jobID, versionNumber);
  if (row && row.Stable !== stable) putVersion(txn, row, { Stable: stable });
  return row !== undefined;
}

export interface JobStabilityPayload {
  namespace: string;
  jobID: string;
  version: number;
  stable: boolean;
}

export const jobStability = command<JobStabilityPayload, { index: number }>({
  apply: (txn, { namespace, jobID, version: number, stable }) => {
    if (!setStability(txn, namespace, jobID, number, stable))
      throw errors.jobVersionNotFound({ namespace, jobID, version: number });
    return { index: txn.index };
  },
});

export interface JobVersionTagPayload {
  namespace: string;
  jobID: string;
  /** The tag's name. */
  name: string;
  /** The version to tag; null removes the tag. */
  tag: { version: number; description: string; taggedTimeNs: number } | null;
}

/** Tags a version, which protects it from deletion, or removes a tag. */
export const jobVersionTag = command<JobVersionTagPayload, { index: number }>({
  apply: (txn, { namespace, jobID, name, tag }) => {
    const current = txn.get("jobs", jobKey(namespace, jobID));
    if (!current) throw errors.jobNotFound();
    const versions = [...txn.list("jobVersions", { prefix: `${jobKey(namespace, jobID)}\0` }), current];
    const tagged = versions.find((row) => row.VersionTag?.Name === name);
    if (!tag) {
      if (!tagged) throw errors.versionTagNotFound({ name, jobID });
      putVersion(txn, tagged, { VersionTag: null });
      return { index: txn.index };
    }
    const target = versions.find((row) => row.Version === tag.version);
    if (!target) throw errors.jobVersionNotFound({ namespace, jobID, version: tag.version });
    if (tagged && tagged !== target) throw errors.versionTagTaken({ name, jobID });
    putVersion(txn, target, { VersionTag: { Name: name, Description: tag.description, TaggedTime: tag.taggedTimeNs } });
    return { index: txn.index };
  },
});
