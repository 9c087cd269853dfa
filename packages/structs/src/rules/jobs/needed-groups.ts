// Which groups must keep running for the sake of an allocation, when several stop together.
import type { Allocation } from "../../objects/allocations/allocation.js";
import { dependenciesOf, DependencyCondition } from "../../objects/jobs/dependency.js";
import type { Job } from "../../objects/jobs/job.js";

type Copy = Pick<Allocation, "Job" | "TaskGroup">;

const keyOf = (namespace: string, job: string, group = ""): string => `${namespace}\0${job}\0${group}`;

/**
 * Returns a test of whether one of these allocations must have exited before another stops. That is so if its
 * `depends_on` leads to the other, also through a group that has no allocation among them. Two versions of a job can
 * depend on each other, and then neither comes first.
 */
export function stopsBefore(all: readonly Copy[]): (dependent: Copy, dependency: Copy) => boolean {
  const jobs = new Map(all.map(({ Job: job }) => [keyOf(job.Namespace, job.ID), job]));
  const neededKeys = new Map(all.map((one) => [one, neededBy(one, jobs)]));
  const needs = (one: Copy, { Job: { Namespace, ID }, TaskGroup }: Copy): boolean => {
    const needed = neededKeys.get(one);
    if (!needed?.size) return false;
    return needed.has(keyOf(Namespace, ID)) || needed.has(keyOf(Namespace, ID, TaskGroup));
  };
  return (dependent, dependency) => needs(dependent, dependency) && !needs(dependency, dependent);
}

/** The keys of the jobs and groups that an allocation needs, directly or through one of `jobs`. */
function neededBy({ Job: own, TaskGroup: ownGroup }: Copy, jobs: ReadonlyMap<string, Job>): Set<string> {
  const needed = new Set<string>();
  const pending = [{ job: own, groupName: ownGroup }];
  for (const { job, groupName } of pending)
    for (const { Namespace, Job: id, Group, Condition } of dependenciesOf(job, groupName)) {
      if (Condition === DependencyCondition.complete || needed.has(keyOf(Namespace, id, Group))) continue;
      needed.add(keyOf(Namespace, id, Group));
      const next = Namespace === own.Namespace && id === own.ID ? own : jobs.get(keyOf(Namespace, id));
      if (!next) continue;
      for (const { Name } of next.TaskGroups)
        if (!Group || Group === Name) pending.push({ job: next, groupName: Name });
    }
  return needed;
}
