import {
  dependencyCycle,
  findGroup,
  hasStopAfter,
  isParameterized,
  isPeriodic,
  isRolloutCoordinated,
  newestFeatureOf,
  JOB_HISTORY_LOG_VERSION,
  jobSpecEqual,
  JobStatus,
  JobType,
  MULTIREGION_LOG_VERSION,
  type MultiregionChange,
  PROJECT_META,
  RELEASE_RETRY_LOG_VERSION,
  type ScalingPolicy,
  STOP_CONDITION_LOG_VERSION,
} from "@steppe/structs";
import { errors } from "../../errors.js";
import { domainConflict } from "../../rules/https.js";
import { requireImages } from "../../rules/images.js";
import { recordApprovedVersions } from "../../rules/jobs/approved-versions.js";
import { forgetChildRun, forgetRuns } from "../../rules/jobs/job-history.js";
import { recordStop, requireNoPreparedJob, supersedePreparedJob } from "../../rules/jobs/multiregion.js";
import {
  runningSpecification,
  UNRELEASED_GROUPS_LOG_VERSION,
  type UnreleasedGroups,
} from "../../rules/jobs/rejected-versions.js";
import { retriedCopies } from "../../rules/jobs/retried-copies.js";
import { changedSince, type LeaderDecision } from "../../rules/retention.js";
import { passOnVolumeClaims } from "../../rules/volumes/claim-succession.js";
import { deleteVolumeClaims } from "../../rules/volumes/volume-claims.js";
import { type Evaluation, type Job, jobKey, type JobSubmission, versionKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";
import { putEvaluations } from "../evaluations.js";
import { deleteVersions, putSubmitter, type Submitted, supersedeVersion } from "./job-versions.js";
import { syncScalingPolicies } from "./scaling-policies.js";

export interface JobRegisterPayload extends Submitted {
  job: Job;
  /** Null for jobs that are never evaluated themselves. */
  evaluation: Evaluation | null;
  submission?: JobSubmission | null;
  /** Refuse unless the job's JobModifyIndex is this; 0 if it must not exist. */
  enforceIndex?: number | null;
  /** Refuse if the job, or the Compose project that it belongs to, was stopped after this index. */
  noStopAfter?: number;
  /** Keep the counts of groups that exist already. */
  preserveCounts?: boolean;
  /** If the job still has this JobModifyIndex, an unchanged specification tries its release again. */
  retriedIndex?: number;
}

export interface JobWriteResult {
  index: number;
  jobModifyIndex: number;
  /** 0 if no evaluation was made. */
  evalCreateIndex: number;
}

export interface JobDeregisterPayload extends Submitted {
  namespace: string;
  jobID: string;
  /** Delete the job at once, rather than when it is collected as garbage. */
  purge: boolean;
  evaluation: Evaluation | null;
  submitTimeNs: number;
  /** The intention to stop the job in its other regions too. */
  globalStop?: MultiregionChange;
  /** Do nothing unless the job has this JobModifyIndex and no prepared copy. */
  onlyAtIndex?: number;
  unreleased?: UnreleasedGroups;
}

export const jobRegister = command<JobRegisterPayload, JobWriteResult>({
  fieldsSince: {
    submitter: JOB_HISTORY_LOG_VERSION,
    retriedIndex: RELEASE_RETRY_LOG_VERSION,
    noStopAfter: STOP_CONDITION_LOG_VERSION,
  },
  needs: ({ job }) => newestFeatureOf(job),
  apply: (txn, { job, evaluation, submission, enforceIndex, noStopAfter, preserveCounts, submitter, retriedIndex }) => {
    if (noStopAfter !== undefined) checkNoStop(txn, job, noStopAfter);
    const existing = checkRegistration(txn, job, enforceIndex);
    if (existing && preserveCounts) keepCounts(job, existing);
    const isRetry = existing !== undefined && existing.JobModifyIndex === retriedIndex && jobSpecEqual(existing, job);
    if (isRetry) for (const alloc of retriedCopies(txn, job)) txn.put("allocations", alloc);
    const written = isRetry ? putNextVersion(txn, job, submission, true) : upsertJob(txn, job, submission);
    if (written !== existing) {
      // A coordinator of an older release sends its copy unprepared. It has to wait like any other.
      if (isRolloutCoordinated(job)) requireNoPreparedJob(txn, job);
      supersedePreparedJob(txn, jobKey(job.Namespace, job.ID));
    }
    putSubmitter(txn, written, submitter);
    if (evaluation) {
      evaluation.JobModifyIndex = written.JobModifyIndex;
      putEvaluations(txn, [evaluation]);
    }
    return { index: txn.index, jobModifyIndex: written.JobModifyIndex, evalCreateIndex: evaluation ? txn.index : 0 };
  },
});

/** Returns the job's current version, if it has one. @throws if the state does not allow the registration */
export function checkRegistration(txn: Txn, job: Job, enforceIndex: number | null | undefined): Job | undefined {
  const existing = txn.get("jobs", jobKey(job.Namespace, job.ID));
  checkEnforceIndex(existing, enforceIndex);
  if (!txn.get("namespaces", job.Namespace)) throw errors.namespaceMissing({ jobID: job.ID, namespace: job.Namespace });
  const cycle = dependencyCycle(job, (namespace, id) => txn.get("jobs", jobKey(namespace, id)));
  if (cycle !== undefined) throw errors.dependencyCycle({ jobID: job.ID, cycle });
  const conflict = domainConflict(txn, job);
  if (conflict) throw conflict;
  if (txn.uses("requireImages")) requireImages(txn, job);
  return existing;
}

/**
 * Writes a job as its next version and moves the current one to `jobVersions`. A job with an unchanged specification is
 * left as it is, unless it was stopped. Returns the job's row.
 */
export function upsertJob(txn: Txn, job: Job, submission?: JobSubmission | null): Job {
  const existing = txn.get("jobs", jobKey(job.Namespace, job.ID));
  if (existing && existing.Stop === job.Stop && jobSpecEqual(existing, job)) return existing;
  return putNextVersion(txn, job, submission, txn.uses("keepStable"));
}

export function putNextVersion(
  txn: Txn,
  job: Job,
  submission: JobSubmission | null | undefined,
  keepStable: boolean,
): Job {
  const existing = txn.get("jobs", jobKey(job.Namespace, job.ID));
  job.JobModifyIndex = txn.index;
  job.Stable = false;
  job.VersionTag = null;
  // Only a stopped job has a description.
  if (!job.Stop) job.StatusDescription = "";
  if (txn.uses("keepApproved")) passOnVolumeClaims(txn, existing, job);
  if (existing) {
    const approved = txn.uses("keepApproved") ? recordApprovedVersions(txn, existing, job) : [];
    supersedeVersion(txn, existing, keepStable, approved);
    job.Version = existing.Version + 1;
    job.Status = existing.Status;
  } else {
    job.Version = 0;
    // Guess the status that `Transaction.finish` will derive; a correct guess saves a second write of the row.
    job.Status =
      job.Type === JobType.system || isPeriodic(job) || isParameterized(job) ? JobStatus.running : JobStatus.pending;
  }
  if (job.TaskGroups.some(({ Scaling }) => Scaling)) stampScaling(txn.index, job, existing);
  const written = txn.put("jobs", job);
  syncScalingPolicies(txn, existing, written);
  if (submission) {
    txn.put("jobSubmissions", {
      ...submission,
      Namespace: job.Namespace,
      JobID: job.ID,
      Version: job.Version,
      JobModifyIndex: job.JobModifyIndex,
    });
  }
  return written;
}

/** @throws if the job's JobModifyIndex is not `enforceIndex`. */
export function checkEnforceIndex(existing: Job | undefined, enforceIndex: number | null | undefined): void {
  if (enforceIndex === null || enforceIndex === undefined) return;
  if (enforceIndex === 0) {
    if (existing) throw errors.enforceIndexExists();
  } else if (!existing) {
    throw errors.enforceIndexMissing({ index: enforceIndex });
  } else if (existing.JobModifyIndex !== enforceIndex) {
    throw errors.enforceIndexConflict({ index: enforceIndex, actual: existing.JobModifyIndex });
  }
}

/**
 * A repeated stop of a project changes no job, and no stop changes a job that is still to be registered, so
 * `enforceIndex` misses both. The evaluation is their record. @throws if there is one after `index`
 */
function checkNoStop(txn: Txn, job: Job, index: number): void {
  const jobID = job.Meta?.[PROJECT_META] ?? job.ID;
  const evaluations = txn.byIndex("evaluations", "byJob", jobKey(job.Namespace, jobID));
  if (hasStopAfter(evaluations, index)) throw errors.jobStopped({ jobID, index });
}

/** Copies the counts of existing groups into the new job. */
export function keepCounts(job: Job, existing: Job): void {
  for (const group of job.TaskGroups) {
    const old = findGroup(existing, group.Name);
    if (old) group.Count = old.Count;
  }
}

/** Sets the indexes of the scaling blocks: CreateIndex is carried over, and ModifyIndex is this entry's. */
function stampScaling(index: number, job: Job, existing: Job | undefined): void {
  job.TaskGroups = job.TaskGroups.map((group) => {
    if (!group.Scaling) return group;
    const old = findGroup(existing, group.Name)?.Scaling;
    return { ...group, Scaling: { ...group.Scaling, CreateIndex: old?.CreateIndex ?? index, ModifyIndex: index } };
  });
}

export const jobDeregister = command<JobDeregisterPayload, JobWriteResult>({
  fieldsSince: {
    submitter: JOB_HISTORY_LOG_VERSION,
    globalStop: MULTIREGION_LOG_VERSION,
    onlyAtIndex: MULTIREGION_LOG_VERSION,
    unreleased: UNRELEASED_GROUPS_LOG_VERSION,
  },
  apply: (txn, payload) => {
    const { namespace, jobID, purge, evaluation, submitTimeNs, submitter, globalStop, onlyAtIndex } = payload;
    const key = jobKey(namespace, jobID);
    const existing = txn.get("jobs", key);
    const nothing = { index: txn.index, jobModifyIndex: 0, evalCreateIndex: 0 };
    if (onlyAtIndex !== undefined && (existing?.JobModifyIndex !== onlyAtIndex || txn.get("preparedJobs", key)))
      return nothing;
    supersedePreparedJob(txn, key);
    if (globalStop) recordStop(txn, globalStop);
    // The runs of a collected job are still there.
    if (!existing && purge) forgetRuns(txn, namespace, jobID);
    // Deleting a missing job succeeds.
    if (!existing) return nothing;
    if (purge) deleteJob(txn, existing, "purge");
    else if (txn.uses("asVersion")) {
      // The source is carried over, because `job start` reads it from the current version.
      const {
        job,
        submission,
        earlierVersion,
        exceptions = "",
        lacksImages,
      } = runningSpecification(txn, existing, { endsCopies: true, unreleased: payload.unreleased });
      const reason = lacksImages ? "did not get its images" : "did not pass its deployment";
      const stopped = stoppedJob(job, txn.index, submitTimeNs);
      if (earlierVersion !== undefined)
        stopped.StatusDescription = `version ${existing.Version} ${reason}, so a start runs version ${earlierVersion}${exceptions}`;
      putSubmitter(txn, putNextVersion(txn, stopped, submission, true), submitter);
    } else syncScalingPolicies(txn, existing, txn.put("jobs", stoppedJob(existing, txn.index, submitTimeNs)));
    if (evaluation) {
      evaluation.JobModifyIndex = txn.index;
      putEvaluations(txn, [evaluation]);
    }
    return { index: txn.index, jobModifyIndex: txn.index, evalCreateIndex: evaluation ? txn.index : 0 };
  },
});

/** A stopped copy of the job, with its scaling policies disabled. */
function stoppedJob(job: Job, index: number, submitTimeNs: number): Job {
  const scalingOff = (policy: ScalingPolicy): ScalingPolicy => ({ ...policy, Enabled: false, ModifyIndex: index });
  const groups = job.TaskGroups.some((group) => group.Scaling)
    ? job.TaskGroups.map((group) => (group.Scaling ? { ...group, Scaling: scalingOff(group.Scaling) } : group))
    : job.TaskGroups;
  return { ...job, TaskGroups: groups, Stop: true, SubmitTime: submitTimeNs, JobModifyIndex: index };
}

const TABLES_BY_JOB = [
  "scalingEvents",
  "periodicLaunches",
  "runMarks",
  "collectedEvents",
  "approvedVersions",
  "imageRecords",
  "jobs",
] as const;

/** Deletes a job and its dependent rows. Its allocations and evaluations remain until they are garbage-collected. */
export function deleteJob(txn: Txn, job: Job, cause: "purge" | "collection"): void {
  deleteVolumeClaims(txn, job, cause);
  deleteVersions(txn, job);
  for (const table of ["jobSubmissions", "versionSubmitters"] as const)
    txn.delete(table, versionKey(job.Namespace, job.ID, job.Version));
  if (cause === "purge") {
    forgetRuns(txn, job.Namespace, job.ID);
    forgetChildRun(txn, job);
  }
  syncScalingPolicies(txn, job, undefined);
  const key = jobKey(job.Namespace, job.ID);
  for (const table of TABLES_BY_JOB) txn.delete(table, key);
}

export interface JobsGarbageCollectPayload extends LeaderDecision {
  jobs: { namespace: string; jobID: string }[];
}

/** Deletes jobs that are still dead. A job that was registered again after the leader's decision is kept. */
export const jobsGarbageCollect = command<JobsGarbageCollectPayload, { index: number; count: number }>({
  fieldsSince: { decidedAt: 3 },
  apply: (txn, { jobs, decidedAt }) => {
    let count = 0;
    for (const { namespace, jobID } of jobs) {
      const job = txn.get("jobs", jobKey(namespace, jobID));
      if (job?.Status !== JobStatus.dead) continue;
      const versions = txn.list("jobVersions", { prefix: `${jobKey(namespace, jobID)}\0` });
      if ([job, ...versions].some((version) => changedSince(version, decidedAt))) continue;
      deleteJob(txn, job, "collection");
      count++;
    }
    return { index: txn.index, count };
  },
});
