import type { JobRun, JobRunOutput } from "@steppe/structs";

import { type JobName, jobPath } from "./job-requests.js";
import type { LiveSpec } from "./live-messages.js";
import { request } from "./request.js";

/** Remembered runs are not in the event stream, so both use blocking queries. */
export const historySpecs = {
  runs: (job: JobName): LiveSpec => ({ path: jobPath(job, "/runs"), topics: [], intervalMs: 1000 }),
  timeline: (job: JobName): LiveSpec => ({ path: jobPath(job, "/timeline"), topics: [], intervalMs: 2000 }),
};

export const readRunOutput = ({ Namespace, JobID, ID }: JobRun, signal: AbortSignal): Promise<JobRunOutput> =>
  request(`/v1/job/${encodeURIComponent(JobID)}/runs/output`, { query: { namespace: Namespace, run: ID }, signal });
