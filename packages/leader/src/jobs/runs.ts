import { parseTimestampMs, timestampNs } from "@steppe/shared";
import { childRunID, hasRunHistory, isUnrecorded, jobKey, type ReadView, type RunRecord } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  clientTerminal,
  failureReason,
  findGroup,
  type Job,
  type JobRun,
  JobStatus,
  JobType,
  lastFailure,
  needsEvaluation,
  runOutcome,
  RunOutputStatus,
  RunStatus,
  stopReason,
  type TaskState,
} from "@steppe/structs";

const META_BYTES_MAX = 1024;
const TEXT_BYTES_MAX = 256;

/** The allocations of one version of a job. A child that never started has none. */
interface Attempt {
  readonly version: Job;
  readonly allocs: readonly Allocation[];
}

type Outcome = Pick<JobRun, "Status" | "Reason"> & Partial<JobRun>;

/** Whether the job row itself runs to completion, unlike a service or a parent. */
export const runsToCompletion = (job: Job): boolean =>
  (job.Type === JobType.batch || job.Type === JobType.sysbatch) && needsEvaluation(job);

/** The finished runs of a job row that have not been recorded, the oldest first. */
export function unrecordedRuns(view: ReadView, job: Job | undefined): RunRecord[] {
  if (!job || !runsToCompletion(job) || !hasRunHistory(view, job)) return [];
  const records: RunRecord[] = [];
  for (const attempt of attemptsOf(view, job)) {
    // The mark only moves forward, so a later run waits for an earlier one.
    if (!isFinished(job, attempt)) break;
    const AllocIndex = (attempt.allocs.at(-1)?.CreateIndex ?? 0) + countReturns(attempt.allocs);
    const Version = attempt.allocs.length > 0 ? attempt.version.Version : 0;
    const mark = { Namespace: job.Namespace, JobID: job.ID, Version, AllocIndex };
    if (isUnrecorded(view, mark))
      records.push({ run: finishedRun(job, attempt), mark, jobCreateIndex: job.CreateIndex });
  }
  return records;
}

/**
 * How often returning nodes have kept these allocations after they were lost. The run may have been recorded as failed
 * by then, so each return moves its mark forward, and the true result replaces that record.
 */
const countReturns = (allocs: readonly Allocation[]): number =>
  allocs
    .flatMap(({ AllocStates }) => AllocStates?.slice(0, -1) ?? [])
    .filter(({ Value }) => Value === AllocClientStatus.lost).length;

/** The run of a job row that is not dead. */
export function activeRun(view: ReadView, job: Job): JobRun {
  const newest = attemptsOf(view, job).at(-1);
  const attempt = newest && !isFinished(job, newest) ? newest : { version: job, allocs: [] };
  const Status = job.Status === JobStatus.running ? RunStatus.running : RunStatus.pending;
  return { ...runOf(job, attempt), Status };
}

/** A child is one run, whatever its versions. Allocations are in the order of their creation. */
function attemptsOf(view: ReadView, job: Job): Attempt[] {
  const allocs = view
    .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
    .filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex)
    .sort((a, b) => a.Job.Version - b.Job.Version || a.CreateIndex - b.CreateIndex);
  const attempts = [...Map.groupBy(allocs, (alloc) => alloc.Job.Version).values()].map((ofVersion) => ({
    version: ofVersion[0]?.Job ?? job,
    allocs: ofVersion,
  }));
  return job.ParentID === "" ? attempts : [attempts.at(-1) ?? { version: job, allocs: [] }];
}

function isFinished(job: Job, { version, allocs }: Attempt): boolean {
  const isSuperseded = job.ParentID === "" && !job.Stop && version.Version < job.Version;
  return (job.Status === JobStatus.dead || isSuperseded) && allocs.every(clientTerminal);
}

function runOf(job: Job, { version, allocs }: Attempt): JobRun {
  const isChild = job.ParentID !== "";
  const starts = taskTimes(allocs, "StartedAt");
  return {
    Namespace: job.Namespace,
    JobID: isChild ? job.ParentID : job.ID,
    ID: isChild ? childRunID(job) : `run-${version.JobModifyIndex}`,
    ChildID: isChild ? job.ID : "",
    Status: "",
    Reason: "",
    ExitCode: null,
    Meta: metaOf(version),
    SubmitTime: version.SubmitTime,
    StartTime: starts[0] ?? 0,
    FinishTime: 0,
    AllocID: allocs.at(-1)?.ID ?? "",
    NodeName: shortened(allocs.at(-1)?.NodeName ?? ""),
    Task: "",
    OutputStatus: RunOutputStatus.none,
  };
}

/** The order of runs must not depend on a node's clock, so the servers' time of the last report is the run's end. */
function finishedRun(job: Job, attempt: Attempt): JobRun {
  const { allocs } = attempt;
  const run = { ...runOf(job, attempt), ...outcomeOf(job, attempt) };
  const reported = allocs.reduce((latest, alloc) => Math.max(latest, alloc.ModifyTime), 0) || job.SubmitTime;
  const hasEnded = allocs.every(({ ClientStatus }) => ClientStatus !== AllocClientStatus.lost);
  const ended = (hasEnded ? taskTimes(allocs, "FinishedAt").at(-1) : undefined) ?? reported;
  const FinishTime = Math.min(Math.max(ended, run.SubmitTime), reported);
  const StartTime = run.StartTime === 0 ? 0 : FinishTime - Math.max(0, ended - run.StartTime);
  return { ...run, StartTime, FinishTime, Reason: shortened(run.Reason) };
}

/** In ascending order. A restart overwrites `StartedAt`, so the first event that says so counts too. */
function taskTimes(allocs: readonly Allocation[], field: "StartedAt" | "FinishedAt"): number[] {
  const timesOf = (state: TaskState): number[] => {
    const isOverwritten = field === "StartedAt" && state.Restarts > 0;
    const started = isOverwritten ? state.Events?.find(({ Type }) => Type === "Started") : undefined;
    return [timestampNs(parseTimestampMs(state[field] ?? "") ?? 0), started?.Time ?? 0];
  };
  const times = allocs.flatMap((alloc) => statesOf(alloc).flatMap(([, state]) => timesOf(state)));
  return times.filter((time) => time > 0).sort((a, b) => a - b);
}

const statesOf = (alloc: Allocation): [task: string, state: TaskState][] =>
  Object.entries(alloc.TaskStates ?? {}).filter(([, state]) => Boolean(state));

function outcomeOf(job: Job, { version, allocs }: Attempt): Outcome {
  if (allocs.length === 0)
    return { Status: RunStatus.stopped, Reason: job.Stop ? "it was stopped before it started" : "nothing was placed" };
  const outcome = runOutcome(version, allocs);
  if (outcome.status === "failed") return failureOf(outcome.allocation);
  if (outcome.status === "complete") return { Status: RunStatus.complete, Reason: "", ExitCode: 0 };
  return { Status: RunStatus.stopped, Reason: job.Stop ? "it was stopped" : stopReason(outcome.missing) };
}

function failureOf(alloc: Allocation): Outcome {
  const states = statesOf(alloc);
  const [Task = "", state] =
    states.find(([, { Failed }]) => Failed) ?? states.findLast(([, { StartedAt }]) => StartedAt) ?? [];
  const isLogged = !findGroup(alloc.Job, alloc.TaskGroup)?.Tasks.find(({ Name }) => Name === Task)?.LogConfig.Disabled;
  const outcome = {
    Status: RunStatus.failed,
    AllocID: alloc.ID,
    NodeName: shortened(alloc.NodeName),
    Task: shortened(Task),
    OutputStatus: state?.StartedAt && isLogged ? RunOutputStatus.pending : RunOutputStatus.none,
  };
  const own = { ...alloc, TaskStates: state ? { [Task]: state } : {} };
  const failure = alloc.ClientStatus === AllocClientStatus.failed ? lastFailure([own]) : undefined;
  const hasExited = state?.Events?.some(({ Type, Time }) => Type === "Terminated" && Time === failure?.Time);
  return { ...outcome, Reason: failureReason(own), ExitCode: failure && hasExited ? failure.ExitCode : null };
}

/** The metadata that fits. Of a dispatch only the parameters count, because the rest is the same in every run. */
function metaOf({ Meta, Dispatched, ParameterizedJob }: Job): Record<string, string> {
  const parameters = [...(ParameterizedJob?.MetaRequired ?? []), ...(ParameterizedJob?.MetaOptional ?? [])];
  const kept: [string, string][] = [];
  let bytes = 0;
  for (const name of Dispatched ? parameters : Object.keys(Meta ?? {})) {
    if (!Meta || !Object.hasOwn(Meta, name)) continue;
    const entry: [string, string] = [shortened(name), shortened(Meta[name] ?? "")];
    bytes += jsonBytes(entry);
    if (bytes > META_BYTES_MAX) break;
    kept.push(entry);
  }
  return Object.fromEntries(kept);
}

const jsonBytes = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

/** The start of a text, so that it takes at most `TEXT_BYTES_MAX` in JSON. */
export function shortened(text: string): string {
  if (text.length < TEXT_BYTES_MAX && jsonBytes(text) <= TEXT_BYTES_MAX) return text;
  let [kept, bytes] = ["", jsonBytes("…")];
  for (const character of text) {
    bytes += jsonBytes(character) - jsonBytes("");
    if (bytes > TEXT_BYTES_MAX) break;
    kept += character;
  }
  return `${kept}…`;
}
