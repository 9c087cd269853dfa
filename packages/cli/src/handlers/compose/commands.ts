// `job run`, `job plan` and `job validate` for a Compose file.
import type { ResponseOf } from "@steppe/api";
import type { ProjectJob, Translation } from "@steppe/compose";
import { errorMessage } from "@steppe/shared";

import { errorLine, errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { changes, printPlan, validate } from "../jobs/job-run.js";
import { planOf, readRunning, successorOf } from "./main-job.js";
import { lastRunOf, nextAttempt } from "./one-shots.js";
import { checkOwnership } from "./ownership.js";
import { withProjectLock } from "./project-lock.js";
import { jobsOf, NO_NODE, Project } from "./project.js";
import { Release, splitWarnings } from "./release.js";
import { checkDroppedVolumes, findNode, missingVolumes, nodeName, readableNodes } from "./storage.js";
import { changedValues, missingValues } from "./values.js";

type Plan = ResponseOf<"planJob">;

export async function runJob(invocation: Invocation): Promise<number> {
  const { flags } = invocation;
  if (flags.switch("wait") && flags.switch("detach"))
    throw errors.usage({ expected: "either -wait or -detach", command: "steppe job run" });
  const project = new Project(invocation);
  const failure = await project.check();
  if (flags.switch("output")) return printJobs(project, failure);
  if (failure) throw failure.error;
  // The lock is a variable below the job's path, which a foreign job must not get.
  await checkOwnership(project, project.translate());
  return withProjectLock(invocation, project.name, (lock) => new Release(project, lock).run());
}

/** Prints one JSON document for each job, and says what they still lack in the cluster. */
async function printJobs(project: Project, failure: { error: unknown } | undefined): Promise<number> {
  const { invocation } = project;
  if (!failure) await findNode(project, project.translate().storage, await readableNodes(invocation.api));
  const translation = project.translate();
  const lacking = failure ? [] : missingVolumes(project, translation.storage);
  for (const each of jobsOf(translation)) {
    invocation.out.json({ Job: failure ? each.job : await nextVersionOf(invocation, translation, each) });
    if (!failure) lacking.push(...(await missingValues(invocation, each)).map(({ path }) => path));
  }
  if (failure)
    invocation.note(`The names of the variables and the node are placeholders: ${errorMessage(failure.error)}`);
  else if (lacking.length > 0)
    invocation.note(
      `Variables or volumes of these jobs do not exist yet (${lacking.length}). Run the file once, and print the jobs again`,
    );
  return 0;
}

/** Exit code 0: nothing would change; 1: something would; 255: the plan failed. */
export async function planJob(invocation: Invocation): Promise<number> {
  try {
    const { flags, out } = invocation;
    const project = new Project(invocation);
    const failure = await project.check();
    if (failure) throw failure.error;
    const nodes = await readableNodes(invocation.api);
    await findNode(project, project.translate().storage, nodes);
    const translation = project.translate();
    const removed = await checkOwnership(project, translation);
    for (const warning of await checkDroppedVolumes(project, translation)) invocation.note(warning);
    const volumes = missingVolumes(project, translation.storage);
    const plans = new Map<ProjectJob, Plan>();
    for (const each of jobsOf(translation)) plans.set(each, await planProjectJob(project, translation, each));
    const all = [...plans.values()];
    const exitCode =
      removed.length + volumes.length > 0 || all.some((plan) => changes(plan) || replacesLater(plan)) ? 1 : 0;
    if (flags.optionalSwitch("diff") === false) for (const plan of all) plan.Diff = null;
    if (flags.switch("json-output")) for (const plan of all) out.json(plan);
    else if (flags.has("t")) for (const plan of all) await invocation.printed(plan);
    else {
      const place =
        project.nodeID === NO_NODE ? "a node that the first run chooses" : `node ${nodeName(nodes, project.nodeID)}`;
      for (const name of volumes) out.line(`+ Volume: "${name}", empty, on ${place}`);
      for (const { ID } of removed) out.line(`- Job: "${ID}"`);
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

/** The job as a run would register it now. */
async function nextVersionOf(
  invocation: Invocation,
  { oneShots }: Translation,
  each: ProjectJob,
): Promise<ProjectJob["job"]> {
  const oneShot = oneShots.find((other) => other === each);
  if (oneShot) return nextAttempt(oneShot, await lastRunOf(invocation, oneShot));
  const { current } = await readRunning(invocation, each.job.ID);
  return (await successorOf(invocation, each.job, current)).job;
}

async function planProjectJob(project: Project, translation: Translation, each: ProjectJob): Promise<Plan> {
  const { invocation } = project;
  const { storage } = translation;
  const plan = await planOf(invocation, await nextVersionOf(invocation, translation, each));
  // The scheduler cannot know of the volumes that the run creates first.
  if (plan.FailedTGAllocs && (project.nodeID === NO_NODE || missingVolumes(project, storage).length > 0))
    for (const name of storage.services) delete plan.FailedTGAllocs[name];
  return plan;
}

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
  const placeholders = [NO_NODE, ...missingVolumes(project, translation.storage).map((name) => `"${name}"`)];
  for (const { job } of jobsOf(translation)) {
    const response = await validate(invocation, job);
    for (const warning of splitWarnings(response.Warnings))
      if (!placeholders.some((text) => warning.includes(text))) invocation.note(`Warning: ${warning}`);
    if (response.Error) throw errors.invalid({ reason: `the job "${job.ID}" is not valid: ${response.Error}` });
  }
  out.line(out.colour("green", "Job validation successful"));
  return 0;
}
