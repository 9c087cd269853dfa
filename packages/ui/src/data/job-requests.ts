import type { Allocation, Deployment, Evaluation, Job, JobDiff, JobSummary } from "@steppe/structs";

import { base64Of } from "./key-value.js";
import type { LiveSpec } from "./live-messages.js";
import { request } from "./request.js";

/** Identifies a job. */
export interface JobName {
  readonly id: string;
  readonly namespace: string;
}

export const jobPath = ({ id, namespace }: JobName, rest = "", query = ""): string =>
  `/v1/job/${encodeURIComponent(id)}${rest}?namespace=${encodeURIComponent(namespace)}${query}`;

/** The API orders deployments by ID, which is random. */
export const newestFirst = (deployments: readonly Deployment[]): Deployment[] =>
  [...deployments].sort((a, b) => b.CreateIndex - a.CreateIndex);

/** The path of the brief statuses of the jobs that match a filter. */
const statusPath = (namespace: string, filter: string): string =>
  `/v1/jobs/statuses?${new URLSearchParams({ brief: "true", include_children: "true", namespace, filter }).toString()}`;

export const HEALTH_TOPICS = ["Job", "Allocation", "Evaluation", "Deployment", "Service"];

/** The live queries of a job's pages. */
export const jobSpecs = {
  job: (job: JobName): LiveSpec => ({ path: jobPath(job), topics: ["Job"], about: job.id }),
  health: ({ id, namespace }: JobName): LiveSpec => ({
    path: statusPath(namespace, `ID == ${JSON.stringify(id)}`),
    topics: HEALTH_TOPICS,
    about: id,
  }),
  allocations: (job: JobName): LiveSpec => ({
    path: jobPath(job, "/allocations", "&all=true"),
    list: "allocations",
    topics: ["Allocation"],
    about: job.id,
  }),
  /** Fetches only as many as the page shows: a job may have thousands. */
  newestAllocations: (job: JobName, count: number): LiveSpec => ({
    path: jobPath(job, "/allocations", `&reverse=true&per_page=${count}`),
    list: "allocations",
    topics: ["Allocation"],
    about: job.id,
  }),
  deployments: (job: JobName): LiveSpec => ({
    path: jobPath(job, "/deployments"),
    topics: ["Deployment"],
    about: job.id,
  }),
  evaluations: (job: JobName): LiveSpec => ({
    path: jobPath(job, "/evaluations"),
    topics: ["Evaluation"],
    about: job.id,
  }),
  /** The versions, each with its diff from the previous one, or from the version `against`. */
  versions: (job: JobName, against = ""): LiveSpec => ({
    path: jobPath(
      job,
      "/versions",
      `&diffs=true${against === "" ? "" : `&diff_version=${encodeURIComponent(against)}`}`,
    ),
    topics: ["Job"],
    about: job.id,
  }),
  /** Not limited to this job's events: a change of any node can change the free capacity. */
  why: (job: JobName): LiveSpec => ({ path: jobPath(job, "/why"), topics: ["Job", "Evaluation", "Node"] }),
};

export interface JobVersions {
  readonly Versions: readonly Job[];
  readonly Diffs: readonly JobDiff[] | null;
}

export interface JobPlan {
  readonly Diff: JobDiff | null;
  readonly Annotations: {
    readonly DesiredTGUpdates: Readonly<Record<string, Readonly<Record<string, number>>>> | null;
  } | null;
  readonly FailedTGAllocs: Readonly<Record<string, AllocationMetric>> | null;
  /** Set if the job is unchanged, and the deployment of its version has failed. */
  readonly FailedRelease?: { readonly Version: number; readonly IsRetried: boolean };
  readonly JobModifyIndex: number;
  readonly NextPeriodicLaunch: string | null;
  readonly Warnings: string;
}

export interface AllocationMetric {
  readonly NodesEvaluated: number;
  readonly NodesFiltered: number;
  readonly NodesExhausted: number;
  readonly ConstraintFiltered: Readonly<Record<string, number>> | null;
  readonly DimensionExhausted: Readonly<Record<string, number>> | null;
}

export type { Allocation, Deployment, Evaluation, Job, JobSummary };

/** A job's source text and the values of its variables. */
export interface Submission {
  readonly Source: string;
  readonly Format: string;
  /** The values given with `-var`. */
  readonly VariableFlags: Readonly<Record<string, string>> | null;
  /** Lines of `name = value`, as in files of variables. */
  readonly Variables: string;
}

/** Parses a job file; HCL is sent to the server for that. `namespace` applies if the file names none. */
export async function parseJob(submission: Submission, namespace: string): Promise<Job> {
  const { Source: source, VariableFlags, Variables } = submission;
  let job: Job;
  if (source.trim().startsWith("{")) {
    const value = JSON.parse(source) as { Job?: Job } & Job;
    job = value.Job ?? value;
  } else {
    // Canonicalizing would fill in the default namespace. The server adds the defaults when it plans and registers.
    const body = { JobHCL: source, VariableFlags, Variables, Canonicalize: false };
    job = await request<Job>("/v1/jobs/parse", { method: "POST", query: { namespace }, body });
  }
  return { ...job, Namespace: job.Namespace || namespace };
}

const nameOf = (job: Job): JobName => ({ id: job.ID, namespace: job.Namespace });

/** The plan of a run needs `RetryFailed`, as `runJob` sends it. That of a revert does not. */
export const planJob = (job: Job, options?: { RetryFailed: boolean }): Promise<JobPlan> =>
  request<JobPlan>(jobPath(nameOf(job), "/plan"), { method: "PUT", body: { Job: job, Diff: true, ...options } });

/** Registers a job, unless it has been modified since `modifyIndex`. An unchanged job retries a failed release. */
export const runJob = (job: Job, modifyIndex: number, submission?: Submission): Promise<unknown> =>
  request("/v1/jobs", {
    method: "PUT",
    query: { namespace: job.Namespace },
    body: { Job: job, EnforceIndex: true, JobModifyIndex: modifyIndex, Submission: submission, RetryFailed: true },
  });

export const stopJob = (job: JobName, purge: boolean): Promise<unknown> =>
  request(jobPath(job), { method: "DELETE", query: { purge } });

export const scaleGroup = (job: JobName, group: string, count: number): Promise<unknown> =>
  request(jobPath(job, "/scale"), {
    method: "PUT",
    body: { Count: count, Target: { Group: group }, Message: "Scaled in the web interface" },
  });

export const revertJob = (job: JobName, version: number, current: number): Promise<unknown> =>
  request(jobPath(job, "/revert"), {
    method: "PUT",
    body: { JobID: job.id, JobVersion: version, EnforcePriorVersion: current },
  });

/** Tags a version, which protects it from garbage collection. An empty name removes the tag. */
export const tagVersion = (job: JobName, { Version, VersionTag }: Job, name: string): Promise<unknown> => {
  const path = (tag: string): string => jobPath(job, `/versions/${encodeURIComponent(tag)}/tag`);
  if (name === "") return request(path(VersionTag?.Name ?? ""), { method: "DELETE" });
  return request(path(name), { method: "PUT", body: { Version, Description: "" } });
};

export const dispatchJob = (
  job: JobName,
  meta: Readonly<Record<string, string>>,
  payload: string,
): Promise<{ DispatchedJobID: string }> =>
  request(jobPath(job, "/dispatch"), {
    method: "PUT",
    body: { Meta: meta, ...(payload === "" ? {} : { Payload: base64(payload) }) },
  });

export const launchJob = (job: JobName): Promise<unknown> =>
  request(jobPath(job, "/periodic/force"), { method: "PUT" });

export const rescheduleJob = (job: JobName): Promise<unknown> =>
  request(jobPath(job, "/evaluate"), {
    method: "PUT",
    body: { JobID: job.id, EvalOptions: { ForceReschedule: true } },
  });

/** Text as base64 of its UTF-8 bytes. */
export const base64 = (text: string): string => base64Of(new TextEncoder().encode(text));
