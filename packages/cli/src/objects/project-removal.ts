import { errorMessage, namespaceFlag, StatusError } from "@steppe/shared";
import { jobValuesPrefix } from "@steppe/structs";

import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";
import { findProject, hasItems, jobsNear, type ProjectJobRow, projectOf, statePath } from "./project-jobs.js";
import { undefinedIfDenied } from "./resolve.js";

/** The end of the paths that the translation makes. Somebody else's variable is never deleted. */
const HASHED = /-[0-9a-f]{16}$/;

/** Deletes the job's variables, except those that `isNeeded` says it needs. A token that may not only gets a note. */
export async function deleteValues(
  invocation: Invocation,
  { ID, Namespace: namespace }: NamespacedId,
  isNeeded: (path: string) => boolean = () => false,
): Promise<void> {
  const { api } = invocation;
  try {
    const stored = await api.request("listVariables", { query: { namespace, prefix: jobValuesPrefix(ID) } });
    for (const { Path: path } of stored)
      if (HASHED.test(path) && !isNeeded(path)) await api.request("deleteVariable", { path, query: { namespace } });
  } catch (error) {
    if (!(error instanceof StatusError) || error.statusCode !== 403) throw error;
    invocation.note(`Warning: old variables of job "${ID}" stay: ${errorMessage(error)}`);
  }
}

/** The variables go when no task can start again, and while the job still leads to them after an interruption. */
export async function purgeProjectJob(invocation: Invocation, job: NamespacedId): Promise<void> {
  await invocation.api.request("deregisterJob", byId(job));
  // The launches of a periodic job read its variables.
  const query = { namespace: job.Namespace, prefix: `${job.ID}/` };
  for (const child of await invocation.api.request("listJobs", { query }))
    if (child.ParentID === job.ID && child.Status !== "dead")
      await invocation.api.request("deregisterJob", byId(child));
  await deleteValues(invocation, job);
  await invocation.api.request("deregisterJob", byId(job, { purge: true }));
}

/** The servers collect the job of a detached `compose run`, but not its copy of the values. */
async function deleteOneOffValues(invocation: Invocation, { ID, Namespace }: NamespacedId): Promise<void> {
  const { api } = invocation;
  const query = { namespace: Namespace, prefix: `nomad/jobs/${(await import("@steppe/compose")).oneOffPrefix(ID)}` };
  const stored = (await api.request("listVariables", { query }).catch(undefinedIfDenied)) ?? [];
  for (const id of new Set(stored.flatMap(({ Path }) => Path.split("/")[2] ?? []))) {
    const job = { ID: id, Namespace };
    // Projects with long names can share the prefix.
    if (!(await api.find("getJob", byId(job)))) await deleteValues(invocation, job);
  }
}

/** A migration, a launch or a one-off command that has not ended. A schedule itself runs nothing. */
const isLiveRun = ({ Type, Periodic, Status }: ProjectJobRow): boolean =>
  Type === "batch" && !Periodic && Status !== "dead";

/**
 * What `job stop PROJECT` does first, because the servers keep the services for the runs that are stopped already. The
 * schedules come last: `job start` starts those that were stopped after the main job.
 */
export async function stopRuns({ api }: Invocation, project: string, jobs: readonly ProjectJobRow[]): Promise<void> {
  for (const job of jobs) if (job.ID !== project && isLiveRun(job)) await api.request("deregisterJob", byId(job));
}

/**
 * Cancels the waiting runs of a project that has no main job. False if another job has that name, or if the servers
 * know no such project or are too old to record the stop.
 */
export async function recordStop({ api }: Invocation, { ID, Namespace }: NamespacedId): Promise<boolean> {
  const namesake = (await jobsNear(api, ID)).find((job) => job.ID === ID && job.Namespace === Namespace);
  if (namesake && projectOf(namesake) !== ID) return false;
  return Boolean((await api.request("deregisterJob", byId({ ID, Namespace }))).EvalID);
}

/** Like `recordStop`, for a name without any job. Only the variable shows that it is a project's. */
export async function recordJoblessStop(invocation: Invocation, project: NamespacedId): Promise<boolean> {
  const request = { path: statePath(project.ID), query: { namespace: project.Namespace } };
  // For a token that may only stop, the servers' response decides.
  const state = await invocation.api.find("getVariable", request).catch((error) => undefinedIfDenied(error) ?? null);
  if (state === undefined || !(await recordStop(invocation, project).catch(undefinedIfDenied))) return false;
  // A first run that has lost its lock is probably dead. If it is only suspended, the stop has cancelled it.
  return state === null || hasItems(state) || Boolean(state.Lock);
}

/**
 * The `listed` jobs, and those that a run has registered between that list and the project's stop. Call this after the
 * stop, from which on the servers refuse the run's registrations. It stops the runs among the late jobs.
 */
export async function withLateJobs(
  invocation: Invocation,
  project: NamespacedId,
  listed: readonly ProjectJobRow[],
): Promise<ProjectJobRow[]> {
  const jobs = new Map(listed.map((job) => [job.ID, job]));
  const late = (await findProject(invocation.api, project.ID)).filter(
    ({ ID, Namespace, Stop, Status }) =>
      Namespace === project.Namespace && (!jobs.has(ID) || (!Stop && Status !== "dead")),
  );
  await stopRuns(invocation, project.ID, late);
  for (const job of late) jobs.set(job.ID, job);
  return [...jobs.values()];
}

/** What `job stop PROJECT` does after it has stopped or purged the job of that name, if there is one. */
export async function stopRestOfProject(
  invocation: Invocation,
  project: NamespacedId,
  jobs: readonly ProjectJobRow[],
): Promise<void> {
  const { api, flags } = invocation;
  const purges = flags.switch("purge");
  if (purges) await deleteValues(invocation, project);
  // A batch job that has finished is the record that it need not run again, so only a purge removes it.
  for (const job of jobs.filter(({ ID, Status }) => ID !== project.ID && (purges || Status !== "dead"))) {
    if (purges) await purgeProjectJob(invocation, job);
    else if (!isLiveRun(job)) await api.request("deregisterJob", byId(job));
    if (!job.ParentID) invocation.note(`Job "${job.ID}" of the project ${purges ? "purged" : "stopped"}`);
  }
  if (purges) await deleteOneOffValues(invocation, project);
  const request = { path: statePath(project.ID), query: { namespace: project.Namespace } };
  // The stop has succeeded, also for a token that may not use variables.
  const state = await api.find("getVariable", request).catch(() => undefined);
  const list = `steppe volume status${namespaceFlag(project.Namespace)} -type host`;
  if (state?.Items?.["node"])
    invocation.note(`The volumes of "${project.ID}" stay, with their data. \`${list}\` lists them`);
  else if (purges && state && !state.Lock) await api.request("deleteVariable", request).catch(() => undefined);
}
