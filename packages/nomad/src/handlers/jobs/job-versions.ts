import { nowNs } from "@steppe/shared";
import { jobKey, type ReadView, versionKey, versionsOf } from "@steppe/state";
import {
  decode,
  diffJobs,
  EvalTrigger,
  formatWarnings,
  type Job,
  type JobDiff,
  JobRevertRequestSchema,
  jobSpecEqual,
  JobStabilityRequestSchema,
  JobTagRequestSchema,
  needsEvaluation,
  revertedLocally,
  validateJob,
} from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import type { Query } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { readMeta, writeMeta, writeResult } from "../response-meta.js";
import { parentFieldsOf } from "./job-draft.js";
import { admitInNamespace, proposeJob, requireRegistrationEnabled } from "./registration.js";
import { submitterField } from "./submitter.js";
import { jobEvaluation, releaseRecordFor } from "@steppe/leader";

/** Job versions: diffs, tags, sources and reverts. */
export const jobVersionHandlers = {
  listJobVersions: (view, { params, namespace, query }) => {
    const key = jobKey(namespace, params.id);
    const versions = versionsOf(view, key);
    const wanted = query.bool("diffs") ?? false;
    if (versions.length === 0) return { missing: "job versions not found", index: view.rowIndex("jobs", key) };
    const index = versions
      .map((version) => version.ModifyIndex)
      .reduce((most, each) => Math.max(most, each), -Infinity);
    const Diffs = wanted ? differences(versions, query) : null;
    return { data: { Versions: versions, Diffs, ...readMeta(index) }, index };
  },

  revertJob: async (context, request) => {
    requireRegistrationEnabled(context, request);
    const { params, namespace, body } = request;
    const { JobID, JobVersion, EnforcePriorVersion } = decode(JobRevertRequestSchema, body ?? {});
    if (JobID === "") throw errors.revertJobIDMissing();
    if (JobID !== params.id) throw errors.jobIDMismatch();
    const current = context.state.get("jobs", jobKey(namespace, JobID));
    if (!current) throw errors.namedJobNotFound({ jobID: JobID });
    if (EnforcePriorVersion !== null && EnforcePriorVersion !== current.Version)
      throw errors.priorVersion({ version: current.Version, enforced: EnforcePriorVersion });
    const target =
      JobVersion === current.Version
        ? current
        : context.state.get("jobVersions", versionKey(namespace, JobID, JobVersion));
    if (!target) throw errors.jobVersionNotFound({ jobID: JobID, namespace, version: JobVersion });
    const Stop = recordsStop(context.state, target);
    if (target === current && Stop === current.Stop) throw errors.revertToCurrent();
    // A revert applies to this region only, so it does not wait for the other regions.
    const job = {
      ...revertedLocally(target, current),
      ...parentFieldsOf(current),
      ...(!Stop && releaseRecordFor(context.state, target)),
      Stop,
      SubmitTime: nowNs(context.clock),
      VersionTag: null,
      Stable: false,
    };
    const warnings = admitInNamespace(context, request, job);
    const evaluation = needsEvaluation(job) ? jobEvaluation(context, job, EvalTrigger.jobRegister) : null;
    const submission = context.state.get("jobSubmissions", versionKey(namespace, JobID, JobVersion));
    const { index, result } = await proposeJob(context, {
      job,
      evaluation,
      submission: submission ?? null,
      // Fail if the job has changed since it was read above.
      enforceIndex: current.JobModifyIndex,
      ...submitterField(context, request),
    });
    const data = {
      EvalID: evaluation?.ID ?? "",
      EvalCreateIndex: result.evalCreateIndex,
      JobModifyIndex: result.jobModifyIndex,
      Warnings: formatWarnings([...validateJob(job).warnings, ...warnings]),
      ...writeMeta(index),
    };
    return { data, index };
  },

  setJobStability: async (context, { params, namespace, body }) => {
    const { JobID, JobVersion, Stable } = decode(JobStabilityRequestSchema, body ?? {});
    if (JobID === "") throw errors.revertJobIDMissing();
    if (JobID !== params.id) throw errors.jobIDMismatch();
    const payload = { namespace, jobID: JobID, version: JobVersion, stable: Stable };
    const { index } = await context.propose("jobStability", payload);
    return writeResult(index, {});
  },

  tagJobVersion: async (context, { params, namespace, body }) => {
    const { Version, Description } = decode(JobTagRequestSchema, body ?? {});
    const job = context.state.get("jobs", jobKey(namespace, params.id));
    if (!job) throw errors.jobNotFound();
    const taggedTimeNs = nowNs(context.clock);
    const { index } = await context.propose("jobVersionTag", {
      namespace,
      jobID: params.id,
      name: params.name,
      tag: { version: Version ?? job.Version, description: Description, taggedTimeNs },
    });
    return { data: { Name: params.name, Description, TaggedTime: taggedTimeNs, ...writeMeta(index) } };
  },

  untagJobVersion: async (context, { params, namespace }) => {
    const payload = { namespace, jobID: params.id, name: params.name, tag: null };
    const { index } = await context.propose("jobVersionTag", payload);
    return { data: { Name: "", Description: "", TaggedTime: 0, ...writeMeta(index) } };
  },

  getJobSubmission: (view, { params, namespace, query }) => {
    const version = query.get("version") ?? "";
    if (!/^\d{1,10}$/.test(version)) throw errors.submissionVersion();
    const key = versionKey(namespace, params.id, Number(version));
    const row = view.get("jobSubmissions", key);
    if (!row) return { missing: "job source not found", index: view.rowIndex("jobSubmissions", key) };
    return { row, index: row.JobModifyIndex };
  },
} satisfies Partial<Handlers>;

/**
 * Whether a version was made by stopping the one before it. Before log version 4, a stop marked the running version
 * itself. A revert to such a version must run it: otherwise a rollback after an upgrade would stop the job.
 */
function recordsStop(view: Pick<ReadView, "get">, version: Job): boolean {
  const withoutStop = (job: Job): Job => ({
    ...job,
    Stop: false,
    TaskGroups: job.TaskGroups.map((group) => ({ ...group, Scaling: null })),
  });
  if (!version.Stop || version.Version === 0) return false;
  const previous = view.get("jobVersions", versionKey(version.Namespace, version.ID, version.Version - 1));
  // A stop during an unapproved release has the groups of an earlier version, and a description that says so.
  if (previous?.Stop === false && version.StatusDescription) return true;
  if (!previous || !jobSpecEqual(withoutStop(previous), withoutStop(version))) return false;
  return !previous.Stop || recordsStop(view, previous);
}

/** Diffs each version against its predecessor, or against the version that the query names. */
function differences(versions: readonly Job[], query: Query): JobDiff[] {
  const tag = query.get("diff_tag") ?? "";
  const number = query.integer("diff_version");
  if (tag === "" && number === undefined)
    return versions.slice(0, -1).map((version, i) => diffJobs(versions[i + 1], version));
  const base = versions.find((version) => (tag === "" ? version.Version === number : version.VersionTag?.Name === tag));
  if (!base) throw tag === "" ? errors.diffVersionNotFound({ version: number ?? 0 }) : errors.diffTagNotFound({ tag });
  return versions.map((version) => diffJobs(base, version));
}
