import { deploymentOf, type ReadView } from "@steppe/state";
import {
  type Allocation,
  type AwaitedJob,
  findGroup,
  hasDependencies,
  hasFailedByPeer,
  isRolloutCoordinated,
  type Job,
  type TaskGroup,
  writesAlone,
} from "@steppe/structs";

import { isOfVersion, needsStop } from "./classification.js";
import { unmetDependencies } from "./dependencies.js";
import { awaitsTurn, usesDeployments } from "./deployments.js";
import { presentGroup } from "./renamed-copies.js";
import { runningVersion } from "./running-version.js";
import { needsReplacement } from "./task-changes.js";

/**
 * The groups that stay on an earlier version while the job's version waits for its dependencies, each with that
 * version. Their allocations are not updated, and those that they lack are placed with the earlier version.
 */
export function keptVersions(view: ReadView, job: Job, allocs: readonly Allocation[]): ReadonlyMap<string, Job> {
  const kept = removedBeforeTurn(view, job, allocs);
  if (!hasDependencies(job)) return kept;
  const awaited = job.TaskGroups.flatMap((group) => unmetDependencies(view, job, group, allocs));
  if (awaited.length === 0) return kept;
  const hasBegun = allocs.some((alloc) => isOfVersion(alloc, job));
  for (const name of new Set([...job.TaskGroups.map(({ Name }) => Name), ...allocs.map(presentGroup)])) {
    const own = allocs.filter((alloc) => presentGroup(alloc) === name);
    const running = runningVersion(view, job, name, own);
    if (!running) continue;
    const group = findGroup(job, name);
    const delayed = awaited.filter(({ TaskGroup }) => needsReplacement(running, job, TaskGroup));
    const waits = awaited.some(({ TaskGroup }) => TaskGroup === name);
    // A group that waits may be the successor of a removed one.
    const awaitsSuccessor = !group && delayed.length > 0 && !holdsUpAnother(findGroup(running, name), job, awaited);
    // An update in place would begin a deployment that cannot finish, and a deployment blocks `job scale`. A wait for
    // a group of the same job holds nothing back, because that group may need the update.
    const defersDeployment =
      group !== undefined &&
      !hasBegun &&
      usesDeployments(job, group) &&
      !needsReplacement(running, job, name) &&
      delayed.some(({ Namespace, JobID }) => JobID !== job.ID || Namespace !== job.Namespace);
    if (waits || awaitsSuccessor || defersDeployment) kept.set(name, running);
  }
  return kept;
}

/** The groups that a multiregion version removes run on while this region may not start their successors. */
function removedBeforeTurn(view: ReadView, job: Job, allocs: readonly Allocation[]): Map<string, Job> {
  const kept = new Map<string, Job>();
  if (!isRolloutCoordinated(job) || job.Type !== "service") return kept;
  if (!job.TaskGroups.some((group) => group.Count > 0 && usesDeployments(job, group))) return kept;
  const deployment = deploymentOf(view, job);
  if (!awaitsTurn(job, deployment, allocs) && !hasFailedByPeer(deployment)) return kept;
  for (const [name, own] of Map.groupBy(allocs, presentGroup)) {
    const running = findGroup(job, name) || !own.some(needsStop) ? undefined : runningVersion(view, job, name, own);
    if (running) kept.set(name, running);
  }
  return kept;
}

/**
 * Whether a group that could start needs a removed group's volume or static port, as after a merge. The waiting groups
 * may depend on that group, so keeping the removed one would keep them waiting forever.
 */
function holdsUpAnother(removed: TaskGroup | undefined, job: Job, awaited: readonly AwaitedJob[]): boolean {
  const held = new Set(removed && exclusiveResources(removed));
  const ready = job.TaskGroups.filter(({ Name }) => !awaited.some(({ TaskGroup }) => TaskGroup === Name));
  return ready.some((group) => exclusiveResources(group).some((resource) => held.has(resource)));
}

function exclusiveResources({ Volumes, Networks }: TaskGroup): string[] {
  const volumes = Object.values(Volumes ?? {}).filter(writesAlone);
  const ports = (Networks ?? []).flatMap(({ ReservedPorts }) => ReservedPorts ?? []);
  return [...volumes.map(({ Source }) => `volume ${Source}`), ...ports.map(({ Value }) => `port ${Value}`)];
}
