import { runToCompletion } from "@steppe/shared";
import { validateDependencies } from "../objects/jobs/dependency.js";
import type { Job } from "../objects/jobs/job.js";
import { isPeriodic, JOB_MAX_PRIORITY, JOB_MIN_PRIORITY, JobType } from "../objects/status.js";
import { MAX_RUNNING_MAX } from "../rules/jobs/job-features.js";
import { validateMultiregion } from "../rules/jobs/multiregion.js";
import { periodicErrors } from "../rules/jobs/periodic.js";
import { sharedNameProblems } from "./cluster-network.js";
import { validateConstraints } from "./constraint.js";
import { fieldWarnings } from "./field-warnings.js";
import { groupWarnings, validateGroup } from "./group.js";
import { identityWarnings } from "./identity-warnings.js";
import { nomadRefusalWarnings } from "./nomad-refusals.js";
import { shortDurationWarnings } from "./short-durations.js";
import { NAME_CHARACTERS_MAX, nest } from "./text.js";

const TYPES: readonly string[] = [JobType.service, JobType.batch, JobType.system, JobType.sysbatch];

/** The errors and warnings for a canonical job. The messages match Nomad's. */
export interface JobValidation {
  errors: string[];
  warnings: string[];
}

/** Validates a canonical job. The job can be registered if `errors` is empty. */
export function validateJob(job: Job): JobValidation {
  return runToCompletion(validateJobInSteps(job));
}

/** `validateJob` for `EventLoopSlices`. It does not yield for a single group, which would slow down ordinary jobs. */
export function* validateJobInSteps(job: Job): Generator<void, JobValidation> {
  const errors: string[] = [];
  validateJobFields(job, errors);
  validateConstraints(job.Constraints, errors);
  if (job.Type === JobType.system) {
    if (job.Affinities) errors.push("System jobs may not have an affinity block");
    if (job.Spreads) errors.push("System jobs may not have a spread block");
  }
  yield* validateGroups(job, errors);
  if (job.TaskGroups.length > 1) for (const problem of sharedNameProblems(job)) errors.push(problem);
  validateLaunch(job, errors);
  for (const each of validateDependencies(job)) errors.push(each);
  if (job.Multiregion) for (const each of validateMultiregion(job.Multiregion)) errors.push(each);
  return { errors, warnings: yield* jobWarnings(job) };
}

function validateJobFields(job: Job, errors: string[]): void {
  if (job.Region === "") errors.push("Missing job region");
  if (job.ID === "") errors.push("Missing job ID");
  else if (job.ID.includes(" ")) errors.push("Job ID contains a space");
  else if (job.ID.includes("\0")) errors.push("Job ID contains a null character");
  if (job.ID.length > NAME_CHARACTERS_MAX) errors.push(`Job ID is longer than ${NAME_CHARACTERS_MAX} characters`);
  if (job.Name.length > NAME_CHARACTERS_MAX) errors.push(`Job name is longer than ${NAME_CHARACTERS_MAX} characters`);
  if (job.Name === "") errors.push("Missing job name");
  else if (job.Name.includes("\0")) errors.push("Job Name contains a null character");
  if (job.Namespace === "") errors.push("Job must be in a namespace");
  if (!TYPES.includes(job.Type)) errors.push(`Invalid job type: "${job.Type}"`);
  if (job.Priority < JOB_MIN_PRIORITY || job.Priority > JOB_MAX_PRIORITY) {
    errors.push(`Job priority must be between [${JOB_MIN_PRIORITY}, ${JOB_MAX_PRIORITY}]`);
  }
  if (!job.Datacenters?.length) errors.push("Missing job datacenters");
  else if (job.Datacenters.includes("")) errors.push("Job datacenter must be non-empty string");
  if (job.TaskGroups.length === 0) errors.push("Missing job task groups");
}

function* validateGroups(job: Job, errors: string[]): Generator<void, void> {
  const seen = new Map<string, number>();
  job.TaskGroups.forEach((group, i) => {
    const before = seen.get(group.Name);
    if (group.Name === "") errors.push(`Job task group ${i + 1} missing name`);
    else if (before !== undefined) {
      errors.push(`Job task group ${i + 1} redefines '${group.Name}' from group ${before + 1}`);
    } else seen.set(group.Name, i);
    if (job.Type === JobType.system && group.Count > 1) {
      errors.push(`Job task group ${group.Name} has count ${group.Count}. Count cannot exceed 1 with system scheduler`);
    }
  });
  for (const group of job.TaskGroups) {
    nest(errors, `Task group ${group.Name} validation failed`, validateGroup(job, group));
    if (job.TaskGroups.length > 1) yield;
  }
}

function validateLaunch(job: Job, errors: string[]): void {
  const batch = job.Type === JobType.batch || job.Type === JobType.sysbatch;
  for (const limit of [job.Periodic?.MaxRunning ?? 0, job.ParameterizedJob?.MaxRunning ?? 0])
    if (limit < 0 || limit > MAX_RUNNING_MAX) errors.push(`max_running must be between 0 and ${MAX_RUNNING_MAX}`);
  if (job.Periodic?.MaxRunning && job.Periodic.ProhibitOverlap)
    errors.push("max_running queues a launch and prohibit_overlap skips it: use only one of them");
  if (job.Periodic && job.ParameterizedJob?.MaxRunning)
    errors.push("in a job that is also periodic, max_running belongs into the periodic block");
  if (job.Periodic) {
    if (!batch) errors.push('Periodic can only be used with "batch" or "sysbatch" scheduler');
    const { Spec, Specs, SpecType, Enabled } = job.Periodic;
    if (Spec !== "" && Specs.length > 0) errors.push("Only cron or crons may be used");
    if (Enabled && Spec === "" && Specs.length === 0) errors.push("Must specify a spec");
    if (SpecType !== "cron" && SpecType !== "_internal_test")
      errors.push(`Unknown periodic specification type "${SpecType}"`);
    if (SpecType === "cron") for (const each of periodicErrors(job.Periodic)) errors.push(each);
  }
  if (job.ParameterizedJob && !job.Dispatched) {
    if (!batch) errors.push('Parameterized job can only be used with "batch" or "sysbatch" scheduler');
    const { Payload, MetaRequired, MetaOptional } = job.ParameterizedJob;
    if (!["optional", "required", "forbidden"].includes(Payload))
      errors.push(`Unknown payload requirement: "${Payload}"`);
    const both = (MetaRequired ?? []).filter((key) => MetaOptional?.includes(key));
    if (both.length > 0)
      errors.push(
        `Required and optional meta keys should be disjoint. Following keys exist in both: [${both.join(" ")}]`,
      );
  }
}

function* jobWarnings(job: Job): Generator<void, string[]> {
  const warnings = job.TaskGroups.flatMap((group) => groupWarnings(job, group));
  const promoting = job.TaskGroups.filter((group) => group.Update?.AutoPromote);
  const canaries = job.TaskGroups.filter((group) => group.Update && group.Update.Canary > 0);
  if (promoting.length > 0 && canaries.some((group) => !group.Update?.AutoPromote)) {
    warnings.push("auto_promote must be true for all groups to enable automatic promotion");
  }
  if (isPeriodic(job) && job.Periodic?.Spec !== "") {
    warnings.push("cron is deprecated and may be removed in a future release. Use crons instead");
  }
  if (job.TaskGroups.length > 1) yield;
  return [
    ...warnings,
    ...shortDurationWarnings(job),
    ...(yield* fieldWarnings(job)),
    ...identityWarnings(job),
    ...(yield* nomadRefusalWarnings(job)),
  ];
}
