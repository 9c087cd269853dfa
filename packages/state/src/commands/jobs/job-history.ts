import {
  type CollectedEvents,
  type EncryptedRunOutput,
  JOB_HISTORY_LOG_VERSION,
  type JobRun,
  type RunMark,
  RunOutputStatus,
} from "@steppe/structs";
import { hasRunHistory, isUnrecorded, newestEvents, trimRuns } from "../../rules/jobs/job-history.js";
import { jobKey, jobKeyOf, runKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";

/** After the total limit was lowered, one entry deletes at most this many runs beyond those that it adds. */
const EVICTIONS_MAX = 500;
/** How many events of collected objects a job keeps. */
export const COLLECTED_EVENTS_MAX = 50;

export interface RunRecord {
  run: JobRun;
  /** Names the job row that has run. */
  mark: RunMark;
  /** That row's `CreateIndex`. A job that was purged and registered again is another job. */
  jobCreateIndex: number;
}

export interface JobRunsRecordPayload {
  records: RunRecord[];
  /** Further jobs to which the limit is applied. */
  trim?: { namespace: string; jobID: string }[];
  limits: { perJob: number; total: number };
}

/** Remembers finished runs, and deletes those beyond the limits. A run that has been recorded before is ignored. */
export const jobRunsRecord = command<JobRunsRecordPayload, { index: number }>({
  since: JOB_HISTORY_LOG_VERSION,
  apply: (txn, { records, trim = [], limits }) => {
    const changedJobs = new Set(trim.map(({ namespace, jobID }) => jobKey(namespace, jobID)));
    for (const record of records) if (putRun(txn, record)) changedJobs.add(jobKeyOf(record.run));
    for (const key of changedJobs) trimRuns(txn, key, limits.perJob);
    for (let left = records.length + EVICTIONS_MAX; left > 0 && txn.count("jobRuns") > limits.total; left--) {
      const oldest = txn.first("jobRuns", "byEviction", "");
      if (oldest) txn.delete("jobRuns", runKey(oldest));
    }
    return { index: txn.index };
  },
});

function putRun(txn: Txn, { run, mark, jobCreateIndex }: RunRecord): boolean {
  const job = txn.get("jobs", jobKeyOf(mark));
  if (job?.CreateIndex !== jobCreateIndex || !hasRunHistory(txn, job) || !isUnrecorded(txn, mark)) return false;
  txn.put("runMarks", mark);
  txn.put("jobRuns", run);
  return true;
}

export interface RunOutputUpdate extends Pick<JobRun, "Namespace" | "JobID" | "ID" | "AllocID"> {
  /** Null if the output cannot be had. */
  Output: EncryptedRunOutput | null;
}

/** Stores the output of failed runs, or replaces it by a copy that another root key encrypts. */
export const jobRunOutputsSet = command<{ outputs: RunOutputUpdate[] }, { index: number }>({
  since: JOB_HISTORY_LOG_VERSION,
  apply: (txn, { outputs }) => {
    for (const { Output, AllocID, ...name } of outputs) {
      const run = txn.get("jobRuns", runKey(name));
      if (run?.AllocID !== AllocID) continue;
      if (Output === null) {
        if (!run.Output) txn.put("jobRuns", { ...run, OutputStatus: RunOutputStatus.unavailable });
      } else if (txn.get("rootKeys", Output.KeyID))
        txn.put("jobRuns", { ...run, OutputStatus: RunOutputStatus.stored, Output });
    }
    return { index: txn.index };
  },
});

/** Keeps the events of allocations and deployments that are about to be collected. Repeating it changes nothing. */
export const jobEventsKeep = command<{ jobs: (CollectedEvents & { jobCreateIndex: number })[] }, { index: number }>({
  since: JOB_HISTORY_LOG_VERSION,
  apply: (txn, { jobs }) => {
    for (const { Namespace, JobID, Events, jobCreateIndex } of jobs) {
      const key = jobKey(Namespace, JobID);
      if (txn.get("jobs", key)?.CreateIndex !== jobCreateIndex) continue;
      const all = [...(txn.get("collectedEvents", key)?.Events ?? []), ...Events];
      txn.put("collectedEvents", { Namespace, JobID, Events: newestEvents(all, COLLECTED_EVENTS_MAX) });
    }
    return { index: txn.index };
  },
});
