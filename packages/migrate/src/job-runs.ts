// Starts and stops a job, and waits for the result. It uses only the API that Nomad and Steppe share.
import { NS_PER_MS, sleep, StatusError, systemClock } from "@steppe/shared";
import {
  type Deployment,
  type Job,
  type JobSubmission,
  MESH_DRIVER,
  placementProblems,
  type PlannedPlacements,
  type TaskState,
  restartsOf,
} from "@steppe/structs";

import { type ClusterApi, ignoring, jobPath, mapConcurrently, type NamespacedId } from "./clusters.js";
import { unreadyPlugin } from "./csi.js";
import { errors } from "./errors.js";
import type { JobStub } from "./nomad-objects.js";

const POLL_MS = 250;
/** How long the allocations of a job without a deployment must run undisturbed. */
const MIN_HEALTHY_MS = 10_000;

export interface AllocationStub {
  readonly ID: string;
  readonly Name: string;
  readonly NodeID: string;
  readonly JobID: string;
  readonly JobType: string;
  readonly TaskGroup: string;
  readonly JobVersion: number;
  readonly CreateIndex: number;
  readonly DesiredStatus: string;
  readonly ClientStatus: string;
  readonly ClientDescription: string;
  readonly DeploymentStatus?: { readonly Healthy?: boolean | null; readonly Canary?: boolean } | null;
  readonly TaskStates?: Readonly<Record<string, TaskState>> | null;
}

export const listAllocations = (api: ClusterApi, name: NamespacedId): Promise<AllocationStub[]> =>
  api.list(jobPath(name, "/allocations"));

/** Whether the allocation runs or starts, and is meant to. */
export const isLive = ({ DesiredStatus, ClientStatus }: AllocationStub): boolean =>
  DesiredStatus === "run" && ["pending", "running"].includes(ClientStatus);

export const placesNothing = (job: Job): boolean => Boolean(job.Periodic ?? job.ParameterizedJob);

/** Polls until `pending` returns undefined. @throws its last text after the timeout */
export async function waitFor(timeoutMs: number, pending: () => Promise<string | undefined>): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  for (let reason = await pending(); reason !== undefined; reason = await pending()) {
    if (performance.now() > deadlineMs) throw errors.invalid({ reason: `after ${timeoutMs / 1000}s, ${reason}` });
    await sleep(systemClock, POLL_MS);
  }
}

/**
 * The job without what Steppe adds at registration, which Nomad could not place, and which Steppe adds again. Without a
 * region, each cluster takes the job for its own.
 */
function requestJob(job: Job): object {
  const TaskGroups = job.TaskGroups.map((group) => ({
    ...group,
    Constraints: group.Constraints?.filter(({ LTarget }) => LTarget !== "${attr.steppe.features}"),
    Tasks: group.Tasks.filter(({ Driver }) => Driver !== MESH_DRIVER),
  }));
  return { ...job, TaskGroups, Stop: false, Stable: false, Region: null, VersionTag: null, StatusDescription: "" };
}

interface Diff {
  readonly Type: string;
  readonly Name?: string;
  readonly Fields?: readonly Diff[] | null;
  readonly Objects?: readonly Diff[] | null;
  readonly TaskGroups?: readonly Diff[] | null;
  readonly Tasks?: readonly Diff[] | null;
}

const plan = (api: ClusterApi, job: Job): Promise<PlannedPlacements & { Diff: Diff }> =>
  api.send("PUT", jobPath(job, "/plan"), { Job: requestJob(job), Diff: true });

/** Whether registering this job of the other cluster would change nothing here, except that it would start it. */
export async function isCurrentVersion(api: ClusterApi, job: Job): Promise<boolean> {
  const differs = ({ Type, Name, Fields, Objects, TaskGroups, Tasks }: Diff, path: string): boolean => {
    if (Type === "None" || /^\/\/Stop$|\/Scaling\/Enabled$/.test(`${path}/${Name}`)) return false;
    const parts = [Fields, Objects, TaskGroups, Tasks].flatMap((some) => some ?? []);
    return parts.length === 0 || parts.some((part) => differs(part, `${path}/${Name ?? ""}`));
  };
  return !differs((await plan(api, job)).Diff, "");
}

/** @throws if the cluster would refuse the job, or has no room for it */
export async function requirePlacement(api: ClusterApi, job: Job): Promise<void> {
  const own = await plan(api, job);
  // A periodic or parameterized job places nothing itself, so a child is planned.
  const child = { ...job, ID: `${job.ID}/planned`, Periodic: null, ParameterizedJob: null };
  const problems = placementProblems(job, placesNothing(job) ? await plan(api, child) : own);
  if (problems.length > 0) throw errors.invalid({ reason: `${api.name} cannot place ${problems.join("; ")}` });
}

/**
 * Registers the job, unless `replaced` is no longer the cluster's current version. Resolves with the version that it
 * has written, or with undefined if somebody else has written first, or at once afterwards.
 */
export async function startJob(
  api: ClusterApi,
  { job, submission }: { job: Job; submission: JobSubmission | undefined },
  replaced: Job | undefined,
): Promise<Job | undefined> {
  const condition = { EnforceIndex: true, JobModifyIndex: replaced?.JobModifyIndex ?? 0 };
  try {
    const body = { Job: requestJob(job), Submission: submission ?? null, ...condition };
    const { JobModifyIndex } = await api.send<{ JobModifyIndex: number }>("PUT", jobPath(job), body);
    const current = await api.find<Job>(jobPath(job));
    return current && current.JobModifyIndex <= JobModifyIndex ? current : undefined;
  } catch (error) {
    if (error instanceof StatusError && /Enforcing job modify index/i.test(error.message)) return undefined;
    throw error;
  }
}

export async function stopJob(api: ClusterApi, name: NamespacedId): Promise<void> {
  await api.send("DELETE", jobPath(name)).catch(ignoring(404));
}

export async function childrenOf(api: ClusterApi, { ID, Namespace }: NamespacedId): Promise<JobStub[]> {
  const query = `namespace=${encodeURIComponent(Namespace)}&prefix=${encodeURIComponent(`${ID}/`)}`;
  return (await api.list<JobStub>(`/v1/jobs?${query}`)).filter(({ ParentID }) => ParentID === ID);
}

/**
 * Waits until no allocation of a stopped job runs, or somebody has started it again. An `unknown` one may still run.
 */
export function waitUntilStopped(api: ClusterApi, name: NamespacedId, timeoutMs: number): Promise<void> {
  return waitFor(timeoutMs, async () => {
    const allocations = await api.list<AllocationStub>(`${jobPath(name, "/allocations")}&all=true`);
    const live = allocations.find(({ ClientStatus }) => ["pending", "running", "unknown"].includes(ClientStatus));
    if (live === undefined || (await isStarted(api, name))) return undefined;
    return `${live.Name} is still ${live.ClientStatus} in ${api.name}`;
  });
}

export const isStarted = async (api: ClusterApi, name: NamespacedId): Promise<boolean> =>
  (await api.find<Job>(jobPath(name)))?.Stop === false;

/** The latest results of an allocation's checks. Undefined if its node does not respond. */
export async function readChecks(api: ClusterApi, allocID: string, namespace: string) {
  type Checks = Record<string, { Service: string; Check: string; Status: string }> | null;
  const path = `/v1/client/allocation/${allocID}/checks?namespace=${encodeURIComponent(namespace)}`;
  const checks = await api
    .with({ patienceMs: 0 })
    .get<Checks>(path)
    .catch(ignoring(404, 500, 502, 503, 504));
  return checks === undefined ? undefined : Object.values(checks ?? {});
}

const wantedOf = (job: Job): number =>
  job.TaskGroups.reduce((sum, { Count }) => sum + (job.Type === "system" ? Math.min(Count, 1) : Count), 0);

/** Whether a job has all its allocations, in whichever versions, and a deployment has found them healthy. */
export async function isServing(api: ClusterApi, job: Job): Promise<boolean> {
  if (placesNothing(job)) return true;
  const healthy = (await listAllocations(api, job)).filter(
    (one) => isLive(one) && one.DeploymentStatus?.Healthy === true && !one.DeploymentStatus.Canary,
  );
  return healthy.length >= wantedOf(job);
}

export const hasRunningAllocation = async (api: ClusterApi, job: Job): Promise<boolean> =>
  placesNothing(job) || (await listAllocations(api, job)).some((one) => isLive(one) && one.ClientStatus === "running");

/**
 * Returns a function that throws if the job has been stopped, or an allocation that runs now has failed or restarted.
 */
export async function watchForFailure(api: ClusterApi, name: NamespacedId): Promise<() => Promise<void>> {
  const before = new Map((await listAllocations(api, name)).filter(isLive).map((one) => [one.ID, restartsOf(one)]));
  return async () => {
    if (!(await isStarted(api, name))) throw errors.stopped({ cluster: api.name });
    const failed = (await listAllocations(api, name)).find(
      (one) =>
        before.has(one.ID) && (["failed", "lost"].includes(one.ClientStatus) || restartsOf(one) !== before.get(one.ID)),
    );
    if (failed) throw errors.invalid({ reason: `${failed.Name} has failed in ${api.name}: ${lastEventOf(failed)}` });
  };
}

/**
 * Waits until this version is healthy, or until another has replaced it. With `promotes`, healthy canaries are
 * promoted.
 * @throws as soon as an allocation or the deployment has failed
 */
export async function waitUntilHealthy(
  api: ClusterApi,
  job: Job,
  { timeoutMs, promotes }: { timeoutMs: number; promotes: boolean },
): Promise<void> {
  if (placesNothing(job)) return;
  const wanted = wantedOf(job);
  const minHealthyMs = job.TaskGroups.map(({ Update }) =>
    Update?.MaxParallel ? Update.MinHealthyTime / NS_PER_MS : MIN_HEALTHY_MS,
  ).reduce((longestMs, timeMs) => Math.max(longestMs, timeMs), 0);
  let steady = { state: "", sinceMs: 0 };
  await waitFor(timeoutMs, async () => {
    const current = await api.find<Job>(jobPath(job));
    if (current?.Stop !== false) throw errors.stopped({ cluster: api.name });
    const allocations = (await listAllocations(api, job)).filter(
      ({ JobVersion, DesiredStatus }) => JobVersion === job.Version && DesiredStatus === "run",
    );
    const failed = allocations.find((one) => one.ClientStatus === "failed" || one.DeploymentStatus?.Healthy === false);
    if (failed) throw errors.invalid({ reason: `${failed.Name} has failed in ${api.name}: ${lastEventOf(failed)}` });
    // It is read after the allocations, because one plan creates both.
    const deployment = await deploymentOf(api, job);
    const isReplaced = current.JobModifyIndex !== job.JobModifyIndex;
    if (deployment?.Status === "failed")
      throw errors.invalid({ reason: `its deployment in ${api.name}: ${deployment.StatusDescription}` });
    if (isReplaced) return undefined;
    if (deployment && promotes) await promoteCanaries(api, deployment);
    const running = allocations.filter(({ ClientStatus }) => ClientStatus === "running");
    const pending = allocations.find(({ ClientStatus }) => ClientStatus === "pending");
    if (pending) return `${pending.Name} has not started in ${api.name}: ${lastEventOf(pending)}`;
    if (running.length < wanted) return `${running.length} of ${wanted} allocations run in ${api.name}`;
    const unready = await unreadyPlugin(api, job);
    if (unready) return unready;
    if (deployment)
      return deployment.Status === "successful"
        ? undefined
        : `it is not healthy in ${api.name}: ${deployment.StatusDescription}`;
    const checks = await mapConcurrently(running, ({ ID }) => readChecks(api, ID, job.Namespace));
    const failing = checks.flatMap((some) => some ?? []).find(({ Status }) => Status !== "success");
    const state = JSON.stringify(
      running.map(({ ID, TaskStates }) => [ID, Object.values(TaskStates ?? {}).map((task) => task.Restarts)]),
    );
    if (failing || state !== steady.state) steady = { state, sinceMs: performance.now() };
    if (failing) return `check "${failing.Check}" does not pass in ${api.name}`;
    return wanted === 0 || performance.now() - steady.sinceMs >= minHealthyMs
      ? undefined
      : `it is not healthy in ${api.name}`;
  });
}

export async function deploymentOf(api: ClusterApi, job: Job): Promise<Deployment | undefined> {
  const deployments = await api.list<Deployment>(jobPath(job, "/deployments"));
  return deployments
    .filter(({ JobVersion, JobCreateIndex }) => JobVersion === job.Version && JobCreateIndex === job.CreateIndex)
    .sort((a, b) => b.CreateIndex - a.CreateIndex)[0];
}

async function promoteCanaries(api: ClusterApi, { ID, Namespace, Status, TaskGroups }: Deployment): Promise<void> {
  const waiting = Object.values(TaskGroups ?? {}).filter(
    ({ DesiredCanaries, Promoted }) => DesiredCanaries > 0 && !Promoted,
  );
  if (
    Status !== "running" ||
    waiting.length === 0 ||
    waiting.some((group) => group.HealthyAllocs < group.DesiredCanaries)
  )
    return;
  const path = `/v1/deployment/promote/${ID}?namespace=${encodeURIComponent(Namespace)}`;
  // If the deployment has moved on meanwhile, the next look at it says how.
  await api.send("PUT", path, { DeploymentID: ID, All: true }).catch(ignoring(400, 500));
}

function lastEventOf({ TaskStates, ClientDescription }: AllocationStub): string {
  const events = Object.values(TaskStates ?? {}).flatMap((task) => task.Events ?? []);
  const last = (pattern: RegExp) => events.findLast(({ Type }) => pattern.test(Type));
  const telling = last(/Fail|Terminated/) ?? last(/Unhealthy/) ?? events.at(-1);
  return telling?.DisplayMessage || ClientDescription || "no task has reported";
}
