import type { Job, JobHealth } from "@steppe/structs";

import { ageText, idText, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { type Children, isTemplate, nextLaunchText, printLaunches } from "./job-launches.js";
import { type AwaitedJob, failureLines, type Metric, waitLines } from "./monitor.js";
import type { Submission } from "./job-source.js";
import { type JobName, jobPath, resolveJob } from "./resolve.js";

export interface JobStub {
  ID: string;
  Namespace: string;
  Type: string;
  Priority: number;
  Status: string;
  SubmitTime: number;
  Periodic: boolean;
  ParameterizedJob: boolean;
  Stop: boolean;
}

interface Summary {
  JobID: string;
  Summary: Record<string, Record<string, number>>;
  Children: Children | null;
}

export interface AllocationStub {
  ID: string;
  Name: string;
  EvalID: string;
  NodeID: string;
  NodeName: string;
  JobID: string;
  TaskGroup: string;
  /** Lists of a node hold whole allocations, where it is the job's. */
  JobVersion?: number;
  Job?: { Version: number } | null;
  DesiredStatus: string;
  ClientStatus: string;
  CreateTime: number;
  ModifyTime: number;
}

interface EvaluationRow {
  ID: string;
  Priority: number;
  TriggeredBy: string;
  Status: string;
  CreateTime: number;
  CreateIndex: number;
  ModifyIndex: number;
  FailedTGAllocs: Record<string, Metric> | null;
  AwaitedJobs?: AwaitedJob[];
}

export interface DeploymentRow {
  ID: string;
  JobID: string;
  JobVersion: number;
  Status: string;
  StatusDescription: string;
  CreateIndex: number;
  TaskGroups: Record<
    string,
    {
      DesiredTotal: number;
      DesiredCanaries: number;
      PlacedAllocs: number;
      HealthyAllocs: number;
      UnhealthyAllocs: number;
      Promoted: boolean;
      AutoRevert: boolean;
      RequireProgressBy: string | null;
    }
  >;
}

export async function showStatus(invocation: Invocation): Promise<number> {
  return invocation.args.length === 0 ? listJobs(invocation) : showJob(invocation);
}

async function listJobs(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const jobs = await api.get<JobStub[]>("/v1/jobs");
  if (isForPrograms(invocation)) return printReports(invocation, jobs);
  if (jobs.length === 0) out.line("No running jobs");
  else printJobs(invocation, jobs);
  return 0;
}

export function printJobs({ api, out }: Invocation, jobs: readonly JobStub[]): void {
  const all = api.namespace === "*";
  out.table(
    ["ID", ...(all ? ["Namespace"] : []), "Type", "Priority", "Status", "Submit Date"],
    jobs.map((job) => [
      job.ID,
      ...(all ? [job.Namespace] : []),
      `${job.Type}${job.Periodic ? "/periodic" : ""}${job.ParameterizedJob ? "/parameterized" : ""}`,
      job.Priority,
      statusText(job),
      timeText(job.SubmitTime),
    ]),
  );
}

const statusText = ({ Status, Stop }: Pick<JobStub, "Status" | "Stop">): string =>
  Stop ? `${Status} (stopped)` : Status;

const isForPrograms = ({ flags }: Invocation): boolean => flags.switch("json") || flags.has("t");
/** How many jobs are asked about at a time. */
const REPORTS_AT_ONCE = 8;

/** `-json` and `-t` give a list of what there is about each job, be it one or all, as scripts for Nomad's command line expect it. */
async function printReports(
  invocation: Invocation,
  jobs: readonly Pick<JobStub, "ID" | "Namespace">[],
): Promise<number> {
  const { api } = invocation;
  const report = async (job: Pick<JobStub, "ID" | "Namespace">): Promise<object> => {
    const ask = (rest: string) => api.get(jobPath(job, rest), { namespace: job.Namespace });
    const [Summary, Allocations, LatestDeployment, Evaluations] = await Promise.all(
      ["/summary", "/allocations", "/deployment", "/evaluations"].map(ask),
    );
    return { Summary, Allocations, LatestDeployment, Evaluations };
  };
  const reports: object[] = [];
  for (let at = 0; at < jobs.length; at += REPORTS_AT_ONCE)
    reports.push(...(await Promise.all(jobs.slice(at, at + REPORTS_AT_ONCE).map(report))));
  await invocation.printed(reports);
  return 0;
}

async function showJob(invocation: Invocation): Promise<number> {
  const { api, out, flags } = invocation;
  const name = await resolveJob(api, invocation.arg(0));
  const query = { namespace: name.Namespace };
  if (isForPrograms(invocation)) return printReports(invocation, [name]);
  const job = await api.get<Job>(jobPath(name), query);
  out.pairs([
    ["ID", job.ID],
    ["Name", job.Name],
    ["Submit Date", timeText(job.SubmitTime)],
    ["Type", job.Type],
    ["Priority", job.Priority],
    ["Datacenters", (job.Datacenters ?? []).join(",")],
    ["Namespace", job.Namespace],
    ["Node Pool", job.NodePool],
    ["Status", statusText(job)],
    ...(await healthOf(invocation, name)),
    ["Periodic", job.Periodic !== null],
    ["Parameterized", isTemplate(job)],
    ...(job.Periodic === null ? [] : [["Next Periodic Launch", await nextLaunchText(job)] as const]),
  ]);
  if (flags.switch("short")) return 0;
  const summary = await api.get<Summary>(jobPath(name, "/summary"), query);
  if (job.Periodic !== null || isTemplate(job)) {
    await printLaunches(invocation, job, summary.Children);
    return 0;
  }
  printSummary(invocation, summary);
  const evaluations = await api.get<EvaluationRow[]>(jobPath(name, "/evaluations"), query);
  if (flags.switch("evals") || invocation.verbose) printEvaluations(invocation, evaluations);
  printFailures(invocation, evaluations);
  const deployment = await api.get<DeploymentRow | null>(jobPath(name, "/deployment"), query);
  if (deployment !== null) printDeployment(invocation, deployment, "Latest Deployment");
  printActions(invocation, job);
  const allocations = await api.get<AllocationStub[]>(jobPath(name, "/allocations"), {
    ...query,
    all: flags.switch("all-allocs"),
  });
  out.line();
  out.heading("Allocations");
  printAllocations(invocation, allocations);
  return 0;
}

/** Commands that the job has prepared; `job action` runs them. */
function printActions({ out }: Invocation, job: Job): void {
  const rows = job.TaskGroups.flatMap((group) =>
    group.Tasks.flatMap((task) => (task.Actions ?? []).map((action) => [action.Name, group.Name, task.Name])),
  );
  if (rows.length === 0) return;
  out.line();
  out.heading("Actions");
  out.table(["Action Name", "Task Group", "Task"], rows);
}

/** How the job is, in the servers' own words; older ones have none. */
async function healthOf({ api }: Invocation, { ID, Namespace }: JobName): Promise<[string, string][]> {
  const query = { namespace: Namespace, filter: `ID == ${JSON.stringify(ID)}`, brief: true, include_children: true };
  const [status] = await api.get<{ Health?: JobHealth }[]>("/v1/jobs/statuses", query);
  if (!status?.Health) return [];
  const { State, Description } = status.Health;
  return [["Health", Description === "" ? State : `${State} (${Description})`]];
}

const SUMMARY_COLUMNS = ["Queued", "Starting", "Running", "Failed", "Complete", "Lost", "Unknown"];

function printSummary({ out }: Invocation, { Summary }: Summary): void {
  out.line();
  out.heading("Summary");
  out.table(
    ["Task Group", ...SUMMARY_COLUMNS],
    Object.entries(Summary ?? {})
      .sort(([left], [right]) => (left < right ? -1 : 1))
      .map(([group, counts]) => [group, ...SUMMARY_COLUMNS.map((column) => counts[column] ?? 0)]),
  );
}

/** IDs are random: their order would tell nothing. */
const newestFirst = <T extends { readonly CreateIndex: number }>(rows: readonly T[]): T[] =>
  [...rows].sort((left, right) => right.CreateIndex - left.CreateIndex);

function printEvaluations({ out, verbose }: Invocation, evaluations: readonly EvaluationRow[]): void {
  out.line();
  out.heading("Evaluations");
  out.table(
    ["ID", "Priority", "Triggered By", "Status", "Submit Date", "Placement Failures"],
    newestFirst(evaluations).map((evaluation) => [
      idText(evaluation.ID, verbose),
      evaluation.Priority,
      evaluation.TriggeredBy,
      evaluation.Status,
      timeText(evaluation.CreateTime),
      Object.keys(evaluation.FailedTGAllocs ?? {}).length > 0,
    ]),
  );
}

/** Why something waits, if the newest evaluation that waits says so. */
function printFailures({ out }: Invocation, evaluations: readonly EvaluationRow[]): void {
  const blocked = evaluations.find((evaluation) => evaluation.Status === "blocked");
  const failures = Object.entries(blocked?.FailedTGAllocs ?? {});
  const waits = waitLines(blocked?.AwaitedJobs);
  if (waits.length > 0) {
    out.line();
    out.heading(out.colour("yellow", "Waiting For Other Jobs"));
    for (const line of waits) out.line(line);
  }
  if (failures.length === 0) return;
  out.line();
  out.heading(out.colour("yellow", "Placement Failure"));
  for (const [group, metric] of failures) {
    out.line(`Task Group "${group}":`);
    for (const line of failureLines(metric)) out.line(`  * ${line}`);
  }
}

export function printDeployment({ out, verbose }: Invocation, deployment: DeploymentRow, title?: string): void {
  if (title !== undefined) {
    out.line();
    out.heading(title);
  }
  out.pairs([
    ["ID", idText(deployment.ID, verbose)],
    ["Job ID", deployment.JobID],
    ["Job Version", deployment.JobVersion],
    ["Status", deployment.Status],
    ["Description", deployment.StatusDescription],
  ]);
  const groups = Object.entries(deployment.TaskGroups);
  const canaries = groups.some(([, group]) => group.DesiredCanaries > 0);
  const reverts = groups.some(([, group]) => group.AutoRevert);
  out.line();
  out.heading("Deployed");
  out.table(
    [
      "Task Group",
      ...(reverts ? ["Auto Revert"] : []),
      ...(canaries ? ["Promoted", "Desired", "Canaries"] : ["Desired"]),
      "Placed",
      "Healthy",
      "Unhealthy",
      "Progress Deadline",
    ],
    groups.map(([name, group]) => [
      name,
      ...(reverts ? [group.AutoRevert] : []),
      ...(canaries ? [group.DesiredCanaries > 0 ? group.Promoted : "N/A"] : []),
      ...(canaries ? [group.DesiredTotal, group.DesiredCanaries] : [group.DesiredTotal]),
      group.PlacedAllocs,
      group.HealthyAllocs,
      group.UnhealthyAllocs,
      // Servers of the first version say year 1.
      group.RequireProgressBy?.replace(/^0001.*/, "N/A").replace(/\.\d+/, "") ?? "N/A",
    ]),
  );
}

export function printAllocations({ out, verbose }: Invocation, allocations: readonly AllocationStub[]): void {
  if (allocations.length === 0) {
    out.line("No allocations placed");
    return;
  }
  const sorted = [...allocations].sort((left, right) => right.CreateTime - left.CreateTime);
  out.table(
    [
      "ID",
      ...(verbose ? ["Eval ID"] : []),
      "Node ID",
      ...(verbose ? ["Node Name"] : []),
      "Task Group",
      "Version",
      "Desired",
      "Status",
      "Created",
      "Modified",
    ],
    sorted.map((allocation) => [
      idText(allocation.ID, verbose),
      ...(verbose ? [allocation.EvalID] : []),
      idText(allocation.NodeID, verbose),
      ...(verbose ? [allocation.NodeName] : []),
      allocation.TaskGroup,
      allocation.JobVersion ?? allocation.Job?.Version,
      allocation.DesiredStatus,
      allocation.ClientStatus,
      ...[allocation.CreateTime, allocation.ModifyTime].map((time) => (verbose ? timeText(time) : ageText(time))),
    ]),
  );
}

export async function listJobAllocations(invocation: Invocation): Promise<number> {
  const name = await resolveJob(invocation.api, invocation.arg(0));
  const query = { namespace: name.Namespace, all: invocation.flags.switch("all") };
  const allocations = await invocation.api.get<AllocationStub[]>(jobPath(name, "/allocations"), query);
  if (!(await invocation.printed(allocations))) printAllocations(invocation, allocations);
  return 0;
}

export async function listJobDeployments(invocation: Invocation): Promise<number> {
  const name = await resolveJob(invocation.api, invocation.arg(0));
  const query = { namespace: name.Namespace };
  const latest = invocation.flags.switch("latest");
  const path = jobPath(name, latest ? "/deployment" : "/deployments");
  const answer = await invocation.api.get<DeploymentRow[] | DeploymentRow | null>(path, query);
  if (await invocation.printed(answer)) return 0;
  const rows = [answer ?? []].flat();
  if (rows.length === 0) invocation.out.line("No deployments found");
  else if (latest && rows[0] !== undefined) printDeployment(invocation, rows[0], "Latest Deployment");
  else printDeployments(invocation, rows);
  return 0;
}

export function printDeployments({ out, verbose }: Invocation, rows: readonly DeploymentRow[]): void {
  out.table(
    ["ID", "Job ID", "Job Version", "Status", "Description"],
    newestFirst(rows).map((row) => [
      idText(row.ID, verbose),
      row.JobID,
      row.JobVersion,
      row.Status,
      row.StatusDescription,
    ]),
  );
}

/** The variables that a job was submitted with, as a file of them: those of flags stand above those of files. */
function printVariables({ out }: Invocation, { VariableFlags, Variables }: Submission): void {
  const flags = Object.entries(VariableFlags ?? {}).map(([name, value]) => `${name} = ${JSON.stringify(value)}`);
  if (flags.length === 0 && !Variables) return;
  out.line();
  for (const line of [...flags, ...(Variables ? [Variables.trimEnd()] : [])]) out.line(line);
}

export async function inspectJob(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const name = await resolveJob(api, invocation.arg(0));
  const version = flags.number("version");
  const query = { namespace: name.Namespace };
  if (flags.switch("hcl")) {
    const job = await api.get<{ Version: number }>(jobPath(name), query);
    const source = await api.get<Submission>(jobPath(name, "/submission"), {
      ...query,
      version: version ?? job.Version,
    });
    out.line(source.Source.trimEnd());
    if (flags.switch("with-vars")) printVariables(invocation, source);
    return 0;
  }
  let job: unknown;
  if (version === undefined) job = await api.get(jobPath(name), query);
  else {
    const { Versions } = await api.get<{ Versions: { Version: number }[] }>(jobPath(name, "/versions"), query);
    job = Versions.find((one) => one.Version === version);
    if (job === undefined) throw new Error(`the job "${name.ID}" has no version ${version}`);
  }
  const template = flags.text("t");
  if (template === undefined) out.json({ Job: job });
  else await invocation.printed(job);
  return 0;
}
