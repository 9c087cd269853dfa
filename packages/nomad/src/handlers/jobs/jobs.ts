import { missingFeatures, unreleasedField } from "@steppe/scheduler";
import { EventLoopSlices, nowNs } from "@steppe/shared";
import { jobKey, rememberedRuns, variableKey } from "@steppe/state";
import {
  awaitsReschedule,
  canonicalizeJobInSteps,
  clientTerminal,
  decodeInput,
  decodeInputInSteps,
  EvalStatus,
  EvalTrigger,
  type Evaluation,
  driverFieldWarnings,
  formatErrors,
  formatWarnings,
  inputWarnings,
  isParameterized,
  isPeriodic,
  type Job,
  JobEvaluateRequestSchema,
  JOB_DEFAULT_PRIORITY,
  jobListStub,
  JobType,
  JobValidateRequestSchema,
  type JobValidateResponse,
  needsEvaluation,
  PROJECT_META,
  projectStatePath,
} from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import { domainRefusal, domainWarnings } from "../https/domains.js";
import type { Handlers } from "../nomad-context.js";
import { type ListSource, listSource, type ParsedRequest, type Query } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { writeMeta } from "../response-meta.js";
import { consulWarnings } from "../services/consul-checks.js";
import { checkVaultUse } from "../vault.js";
import { clusterWarnings } from "./cluster-warnings.js";
import { hiddenDomainProblems } from "./hidden-domains.js";
import { checkJob } from "./job-draft.js";
import { closeQueue } from "./job-queues.js";
import { globalStopOf, stopInOtherRegions } from "./multiregion-stops.js";
import { register } from "./multiregion.js";
import { jobEvaluation, jobKeptMs, jobThresholds } from "@steppe/leader";
import { checkServiceNames } from "../services/service-ownership.js";
import { checkedInput } from "./registration.js";
import { submitterField } from "./submitter.js";

function jobList(query: Query): ListSource {
  const [meta, counts, summaries] = [
    query.bool("meta") ?? false,
    query.bool("counts") ?? false,
    query.bool("summary") ?? true,
  ];
  return listSource({
    table: "jobs",
    ...(summaries && { join: "jobSummaries" as const }),
    order: "namespace",
    stub: (job, summary) => jobListStub(job, summary, { meta, counts }),
    variant: [meta, counts, summaries].join(),
  });
}

/** Jobs: list, register, validate, stop and evaluate. */
export const jobHandlers = {
  listJobs: (_view, { query }) => jobList(query),

  registerJob: (context, request) => register(context, request),

  updateJob: (context, request) => register(context, request, request.params.id),

  validateJob: async (context, request) => {
    const slices = new EventLoopSlices(context.clock);
    slices.begin();
    const body = await slices.run(decodeInputInSteps(JobValidateRequestSchema, request.body ?? {}));
    if (!body.Job) throw errors.jobMissing();
    // A missing ID is reported as a validation error, not as a 400.
    const input = body.Job.ID ? checkedInput(body.Job) : body.Job;
    const place = { namespace: request.namespace, region: context.config.region };
    const job = await slices.run(canonicalizeJobInSteps(input, place));
    const { verdict, templateErrors } = await slices.run(checkJob(job));
    const vault = checkVaultUse(context, job);
    const domains = hiddenDomainProblems(job, context.state.get("jobs", jobKey(job.Namespace, job.ID)));
    const problems = [...verdict.errors, ...domains.errors, ...templateErrors, ...vault.errors];
    // The file is valid in itself, and may be meant for another namespace, so a refusal is a warning here.
    const names = checkServiceNames(context, job);
    const data: JobValidateResponse = {
      DriverConfigValidated: true,
      ValidationErrors: problems.length > 0 ? problems : null,
      Error: formatErrors(problems),
      Warnings: formatWarnings([
        ...verdict.warnings,
        ...inputWarnings(input),
        ...clusterWarnings(context.state, job),
        ...consulWarnings(context, job),
        ...names.refusals,
        ...names.warnings,
        ...domains.warnings,
        ...[domainRefusal(context.state, job)?.message ?? []].flat(),
        ...domainWarnings(context.state, job),
        ...vault.warnings,
        ...(problems.length > 0 ? [] : [...driverFieldWarnings(job), ...missingFeatures(context.state, job)]),
      ]),
    };
    return { data };
  },

  deregisterJob: async (context, request) => {
    const { query, params, namespace } = request;
    const purge = query.bool("purge") ?? false;
    if (purge && !request.identity.allows("purge-job|submit-job", namespace)) throw errors.purgeDenied();
    const priority = query.integer("eval_priority") ?? 0;
    if (priority < 0 || priority > 100) throw errors.evalPriority();
    const key = jobKey(namespace, params.id);
    // A stop also ends a first version that is only prepared so far.
    const job = context.state.get("jobs", key) ?? context.state.get("preparedJobs", key)?.Job;
    const nothing = { EvalID: "", EvalCreateIndex: 0, JobModifyIndex: 0, VolumeEvalID: "", VolumeEvalIndex: 0 };
    if (!job && purge && rememberedRuns(context.state, key).length > 0) {
      const payload = { namespace, jobID: params.id, purge, evaluation: null, submitTimeNs: nowNs(context.clock) };
      const { index } = await context.propose("jobDeregister", payload);
      return { data: { ...nothing, ...writeMeta(index) }, index };
    }
    if (!job && context.state.get("variables", variableKey(namespace, projectStatePath(params.id)))) {
      const { id, index } = await recordProjectStop(context, namespace, params.id);
      return { data: { ...nothing, EvalID: id, EvalCreateIndex: index, ...writeMeta(index) }, index };
    }
    // Stopping a job that does not exist succeeds and changes nothing.
    if (!job) return { data: { ...nothing, ...writeMeta(0) }, index: 0 };
    const globalStop = globalStopOf(context, request, job);
    const fields = priority > 0 ? { Priority: priority } : {};
    if (query.bool("no_shutdown_delay")) await skipShutdownDelays(context, job);
    const repeated = !purge && !globalStop && (await repeatProjectStop(context, job, fields));
    if (repeated) {
      const { id, index } = repeated;
      const indexes = { EvalCreateIndex: index, JobModifyIndex: job.JobModifyIndex };
      return { data: { ...nothing, EvalID: id, ...indexes, ...writeMeta(index) }, index };
    }
    const evaluation = needsEvaluation(job) ? jobEvaluation(context, job, EvalTrigger.jobDeregister, fields) : null;
    const purges = purge && !globalStop;
    if (purges) await closeQueue(context, job);
    const { index, result } = await context.propose("jobDeregister", {
      namespace,
      jobID: job.ID,
      purge: purges,
      evaluation,
      submitTimeNs: nowNs(context.clock),
      ...(globalStop && { globalStop }),
      ...unreleasedField(context.state, job, { endsCopies: true }),
      ...submitterField(context, request),
    });
    if (globalStop) await stopInOtherRegions(context, request, globalStop);
    const keptMs = jobKeptMs(context.state, job, jobThresholds(context.config.settings.job_gc_threshold));
    const data = {
      ...nothing,
      // A repeated stop does not change the job.
      ...(!purge && !job.Stop && { KeptUntil: new Date(context.clock.nowMs() + keptMs).toISOString() }),
      EvalID: evaluation && result.evalCreateIndex > 0 ? evaluation.ID : "",
      EvalCreateIndex: result.evalCreateIndex,
      JobModifyIndex: result.jobModifyIndex,
      ...writeMeta(index),
    };
    return { data, index };
  },

  evaluateJob: async (context, request) => {
    const body = decodeInput(JobEvaluateRequestSchema, request.body ?? {});
    if (body.JobID && body.JobID !== request.params.id) throw errors.jobIDMismatch();
    const job = evaluableJob(context, request);
    const evaluation = jobEvaluation(context, job, EvalTrigger.jobRegister, { JobModifyIndex: job.ModifyIndex });
    const allocs = body.EvalOptions?.ForceReschedule ? failedAllocations(context, job) : {};
    const { index } = await context.propose("allocDesiredTransition", { allocs, evaluations: [evaluation] });
    const data = {
      EvalID: evaluation.ID,
      EvalCreateIndex: index,
      JobModifyIndex: job.JobModifyIndex,
      Warnings: "",
      ...writeMeta(index),
    };
    return { data, index };
  },
} satisfies Partial<Handlers>;

/**
 * Only evaluates a Compose project that is stopped already. Another version would push a release out of its history,
 * and move the index by which `job start` finds the schedules that were stopped with it. Undefined if a stop is needed.
 */
async function repeatProjectStop(
  context: ServerContext,
  job: Job,
  fields: Partial<Evaluation>,
): Promise<{ id: string; index: number } | undefined> {
  if (!job.Stop || job.Meta?.[PROJECT_META] === undefined || job.Multiregion || !needsEvaluation(job)) return undefined;
  const { JobModifyIndex } = job;
  const evaluation = jobEvaluation(context, job, EvalTrigger.jobDeregister, { ...fields, JobModifyIndex });
  const { index } = await context.propose("evalUpsert", { evaluations: [evaluation] });
  // An entry before this one may have started the project.
  const isUnchanged = context.state.get("jobs", jobKey(job.Namespace, job.ID))?.JobModifyIndex === JobModifyIndex;
  return isUnchanged ? { id: evaluation.ID, index } : undefined;
}

/** A Compose project without a main job has nothing to schedule. The evaluation only cancels a run that waits. */
async function recordProjectStop(
  context: ServerContext,
  Namespace: string,
  ID: string,
): Promise<{ id: string; index: number }> {
  const job = { Namespace, ID, Priority: JOB_DEFAULT_PRIORITY, Type: JobType.service };
  const evaluation = jobEvaluation(context, job, EvalTrigger.jobDeregister, { Status: EvalStatus.complete });
  const { index } = await context.propose("evalUpsert", { evaluations: [evaluation] });
  return { id: evaluation.ID, index };
}

function evaluableJob({ state }: ServerContext, { params, namespace }: ParsedRequest<"id">): Job {
  const job = state.get("jobs", jobKey(namespace, params.id));
  if (!job) throw errors.jobNotFound();
  if (isPeriodic(job)) throw errors.evaluatePeriodic();
  if (isParameterized(job)) throw errors.evaluateParameterized();
  return job;
}

/** Forces the rescheduling of the job's failed allocations that have no replacement, whatever their policy. */
function failedAllocations({ state }: ServerContext, job: Job): Record<string, { ForceReschedule: boolean }> {
  const failed = state.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID)).filter(awaitsReschedule);
  return Object.fromEntries(failed.map((alloc) => [alloc.ID, { ForceReschedule: true }]));
}

/** Makes the job's allocations skip their shutdown delay. */
async function skipShutdownDelays(context: ServerContext, job: Job): Promise<void> {
  const live = context.state
    .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
    .filter((alloc) => !clientTerminal(alloc));
  const allocs = Object.fromEntries(live.map((alloc) => [alloc.ID, { NoShutdownDelay: true }]));
  await context.propose("allocDesiredTransition", { allocs, evaluations: [] });
}
