import { secretOf } from "@steppe/access";
import { annotateDiff, JobOverlay, schedule, SchedulerCache, type SchedulerResult } from "@steppe/scheduler";
import { formatTimestamp, jobKey, keepCounts, type ReadView, retriedCopies, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import {
  type Allocation,
  decode,
  decodeInputInSteps,
  DesiredUpdatesSchema,
  diffJobsInSteps,
  evalTerminal,
  EvalTrigger,
  type Evaluation,
  findGroup,
  formatWarnings,
  type Job,
  type JobInput,
  JobPlanRequestSchema,
  jobSpecEqual,
  hasActiveSchedule,
  needsEvaluation,
  nextPeriodicLaunch,
  type PlanAnnotations,
  regionsOf,
  withoutRolloutCoordination,
} from "@steppe/structs";

import { jsonInSteps } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import type { Handlers } from "../nomad-context.js";
import { EventLoopSlices } from "@steppe/shared";
import { failedReleaseOf } from "./failed-release.js";
import { draftJob } from "./job-draft.js";
import { RegionClient } from "./multiregion-calls.js";
import { COPY_PARAMETER, copyFor, isUnchangedCopy } from "./multiregion-copies.js";
import { jobEvaluation } from "@steppe/leader";
import { admit, checkedInput, keepResources } from "./registration.js";

/** The level of the response at which its groups are, as in `Diff.TaskGroups[0]`. */
const GROUP_DEPTH = 3;

/** Job plans: a dry run of a registration. */
export const planHandlers = {
  planJob: async (context, request) => {
    const slices = new EventLoopSlices(context.clock);
    slices.begin();
    const body = await slices.run(decodeInputInSteps(JobPlanRequestSchema, request.body ?? {}));
    const input = checkedInput(body.Job, request.params.id);
    const regions = regionsOf(input);
    const isNamed = regions.includes(context.config.region);
    const { own, isWrittenBack } =
      isNamed && !request.query.has(COPY_PARAMETER)
        ? await ownCopy(new RegionClient(context, request.namespace, () => secretOf(request)), input)
        : { own: input, isWrittenBack: false };
    const draft = await slices.run(draftJob(context, request.namespace, own));
    const { job, warnings } = admit(context, request, draft);
    const view = context.state.snapshotView();
    const existing = view.get("jobs", jobKey(job.Namespace, job.ID));
    // Apply the same options as a registration would.
    if (existing && body.PreserveCounts === true) keepCounts(job, existing);
    if (body.PreserveResources === true) keepResources(job, existing);
    const isUnchanged = existing !== undefined && jobSpecEqual(existing, job);
    const failed = isUnchanged && body.RetryFailed ? failedReleaseOf(view, existing) : undefined;
    const FailedRelease = failed && isWrittenBack ? { ...failed, IsRetried: false } : failed;
    const planned = isUnchanged && !FailedRelease?.IsRetried ? existing : nextVersion(job, existing);
    const retried = FailedRelease?.IsRetried ? retriedCopies(view, job) : [];
    // A periodic or parameterized job places nothing itself. A multiregion job is planned as if its turn had come.
    const result = needsEvaluation(planned)
      ? await dryRun(context, view, withoutRolloutCoordination(planned), retried)
      : undefined;
    const evaluation = result?.evaluation;
    const annotations = result
      ? (result.plan?.annotations ?? evaluation?.PlanAnnotations ?? null)
      : nothingToDo(planned);
    const createdEvaluations = result?.createdEvaluations.filter((one) => !evalTerminal(one)) ?? [];
    const index = existing?.JobModifyIndex ?? 0;
    slices.begin();
    const diff = body.Diff ? await slices.run(diffJobsInSteps(existing, planned)) : null;
    const data = {
      Annotations: annotations,
      FailedTGAllocs: evaluation?.FailedTGAllocs ?? null,
      ...(evaluation?.AwaitedJobs ? { AwaitedJobs: evaluation.AwaitedJobs } : {}),
      JobModifyIndex: index,
      ...(regions.length > 0 && !isNamed && { IndexRegion: regions[0] }),
      ...(FailedRelease && { FailedRelease }),
      CreatedEvals: createdEvaluations.length > 0 ? createdEvaluations : null,
      Diff: diff && (await slices.run(annotateDiff(diff, annotations, existing, planned))),
      NextPeriodicLaunch: nextLaunch(planned, context.clock.nowMs()),
      Warnings: formatWarnings(warnings),
      Index: index,
    };
    return { json: await slices.run(jsonInSteps(data, GROUP_DEPTH)), index };
  },
} satisfies Partial<Handlers>;

/** What a registration of a multiregion job would give this region. One that is written back unchanged does nothing. */
async function ownCopy(client: RegionClient, input: JobInput): Promise<{ own: JobInput; isWrittenBack: boolean }> {
  const { region } = client.context.config;
  const kept = (await isUnchangedCopy(client, input)) ? await client.job(region, input.ID ?? "") : undefined;
  return { own: kept ?? (await copyFor(client, input, region)), isWrittenBack: kept !== undefined };
}

function nothingToDo(job: Job): PlanAnnotations {
  const updates = job.TaskGroups.map(({ Name }) => [Name, decode(DesiredUpdatesSchema, {})] as const);
  return { DesiredTGUpdates: Object.fromEntries(updates), PreemptedAllocs: null };
}

/** When a periodic job would run next, as RFC 3339. */
function nextLaunch(job: Job, nowMs: number): string | null {
  const atMs = hasActiveSchedule(job) ? nextPeriodicLaunch(job, nowMs) : undefined;
  return atMs === undefined ? null : formatTimestamp(atMs);
}

/** The job as a new version would store it. */
function nextVersion(job: Job, existing: Job | undefined): Job {
  if (!existing) return job;
  const { CreateIndex, ModifyIndex, JobModifyIndex } = existing;
  const TaskGroups = job.TaskGroups.map((group) => {
    const before = findGroup(existing, group.Name)?.Scaling;
    // Keep the scaling policy's indexes, so that they do not appear in the diff.
    return group.Scaling && before
      ? { ...group, Scaling: { ...group.Scaling, CreateIndex: before.CreateIndex, ModifyIndex: before.ModifyIndex } }
      : group;
  });
  return { ...job, TaskGroups, Version: existing.Version + 1, CreateIndex, ModifyIndex, JobModifyIndex };
}

/** Runs the scheduler for a job as if it were registered, and stores nothing. */
export async function dryRun(
  context: ServerContext,
  view: ReadView,
  job: Job,
  changed?: readonly Allocation[],
): Promise<SchedulerResult> {
  const { clock, random } = context;
  const evaluation: Evaluation = { ...jobEvaluation(context, job, EvalTrigger.jobRegister), AnnotatePlan: true };
  const config = view.get("schedulerConfig", SCHEDULER_CONFIG_KEY);
  const scope = { nowMs: clock.nowMs(), random, config, cache: new SchedulerCache() };
  return new EventLoopSlices(clock).run(schedule(new JobOverlay(view, job, changed), evaluation, scope));
}
