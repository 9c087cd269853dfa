import { stripVTControlCharacters } from "node:util";

import { namespaceFlag, StatusError } from "@steppe/shared";
import type { JobRun, JobRunOutput, JobRunsResponse } from "@steppe/structs";

import { errors } from "../../errors.js";
import { idText, shellQuoted, spanText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { findCollectedJob, readRuns, resolveJobOrCollected } from "../../objects/collected-job.js";
import { byId, type NamespacedId } from "../../request.js";

/** How many runs of each kind `job status` lists. */
const STATUS_RUNS_MAX = 5;
const BARS = "▁▂▃▄▅▆▇█";
const BARS_MAX = 60;

const hasFailed = ({ Status }: JobRun): boolean => Status === "failed";
const durationNs = ({ StartTime, FinishTime }: JobRun): number => (StartTime > 0 ? FinishTime - StartTime : 0);
const durationText = (run: JobRun): string =>
  run.StartTime > 0 && run.FinishTime > 0 ? spanText(durationNs(run)) : "";
const metaText = ({ Meta }: JobRun): string =>
  Object.entries(Meta)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");

export async function showRuns(invocation: Invocation): Promise<number> {
  const { api, args, out } = invocation;
  const job = await resolveJobOrCollected(api, invocation.arg(0));
  const runs = await api.request("listJobRuns", byId(job));
  if (args[1] !== undefined) return showRun(invocation, findRun(runs, args[1]));
  if (await invocation.printed(runs)) return 0;
  if (allOf(runs).length === 0) out.line(`Job "${job.ID}" has no runs`);
  else printRuns(invocation, runs, Infinity);
  return 0;
}

const allOf = ({ Waiting, Running, Finished }: JobRunsResponse): JobRun[] => [...Waiting, ...Running, ...Finished];

/** IDs of dispatches differ at their end, so any part of an ID is accepted. */
function findRun(runs: JobRunsResponse, given: string): JobRun {
  const exact = allOf(runs).filter(({ ID, ChildID }) => given === ID || given === ChildID);
  const found = exact.length > 0 ? exact : allOf(runs).filter(({ ID }) => ID.includes(given));
  const [first] = found;
  if (first === undefined) throw errors.notFound({ kind: "run", id: given });
  if (found.length === 1) return first;
  throw errors.ambiguous({ kind: "run", id: given, list: found.map(({ ID }) => ID).join("\n") });
}

/** The part of `job status` about runs. A batch job that has run once without a failure needs none. */
export async function printRunSummary(invocation: Invocation, job: NamespacedId): Promise<void> {
  const runs = await readRuns(invocation.api, job);
  const all = runs ? allOf(runs) : [];
  if (!runs || (all.length <= 1 && !all.some((run) => run.ChildID !== "" || hasFailed(run)))) return;
  invocation.out.line();
  printRuns(invocation, runs, STATUS_RUNS_MAX);
}

/** Shows what is remembered of a collected job or child, for `job status`. False if `given` is neither. */
export async function printCollected(invocation: Invocation, given: string): Promise<boolean> {
  const { api, out } = invocation;
  const job = await findCollectedJob(api, given);
  const parent = { ID: given.slice(0, Math.max(0, given.lastIndexOf("/"))), Namespace: api.namespace || "default" };
  const runs = job || parent.ID !== "" ? await readRuns(api, job ?? parent) : undefined;
  const child = runs?.Finished.find(({ ChildID, IsCollected }) => ChildID === given && IsCollected);
  if (!runs || (!job && !child)) return false;
  out.line(`Job "${given}" has been garbage-collected. This is what is remembered of it.`);
  out.line();
  if (child) await showRun(invocation, child);
  else printRuns(invocation, runs, STATUS_RUNS_MAX);
  return true;
}

function printRuns(invocation: Invocation, runs: JobRunsResponse, rowsMax: number): void {
  const { out } = invocation;
  const { Waiting, WaitingCount, Running, RunningCount, Finished } = runs;
  const hasMeta = allOf(runs).some((run) => run.ChildID !== "" && metaText(run) !== "");
  let isFirst = true;
  const section = (title: string, count: number, shown: number): void => {
    if (!isFirst) out.line();
    isFirst = false;
    out.heading(shown < count ? `${title} (${shown} of ${count})` : title);
  };
  const table = (headings: string[], listed: JobRun[], cells: (run: JobRun, at: number) => (string | number)[]): void =>
    out.table(
      [...headings, ...(hasMeta ? ["Metadata"] : [])],
      listed.map((run, at) => [...cells(run, at), ...(hasMeta ? [metaText(run)] : [])]),
    );
  const [waiting, running, finished] = [
    Waiting.slice(0, rowsMax),
    Running.slice(0, rowsMax),
    Finished.slice(0, rowsMax),
  ];
  if (waiting.length > 0) {
    section("Waiting Runs", WaitingCount, waiting.length);
    table(["Position", "Run", "Submitted"], waiting, (run, at) => [at + 1, run.ID, timeText(run.SubmitTime)]);
  }
  if (running.length > 0) {
    section("Current Runs", RunningCount, running.length);
    table(["Run", "Started"], running, (run) => [run.ID, timeText(run.StartTime)]);
  }
  if (finished.length === 0) return;
  section("Past Runs", Finished.length, finished.length);
  printChart(invocation, Finished);
  const resultOf = (run: JobRun): string => (hasFailed(run) && run.ExitCode ? `failed (${run.ExitCode})` : run.Status);
  table(["Run", "Ended", "Took", "Result"], finished, (run) => [
    run.ID,
    timeText(run.FinishTime),
    durationText(run),
    resultOf(run),
  ]);
  const failure = Finished.find(hasFailed);
  if (failure) printLastFailure(invocation, failure);
}

/** One bar for each run, the oldest first, and an `x` below each that has failed. */
function printChart({ out }: Invocation, finished: readonly JobRun[]): void {
  const runs = finished.slice(0, BARS_MAX).reverse();
  if (runs.length < 2) return;
  const longestNs = Math.max(...runs.map(durationNs));
  const bars = runs.map((run) => {
    const bar = BARS.charAt(Math.round((durationNs(run) / (longestNs || 1)) * (BARS.length - 1)));
    return hasFailed(run) ? out.colour("red", bar) : bar;
  });
  out.line(`Took    ${bars.join("")}  0-${spanText(longestNs)}`);
  if (runs.some(hasFailed)) out.line(`Failed  ${runs.map((run) => (hasFailed(run) ? "x" : " ")).join("")}`.trimEnd());
}

function printLastFailure({ out }: Invocation, run: JobRun): void {
  const word = (text: string): string => (/^[\w./-]+$/.test(text) ? text : shellQuoted(text));
  out.line();
  out.heading(out.colour("red", "Last Failed Run"));
  out.pairs([
    ["Ended", timeText(run.FinishTime)],
    ["Reason", run.Reason],
    ["Details", `steppe job runs${namespaceFlag(run.Namespace)} ${word(run.JobID)} ${word(run.ID)}`],
  ]);
}

async function showRun(invocation: Invocation, run: JobRun): Promise<number> {
  const { out } = invocation;
  const output = await readOutput(invocation, run);
  if (await invocation.printed({ ...run, Output: typeof output === "object" ? output : null })) return 0;
  out.pairs([
    ["Run", run.ID],
    ["Job", run.JobID],
    ["Status", run.Status],
    ["Reason", run.Reason],
    ["Exit Code", run.ExitCode],
    ["Submitted", timeText(run.SubmitTime)],
    ["Started", timeText(run.StartTime)],
    ["Ended", timeText(run.FinishTime)],
    ["Took", durationText(run)],
    ["Node", run.NodeName],
    ["Allocation", idText(run.AllocID, false)],
    ["Metadata", metaText(run)],
  ]);
  if (typeof output === "string") invocation.note(`No output: ${output}`);
  if (typeof output !== "object") return 0;
  for (const [stream, text] of Object.entries({ stdout: output.Stdout, stderr: output.Stderr })) {
    out.line();
    out.heading(`End of ${stream} of task "${run.Task}"`);
    out.line(stripVTControlCharacters(text).trimEnd() || "<empty>");
  }
  return 0;
}

/** The output, or the reason why a failed run has none. */
async function readOutput({ api }: Invocation, run: JobRun): Promise<JobRunOutput | string | undefined> {
  if (!hasFailed(run)) return undefined;
  const request = byId({ ID: run.JobID, Namespace: run.Namespace }, { run: run.ID });
  return await api.request("getJobRunOutput", request).catch((error: unknown) => {
    if (!(error instanceof StatusError)) throw error;
    return error.statusCode === 403 ? "your token lacks the capability read-logs" : error.message;
  });
}
