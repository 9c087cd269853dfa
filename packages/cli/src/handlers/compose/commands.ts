// `job run`, `job plan` and `job validate` for a Compose file.
import type { ResponseOf } from "@steppe/api";
import {
  asRunRecord,
  foreignJobReason,
  jobsOf,
  missingVolumes,
  NO_NODE,
  type ProjectJob,
  rehearse,
  RISKS,
  type Step,
} from "@steppe/compose";
import { errorMessage, StatusError } from "@steppe/shared";
import { isRunRecord } from "@steppe/structs";

import { errorLine, errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { jobsNear } from "../../objects/project-jobs.js";
import { changes, printPlan, validate } from "../jobs/job-run.js";
import { buildImages } from "./builds.js";
import { Observer, planOf } from "./observer.js";
import { splitWarnings } from "./progress.js";
import { Project, type Selection } from "./project.js";
import { Release } from "./release.js";
import { type Run, runRelease } from "./run.js";
import { StopWatch } from "./stop-watch.js";
import { backupChanges } from "./storage.js";
import { changedValues, missingValues } from "./values.js";

type Plan = ResponseOf<"planJob">;

export async function runJob(invocation: Invocation, selection?: Selection): Promise<number> {
  const { flags } = invocation;
  if (flags.switch("wait") && flags.switch("detach"))
    throw errors.usage({ expected: "either -wait or -detach", command: "steppe job run" });
  const project = new Project(invocation, selection?.services);
  if (selection) project.select(selection);
  const failure = await project.check();
  if (flags.switch("output")) return printJobs(project, failure);
  if (failure) throw failure.error;
  const stops = await StopWatch.begin(invocation, project.name);
  project.mentionVariants();
  // The lock is a variable below the job's path, which a foreign job must not get.
  const reason = foreignJobReason(project.translate(), await jobsNear(invocation.api, project.name));
  if (reason !== undefined) throw errors.invalid({ reason });
  const build = (): Promise<void> => stops.during((signal) => buildImages(project, { pushes: true, signal }));
  // A stop finds a project without jobs by its variable, which the lock creates. So a first run builds under the lock.
  if (!stops.isFirstRun) await build();
  const release = async (run: Run): Promise<number> => {
    if (stops.isFirstRun) await build();
    return new Release(project, run).perform();
  };
  return runRelease(invocation, project.name, release, stops);
}

/** The job as the last of `steps` registers it. A batch job that none registers stays as it is. */
function finalVersion(each: ProjectJob, steps: readonly Step[], observer: Observer): ProjectJob["job"] {
  const registered = steps.flatMap((step) => (step.kind === "register" && step.job.ID === each.job.ID ? step.job : []));
  const [last, current] = [registered.at(-1), observer.currentVersion(each.job.ID)];
  if (last || current?.Type !== "batch") return last ?? { ...each.job, Meta: current?.Meta ?? each.job.Meta };
  // A migration does not run again for its `disconnect` block, which differs between releases of Steppe.
  const Disconnect = current.TaskGroups[0]?.Disconnect;
  const TaskGroups = each.job.TaskGroups?.map((group) => (group.Disconnect ? { ...group, Disconnect } : group));
  const job = { ...each.job, TaskGroups, Meta: current.Meta ?? each.job.Meta };
  return isRunRecord(current) ? asRunRecord(job) : job;
}

/** Prints one JSON document for each job, and says what they still lack in the cluster. */
async function printJobs(project: Project, failure: { error: unknown } | undefined): Promise<number> {
  const { invocation } = project;
  if (failure) {
    for (const { job } of jobsOf(project.translate())) invocation.out.json({ Job: job });
    invocation.note(`The names of the variables and the node are placeholders: ${errorMessage(failure.error)}`);
    return 0;
  }
  await buildImages(project, { pushes: false });
  const observer = await Observer.begin(project);
  const wanted = project.wanted();
  const { translation } = wanted;
  // Nothing is registered, so nothing is refused.
  const options = { ...wanted.options, allows: RISKS, checkIndex: undefined, isNamedAfterDirectory: false };
  const observed = { ...(await observer.observe(translation)), nearJobs: [] };
  const { steps } = await rehearse({ ...wanted, options }, observed, (job) =>
    planOf(invocation, job).catch((error: unknown) => {
      if (!(error instanceof StatusError)) throw error;
      return { Warnings: "", FailedTGAllocs: null, Annotations: null };
    }),
  );
  let lacking = missingVolumes(project.volumes, translation.storage).length;
  for (const each of jobsOf(translation)) {
    // That rehearsal has allowed everything, which the printed job must not.
    const { ComposeDatabases } = observer.currentVersion(each.job.ID) ?? {};
    const job = finalVersion(each, steps, observer);
    // The record of a run has no copy, and a job to take over needs them.
    const TaskGroups = job.TaskGroups.map((group) =>
      job.Type === "batch" ? { ...group, Count: each.job.TaskGroups[0]?.Count } : group,
    );
    invocation.out.json({ Job: { ...job, TaskGroups, ComposeDatabases } });
    lacking += (await missingValues(invocation, each)).length;
  }
  if (lacking > 0)
    invocation.note(
      `Variables or volumes of these jobs do not exist yet (${lacking}). Run the file once, and print the jobs again`,
    );
  return 0;
}

/** Exit code 0: nothing would change; 1: something would; 255: the plan failed, or a run would be refused. */
export async function planJob(invocation: Invocation): Promise<number> {
  try {
    const { flags, out } = invocation;
    const project = new Project(invocation);
    const failure = await project.check();
    if (failure) throw failure.error;
    project.mentionVariants();
    await buildImages(project, { pushes: false });
    const observer = await Observer.begin(project);
    const wanted = project.wanted();
    const { translation } = wanted;
    const observed = await observer.observe(translation);
    const { steps, notes } = await rehearse(wanted, observed, (job) => planOf(invocation, job));
    for (const step of steps) if (step.kind === "refuse") throw errors.invalid({ reason: step.reason });
    for (const note of notes) if (note.kind === "warning") invocation.note(`Warning: ${note.text}`);
    const createsVolumes = steps.some(({ kind }) => kind === "createVolume");
    const plans = new Map<ProjectJob, Plan>();
    for (const each of jobsOf(translation)) {
      const plan = await planOf(invocation, finalVersion(each, steps, observer));
      // The scheduler cannot know of the volumes that the run creates first.
      if (plan.FailedTGAllocs && createsVolumes)
        for (const name of translation.storage.services) delete plan.FailedTGAllocs[name];
      plans.set(each, plan);
    }
    const all = [...plans.values()];
    const removesJobs = steps.some(({ kind }) => kind === "purge");
    const backups = await backupChanges(project, translation.storage);
    const hasOtherSteps = createsVolumes || removesJobs || backups.length > 0;
    const exitCode = hasOtherSteps || all.some((plan) => changes(plan) || replacesLater(plan)) ? 1 : 0;
    if (flags.optionalSwitch("diff") === false) for (const plan of all) plan.Diff = null;
    if (flags.switch("json-output")) for (const plan of all) out.json(plan);
    else if (flags.has("t")) for (const plan of all) await invocation.printed(plan);
    else {
      out.heading("Steps:");
      const summaries = steps.flatMap((step) => ("summary" in step ? step.summary : []));
      for (const [at, summary] of [...summaries, ...backups].entries()) out.line(`${at + 1}. ${summary}`);
      for (const [each, plan] of plans) await printProjectPlan(invocation, each, plan);
    }
    return exitCode;
  } catch (error) {
    process.stderr.write(`Error during plan: ${errorLine(error)}\n`);
    return 255;
  }
}

/** A group that waits is not in the scheduler's counts. */
const replacesLater = ({ AwaitedJobs }: Plan): boolean => Boolean(AwaitedJobs?.length);

async function printProjectPlan(invocation: Invocation, each: ProjectJob, plan: Plan): Promise<void> {
  const { api, out } = invocation;
  out.line();
  printPlan(invocation, plan);
  for (const [task, names] of await changedValues(invocation, each, await api.find("getJob", { id: each.job.ID })))
    out.line(`Changed values of ${task}: ${names.join(", ")}`);
  if (each.job.Type === "service") out.line(`Job Modify Index: ${plan.JobModifyIndex}`);
}

export async function validateJob(invocation: Invocation): Promise<number> {
  const { out } = invocation;
  const project = new Project(invocation);
  await project.check();
  const translation = project.translate();
  // Only a run chooses the node and creates the volumes.
  const placeholders = [NO_NODE, ...missingVolumes(project.volumes, translation.storage).map((name) => `"${name}"`)];
  for (const { job } of jobsOf(translation)) {
    const response = await validate(invocation, job);
    for (const warning of splitWarnings(response.Warnings))
      if (!placeholders.some((text) => warning.includes(text))) invocation.note(`Warning: ${warning}`);
    if (response.Error) throw errors.invalid({ reason: `the job "${job.ID}" is not valid: ${response.Error}` });
  }
  out.line(out.colour("green", "Job validation successful"));
  return 0;
}
