// The part of an admission that takes long for a job with thousands of groups, and so runs in time slices. The checks
// against other rows of the state follow in `admit`, which does not yield.
import { requiredLogVersion } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import { nowNs, runToCompletion } from "@steppe/shared";
import { defaultPool, jobKey } from "@steppe/state";
import {
  canonicalizeJobInSteps,
  COMPOSE_RELEASE_LOG_VERSION,
  type Job,
  type JobInput,
  type JobValidation,
  PROJECT_META,
  validateJobInSteps,
} from "@steppe/structs";
import { templateProblems } from "@steppe/template";

/** All that a draft takes from the state. */
interface Basis {
  readonly existing: Job | undefined;
  readonly pool: string | undefined;
  readonly keepsComposeFields: boolean;
}

export interface CheckedJob {
  readonly job: Job;
  readonly verdict: JobValidation;
  readonly templateErrors: readonly string[];
}

/** A canonical job for a namespace and this region, with the results of the checks that need nothing but the job. */
export interface JobDraft extends CheckedJob {
  readonly input: JobInput;
  readonly basis: Basis;
}

export function* draftJob(context: ServerContext, namespace: string, input: JobInput): Generator<void, JobDraft> {
  const { config, clock, random } = context;
  const basis = readBasis(context, namespace, input);
  const { existing, pool } = basis;
  const job = yield* canonicalizeJobInSteps(pool === undefined ? input : { ...input, NodePool: pool }, {
    nowNs: nowNs(clock),
    namespace,
    region: config.region,
    existing,
    uuid: () => random.uuid(),
  });
  resetServerFields(job, existing, config.region);
  // An older leader ignores these too. The command sees that they are missing, and reverts the release itself.
  for (const field of ["ComposeRelease", "ComposeDatabases"] as const)
    if (job[field] && !basis.keepsComposeFields) delete job[field];
  const { verdict, templateErrors } = yield* checkJob(job);
  return { job, verdict, templateErrors, input, basis };
}

export function* checkJob(job: Job): Generator<void, CheckedJob> {
  const verdict = yield* validateJobInSteps(job);
  const templateErrors: string[] = [];
  for (const group of job.TaskGroups) {
    for (const problem of templateProblems({ TaskGroups: [group] })) templateErrors.push(problem);
    if (job.TaskGroups.length > 1) yield;
  }
  return { job, verdict, templateErrors };
}

/**
 * The draft, or a new one if its basis has changed during its time slices. The new one is made without yielding,
 * because frequent writes to the job could otherwise delay its registration for ever.
 */
export function currentDraft(context: ServerContext, draft: JobDraft): JobDraft {
  const { job, input, basis } = draft;
  const { existing, pool, keepsComposeFields } = readBasis(context, job.Namespace, input);
  // A new status of the job changes nothing that a draft reads.
  const isSameJob = existing?.JobModifyIndex === basis.existing?.JobModifyIndex;
  const isCurrent = isSameJob && pool === basis.pool && keepsComposeFields === basis.keepsComposeFields;
  return isCurrent ? draft : runToCompletion(draftJob(context, job.Namespace, input));
}

function readBasis({ state }: ServerContext, namespace: string, input: JobInput): Basis {
  return {
    existing: state.get("jobs", jobKey(namespace, input.ID ?? "")),
    pool: input.NodePool ? undefined : defaultPool(state.get("namespaces", namespace)),
    keepsComposeFields: Boolean(input.Meta?.[PROJECT_META]) && requiredLogVersion(state) >= COMPOSE_RELEASE_LOG_VERSION,
  };
}

/**
 * A child's tasks have the identity of its parent, so only a dispatch or a periodic launch makes a child. Older
 * releases stored any submitted parent, which a real child has at the start of its ID.
 */
export function parentFieldsOf(
  existing: Job | undefined,
): Pick<Job, "ParentID" | "Dispatched" | "DispatchIdempotencyToken"> {
  const child = existing?.ID.startsWith(`${existing.ParentID}/`) ? existing : undefined;
  const { ParentID = "", Dispatched = false, DispatchIdempotencyToken = "" } = child ?? {};
  return { ParentID, Dispatched, DispatchIdempotencyToken };
}

/** Resets the fields that only the server may set. A job that a client has read and sends back contains them. */
function resetServerFields(job: Job, existing: Job | undefined, region: string): void {
  Object.assign(job, parentFieldsOf(existing));
  job.NomadTokenID = "";
  job.Region = region;
  job.Status = "";
  job.StatusDescription = "";
  job.Stable = false;
  job.Version = 0;
  job.CreateIndex = 0;
  job.ModifyIndex = 0;
  job.JobModifyIndex = 0;
  job.VersionTag = null;
}
