import { governanceErrors, jobKey, type PayloadOf, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import {
  type decodeInput,
  decodeInputInSteps,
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
} from "@steppe/structs";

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
import { retryField } from "./failed-release.js";
import { hiddenDomainProblems } from "./hidden-domains.js";
import { checkDependencies } from "./job-dependencies.js";
import { currentDraft, type JobDraft } from "./job-draft.js";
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
export function* readRegistration(
  context: ServerContext,
  request: ParsedRequest,
  pathID?: string,
): Generator<void, { body: RegisterBody; input: JobInput }> {
  requireRegistrationEnabled(context, request);
  const body = yield* decodeInputInSteps(JobRegisterRequestSchema, request.body ?? {});
  const input = checkedInput(body.Job, pathID);
  if ((body.EvalPriority ?? 0) > JOB_MAX_PRIORITY) throw errors.evalPriority();
  return { body, input };
}

/** @throws 4xx */
export function admitRegistration(
  context: ServerContext,
  request: ParsedRequest,
  body: RegisterBody,
  draft: JobDraft,
): Admission {
  // An operator can have disabled registrations during the draft's time slices.
  requireRegistrationEnabled(context, request);
  const { job, warnings } = admit(context, request, draft);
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
    ...(typeof body.EnforceNoStopAfter === "number" && { noStopAfter: body.EnforceNoStopAfter }),
    preserveCounts: body.PreserveCounts ?? false,
    ...(body.RetryFailed && retryField(context.state, context.state.get("jobs", jobKey(job.Namespace, job.ID)))),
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

/** Runs the checks against the present state, and reports the draft's problems with theirs. @throws 4xx */
export function admit(
  context: ServerContext,
  request: ParsedRequest,
  draft: JobDraft,
): { job: Job; warnings: string[] } {
  const { state } = context;
  const { job, input, verdict, templateErrors } = currentDraft(context, draft);
  const existing = state.get("jobs", jobKey(job.Namespace, job.ID));
  const vault = checkVaultUse(context, job);
  const addresses = addressScopeProblems(state, job);
  const domains = hiddenDomainProblems(job, existing);
  const problems = [
    ...verdict.errors,
    ...domains.errors,
    ...addresses.errors,
    ...templateErrors,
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
