// The two phases in which a multiregion job is registered. See "Multiregion jobs" in docs/architecture.md.
import {
  hasFailedByPeer,
  jobSpecEqual,
  MULTIREGION_LOG_VERSION,
  type MultiregionChange,
  newChange,
  newestFeatureOf,
  regionsOf,
  RELEASE_RETRY_LOG_VERSION,
} from "@steppe/structs";
import { deploymentOf } from "../../rules/jobs/approved-versions.js";
import { recordStop, requireNoPreparedJob, supersedeStops } from "../../rules/jobs/multiregion.js";
import { changeKey, type PreparedJob } from "../../schema/multiregion-tables.js";
import { jobKey, jobKeyOf } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";
import { checkRegistration, jobRegister, putNextVersion } from "./jobs.js";

type ChangeName = Pick<MultiregionChange, "Namespace" | "JobID" | "ID">;

/** The coordinator records a registration before any region prepares it. */
export const multiregionBegin = command<{ change: MultiregionChange }, { index: number }>({
  since: MULTIREGION_LOG_VERSION,
  apply: (txn, { change }) => {
    txn.put("multiregionChanges", { ...change });
    return { index: txn.index };
  },
});

/** Refuses what a registration would refuse. A job has one prepared copy, so all regions see changes in one order. */
export const multiregionPrepare = command<{ prepared: PreparedJob; enforceIndex: number | null }, { index: number }>({
  since: MULTIREGION_LOG_VERSION,
  needs: ({ prepared }) => newestFeatureOf(prepared.Job),
  apply: (txn, { prepared, enforceIndex }) => {
    const { Job: job } = prepared;
    checkRegistration(txn, job, enforceIndex);
    requireNoPreparedJob(txn, job);
    txn.put("preparedJobs", { ...prepared });
    return { index: txn.index };
  },
});

export interface MultiregionUpdatePayload {
  /** The row as the proposer has read it. */
  change: ChangeName & Pick<MultiregionChange, "ModifyIndex">;
  /** Null deletes the row, which undoes a registration that is not committed. */
  fields: Partial<Pick<MultiregionChange, "Status" | "Regions" | "DecidingRegion" | "IsCallerGlobal">> | null;
}

/** Does nothing if the row has changed, so of a commit and its undoing only the first takes effect. */
export const multiregionUpdate = command<MultiregionUpdatePayload, { isApplied: boolean }>({
  since: MULTIREGION_LOG_VERSION,
  apply: (txn, { change, fields }) => {
    const stored = txn.get("multiregionChanges", changeKey(change));
    if (stored?.ModifyIndex !== change.ModifyIndex) return { isApplied: false };
    if (fields) txn.put("multiregionChanges", { ...stored, ...fields });
    else txn.delete("multiregionChanges", changeKey(change));
    return { isApplied: true };
  },
});

export interface MultiregionFinishPayload {
  change: ChangeName;
  isCommitted: boolean;
  /** The job's `UnlistedServices`, which can have changed since its admission. */
  UnlistedServices: string[];
  /** The copy's `RetriedIndex`. The entry repeats it, because older servers store that field and ignore it. */
  retriedIndex?: number;
}

/** Registers or drops the prepared copy, if it is still that of this change. */
export const multiregionFinish = command<MultiregionFinishPayload, { index: number }>({
  since: MULTIREGION_LOG_VERSION,
  fieldsSince: { retriedIndex: RELEASE_RETRY_LOG_VERSION },
  apply: (txn, payload) => {
    const { change, isCommitted } = payload;
    const key = jobKeyOf(change);
    const prepared = txn.get("preparedJobs", key);
    if (prepared?.ChangeID === change.ID) {
      txn.delete("preparedJobs", key);
      if (isCommitted) registerPrepared(txn, prepared, payload);
    }
    return { index: txn.index };
  },
});

function registerPrepared(
  txn: Txn,
  prepared: PreparedJob,
  { UnlistedServices, retriedIndex }: MultiregionFinishPayload,
): void {
  const { Evaluation: evaluation, Submission: submission, Submitter: submitter, IsCallerGlobal } = prepared;
  const { UnlistedServices: _, ...rest } = prepared.Job;
  const job = { ...rest, ...(UnlistedServices.length > 0 && { UnlistedServices }) };
  const key = jobKey(job.Namespace, job.ID);
  const existing = txn.get("jobs", key);
  // The version has not failed here, so the same file gets another deployment, also without a request for a retry.
  const followsPeer = existing && jobSpecEqual(existing, job) && hasFailedByPeer(deploymentOf(txn, existing));
  jobRegister.apply(txn, {
    job: followsPeer && existing.JobModifyIndex !== retriedIndex ? putNextVersion(txn, job, submission, true) : job,
    evaluation: evaluation && { ...evaluation },
    submission,
    ...(submitter !== "" && { submitter }),
    ...(retriedIndex !== undefined && { retriedIndex }),
  });
  const named = regionsOf(job);
  supersedeStops(txn, key, named);
  // Every region records the removal, because a removed region reads only those that its own copy names.
  const Regions = regionsOf(existing).filter((name) => name !== job.Region && !named.includes(name));
  const removal = { ID: `${prepared.ChangeID}-removal`, Status: "stopping", Regions, IsCallerGlobal };
  recordStop(txn, newChange(job, job.SubmitTime, removal));
}
