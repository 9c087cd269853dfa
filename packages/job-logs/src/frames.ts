// The frames of `/v1/job/:id/logs`, one JSON object per line. `{}` is a heartbeat. Browsers load this file too.
import { escapeControls } from "@steppe/shared/control-characters";

/** A sender writes about this much at once. */
export const BATCH_BYTES = 32 * 1024;
/** About the size of a line's frame without its text. */
export const FRAME_BYTES = 200;

export const LOG_TYPES = ["stdout", "stderr"] as const;
export type LogType = (typeof LOG_TYPES)[number];

/** One output of one task. */
export interface LogOrigin {
  /** The job of the allocation: for a periodic or parameterized job, one of its runs. */
  readonly JobID: string;
  readonly AllocID: string;
  readonly AllocName: string;
  readonly Task: string;
  readonly Type: LogType;
}

export interface LogLine extends LogOrigin {
  /** RFC 3339 in UTC, with milliseconds. */
  readonly Time: string;
  /** The line was written at `Time` or earlier, possibly by more than a second. */
  readonly Estimated?: true;
  /** The index of the log file. */
  readonly File: number;
  /** The offset in the file after this line. */
  readonly Offset: number;
  /** The line, with its newline if it has one. */
  readonly Data: string;
}

/** Tells the reader about lines that are missing or out of order. */
export interface LogNotice {
  readonly Notice: string;
  readonly Kind: "unreachable" | "reachable" | "clock" | "removed" | "skipped" | "none";
  readonly NodeID?: string;
}

/** Every line before this time has been sent. */
export interface LogProgress {
  readonly Through: string;
}

/** The last frame of a request that has failed. */
export interface LogFailure {
  readonly Error: string;
}

/** A node's first frame, for the server: the time of its clock, and the allocations whose logs it has. */
export interface LogOpening {
  readonly Now: string;
  readonly Allocations: readonly string[];
  /** When the newest of the job's allocations ended whose logs the node has deleted. */
  readonly DeletedThrough?: string;
  /** The node applies `until`, `before` and `after`. An agent of 0.2.0 ignores them. */
  readonly HasRanges?: true;
}

/** For the server: how many of the next lines a node has selected as the last `lines`. */
export interface LogCount {
  readonly Count: number;
  /** Rotation has removed wanted lines from before this time. */
  readonly RotatedThrough?: string;
}

export type LogFrame = LogLine | LogNotice | LogProgress | LogFailure;
export type NodeLogFrame = LogFrame | LogOpening | LogCount;

/** The path on which a node serves its part of a job's logs to a server. */
export const NODE_LOGS_PATH = "/v1/client/job-logs";
/** The response header by which a server says that it applies `until`, `before` and `after`. */
export const LOG_RANGES_HEADER = "x-steppe-log-ranges";
/** The attribute of nodes whose agent has that path. */
export const NODE_LOGS_ATTRIBUTE = "unique.steppe.job_logs";

/** Whether a job with this `ParentID` is a run of `jobId`. A dispatched job can be periodic, with runs of its own. */
export const isRunOf = (jobId: string, parentId: string): boolean =>
  parentId === jobId || parentId.startsWith(`${jobId}/dispatch-`);

/** A short name for a line's allocation: `web[0]`, or `periodic-1767225600 web[0]` in a run of the job `jobId`. */
export function allocationLabel(jobId: string, { JobID = jobId, AllocName }: LogOrigin): string {
  const copy = AllocName.startsWith(`${JobID}.`) ? AllocName.slice(JobID.length + 1) : AllocName;
  return JobID === jobId ? copy : `${JobID.slice(jobId.length + 1)} ${copy}`;
}

/** A line as text, for terminals and downloads. `~` follows an estimated time. */
export function logLineText(jobId: string, line: LogLine): string {
  const source = `${line.AllocID.slice(0, 8)} ${allocationLabel(jobId, line)} ${line.Task} ${line.Type}`;
  return `${line.Time}${line.Estimated ? "~" : " "} ${escapeControls(source)} | ${line.Data}${line.Data.endsWith("\n") ? "" : "\n"}`;
}
