import { runToCompletion } from "@steppe/shared";
import { fill } from "../decode/normalize.js";
import { DEFAULT_MIGRATE, DEFAULT_RESCHEDULE, DEFAULT_UPDATE, NO_UPDATE } from "../defaults.js";
import { canonicalDependencies } from "../objects/jobs/dependency.js";
import { type Job, type JobInput, JobSchema } from "../objects/jobs/job.js";
import { type TaskGroup, TaskGroupSchema } from "../objects/jobs/task-group.js";
import { JOB_DEFAULT_PRIORITY, JobType, NAMESPACE_DEFAULT, NODE_POOL_DEFAULT } from "../objects/status.js";
import { canonicalGroup, type CanonicalizeContext, type JobDefaults } from "./group.js";
import { merge, mergeMigrate, mergeUpdate } from "./merge.js";

/**
 * Returns a job in its stored form, with every key present and the defaults of its type filled in. The input comes from
 * `decodeJob`, or is a literal with exact key names, and is not modified. This never throws: `validateJob` checks the
 * result.
 */
export function canonicalizeJob(input: JobInput, context: CanonicalizeContext = {}): Job {
  return runToCompletion(canonicalizeJobInSteps(input, context));
}

/** `canonicalizeJob` for `EventLoopSlices`. */
export function* canonicalizeJobInSteps(input: JobInput, context: CanonicalizeContext = {}): Generator<void, Job> {
  const job = fill(JobSchema, { ...input, TaskGroups: [] }) as Job;
  job.Region = input.Region || context.region || "global";
  job.Namespace = context.namespace || input.Namespace || NAMESPACE_DEFAULT;
  job.Name ||= job.ID;
  job.Priority ||= JOB_DEFAULT_PRIORITY;
  job.NodePool ||= NODE_POOL_DEFAULT;
  job.Datacenters ??= ["*"];
  if (context.nowNs) job.SubmitTime = context.nowNs;
  const defaults = jobDefaults(input, job, context);
  // The job stores only these two fields of its update block. The others are stored in the groups.
  job.Update = defaults.update
    ? { ...NO_UPDATE, Stagger: defaults.update.Stagger, MaxParallel: defaults.update.MaxParallel }
    : { ...NO_UPDATE };
  delete job.Reschedule;
  delete job.Migrate;
  for (const given of input.TaskGroups ?? []) {
    const group = fill(TaskGroupSchema, given) as TaskGroup;
    job.TaskGroups.push(group);
    canonicalGroup(given, group, defaults);
    if (job.TaskGroups.length > 1) yield;
  }
  canonicalDependencies(job);
  return job;
}

function jobDefaults(input: JobInput, job: Job, context: CanonicalizeContext): JobDefaults {
  const hasRollingUpdates = job.Type === JobType.service || job.Type === JobType.system;
  const given = !input.Update || isNoUpdate(input.Update) ? null : input.Update;
  const update = given || hasRollingUpdates ? mergeUpdate(DEFAULT_UPDATE, given) : null;
  const migrate = input.Migrate || job.Type === JobType.service ? mergeMigrate(DEFAULT_MIGRATE, input.Migrate) : null;
  const reschedule = DEFAULT_RESCHEDULE[job.Type];
  return { job, update, migrate, reschedule: reschedule ? merge(reschedule, input.Reschedule) : null, context };
}

/** A client that reads a job and registers it again sends `NO_UPDATE`, which means that there is no update block. */
function isNoUpdate(update: JobInput["Update"]): boolean {
  return Object.entries(NO_UPDATE).every(([key, value]) => update?.[key as keyof typeof NO_UPDATE] === value);
}
