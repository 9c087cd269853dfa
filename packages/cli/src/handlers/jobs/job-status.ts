import type { ResponseOf, RowOf } from "@steppe/api";
import type { Evaluation, Job } from "@steppe/structs";
import { hasProblem } from "@steppe/structs/job-problems";

import { idText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { resolveJob } from "../../objects/resolve.js";
import { newestFirst, printAllocations, printDeployments } from "../../objects/tables.js";
import { byId, type NamespacedId } from "../../request.js";
import { readHealth } from "../../waiting/wait.js";
import { printNames } from "../cluster-network.js";
import { printDeployment } from "../deployments/deployment-output.js";
import { failureLines, waitLines } from "../deployments/monitor.js";
import { printDomains } from "../https/domains.js";
import { isParameterized, nextLaunchText, printLaunches } from "./job-launches.js";
import { printOverview, statusText } from "./job-overview.js";
import { printRegions } from "./job-regions.js";
import { printCollected, printRunSummary } from "./job-runs.js";

type JobStub = RowOf<"listJobs">;
export async function showStatus(invocation: Invocation): Promise<number> {
  return invocation.args.length === 0 ? listJobs(invocation) : showJob(invocation);
}

async function listJobs(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  if (wantsJson(invocation)) return printReports(invocation, await api.request("listJobs"));
  const listing = api.request("listJobs", { query: { summary: false } });
  const [jobs, problems] = await Promise.all([listing, describeProblems(invocation)]);
  if (jobs.length === 0) out.line("No running jobs");
  else if (out.live) await printOverview(invocation, jobs);
  else printJobs(invocation, jobs);
  for (const line of problems) invocation.note(line);
  return 0;
}

const UNHEALTHY_JOBS_SHOWN = 20;

/**
 * A job's status is `running` even if no task runs. Scripts parse the table by position, so the jobs that have a
 * problem are named on standard error.
 */
async function describeProblems({ api }: Invocation): Promise<string[]> {
  const filter = 'ParentID == "" or Status != "dead"';
  const query = { brief: true, problems: true, include_children: true, filter };
  // A token that can list jobs may lack the permission to read them.
  const statuses = await api.request("listJobStatuses", { query }).catch(() => []);
  const lines = statuses.flatMap(({ ID, Namespace, Health }) => {
    // Older servers ignore the parameter `problems`.
    if (!Health || !hasProblem(Health)) return [];
    return `Job "${ID}"${api.namespace === "*" ? ` in ${Namespace}` : ""}: ${Health.State} (${Health.Description})`;
  });
  const shown = lines.sort().slice(0, UNHEALTHY_JOBS_SHOWN);
  return lines.length > shown.length ? [...shown, `${lines.length - shown.length} more jobs have problems`] : shown;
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

const wantsJson = ({ flags }: Invocation): boolean => flags.switch("json") || flags.has("t");
/** How many jobs' reports are fetched concurrently. */
const REPORTS_AT_ONCE = 8;

/**
 * With `-json` or `-t`, prints a list of reports even for one job, as scripts written for Nomad's command line expect.
 */
async function printReports(invocation: Invocation, jobs: readonly NamespacedId[]): Promise<number> {
  const { api } = invocation;
  const report = async (job: NamespacedId): Promise<object> => {
    const [Summary, Allocations, LatestDeployment, Evaluations] = await Promise.all([
      api.request("getJobSummary", byId(job)),
      api.request("listJobAllocations", byId(job)),
      api.request("getJobDeployment", byId(job)),
      api.request("listJobEvaluations", byId(job)),
    ]);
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
  if (!wantsJson(invocation) && (await printCollected(invocation, invocation.arg(0)))) return 0;
  const name = await resolveJob(api, invocation.arg(0));

  if (wantsJson(invocation)) return printReports(invocation, [name]);
  const job = await api.request("getJob", byId(name));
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
    ["Parameterized", isParameterized(job)],
    ...(job.Periodic === null ? [] : [["Next Periodic Launch", await nextLaunchText(job)] as const]),
  ]);
  if (flags.switch("short")) return 0;
  if (job.ParentID === "") await printRegions(invocation, job);
  const summary = await api.request("getJobSummary", byId(name));
  if (job.Periodic !== null || isParameterized(job)) {
    await printLaunches(invocation, job, summary.Children);
    return 0;
  }
  printSummary(invocation, summary);
  const evaluations = await api.request("listJobEvaluations", byId(name));
  if (flags.switch("evals") || invocation.verbose) printEvaluations(invocation, evaluations);
  printFailures(invocation, evaluations);
  const deployment = await api.request("getJobDeployment", byId(name));
  if (deployment !== null) printDeployment(invocation, deployment, "Latest Deployment");
  await printDomains(invocation, job);
  await printNames(invocation, job);
  printActions(invocation, job);
  if (job.Type.endsWith("batch") && job.ParentID === "") await printRunSummary(invocation, name);
  const allocations = await api.request("listJobAllocations", byId(name, { all: flags.switch("all-allocs") }));
  out.line();
  out.heading("Allocations");
  printAllocations(invocation, allocations);
  return 0;
}

/** Prints the job's actions, which `job action` runs. */
function printActions({ out }: Invocation, job: Job): void {
  const rows = job.TaskGroups.flatMap((group) =>
    group.Tasks.flatMap((task) => (task.Actions ?? []).map((action) => [action.Name, group.Name, task.Name])),
  );
  if (rows.length === 0) return;
  out.line();
  out.heading("Actions");
  out.table(["Action Name", "Task Group", "Task"], rows);
}

async function healthOf(invocation: Invocation, job: NamespacedId): Promise<[string, string][]> {
  const health = await readHealth(invocation, job);
  if (!health) return [];
  return [["Health", health.Description === "" ? health.State : `${health.State} (${health.Description})`]];
}

const SUMMARY_COLUMNS = ["Queued", "Starting", "Running", "Failed", "Complete", "Lost", "Unknown"] as const;

function printSummary({ out }: Invocation, { Summary }: ResponseOf<"getJobSummary">): void {
  out.line();
  out.heading("Summary");
  out.table(
    ["Task Group", ...SUMMARY_COLUMNS],
    Object.entries(Summary ?? {})
      .sort(([left], [right]) => (left < right ? -1 : 1))
      .map(([group, counts]) => [group, ...SUMMARY_COLUMNS.map((column) => counts[column] ?? 0)]),
  );
}

function printEvaluations({ out, verbose }: Invocation, evaluations: readonly Evaluation[]): void {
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

/** Prints why allocations are pending, if the job has a blocked evaluation. */
function printFailures({ out }: Invocation, evaluations: readonly Evaluation[]): void {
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

export async function listJobAllocations(invocation: Invocation): Promise<number> {
  const name = await resolveJob(invocation.api, invocation.arg(0));
  const request = byId(name, { all: invocation.flags.switch("all") });
  const allocations = await invocation.api.request("listJobAllocations", request);
  if (!(await invocation.printed(allocations))) printAllocations(invocation, allocations);
  return 0;
}

export async function listJobDeployments(invocation: Invocation): Promise<number> {
  const name = await resolveJob(invocation.api, invocation.arg(0));

  const latest = invocation.flags.switch("latest");
  const request = byId(name, { all: invocation.flags.switch("all") || undefined });
  const response = await invocation.api.request(latest ? "getJobDeployment" : "listJobDeployments", request);
  if (await invocation.printed(response)) return 0;
  const rows = [response ?? []].flat();
  if (rows.length === 0) invocation.out.line("No deployments found");
  else if (latest && rows[0] !== undefined) printDeployment(invocation, rows[0], "Latest Deployment");
  else printDeployments(invocation, rows);
  return 0;
}

/** Prints the variables that a job was submitted with, in the format of a variable file: first flags, then files. */
function printVariables({ out }: Invocation, { VariableFlags, Variables }: ResponseOf<"getJobSubmission">): void {
  const flags = Object.entries(VariableFlags ?? {}).map(([name, value]) => `${name} = ${JSON.stringify(value)}`);
  if (flags.length === 0 && !Variables) return;
  out.line();
  for (const line of [...flags, ...(Variables ? [Variables.trimEnd()] : [])]) out.data(line);
}

export async function inspectJob(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const name = await resolveJob(api, invocation.arg(0));
  const version = flags.number("version");

  if (flags.switch("hcl")) {
    const job = await api.request("getJob", byId(name));
    const source = await api.request("getJobSubmission", byId(name, { version: version ?? job.Version }));
    out.data(source.Source.trimEnd());
    if (flags.switch("with-vars")) printVariables(invocation, source);
    return 0;
  }
  let job: Job | undefined;
  if (version === undefined) job = await api.request("getJob", byId(name));
  else {
    const { Versions } = await api.request("listJobVersions", byId(name));
    job = Versions?.find((one) => one.Version === version);
    if (job === undefined) throw new Error(`the job "${name.ID}" has no version ${version}`);
  }
  const template = flags.text("t");
  if (template === undefined) out.json({ Job: job });
  else await invocation.printed(job);
  return 0;
}
