import type { BodyOf, ResponseOf, RowOf } from "@steppe/api";
import { namespaceFlag, StatusError } from "@steppe/shared";
import type { TaskGroup } from "@steppe/structs";
import { LOST_SINCE, serverTerminal, regionsOf } from "@steppe/structs/status";

import { errors } from "../../errors.js";
import { readFile } from "../../file.js";
import { keyAndValue } from "../../flags.js";
import { idText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { findCollectedJob } from "../../objects/collected-job.js";
import { findProject, lookUpProject, type ProjectJobRow, projectOf } from "../../objects/project-jobs.js";
import { resolveJob, undefinedIfDenied } from "../../objects/resolve.js";
import { targetJob } from "../../objects/target.js";
import { byId, type NamespacedId } from "../../request.js";
import { awaitCompletion, awaitStop } from "../../waiting/jobs.js";
import { isUnreachable } from "../../waiting/unreachable.js";
import { EXIT, report, type Verdict, worseCode } from "../../waiting/verdict.js";
import { followDeployment, judgePlacement, lacksRoom, monitorEvaluation } from "../deployments/monitor.js";
import { inRegion } from "./job-regions.js";
import { followEvaluation, printDiff } from "./job-run.js";

type Submission = ResponseOf<"getJobSubmission">;
/** A job whose tasks the command waits for. `region` is set for the other regions of a multiregion job. */
type Stopping = NamespacedId & { readonly region?: string };

async function follow(
  invocation: Invocation,
  response: { EvalID: string },
  done: string,
  awaitsCopies = false,
): Promise<number> {
  if (response.EvalID === "") {
    invocation.out.line(done);
    return 0;
  }
  return followEvaluation(invocation, response, awaitsCopies ? {} : undefined);
}

/** It loads all of `@steppe/structs`, which the stop of one plain job does not need. */
const stopOrder = () => import("./stop-order.js");

/** `stopOther` gets each name that is no Compose project's. */
export async function stopJob(invocation: Invocation, stopOther = stopOne): Promise<number> {
  if (invocation.flags.switch("queued")) return stopQueued(invocation);
  const stopping: Stopping[] = [];
  // After a purge, a repeated ID would be taken for the prefix of another job.
  const names = [...new Set(invocation.args)];
  const stops =
    names.length > 1
      ? await (await stopOrder()).dependentsFirst(invocation, names)
      : names.map((given) => ({ given, dependents: [] }));
  for (const { given, dependents } of stops) {
    if (dependents.length > 0) await (await stopOrder()).awaitExits(invocation, dependents);
    const found = await lookUpProject(invocation.api, given);
    const ofProject = found && (await stopProject(invocation, found.project, found.jobs));
    stopping.push(...(ofProject ?? (await stopOther(invocation, given))));
  }
  // These waits come last, so that a task that takes long to stop delays only the jobs that it needs.
  const verdicts: Verdict[] = [];
  for (const job of stopping) verdicts.push(await inRegion(invocation, job.region, () => awaitStop(invocation, job)));
  let worst: number = EXIT.done;
  for (const verdict of verdicts) worst = worseCode(worst, await report(invocation, verdict));
  return worst;
}

/** Resolves with the jobs whose tasks the command has to wait for, or with undefined if there is no such project. */
async function stopProject(
  invocation: Invocation,
  project: NamespacedId,
  listed: readonly ProjectJobRow[],
): Promise<Stopping[] | undefined> {
  const removal = await import("../../objects/project-removal.js");
  const isMain = ({ ID }: ProjectJobRow): boolean => ID === project.ID;
  await removal.stopRuns(invocation, project.ID, listed);
  const stopping: Stopping[] = [];
  // A Compose project may have only batch jobs left.
  if (listed.some(isMain)) stopping.push(...(await stopOne(invocation, project.ID)));
  else if (listed.length > 0) await removal.recordStop(invocation, project);
  else if (!(await removal.recordJoblessStop(invocation, project))) return undefined;
  const jobs = await removal.withLateJobs(invocation, project, listed);
  if (!listed.some(isMain) && jobs.some(isMain)) stopping.push(...(await stopOne(invocation, project.ID)));
  if (jobs.length === 0)
    invocation.note(
      `The project "${project.ID}" has no job. A run that has started before this command does not start it`,
    );
  // That includes dead jobs, whose lost copies may still run.
  if (!invocation.flags.switch("detach")) stopping.push(...jobs.filter((job) => !isMain(job)));
  await removal.stopRestOfProject(invocation, project, jobs);
  return stopping;
}

/** Resolves with the job, if the command has to wait for its tasks. */
async function stopOne(invocation: Invocation, given: string): Promise<Stopping[]> {
  const { api, flags, out } = invocation;
  const collected = flags.switch("purge") ? await findCollectedJob(api, given) : undefined;
  const name = collected ?? (await targetJob(invocation, given));
  const query = {
    purge: flags.switch("purge"),
    global: flags.switch("global") || undefined,
    eval_priority: flags.number("eval-priority"),
    no_shutdown_delay: flags.switch("no-shutdown-delay") || undefined,
  };
  const job = await api.request("getJob", byId(name)).catch(() => undefined);
  const named = job?.ParentID ? [] : regionsOf(job).filter((region) => region !== job?.Region);
  // A retired region cannot be waited for.
  const others = named.length > 0 ? (await api.request("listRegions")).filter((one) => named.includes(one)) : [];
  const response = await api.request("deregisterJob", byId(name, query));
  if (others.length > 0 && !query.global)
    invocation.note(`Warning: the job is not stopped in region ${others.join(", ")}. -global stops it everywhere`);
  const elsewhere = query.global ? others.map((region) => ({ ...name, region })) : [];
  // The token may be unable to read the job.
  const stopped = query.purge ? undefined : await api.request("getJob", byId(name)).catch(() => undefined);
  if (stopped) warnOfEarlierVersion(invocation, stopped);
  if (response.KeptUntil) invocation.note(keptText(name, response.KeptUntil));
  // Scripts read an evaluation's ID from stdout, and a periodic or parameterized job has none.
  if (collected) invocation.note(`Deleted the remembered runs of job "${name.ID}"`);
  else if (response.EvalID === "") invocation.note(`Job "${name.ID}" stopped`);
  else if (flags.switch("detach")) out.line(response.EvalID);
  else return monitorEvaluation(invocation, response.EvalID).then(() => [name, ...elsewhere]);
  return [];
}

/** A stopped job has a description if the stop has returned to an earlier version. */
function warnOfEarlierVersion(invocation: Invocation, { Stop, StatusDescription }: ResponseOf<"getJob">): void {
  if (!Stop || !StatusDescription) return;
  invocation.note(`Warning: ${StatusDescription}`);
  invocation.note("That version has its old values too. If a password has changed since, run the file instead");
}

function keptText({ ID, Namespace }: NamespacedId, until: string): string {
  const start = `steppe job start${namespaceFlag(Namespace)} ${ID}`;
  return `The job is kept until ${until.slice(0, 19)}Z. Until then, \`${start}\` starts it again. \`steppe system gc\` deletes it at once`;
}

async function stopQueued(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  if (flags.switch("purge") || flags.switch("global"))
    throw errors.invalid({ reason: "-queued cannot be combined with -purge or -global" });
  for (const given of new Set(invocation.args)) {
    const name = await targetJob(invocation, given);
    const { Stopped } = await api.request("cancelJobQueue", byId(name));
    out.line(`Stopped ${Stopped} waiting job(s) of "${name.ID}"`);
    if (Stopped === 0)
      invocation.note("-queued stops the children that wait for `max_running`. To stop the job itself, leave it out");
  }
  return 0;
}

export async function jobHistory(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const name = await resolveJob(api, invocation.arg(0));
  const query = {
    diffs: flags.switch("p") || flags.has("diff-version") || flags.has("diff-tag"),
    diff_version: flags.number("diff-version"),
    diff_tag: flags.text("diff-tag"),
  };
  const response = await api.request("listJobVersions", byId(name, query));
  const all = response.Versions ?? [];
  const wanted = flags.number("version");
  const versions = all.filter((one) => wanted === undefined || one.Version === wanted);
  if (await invocation.printed(wanted === undefined ? versions : versions[0])) return 0;
  versions.forEach((version, index) => {
    out.pairs([
      ["Version", version.Version],
      ["Stable", version.Stable],
      ["Submit Date", timeText(version.SubmitTime)],
      ...(version.VersionTag
        ? ([
            ["Tag Name", version.VersionTag.Name],
            ["Tag Description", version.VersionTag.Description],
          ] as const)
        : []),
    ]);
    if (flags.switch("full")) out.line(`Full        = JSON Job:\n${JSON.stringify(version, null, 4)}`);
    const diff = response.Diffs?.[all.indexOf(version)];
    if (diff) printDiff(invocation, diff);
    else if (index < versions.length - 1) out.line();
  });
  return 0;
}

export async function revertJob(invocation: Invocation): Promise<number> {
  const { api } = invocation;
  const name = await targetJob(invocation, invocation.arg(0));
  const version = invocation.arg(1);
  let number = Number(version);
  if (!/^\d+$/.test(version)) {
    const { Versions } = await api.request("listJobVersions", byId(name));
    const tagged = Versions?.find((one) => one.VersionTag?.Name === version);
    if (tagged === undefined) throw errors.notFound({ kind: "version", id: version });
    number = tagged.Version;
  }
  const schedules = (await findProject(api, name.ID)).filter(({ Periodic }) => Periodic);
  // The revert can push its target out of the history.
  const history =
    schedules.length > 0 ? await api.request("listJobVersions", byId(name)).catch(undefinedIfDenied) : undefined;
  const response = await api.request("revertJob", { ...byId(name), body: { JobID: name.ID, JobVersion: number } });
  const code = await follow(invocation, response, "Reverted", true);
  if (code === 0 && schedules.length > 0) await revertSchedules(invocation, schedules, history?.Versions ?? [], number);
  return code;
}

/** Gives a Compose project's schedules the versions that they had with version `number` of its main job. */
async function revertSchedules(
  invocation: Invocation,
  schedules: readonly ProjectJobRow[],
  versions: readonly ResponseOf<"getJob">[],
  number: number,
): Promise<void> {
  const { api } = invocation;
  const { scheduleRevisionsOf } = await import("@steppe/compose");
  const { REVISION_META } = await import("@steppe/structs");
  const target = versions.find(({ Version }) => Version === number);
  const histories = new Map<string, readonly ResponseOf<"getJob">[]>();
  for (const row of target ? schedules : [])
    histories.set(row.ID, (await api.request("listJobVersions", byId(row))).Versions ?? []);
  const revisions = target ? scheduleRevisionsOf(versions, target, histories) : {};
  for (const row of schedules) {
    const revision = revisions[row.ID];
    if (revision && revision === row.Meta?.[REVISION_META]) continue;
    // A revert would start a paused schedule.
    const own = revision && !row.Stop ? histories.get(row.ID) : [];
    const found = own?.find(({ Meta, Stop }) => !Stop && Meta?.[REVISION_META] === revision);
    if (found) {
      await api.request("revertJob", { ...byId(row), body: { JobID: row.ID, JobVersion: found.Version } });
      invocation.note(`Job "${row.ID}" of the project reverted to version ${found.Version}`);
    } else {
      const reason = row.Stop ? "it is stopped" : "it has no version of that release";
      invocation.note(
        `Warning: the schedule "${row.ID}" stays as it is, because ${reason}. See \`steppe compose rollback\``,
      );
    }
  }
}

export async function promoteJob(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const name = await targetJob(invocation, invocation.arg(0));
  const deployment = await api.request("getJobDeployment", byId(name));
  if (deployment === null) throw errors.invalid({ reason: `the job "${name.ID}" has no deployment to promote` });
  const groups = flags.list("group");
  const { EvalID } = await api.request("promoteDeployment", {
    id: deployment.ID,
    body: { DeploymentID: deployment.ID, ...(groups.length > 0 ? { Groups: [...groups] } : { All: true }) },
  });
  if (!flags.switch("detach")) return report(invocation, await followDeployment(invocation, deployment.ID));
  invocation.out.line(`Evaluation ID: ${EvalID}`);
  return 0;
}

export async function scaleJob(invocation: Invocation): Promise<number> {
  const { api } = invocation;
  const name = await targetJob(invocation, invocation.arg(0));
  const last = invocation.args.at(-1) ?? "";
  if (!/^\d+$/.test(last)) throw errors.invalid({ reason: `COUNT must be a whole number, not "${last}"` });
  let group = invocation.args.length === 3 ? invocation.arg(1) : undefined;
  const job = await api.request("getJob", byId(name)).catch(undefinedIfDenied);
  if (group === undefined) {
    if (job === undefined)
      throw errors.invalid({ reason: "Permission denied: the token cannot read the job, so name its group" });
    if (job.TaskGroups.length !== 1)
      throw errors.invalid({
        reason: `the job has several groups; name one of ${job.TaskGroups.map((one) => one.Name).join(", ")}`,
      });
    group = job.TaskGroups[0]?.Name ?? "";
  }
  const checkIndex = invocation.flags.number("check-index");
  const body: BodyOf<"scaleJob"> = {
    Target: { Namespace: name.Namespace, Job: name.ID, Group: group },
    Count: Number(last),
    Message: "submitted using the Nomad CLI",
    ...(checkIndex !== undefined && { EnforceIndex: true, JobModifyIndex: checkIndex }),
  };
  const response = await api.request("scaleJob", { ...byId(name), body }).catch(async (error: unknown) => {
    const isBlocked = error instanceof StatusError && error.message.includes("due to active deployment");
    const deployment = isBlocked ? await api.request("getJobDeployment", byId(name)).catch(() => null) : null;
    if (deployment === null) throw error;
    const fail = `steppe deployment fail${namespaceFlag(name.Namespace)} ${idText(deployment.ID, invocation.verbose)}`;
    throw errors.invalid({
      reason: `job scaling blocked due to active deployment. Wait for its end, or end it with \`${fail}\``,
    });
  });
  if (response.Warnings) invocation.note(`Warning: ${response.Warnings}`);
  const code = await followEvaluation(invocation, response, { action: "scale", group });
  if (code !== EXIT.done || response.EvalID === "" || invocation.flags.switch("detach")) return code;
  // A lower count is not reached while the surplus still runs.
  const isRepeated = job?.TaskGroups.some(({ Name, Count }) => Name === group && Count === body.Count);
  const sinceIndex = isRepeated ? 0 : response.EvalCreateIndex;
  const isMeant = (one: RowOf<"listJobAllocations">) => one.TaskGroup === group && isSurplus(one, sinceIndex);
  return report(invocation, await awaitStop(invocation, name, isMeant));
}

/** An unreachable copy counts only if it was stopped at `index` or later: a dead machine must not fail every change. */
function isSurplus(alloc: RowOf<"listJobAllocations">, index: number): boolean {
  // The servers also stop a copy that is lost, although the count has not asked for that.
  if (!serverTerminal(alloc) || alloc.DesiredDescription?.startsWith(LOST_SINCE)) return false;
  return !isUnreachable(alloc) || (alloc.ModifyIndex >= index && !alloc.NextAllocation);
}

export async function dispatchJob(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const name = await targetJob(invocation, invocation.arg(0));
  const source = invocation.args[1];
  const Payload = source === undefined ? undefined : readFile(source).toString("base64");
  const Meta = Object.fromEntries(flags.list("meta").map((pair) => keyAndValue("meta", pair)));
  const response = await api.request("dispatchJob", {
    ...byId(name, { idempotency_token: flags.text("idempotency-token") }),
    body: {
      JobID: name.ID,
      Meta,
      ...(Payload !== undefined && { Payload }),
      IdPrefixTemplate: flags.text("id-prefix-template"),
      Priority: flags.number("priority"),
    },
  });
  out.pairs([
    ["Dispatched Job ID", response.DispatchedJobID],
    ["Evaluation ID", idText(response.EvalID, invocation.verbose)],
  ]);
  out.line();
  if (flags.switch("detach")) return 0;
  if (!flags.switch("wait")) return follow(invocation, response, "Dispatched");
  // A repeated idempotency token gives the earlier job, and no evaluation.
  if (response.EvalID !== "") {
    const { evaluation } = await monitorEvaluation(invocation, response.EvalID);
    if (evaluation.Status !== "complete" || lacksRoom(evaluation))
      return report(invocation, judgePlacement(evaluation));
  }
  const verdict = await awaitCompletion(invocation, { ...name, ID: response.DispatchedJobID });
  if (verdict.code !== EXIT.done) return report(invocation, verdict);
  out.line(`Job "${response.DispatchedJobID}" has completed`);
  return EXIT.done;
}

export async function forcePeriodic(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const name = await targetJob(invocation, invocation.arg(0));
  const response = await api.request("forcePeriodicJob", byId(name));
  if (!flags.switch("detach")) return follow(invocation, response, "Launched");
  out.line("Force periodic successful");
  out.line(`Evaluation ID: ${response.EvalID}`);
  return 0;
}

/** Starts a stopped job by registering its latest version again. */
export async function startJob(invocation: Invocation): Promise<number> {
  const { api } = invocation;
  const name = await targetJob(invocation, invocation.arg(0));
  const job = await api.request("getJob", byId(name));
  if (!job.Stop) throw errors.invalid({ reason: `the job "${name.ID}" is not stopped` });
  warnOfEarlierVersion(invocation, job);
  // Submit the original job file again, so that the new version has its source too.
  const Submission = await api.find("getJobSubmission", byId(name, { version: job.Version }));
  const TaskGroups = await withScaling(invocation, job.TaskGroups, Submission);
  const body = { Job: { ...job, TaskGroups, Stop: false }, ...(Submission !== undefined && { Submission }) };
  api.namespace = name.Namespace;
  if (projectOf(job) === job.ID) await startSchedules(invocation, job);
  return followEvaluation(invocation, await api.request("registerJob", { body }), { action: "start", job });
}

/** Starts those that the stop of a Compose project has stopped. One that was paused before stays so. */
async function startSchedules(invocation: Invocation, main: ResponseOf<"getJob">): Promise<void> {
  const { api } = invocation;
  for (const row of await findProject(api, main.ID)) {
    if (!row.Periodic || !row.Stop || row.JobModifyIndex < main.JobModifyIndex) continue;
    const Job = { ...(await api.request("getJob", byId(row))), Stop: false };
    await api.request("registerJob", { body: { Job, EnforceIndex: true, JobModifyIndex: Job.JobModifyIndex } });
    invocation.note(`Job "${row.ID}" of the project started`);
  }
}

/**
 * Stopping a job disables its scaling policies. This restores `Enabled` from the submitted job file, and enables a
 * policy if the file is unavailable.
 */
async function withScaling(
  { api }: Invocation,
  groups: readonly TaskGroup[],
  submission: Submission | undefined,
): Promise<TaskGroup[]> {
  if (groups.every((group) => group.Scaling === null)) return [...groups];
  const { Source = "", Variables, VariableFlags, Format } = submission ?? {};
  const body: BodyOf<"parseJob"> = { JobHCL: Source, Variables, VariableFlags };
  const parsed = Format === "hcl2" ? await api.request("parseJob", { body }).catch(() => undefined) : undefined;
  return groups.map((group) => {
    if (group.Scaling === null) return group;
    const declared = parsed?.TaskGroups?.find(({ Name }) => Name === group.Name)?.Scaling;
    return { ...group, Scaling: { ...group.Scaling, Enabled: declared?.Enabled ?? true } };
  });
}

export async function evaluateJob(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const name = await resolveJob(api, invocation.arg(0));
  const body: BodyOf<"evaluateJob"> = {
    JobID: name.ID,
    EvalOptions: { ForceReschedule: flags.switch("force-reschedule") },
  };
  const response = await api.request("evaluateJob", { ...byId(name), body });
  if (!flags.switch("detach")) return follow(invocation, response, "Evaluated", flags.switch("force-reschedule"));
  invocation.out.line(`Created eval ID: "${idText(response.EvalID, invocation.verbose)}"`);
  return 0;
}
