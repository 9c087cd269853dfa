import { jobKey, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  AllocDesiredStatus,
  type AwaitedJob,
  clientTerminal,
  deepEqual,
  dependenciesOf,
  type Dependency,
  DependencyCondition,
  isParameterized,
  isPeriodic,
  type Job,
  JobType,
  type TaskGroup,
  wasInterrupted,
} from "@steppe/structs";

import { awaitedQueue } from "./launch-queue.js";

/**
 * The unmet dependencies that block a group's placements. Dependencies gate only the start: a group no longer waits
 * once it has an allocation with the same dependencies that is intended to run or has finished. The result depends on
 * the state alone, so every leader computes the same one.
 */
export function unmetDependencies(
  view: ReadView,
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
): readonly AwaitedJob[] {
  const queue = awaitedQueue(view, job, group);
  if (queue.length > 0) return queue;
  const dependencies = dependenciesOf(job, group.Name);
  if (dependencies.length === 0 || hasStarted(job, group, dependencies, allocs)) return [];
  return dependencies.flatMap((dependency) => {
    const reason = unmetReason(view, dependency);
    if (reason === undefined) return [];
    const { Namespace, Job: JobID, Group, Condition } = dependency;
    return [{ TaskGroup: group.Name, Namespace, JobID, Group, Condition, Reason: reason }];
  });
}

function hasStarted(
  job: Job,
  group: TaskGroup,
  dependencies: readonly Dependency[],
  allocs: readonly Allocation[],
): boolean {
  return allocs.some(
    (alloc) =>
      alloc.TaskGroup === group.Name &&
      alloc.DesiredStatus === AllocDesiredStatus.run &&
      alloc.ClientStatus !== AllocClientStatus.lost &&
      alloc.Job.CreateIndex === job.CreateIndex &&
      (alloc.Job.Version === job.Version ||
        (!clientTerminal(alloc) && deepEqual(dependenciesOf(alloc.Job, group.Name), dependencies))),
  );
}

/** A human-readable reason why a dependency is not met; undefined if it is met. */
export function unmetReason(view: ReadView, dependency: Dependency): string | undefined {
  const { Namespace, Job: jobID, Group, Condition } = dependency;
  const key = jobKey(Namespace, jobID);
  const job = view.get("jobs", key);
  if (!job) return "the job is not registered";
  if (isPeriodic(job) || isParameterized(job)) return "the job itself runs nothing: only its launches do";
  if (job.Stop && Condition !== DependencyCondition.complete) return "the job is stopped";
  const named = job.TaskGroups.filter(({ Name }) => Group === "" || Name === Group);
  if (named.length === 0) return `the job has no group "${Group}"`;
  const groups = named.filter(({ Count }) => Count > 0);
  if (groups.length === 0) return "its count is 0";
  const allocs = view.byIndex("allocations", "byJob", key).filter((alloc) => alloc.Job.CreateIndex === job.CreateIndex);
  for (const group of groups) {
    const ofGroup = allocs.filter((alloc) => alloc.TaskGroup === group.Name);
    const wanted = requiredCount(job, group, ofGroup);
    const met = new Set(
      ofGroup
        .filter((alloc) => meets(alloc, job, Condition))
        .map(({ Name, NodeID }) => (everyNode(job) ? NodeID : Name)),
    ).size;
    if (wanted === 0 || met < wanted) return `group ${group.Name}: ${met} of ${Math.max(wanted, 1)} ${Condition}`;
  }
  return undefined;
}

const everyNode = (job: Job): boolean => job.Type === JobType.system || job.Type === JobType.sysbatch;

/** How many allocations must meet the condition: the group's count, or for a system job one on each node in use. */
function requiredCount(job: Job, group: TaskGroup, allocs: readonly Allocation[]): number {
  if (!everyNode(job)) return group.Count;
  return new Set(
    allocs.filter(({ DesiredStatus }) => DesiredStatus === AllocDesiredStatus.run).map(({ NodeID }) => NodeID),
  ).size;
}

function meets(alloc: Allocation, job: Job, condition: string): boolean {
  const { ClientStatus, DesiredStatus } = alloc;
  // Completion of an older version does not count.
  if (condition === DependencyCondition.complete)
    return ClientStatus === AllocClientStatus.complete && alloc.Job.Version === job.Version && !wasInterrupted(alloc);
  if (DesiredStatus !== AllocDesiredStatus.run) return false;
  if (condition === DependencyCondition.started)
    return ClientStatus === AllocClientStatus.running || ClientStatus === AllocClientStatus.complete;
  if (ClientStatus !== AllocClientStatus.running) return false;
  // Health is tracked only in deployments. Outside of one, running counts as healthy.
  return alloc.DeploymentID ? alloc.DeploymentStatus?.Healthy === true : true;
}
