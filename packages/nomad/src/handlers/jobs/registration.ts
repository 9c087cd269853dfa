import { requiredLogVersion } from "@steppe/peers";
import { nowNs } from "@steppe/shared";
import { defaultPool, governanceErrors, jobKey, type PayloadOf, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import {
  canonicalizeJob,
  COMPOSE_RELEASE_LOG_VERSION,
  decodeInput,
  EvalTrigger,
  findGroup,
  droppedFieldWarnings,
  formatErrors,
  formatWarnings,
  heldServiceNames,
  inputWarnings,
  isHeld,
  type Job,
  JOB_MAX_PRIORITY,
  type JobInput,
  JobRegisterRequestSchema,
  JobType,
  needsEvaluation,
  PROJECT_META,
  validateJob,
} from "@steppe/structs";
import { templateProblems } from "@steppe/template";

import type { ServerContext } from "@steppe/server-context";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { requireVolumes } from "../authorization.js";
import { writeMeta } from "../response-meta.js";
import { addressScopeProblems } from "../services/address-scope.js";
import { consulWarnings } from "../services/consul-checks.js";
import { checkVaultUse } from "../vault.js";
import { clusterWarnings } from "./cluster-warnings.js";
import { admitEnvQuoting } from "./env-quoting.js";
import { hiddenDomainProblems } from "./hidden-domains.js";
import { checkDependencies } from "./job-dependencies.js";
import { submitterField } from "./submitter.js";
import { jobEvaluation } from "@steppe/leader";
import { admitPluginIDs } from "../csi/ownership.js";
import { domainRefusal, domainWarnings } from "../https/domains.js";
import { admitServiceNames, claimServiceNames } from "../services/service-ownership.js";
import { claimErrors, movedDiskErrors, renamedDiskWarnings } from "./regrouped-storage.js";

const PARENT_WARNING = '"ParentID" is ignored: only a dispatch or a periodic launch makes the child of a job';
const DETACHED_WARNING =
  "the job no longer has a multiregion block, so its other regions keep what they run: stop it there with `steppe job stop -region`";
const HELD_WARNING = "this job still runs in the old cluster: `steppe migrate switch` stops it there";

export type RegisterBody = ReturnType<typeof decodeInput<typeof JobRegisterRequestSchema>>;

/** A job that has passed the checks of this region. */
export interface Admission {
  readonly payload: PayloadOf<"jobRegister">;
  readonly warnings: string[];
}

/** `pathID` is the job ID in the path, if there is one. @throws 400, 403 */
export function readRegistration(
  context: ServerContext,
  request: ParsedRequest,
  pathID?: string,
): { body: RegisterBody; input: JobInput } {
  requireRegistrationEnabled(context, request);
  const body = decodeInput(JobRegisterRequestSchema, request.body ?? {});
  const input = checkedInput(body.Job, pathID);
  if ((body.EvalPriority ?? 0) > JOB_MAX_PRIORITY) throw errors.evalPriority();
  return { body, input };
}

/** @throws 4xx */
export function admitRegistration(
  context: ServerContext,
  request: ParsedRequest,
  body: RegisterBody,
  input: JobInput,
): Admission {
  const { job, warnings } = admit(context, request, input);
  if (body.PreserveResources === true) keepResources(job, context.state.get("jobs", jobKey(job.Namespace, job.ID)));
  return { payload: registrationPayload(context, request, body, job), warnings };
}

export function registrationPayload(
  context: ServerContext,
  request: ParsedRequest,
  body: RegisterBody,
  job: Job,
): PayloadOf<"jobRegister"> {
  const fields = body.EvalPriority ? { Priority: body.EvalPriority } : {};
  return {
    job,
    evaluation: needsEvaluation(job) ? jobEvaluation(context, job, EvalTrigger.jobRegister, fields) : null,
    submission: body.Submission ? submissionOf(body.Submission, job) : null,
    enforceIndex: body.EnforceIndex ? (body.JobModifyIndex ?? 0) : null,
    preserveCounts: body.PreserveCounts ?? false,
    ...submitterField(context, request),
  };
}

/** Registers a job in this region alone. */
export async function storeRegistration(
  context: ServerContext,
  { payload, warnings }: Admission,
): Promise<WriteResult> {
  const { index, result } = await proposeJob(context, payload);
  const data = {
    EvalID: payload.evaluation?.ID ?? "",
    EvalCreateIndex: result.evalCreateIndex,
    JobModifyIndex: result.jobModifyIndex,
    Warnings: formatWarnings(warnings),
    ...writeMeta(index),
  };
  return { data, index };
}

/** Stores an admitted job. Call it in the event-loop iteration of the admission, so that its service names are free. */
export function proposeJob(context: ServerContext, payload: PayloadOf<"jobRegister">) {
  const release = claimServiceNames(context, payload.job.Namespace, heldServiceNames(payload.job));
  return context.propose("jobRegister", payload).finally(release);
}

/**
 * Enforces `RejectJobRegistration`, which exempts only management tokens. Without ACLs there are none. @throws 403
 */
export function requireRegistrationEnabled({ state, acl }: ServerContext, { identity }: ParsedRequest): void {
  if (!state.get("schedulerConfig", SCHEDULER_CONFIG_KEY)?.RejectJobRegistration) return;
  if (!acl.enabled || !identity.management) throw errors.registrationRejected();
}

/** `PreserveResources`: keeps the resources of existing tasks, which something other than the job file manages. */
export function keepResources(job: Job, running: Job | undefined): void {
  for (const group of job.TaskGroups)
    for (const task of group.Tasks) {
      const old = findGroup(running, group.Name);
      task.Resources = old?.Tasks.find(({ Name }) => Name === task.Name)?.Resources ?? task.Resources;
    }
}

/** Checks what must hold for the body's job before defaults are filled in. @throws 400 */
export function checkedInput(input: unknown, pathID?: string): JobInput {
  if (!input) throw errors.jobMissing();
  const job = input as JobInput;
  if (!job.ID) throw errors.jobIDMissing();
  if (pathID !== undefined && job.ID !== pathID) throw errors.jobIDMismatch();
  const type = job.Type ?? "";
  if (type === JobType.system || type === JobType.sysbatch) {
    if (job.TaskGroups?.some((group) => group.Scaling)) throw errors.systemScaling({ type });
  }
  return job;
}

/** Canonicalizes a job for the request's namespace and this region, and runs all admission checks. @throws 4xx */
export function admit(
  context: ServerContext,
  request: ParsedRequest,
  input: JobInput,
): { job: Job; warnings: string[] } {
  const { state, config, random } = context;
  const { namespace } = request;
  const pool = input.NodePool ? undefined : defaultPool(state.get("namespaces", namespace));
  const existing = state.get("jobs", jobKey(namespace, input.ID ?? ""));
  const job = canonicalizeJob(pool === undefined ? input : { ...input, NodePool: pool }, {
    nowNs: nowNs(context.clock),
    namespace,
    region: config.region,
    existing,
    uuid: () => random.uuid(),
  });
  resetServerFields(job, existing, config.region);
  // An older leader ignores these too. The command sees that they are missing, and reverts the release itself.
  for (const field of ["ComposeRelease", "ComposeDatabases"] as const)
    if (job[field] && (!job.Meta?.[PROJECT_META] || requiredLogVersion(state) < COMPOSE_RELEASE_LOG_VERSION))
      delete job[field];
  const verdict = validateJob(job);
  const vault = checkVaultUse(context, job);
  const addresses = addressScopeProblems(state, job);
  const domains = hiddenDomainProblems(job, existing);
  const problems = [
    ...verdict.errors,
    ...domains.errors,
    ...addresses.errors,
    ...templateProblems(job),
    ...movedDiskErrors(existing, job),
    ...vault.errors,
  ];
  if (problems.length > 0) throw errors.invalidJob({ text: formatErrors(problems) });
  admitEnvQuoting(state, job, existing);
  const namespaceWarnings = admitInNamespace(context, request, job);
  const dependencyWarnings = checkDependencies(state, request, job);
  return {
    job,
    warnings: [
      ...verdict.warnings,
      ...inputWarnings(input),
      ...(input.ParentID && input.ParentID !== job.ParentID ? [PARENT_WARNING] : []),
      ...clusterWarnings(state, job),
      ...consulWarnings(context, job),
      ...vault.warnings,
      ...addresses.warnings,
      ...domains.warnings,
      ...namespaceWarnings,
      ...dependencyWarnings,
      ...(existing ? [...droppedFieldWarnings(existing, job), ...renamedDiskWarnings(existing, job)] : []),
      ...(existing && isHeld(existing) ? [HELD_WARNING] : []),
      ...(existing?.Multiregion && !job.Multiregion ? [DETACHED_WARNING] : []),
      ...(job.Stop ? ['the job has "Stop": true, so nothing runs: `steppe job start` starts it'] : []),
    ],
  };
}

/** Applies the present rules of the job's namespace, to a new version or an old one. Returns warnings. @throws 4xx */
export function admitInNamespace(context: ServerContext, request: ParsedRequest, job: Job): string[] {
  const forbidden = [...governanceErrors(context.state, job), ...claimErrors(context.state, job)];
  if (forbidden.length > 0) throw errors.invalidJob({ text: formatErrors(forbidden) });
  requireVolumes(request, job);
  const refusal = domainRefusal(context.state, job);
  if (refusal) throw refusal;
  return [
    ...admitPluginIDs(context.state, request.identity, job),
    ...admitServiceNames(context, job),
    ...domainWarnings(context.state, job),
  ];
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

type SubmissionInput = NonNullable<RegisterBody["Submission"]>;

function submissionOf(input: SubmissionInput, job: Job) {
  return {
    Source: input.Source ?? "",
    Format: input.Format ?? "",
    VariableFlags: input.VariableFlags ? (input.VariableFlags as Record<string, string>) : null,
    Variables: input.Variables ?? "",
    Namespace: job.Namespace,
    JobID: job.ID,
    Version: 0,
    JobModifyIndex: 0,
  };
}
