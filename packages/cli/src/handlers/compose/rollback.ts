// `steppe compose releases` and `rollback`.
import {
  isReleasedJob,
  jobsOf,
  nextStep,
  type Observed,
  oldValueRisks,
  planRollback,
  releasesOf,
  type RollbackPlan,
  rollbackTargetOf,
  tasksToCompare,
  unreleasedSchedules,
  type Variable,
} from "@steppe/compose";
import { systemClock } from "@steppe/shared";
import type { Job, Task, TaskGroup } from "@steppe/structs";

import { errors } from "../../errors.js";
import { timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { jobsNear } from "../../objects/project-jobs.js";
import { readThroughOutage } from "../../outage.js";
import { awaitOldCopies } from "../../waiting/old-copies.js";
import { report } from "../../waiting/verdict.js";
import { imageOf } from "./copies.js";
import { pullChosenImages } from "./images.js";
import { findReleased, type ReleasedProject, servicesOf } from "./lookup.js";
import { observeJobs } from "./observer.js";
import { type Run, runRelease } from "./run.js";
import { Steps } from "./steps.js";
import { readableNodes } from "./storage.js";
import { warnOfSchedules } from "./unfinished-release.js";
import { readStorageValues, readValues } from "./values.js";

const RISKS = ["old-image", "old-values", "shared-domain"];

/** Another job can have the name of a project that has only batch jobs. */
function mainJobOf({ name, rows }: ReleasedProject): string {
  if (rows.some(({ ID }) => ID === name)) return name;
  throw errors.invalid({ reason: `no service of "${name}" keeps running, so it has no releases: run an earlier file` });
}

export async function listReleases(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const project = await findReleased(invocation);
  const id = mainJobOf(project);
  const versions = (await api.request("listJobVersions", { id })).Versions ?? [];
  const deployments = await api.request("listJobDeployments", { id });
  const events = (await api.find("getJobTimeline", { id })) ?? [];
  const schedules = unreleasedSchedules(versions, project.rows);
  const past = releasesOf(versions, deployments);
  const releases = past.map(({ version, first, outcome, revertOf, notReverted, isScaling }) => ({
    Release: version.Version,
    SubmitTime: version.SubmitTime,
    Author: events.find(({ Time, Submitter }) => Time === version.SubmitTime && Submitter)?.Submitter ?? "",
    Status: version === versions[0] && schedules.length > 0 ? "unfinished" : outcome,
    IsCurrent: version === versions[0],
    IsScaling: isScaling,
    IsPasswordChange: !isScaling && first.ComposeRelease?.IsPasswordChange === true,
    RevertOf: revertOf ?? null,
    NotReverted: notReverted,
    UnreleasedSchedules: version === versions[0] ? schedules : [],
    RollbackTo: rollbackTargetOf(first.ComposeRelease) ?? null,
    Services: servicesOf(version).map(({ task }) => ({
      Name: task.Name,
      Image: imageOf(task),
      Digest: digestOf(task),
    })),
  }));
  if (await invocation.printed(releases)) return 0;
  const all = releases.flatMap(({ Services }) => Services);
  const rows = releases.map((release) => {
    const { Release, SubmitTime, Author, Status, IsCurrent, IsScaling, RevertOf, RollbackTo, Services } = release;
    const notes = [
      IsCurrent && "current",
      IsScaling && "scaling",
      release.IsPasswordChange && "new password",
      RevertOf !== null && `revert of ${RevertOf}`,
      release.NotReverted.length > 0 && `mixed: ${release.NotReverted.join(" ")} not reverted`,
      RollbackTo !== null && `rollback to ${RollbackTo}`,
    ];
    // A tag such as `latest` does not tell the releases apart.
    const images = Services.map(({ Image, Digest }) =>
      Digest && all.some((other) => other.Image === Image && other.Digest !== Digest)
        ? `${Image}@${Digest.slice(7, 15)}`
        : Image,
    );
    const status = [Status, ...notes].filter(Boolean).join(", ");
    return [Release, timeText(SubmitTime), Author, status, [...new Set(images)].join(" ")];
  });
  out.table(["Release", "Time", "Author", "Status", "Images"], rows);
  warnOfSchedules(invocation, versions, schedules);
  return 0;
}

const digestOf = ({ Config }: Task): string =>
  (Config?.["image_digests"] as string[] | undefined)?.[0]?.replace(/.*@/, "") ?? "";

export async function rollBack(invocation: Invocation): Promise<number> {
  const { args, flags } = invocation;
  if (args.some((word) => !/^\d{1,15}$/.test(word)))
    throw errors.usage({ expected: "a number from `steppe compose releases`", command: "steppe compose rollback" });
  const value = flags.list("allow").find((risk) => !RISKS.includes(risk));
  if (value !== undefined) throw errors.flagValue({ flag: "allow", expected: RISKS.join(" or "), value });
  const project = mainJobOf(await findReleased(invocation, { changes: "some" }));
  if (flags.switch("dry-run")) return returnToRelease(invocation, project);
  return runRelease(invocation, project, (run) => returnToRelease(invocation, project, run));
}

/** Without a run, it only prints what would change. */
async function returnToRelease(invocation: Invocation, project: string, run?: Run): Promise<number> {
  const { args, flags, out } = invocation;
  let observed = await readThroughOutage(invocation, () => observeProject(invocation, project));
  const allows = flags.list("allow");
  const version = args.length > 0 ? Number(args[0]) : undefined;
  const request = { project, version, keeps: flags.list("keep"), allowsOldImage: allows.includes("old-image") };
  const plan = planRollback(request, observed);
  if ("refusal" in plan) throw errors.invalid({ reason: plan.refusal });
  // The first decision has the refusals that no flag lifts. They come before the pulls, and in a dry run too.
  const { step } = nextStep(plan.wanted, observed);
  if (step.kind === "refuse") throw errors.invalid({ reason: step.reason });
  if (!allows.includes("old-values")) await refuseOldValues(invocation, plan, observed);
  const options = { ...plan.wanted.options, allows: allows.filter((risk) => risk === "shared-domain") };
  const wanted = { ...plan.wanted, options };
  out.heading(`Back to release ${options.rollbackTo}. No migration runs, and none is undone`);
  for (const line of plan.lines) out.line(line);
  if (plan.lines.length === 0) out.line("No service has to change. To go further back, name a release");
  if (run === undefined) return 0;
  const jobs = jobsOf(wanted.translation).map(({ job }) => job);
  await run.stops.during(async (signal) => {
    for (const job of jobs) await pullChosenImages(invocation, job, observed.jobs.get(job.ID)?.versions[0], signal);
  });
  const ids = jobs.map(({ ID }) => ID);
  const code = await new Steps(invocation, run, {
    look: async () => {
      const now = await observeJobs(invocation, project, ids, observed.jobs);
      observed = { ...observed, ...now, nowMs: systemClock.monotonicMs() };
      return { wanted, observed };
    },
  }).takeAll();
  if (code !== 0) return code;
  for (const line of plan.idleLines) invocation.note(`Warning: ${line}`);
  return report(invocation, await awaitOldCopies(invocation, plan.target));
}

async function refuseOldValues(invocation: Invocation, plan: RollbackPlan, observed: Observed): Promise<void> {
  const wanted = jobsOf(plan.wanted.translation).map(({ job }) => job as Job);
  const current = wanted.flatMap(({ ID }) => observed.jobs.get(ID)?.versions[0] ?? []);
  let values = observed.values ?? [];
  for (const job of [plan.target, ...wanted.filter(({ ID }) => ID !== plan.target.ID)]) {
    const tasks = tasksToCompare(job, observed.jobs.get(job.ID)?.versions[0]);
    values = values.concat(
      await readThroughOutage(invocation, () => readValues(invocation.api, job.ID, tasks, values)),
    );
  }
  const groupsOf = (jobs: readonly Job[]): TaskGroup[] => jobs.flatMap(({ TaskGroups }) => TaskGroups);
  const target = plan.target.TaskGroups.filter(({ Name }) => !invocation.flags.list("keep").includes(Name));
  const groups = { target, current: groupsOf(current), wanted: groupsOf(wanted) };
  const risks = oldValueRisks({ ...groups, values });
  if (risks.length > 0) throw errors.invalid({ reason: risks.join("\n") });
}

async function observeProject(invocation: Invocation, project: string): Promise<Observed> {
  const { api } = invocation;
  const ids = (await jobsNear(api, project)).flatMap((row) => (isReleasedJob(row, project) ? row.ID : []));
  const { nearJobs, jobs } = await observeJobs(invocation, project, ids, new Map());
  let values: Variable[] = [];
  for (const version of jobs.get(project)?.versions ?? [])
    values = values.concat(await readStorageValues(invocation, version, values));
  const volumes = await api.request("listVolumes", { query: { type: "host" } });
  const nodes = await readableNodes(api);
  return { nowMs: systemClock.monotonicMs(), state: {}, nodes, volumes, values, nearJobs, jobs };
}
