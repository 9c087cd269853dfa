import { deploymentOf, jobKey, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  AllocDesiredStatus,
  awaitedGroups,
  type AwaitedJob,
  dependenciesOf,
  type Dependency,
  DependencyCondition,
  findGroup,
  hasSucceeded,
  isParameterized,
  isPeriodic,
  type Job,
  PROJECT_META,
  restartsOf,
  runsOnEveryNode,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

import { isKnownToServe } from "../availability.js";
import { earlierVersions } from "./job-versions.js";
import { presentGroup } from "./renamed-copies.js";
import { runningVersion } from "./running-version.js";
import { needsReplacement } from "./task-changes.js";

/**
 * The unmet dependencies for which a group's version waits. Dependencies gate only the start of a version. The result
 * depends on the state alone, so every leader computes the same one.
 */
export function unmetDependencies(
  view: ReadView,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
): readonly AwaitedJob[] {
  return awaitedDependencies(view, job, group, allocs).flatMap((dependency) => {
    const reason = unmetReason(view, dependency, jobKey(job.Namespace, job.ID));
    if (reason === undefined) return [];
    const { Namespace, Job: JobID, Group, Condition } = dependency;
    return [{ TaskGroup: group.Name, Namespace, JobID, Group, Condition, Reason: reason }];
  });
}

/** Whether the job with this key still waits for what one of its evaluations has named. */
export function isStillAwaited(view: ReadView, key: string, { JobID, ...awaited }: AwaitedJob): boolean {
  if (unmetReason(view, { ...awaited, Job: JobID }, key) === undefined) return false;
  const job = view.get("jobs", key);
  const group = findGroup(job, awaited.TaskGroup);
  if (!job || !group || !isComposeProject(job)) return true;
  const allocs = view.byIndex("allocations", "byJob", key);
  return awaitedDependencies(view, job, group, allocs).some(({ Group }) => Group === awaited.Group);
}

const isComposeProject = ({ ID, Meta }: Job): boolean => Meta?.[PROJECT_META] === ID;

/** The dependencies that the group waits for, if they are not met. */
function awaitedDependencies(
  view: ReadView,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
): readonly Dependency[] {
  const awaits = awaitedKind(view, job, group, allocs);
  if (awaits === "none") return [];
  const dependencies = dependenciesOf(job, group.Name);
  if (awaits === "all") return dependencies;
  const stored = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID));
  return dependencies.filter((dependency) => isRestarting(view, job, dependency, stored));
}

/**
 * None if the group has had an allocation of this version, or the version only scales, adjusts or reverts it. But a
 * Compose service may never recover from a start without its dependency, so its return waits for a restart of that.
 */
function awaitedKind(
  view: ReadView,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
): "none" | "all" | "restarting" {
  if (dependenciesOf(job, group.Name).length === 0 || group.Count === 0) return "none";
  const own = ownAllocations(job, group, allocs);
  if (own.some((alloc) => alloc.Job.Version === job.Version)) return "none";
  const hasSameTasks = (version: Job): boolean => !needsReplacement(version, job, group.Name);
  if (!startedVersions(view, job, group, own).some(hasSameTasks)) return "all";
  const isPresentAlready = own.some((alloc) => !terminalStatus(alloc) && hasSameTasks(alloc.Job));
  return isComposeProject(job) && !isPresentAlready ? "restarting" : "none";
}

const ownAllocations = (job: Job, group: TaskGroup, allocs: readonly Allocation[]): Allocation[] =>
  allocs.filter((alloc) => presentGroup(alloc) === group.Name && alloc.Job.CreateIndex === job.CreateIndex);

/**
 * Whether the job's version replaces the dependency, and no copy of it serves meanwhile. This ends with any sign that
 * the dependency will not be back soon, because a return must not wait for a service that stays down.
 */
function isRestarting(view: ReadView, job: Job, dependency: Dependency, allocs: readonly Allocation[]): boolean {
  const { Job: jobID, Group, Condition } = dependency;
  const group = jobID === job.ID ? findGroup(job, Group) : undefined;
  if (!group) return false;
  const own = ownAllocations(job, group, allocs);
  const outdated = outdatedVersions(job, group, own);
  const stays = (alloc: Allocation): boolean => Boolean(group.Update?.Canary) || !outdated.has(alloc.Job);
  if (own.some((alloc) => stays(alloc) && meets(view, alloc, job, Condition))) return false;
  const created = own.filter(({ CreateIndex }) => CreateIndex > job.JobModifyIndex);
  if (created.length > 0) return created.every(isInFirstStart);
  if (!own.some((alloc) => outdated.has(alloc.Job) && isPresent(alloc))) return false;
  // The plan that creates the deployment also places the new copy, unless that waits too or finds no node.
  if (!deploymentOf(view, job)) return true;
  const awaits = awaitedKind(view, job, group, allocs);
  return (awaits === "none" ? [] : dependenciesOf(job, Group))
    .filter((next) => awaits === "all" || isRestarting(view, job, next, allocs))
    .some((next) => unmetReason(view, next, jobKey(job.Namespace, job.ID)) !== undefined);
}

const isPresent = (alloc: Allocation): boolean =>
  !terminalStatus(alloc) && alloc.ClientStatus !== AllocClientStatus.unknown;

const isInFirstStart = (alloc: Allocation): boolean =>
  isPresent(alloc) && restartsOf(alloc) === 0 && typeof alloc.DeploymentStatus?.Healthy !== "boolean";

/** The versions whose tasks the group may run without waiting. None, if it starts afresh or repeats batch work. */
function startedVersions(view: ReadView, job: Job, group: TaskGroup, allocs: readonly Allocation[]): Job[] {
  const running = runningVersion(view, job, group.Name, allocs);
  if (!running) return [...new Set(allocs.filter((alloc) => !terminalStatus(alloc)).map((alloc) => alloc.Job))];
  // The allocations of the version that a revert returns to may have been collected.
  const stable = earlierVersions(view, job).filter(({ Stable, Version }) => Stable && Version < running.Version);
  // A Compose release that repeats a failed one keeps its order. Its reverts and rollbacks only await restarts.
  const keepsOrder = job.ComposeRelease && !job.ComposeRelease.IsRollback;
  const recent = keepsOrder ? allocs.filter((alloc) => !terminalStatus(alloc)) : allocs;
  return [...new Set(recent.map((alloc) => alloc.Job)), running, ...stable];
}

/** A human-readable reason why a dependency of the job with the key `dependent` is not met; undefined if it is met. */
export function unmetReason(view: ReadView, dependency: Dependency, dependent?: string): string | undefined {
  const { Namespace, Job: jobID, Group, Condition } = dependency;
  const key = jobKey(Namespace, jobID);
  const job = view.get("jobs", key);
  if (!job) return "the job is not registered";
  if (isPeriodic(job) || isParameterized(job)) return "the job itself runs nothing: only its launches do";
  if (job.Stop && Condition !== DependencyCondition.complete) return "the job is stopped";
  if (Group !== "" && !findGroup(job, Group)) return `the job has no group "${Group}"`;
  const groups = awaitedGroups(dependency, job);
  if (groups.length === 0) return "its count is 0";
  const allocs = view.byIndex("allocations", "byJob", key).filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex);
  const version = versionBeforeStop(view, job, allocs);
  for (const group of groups) {
    const ofGroup = allocs.filter((alloc) => alloc.TaskGroup === group.Name);
    const outdated = key === dependent ? outdatedVersions(job, group, ofGroup) : new Set<Job>();
    // The group's other copies await the promotion, which awaits the canaries of the dependent group.
    const wanted = outdated.size > 0 && group.Update?.Canary ? 1 : requiredCount(job, group, ofGroup);
    const met = new Set(
      ofGroup
        .filter((alloc) => !outdated.has(alloc.Job) && meets(view, alloc, version, Condition))
        .map(({ Name, NodeID }) => (runsOnEveryNode(job) ? NodeID : Name)),
    ).size;
    if (wanted === 0 || met < wanted) return `group ${group.Name}: ${met} of ${Math.max(wanted, 1)} ${Condition}`;
  }
  return undefined;
}

/** The versions of those copies that the job's version replaces. They meet no dependency of that same version. */
function outdatedVersions(job: Job, group: TaskGroup, allocs: readonly Allocation[]): Set<Job> {
  const versions = new Set(allocs.filter((alloc) => !terminalStatus(alloc)).map((alloc) => alloc.Job));
  return new Set([...versions].filter((version) => version !== job && needsReplacement(version, job, group.Name)));
}

/** A stop is stored as a new version, but does not undo the work that the version before it has completed. */
function versionBeforeStop(view: ReadView, job: Job, allocs: readonly Allocation[]): Job {
  if (!job.Stop) return job;
  // Before log version 4, a stop marked the version that had run.
  const hasRun = ({ Stop, Version }: Job): boolean => !Stop || allocs.some((alloc) => alloc.Job.Version === Version);
  const last = [...earlierVersions(view, job), job].findLast(hasRun);
  // A job can also be registered as stopped, with other tasks.
  return last && job.TaskGroups.every(({ Name }) => !needsReplacement(last, job, Name)) ? last : job;
}

/** How many allocations must meet the condition: the group's count, or for a system job one on each node in use. */
function requiredCount(job: Job, group: TaskGroup, allocs: readonly Allocation[]): number {
  if (!runsOnEveryNode(job)) return group.Count;
  return new Set(
    allocs.filter(({ DesiredStatus }) => DesiredStatus === AllocDesiredStatus.run).map(({ NodeID }) => NodeID),
  ).size;
}

function meets(view: ReadView, alloc: Allocation, job: Job, condition: string): boolean {
  const { ClientStatus, DesiredStatus } = alloc;
  // An allocation that was stopped reports `complete` too, with its work unfinished.
  if (DesiredStatus !== AllocDesiredStatus.run) return false;
  // Completion of an older version does not count.
  if (condition === DependencyCondition.complete) return hasSucceeded(alloc) && alloc.Job.Version === job.Version;
  if (condition === DependencyCondition.started)
    return ClientStatus === AllocClientStatus.running || ClientStatus === AllocClientStatus.complete;
  // A copy that crashes again and again runs for a moment each time, so every start needs its `min_healthy_time`.
  return isKnownToServe(view, alloc, 0);
}
