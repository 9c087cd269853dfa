import type { Static } from "@sinclair/typebox";
import { always, bool, int, list, map, nanos, omit, ptr, str, struct, uint } from "../../schema/builders.js";

/** The log version that remembers runs, the submitters of versions, and the events of collected objects. */
export const JOB_HISTORY_LOG_VERSION = 7;

export const RunStatus = {
  pending: "pending",
  running: "running",
  complete: "complete",
  failed: "failed",
  stopped: "stopped",
} as const;

/** `none`: the run has not failed, or its task never started. `pending`: the leader has not read the output yet. */
export const RunOutputStatus = {
  none: "none",
  pending: "pending",
  stored: "stored",
  unavailable: "unavailable",
} as const;

/** A run: a child of a periodic or parameterized job, or a version of a batch job. Times are 0 if unknown. */
export const JobRunSchema = struct("JobRun", {
  Namespace: str(),
  /** The parent, or the batch job itself. */
  JobID: str(),
  /** Unique within the job: a child's ID without the parent's, or `run-INDEX`. */
  ID: str(),
  /** The child job, which may have been collected. Empty for a batch job's own run. */
  ChildID: str(),
  Status: str(),
  Reason: str(),
  /** Null if no task has exited, or the run was stopped. */
  ExitCode: ptr(int()),
  Meta: always(map(str()), {}),
  SubmitTime: nanos(),
  StartTime: nanos(),
  FinishTime: nanos(),
  /** The allocation that failed, or else the newest one. */
  AllocID: str(),
  NodeName: str(),
  /** The task that failed. */
  Task: str(),
  OutputStatus: str(),
  /** Only in responses: the child job, or the allocation of a batch job's run, no longer exists. */
  IsCollected: omit(bool()),
});
export interface JobRun extends Static<typeof JobRunSchema> {}

export interface EncryptedRunOutput {
  KeyID: string;
  Data: string;
}

/** A finished run, as it is stored. */
export interface RememberedRun extends JobRun {
  Output?: EncryptedRunOutput;
  /** Whether this is the job's newest failed run. */
  IsLastFailure?: boolean;
}

/** The newest run of a job row that has been recorded. It keeps a run that was dropped from being recorded again. */
export interface RunMark {
  Namespace: string;
  JobID: string;
  Version: number;
  /** The `CreateIndex` of the run's newest allocation, or 0. */
  AllocIndex: number;
}

export const JobRunsResponseSchema = struct("JobRunsResponse", {
  /** The first runs that wait, in the order of their submission, in which `max_running` admits them. */
  Waiting: always(list(JobRunSchema), []),
  WaitingCount: uint(),
  Running: always(list(JobRunSchema), []),
  RunningCount: uint(),
  /** The newest first. */
  Finished: always(list(JobRunSchema), []),
});
export interface JobRunsResponse extends Static<typeof JobRunsResponseSchema> {}

/** The end of what a failed run's task has written. */
export const JobRunOutputSchema = struct("JobRunOutput", { Stdout: str(), Stderr: str() });
export interface JobRunOutput extends Static<typeof JobRunOutputSchema> {}

/** `Kind` is version, deployment, scaling, restart, out-of-memory, failure, node or run. */
export const JobEventSchema = struct("JobEvent", {
  Time: nanos(),
  Kind: str(),
  Message: str(),
  IsProblem: bool(),
  /** Empty without ACLs, and for what the cluster did by itself. */
  Submitter: str(),
  AllocID: str(),
});
export interface JobEvent extends Static<typeof JobEventSchema> {}

/** The events of a job's allocations and deployments that have been collected, the newest first. */
export interface CollectedEvents {
  Namespace: string;
  JobID: string;
  Events: JobEvent[];
}

/** The caller that has made a version of a job. */
export interface VersionSubmitter {
  Namespace: string;
  JobID: string;
  Version: number;
  Submitter: string;
}
