import { compareTexts } from "@steppe/shared";
import { type Job, type JobEvent, type JobRun, type RememberedRun, type RunMark, RunStatus } from "@steppe/structs";
import type { ReadView } from "../../schema/read-view.js";
import { jobKey, jobKeyOf, runKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

// Commands apply these rules, so a change to them needs a new version of the log.

/** One in this many of a job's places is reserved for failed runs. */
const PLACES_PER_FAILURE = 5;

export const newestRunFirst = (a: JobRun, b: JobRun): number => b.FinishTime - a.FinishTime || compareTexts(b.ID, a.ID);

export const rememberedRuns = (view: ReadView, key: string): RememberedRun[] => view.withPrefix("jobRuns", `${key}\0`);

/** The runs that a job keeps, the newest first: its last failures, and the newest others up to the limit. */
export function keptRuns<Run extends JobRun>(runs: readonly Run[], limit: number): Run[] {
  const sorted = runs.toSorted(newestRunFirst);
  const failures = sorted.filter(({ Status }) => Status === RunStatus.failed);
  const kept = new Set(failures.slice(0, Math.ceil(limit / PLACES_PER_FAILURE)));
  for (const run of sorted) if (kept.size < limit) kept.add(run);
  return sorted.filter((run) => kept.has(run));
}

/** The ID of the run that a child job is. */
export const childRunID = ({ ID, ParentID }: Job): string =>
  ID.startsWith(`${ParentID}/`) ? ID.slice(ParentID.length + 1) : ID;

/** Whether a job row's runs are remembered. They are not if its parent or namespace was deleted after its creation. */
export function hasRunHistory(read: Pick<Txn, "get">, job: Job): boolean {
  const precedes = (row: { CreateIndex: number } | undefined): boolean =>
    row !== undefined && row.CreateIndex <= job.CreateIndex;
  if (!precedes(read.get("namespaces", job.Namespace))) return false;
  return job.ParentID === "" || precedes(read.get("jobs", jobKey(job.Namespace, job.ParentID)));
}

/** Whether the run at `mark` comes after the last one that was recorded. */
export function isUnrecorded(read: Pick<Txn, "get">, mark: RunMark): boolean {
  const recorded = read.get("runMarks", jobKeyOf(mark));
  return !recorded || (mark.Version - recorded.Version || mark.AllocIndex - recorded.AllocIndex) > 0;
}

/** Deletes the remembered runs of a job, or without `jobID` those of a namespace. */
export function forgetRuns(txn: Txn, namespace: string, jobID?: string): void {
  const prefix = jobID === undefined ? `${namespace}\0` : `${jobKey(namespace, jobID)}\0`;
  for (const run of txn.list("jobRuns", { prefix })) txn.delete("jobRuns", runKey(run));
}

/** Deletes the runs beyond a job's limit, and flags its last failure. */
export function trimRuns(txn: Txn, key: string, limit: number): void {
  const runs = txn.list("jobRuns", { prefix: `${key}\0` });
  const kept = new Set(keptRuns(runs, limit));
  const lastFailure = [...kept].find(({ Status }) => Status === RunStatus.failed);
  for (const run of runs) {
    const IsLastFailure = run === lastFailure;
    if (!kept.has(run)) txn.delete("jobRuns", runKey(run));
    else if (IsLastFailure !== (run.IsLastFailure ?? false)) txn.put("jobRuns", { ...run, IsLastFailure });
  }
}

/** Deletes the record of a child job that is purged. */
export function forgetChildRun(txn: Txn, child: Job): void {
  const { Namespace, ParentID: JobID } = child;
  if (txn.delete("jobRuns", runKey({ Namespace, JobID, ID: childRunID(child) })))
    trimRuns(txn, jobKey(Namespace, JobID), Infinity);
}

/** The newest events without repetitions, the newest first. Of two events at one time, the later in the list leads. */
export function newestEvents(events: readonly JobEvent[], limit: number): JobEvent[] {
  const unique = new Map(events.map((event) => [`${event.Time} ${event.AllocID} ${event.Message}`, event]));
  return [...unique.values()]
    .reverse()
    .sort((a, b) => b.Time - a.Time)
    .slice(0, limit);
}

/** The retained versions of the job with this key, newest first. */
export function versionsOf(view: ReadView, key: string): Job[] {
  const current = view.get("jobs", key);
  const superseded = [...view.scan("jobVersions", { prefix: `${key}\0`, reverse: true })];
  return current ? [current, ...superseded] : superseded;
}
