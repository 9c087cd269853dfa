import type { BodyOf, ResponseOf } from "@steppe/api";
import { SteppeError } from "@steppe/shared";
import { regionsOf } from "@steppe/structs/status";

import { errorLine, errors } from "../../errors.js";
import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { undefinedIfDenied } from "../../objects/resolve.js";
import { jobOf } from "../../request.js";
import { awaitCompletion, judgeRun, type Release } from "../../waiting/jobs.js";
import { EXIT, report, worseCode } from "../../waiting/verdict.js";
import { describeFailure, monitorEvaluation, monitorRelease, waitLines } from "../deployments/monitor.js";
import { reportUrls } from "../https/domains.js";
import { nextLaunchText } from "./job-launches.js";
import { findOutcomes, inRegion, monitorRegions, reportOutcomes } from "./job-regions.js";
import { type ApiJob, readJob } from "./job-source.js";

export async function runJob(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const { job, submission } = await readJob(invocation, invocation.arg(0));
  if (flags.switch("output")) {
    out.json({ Job: job });
    return 0;
  }
  if (flags.switch("wait")) checkWaitable(invocation, job);
  if (flags.switch("retry")) {
    const regions = job.Multiregion ? regionsOf(job) : [undefined];
    if (job.Type?.endsWith("batch"))
      for (const region of regions) await inRegion(invocation, region, () => stopIfFailed(invocation, job.ID));
    else invocation.note("Warning: -retry has no effect on a job that is not a batch job");
  }
  const checkIndex = flags.number("check-index");
  const response = await api.request("registerJob", {
    body: {
      Job: job,
      Submission: submission,
      RetryFailed: true,
      ...(checkIndex !== undefined && { EnforceIndex: true, JobModifyIndex: checkIndex }),
      ...preserved(flags),
      ...(flags.has("eval-priority") && { EvalPriority: flags.number("eval-priority") }),
    },
  });
  if (response.Warnings !== "") out.line(out.colour("yellow", `Job Warnings:\n${response.Warnings}\n`));
  if (flags.switch("wait") && !job.Multiregion) {
    const { evaluation } = await monitorEvaluation(invocation, response.EvalID);
    out.line(`==> ${nowText()}: Waiting for job "${job.ID}" to finish`);
    return report(invocation, await awaitCompletion(invocation, jobOf(evaluation), response.JobModifyIndex));
  }
  const code = await followEvaluation(invocation, response, {
    action: "registration",
    job,
    asksForRetry: true,
    wantsNewestImages: job.TaskGroups?.some(({ Tasks }) => Tasks?.some(({ Driver }) => Driver === "docker")) === true,
    checksPorts: publishesStaticPort(job),
    awaitsCompletion: flags.switch("wait"),
  });
  if (flags.switch("detach") && response.EvalID !== "") out.line(`Job Modify Index: ${response.JobModifyIndex}`);
  if (code === 0 && !flags.switch("detach"))
    await inRegion(invocation, regionsOf(job)[0], () => reportUrls(invocation, job));
  return code;
}

/**
 * Only a new version of a batch job runs again, and a registration after a stop is one. The stop is a registration too,
 * so that a pipeline's token needs no further capability.
 */
async function stopIfFailed(invocation: Invocation, id: string): Promise<void> {
  const { api } = invocation;
  const job = await api.find("getJob", { id });
  if (!job?.Type.endsWith("batch") || job.Status !== "dead" || job.Stop) return;
  if ((await judgeRun(invocation, job)).code === EXIT.done) return;
  const body = { Job: { ...job, Stop: true }, EnforceIndex: true, JobModifyIndex: job.JobModifyIndex };
  await api.request("registerJob", { body, query: { multiregion_copy: job.Multiregion ? true : undefined } });
}

/** Refuses `-wait` before the registration, for a job that has no end to wait for. */
function checkWaitable({ flags }: Invocation, job: ApiJob): void {
  if (flags.switch("detach")) throw errors.usage({ expected: "either -wait or -detach", command: "steppe job run" });
  if (job.Type !== "batch" || job.Periodic || job.ParameterizedJob)
    throw errors.usage({
      expected: "a batch job that is neither periodic nor parameterized, if -wait is given",
      command: "steppe job run",
    });
}

/** Whether a node or its container engine can refuse one of the job's ports. */
const publishesStaticPort = ({ TaskGroups }: ApiJob): boolean =>
  (TaskGroups ?? []).some(({ Networks, Tasks }) =>
    Networks?.some(
      ({ Mode, ReservedPorts }) =>
        ReservedPorts?.length && ((Mode && Mode !== "host") || Tasks?.some(({ Config }) => Config?.["ports"])),
    ),
  );

/** Flags that keep a value of the running job instead of the file's, and their fields in the request. */
const PRESERVING = [
  ["preserve-counts", "PreserveCounts"],
  ["preserve-resources", "PreserveResources"],
] as const;

export const preserved = (flags: Invocation["flags"]): BodyOf<"planJob" | "registerJob"> =>
  Object.fromEntries(PRESERVING.filter(([name]) => flags.switch(name)).map(([, field]) => [field, true]));

/** A successful change of a job. Scripts for Nomad's command line look for `Job ACTION successful`. */
interface JobChange extends Pick<Release, "group" | "checksPorts" | "asksForRetry" | "wantsNewestImages"> {
  readonly action?: "registration" | "start" | "scale";
  /** Given if the job may be periodic, or have several regions. */
  readonly job?: Pick<ApiJob, "ID" | "Periodic" | "Multiregion">;
  readonly awaitsCompletion?: boolean;
}

/**
 * Monitors the evaluation, or with -detach prints its ID. Registering a periodic or parameterized job creates none.
 * After a `change`, the job's copies must serve too.
 */
export async function followEvaluation(
  invocation: Invocation,
  { EvalID, Regions }: Pick<ResponseOf<"registerJob">, "EvalID" | "Regions">,
  change?: JobChange,
): Promise<number> {
  if (!change?.job?.Multiregion) return followInRegion(invocation, EvalID, change);
  const isDetached = invocation.flags.switch("detach");
  const outcomes = Regions ?? (isDetached ? [] : await findOutcomes(invocation, change.job));
  const code = await reportOutcomes(invocation, outcomes);
  const named = outcomes.filter(({ IsRemoved }) => !IsRemoved);
  if (named.some(({ Error }) => Error !== "")) return code;
  const followed =
    isDetached || named.every((one) => one.EvalID === "")
      ? inRegion(invocation, named[0]?.Region, () => followInRegion(invocation, EvalID, change))
      : monitorRegions(invocation, named, change);
  return worseCode(code, await followed);
}

async function followInRegion(invocation: Invocation, EvalID: string, change?: JobChange): Promise<number> {
  const { api, out, flags } = invocation;
  if (EvalID !== "" && !flags.switch("detach")) return monitorRelease(invocation, EvalID, change);
  if (change?.action !== undefined) out.line(`Job ${change.action} successful`);
  if (EvalID !== "") out.line(`Evaluation ID: ${EvalID}`);
  else if (change?.job?.Periodic) {
    // Read the job back: the server has filled in the defaults that the file omits.
    const registered = await api.request("getJob", { id: change.job.ID });
    out.line(`Approximate next launch time: ${await nextLaunchText(registered)}`);
  }
  return 0;
}

type Plan = ResponseOf<"planJob">;
type JobDiff = NonNullable<Plan["Diff"]>;
/** The part that the diffs of jobs, groups, tasks and blocks have in common. */
type ObjectDiff = Pick<JobDiff, "Type" | "Fields" | "Objects">;

/**
 * Exit code 0: nothing would change; 1: allocations would be created or stopped, or the job's release has failed;
 * 255: the plan failed.
 */
export async function planJob(invocation: Invocation): Promise<number> {
  try {
    const { api, flags, out } = invocation;
    const { job } = await readJob(invocation, invocation.arg(0));
    const body: BodyOf<"planJob"> = {
      Job: job,
      Diff: flags.optionalSwitch("diff") ?? true,
      PolicyOverride: flags.switch("policy-override"),
      RetryFailed: true,
      ...preserved(flags),
    };
    const plan: RegionalPlans = job.Multiregion?.Regions?.length
      ? await planRegions(invocation, job, body)
      : await api.request("planJob", { id: job.ID, body });
    const { Regions = {}, RemovedRegions = [] } = plan;
    const exitCode = [plan, ...Object.values(Regions)].some(changes) || RemovedRegions.length > 0 ? 1 : 0;
    if (flags.switch("json-output")) {
      out.json(plan);
      return exitCode;
    }
    if (flags.has("t")) {
      await invocation.printed(plan);
      return exitCode;
    }
    if (!plan.Regions) printPlan(invocation, plan);
    for (const [region, regional] of Object.entries(Regions)) {
      out.heading(`Region "${region}"`);
      printPlan(invocation, regional);
      out.line();
    }
    for (const region of RemovedRegions) out.line(`Region "${region}" is removed from the job, which stops there.`);
    out.line(`\nJob Modify Index: ${plan.JobModifyIndex}`);
    out.line(`To submit the job with version verification run:\n`);
    const preserveFlags = PRESERVING.filter(([name]) => flags.switch(name)).map(([name]) => `-${name} `);
    out.line(`steppe job run -check-index ${plan.JobModifyIndex} ${preserveFlags.join("")}${invocation.arg(0)}\n`);
    out.line("The job is refused if somebody else changes it after this plan.");
    return exitCode;
  } catch (error) {
    process.stderr.write(`Error during plan: ${errorLine(error)}\n`);
    return 255;
  }
}

/** The plan whose index `-check-index` needs, and for a multiregion job those of all regions. */
type RegionalPlans = Plan & { Regions?: Record<string, Plan>; RemovedRegions?: string[] };

async function planRegions({ api }: Invocation, job: ApiJob, body: BodyOf<"planJob">): Promise<RegionalPlans> {
  const names = regionsOf(job);
  const read = (region = api.region) => api.find("getJob", { id: job.ID, query: { region } }).catch(undefinedIfDenied);
  const plan = async (region: string): Promise<[string, Plan]> => {
    try {
      return [region, await api.request("planJob", { id: job.ID, body, query: { region } })];
    } catch (error) {
      throw errors.invalid({ reason: `in region "${region}": ${errorLine(error)}` }, error);
    }
  };
  const Regions = Object.fromEntries(await Promise.all(names.map(plan)));
  const earlier = new Set((await Promise.all([undefined, ...names].map((name) => read(name)))).flatMap(regionsOf));
  const own = await api.request("planJob", { id: job.ID, body });
  return {
    ...(Regions[own.IndexRegion ?? ""] ?? own),
    Regions,
    RemovedRegions: [...earlier].filter((name) => !names.includes(name)),
  };
}

export function printPlan(invocation: Invocation, plan: Plan): void {
  const { out } = invocation;
  if (plan.Diff) printDiff(invocation, plan.Diff);
  out.heading("Scheduler dry-run:");
  if (plan.FailedRelease) out.line(out.colour("yellow", `- ${failedReleaseText(plan.FailedRelease)}`));
  const failed = Object.entries(plan.FailedTGAllocs ?? {});
  const waits = waitLines(plan.AwaitedJobs);
  for (const line of waits) out.line(out.colour("yellow", `- ${line}`));
  if (failed.length + waits.length === 0) out.line(out.colour("green", "- All tasks successfully allocated."));
  else if (failed.length > 0) {
    out.line(out.colour("yellow", "- WARNING: Failed to place all allocations."));
    for (const [group, metric] of failed) describeFailure(invocation, group, metric);
  }
  if (plan.Warnings !== "") out.line(out.colour("yellow", `\nJob Warnings:\n${plan.Warnings}`));
}

function failedReleaseText({ Version, IsRetried }: NonNullable<Plan["FailedRelease"]>): string {
  const outlook = IsRetried
    ? `A run tries it again, as version ${Version + 1}`
    : "A run does not try it again: first return to an earlier version, with `steppe job revert`";
  return `The job is unchanged, but the deployment of version ${Version} has failed. ${outlook}.`;
}

const CHANGES = ["Place", "Stop", "Migrate", "DestructiveUpdate", "Canary", "Preemptions"] as const;

export function changes({ Annotations, FailedRelease }: Plan): boolean {
  if (FailedRelease) return true;
  return Object.values(Annotations?.DesiredTGUpdates ?? {}).some((update) =>
    CHANGES.some((name) => (update[name] ?? 0) > 0),
  );
}

const noteText = (notes: readonly string[]): string => (notes.length > 0 ? ` (${notes.join(", ")})` : "");

const MARKS: Readonly<Record<string, { mark: string; colour: "green" | "red" | "yellow" }>> = {
  Added: { mark: "+", colour: "green" },
  Deleted: { mark: "-", colour: "red" },
  Edited: { mark: "+/-", colour: "yellow" },
};

/** Prints a job's diff. A group or task that is added or deleted takes one line, unless -verbose is set. */
export function printDiff({ out, verbose }: Invocation, diff: JobDiff): void {
  const detailed = ({ Type }: ObjectDiff): boolean => verbose || Type === "Edited";
  const mark = (type: string): string => {
    const entry = MARKS[type];
    return entry === undefined ? "" : `${out.colour(entry.colour, entry.mark)} `;
  };
  const fields = (object: ObjectDiff, indent: string): void => {
    for (const field of (object.Fields ?? []).filter((one) => one.Type !== "None")) {
      const values = field.Type === "Edited" ? `"${field.Old}" => "${field.New}"` : `"${field.New || field.Old}"`;
      out.line(`${indent}${mark(field.Type)}${field.Name}: ${values}`);
    }
    for (const child of (object.Objects ?? []).filter((one) => one.Type !== "None")) {
      out.line(`${indent}${mark(child.Type)}${child.Name} {`);
      fields(child, `${indent}  `);
      out.line(`${indent}}`);
    }
  };
  out.line(`${mark(diff.Type)}${out.colour("bold", `Job: "${diff.ID}"`)}`);
  if (detailed(diff)) fields(diff, "");
  for (const group of diff.TaskGroups ?? []) {
    const updates = Object.entries(group.Updates ?? {}).map(([name, count]) => `${count} ${name}`);
    out.line(`${mark(group.Type)}Task Group: "${group.Name}"${noteText(updates)}`);
    if (detailed(group)) fields(group, "  ");
    for (const task of group.Tasks ?? []) {
      if (task.Type === "None") continue;
      out.line(`  ${mark(task.Type)}Task: "${task.Name}"${noteText(task.Annotations ?? [])}`);
      if (detailed(task)) fields(task, "    ");
    }
  }
  out.line();
}

export async function validateJob(invocation: Invocation): Promise<number> {
  const { out } = invocation;
  const { job } = await readJob(invocation, invocation.arg(0));
  const response = await validate(invocation, job);
  if (response.Warnings) out.line(out.colour("yellow", `Job Warnings:\n${response.Warnings}\n`));
  if (response.Error) throw errors.invalid({ reason: `the job is not valid: ${response.Error}` });
  out.line(out.colour("green", "Job validation successful"));
  return 0;
}

/** Validates the job on a server. If none is reachable, as in CI, the same rules are applied locally. */
export async function validate(
  invocation: Invocation,
  job: ApiJob,
): Promise<Pick<ResponseOf<"validateJob">, "Error" | "Warnings">> {
  const { api } = invocation;
  try {
    // Unlike a registration, this endpoint prefers the job's namespace to the query's.
    return await api.request("validateJob", { body: { Job: { ...job, Namespace: api.namespace ?? job.Namespace } } });
  } catch (error) {
    if (!(error instanceof SteppeError) || error.code !== "unreachable") throw error;
    const structs = await import("@steppe/structs");
    const { templateProblems } = await import("@steppe/template");
    const canonical = structs.canonicalizeJob(structs.decodeJob(job));
    const verdict = structs.validateJob(canonical);
    invocation.note(`No server answers, so the job is checked here: ${error.message}`);
    const problems = [...verdict.errors, ...templateProblems(canonical)];
    return { Error: structs.formatErrors(problems), Warnings: structs.formatWarnings(verdict.warnings) };
  }
}
