import { defineErrors } from "@steppe/shared";
import type { Constraint, Job, Task, TaskGroup } from "@steppe/structs";

/** A hypothetical change to a job. Omitted fields stay unchanged. */
export interface WhatIf {
  /** The group whose count and resources change. Default: every group. */
  readonly Group?: string;
  /** The task whose resources change. Default: the group's first main task. */
  readonly Task?: string;
  readonly Count?: number;
  readonly Resources?: {
    readonly CPU?: number;
    readonly Cores?: number;
    readonly MemoryMB?: number;
    readonly MemoryMaxMB?: number;
    readonly DiskMB?: number;
  };
  readonly Datacenters?: readonly string[];
  readonly NodePool?: string;
  readonly AddConstraints?: readonly Constraint[];
  /** Removed from the job, its groups and its tasks, wherever they occur. */
  readonly RemoveConstraints?: readonly Constraint[];
}

const errors = defineErrors({
  group: { message: 'what_if names the group "{group}", which the job does not have', status: 400 },
  task: { message: 'what_if names the task "{task}", which group "{group}" does not have', status: 400 },
});

/**
 * Applies a change to a job. The version stays the same, so running allocations count as up to date and the change
 * affects only the missing ones.
 *
 * @throws 400 for a group or a task that the job does not have.
 */
export function changedJob(job: Job, change: WhatIf): Job {
  if (change.Group !== undefined && !job.TaskGroups.some(({ Name }) => Name === change.Group))
    throw errors.group({ group: change.Group });
  return {
    ...job,
    ...(change.Datacenters ? { Datacenters: [...change.Datacenters] } : {}),
    ...(change.NodePool === undefined ? {} : { NodePool: change.NodePool }),
    Constraints: changedConstraints(job.Constraints, change, true),
    TaskGroups: job.TaskGroups.map((group) => changedGroup(group, change)),
  };
}

function changedGroup(group: TaskGroup, change: WhatIf): TaskGroup {
  const named = change.Group === undefined || change.Group === group.Name;
  const main = group.Tasks.find((task) => task.Lifecycle === null) ?? group.Tasks[0];
  const name = change.Task ?? main?.Name;
  if (named && !group.Tasks.some(({ Name }) => Name === name))
    throw errors.task({ task: name ?? "", group: group.Name });
  const { DiskMB } = change.Resources ?? {};
  return {
    ...group,
    ...(named && change.Count !== undefined ? { Count: change.Count } : {}),
    ...(named && DiskMB !== undefined ? { EphemeralDisk: { ...group.EphemeralDisk, SizeMB: DiskMB } } : {}),
    Constraints: changedConstraints(group.Constraints, change, false),
    Tasks: group.Tasks.map((task) => ({
      ...task,
      Constraints: changedConstraints(task.Constraints, change, false),
      Resources: named && task.Name === name ? changedResources(task.Resources, change) : task.Resources,
    })),
  };
}

/** A task reserves either CPU shares or whole cores, so setting one clears the other. */
function changedResources(resources: Task["Resources"], { Resources: change }: WhatIf): Task["Resources"] {
  if (!change) return resources;
  const { DiskMB: _, ...own } = change;
  const either = own.CPU !== undefined ? { Cores: 0 } : own.Cores !== undefined ? { CPU: 0 } : {};
  return { ...resources, ...either, ...own };
}

function changedConstraints(list: Constraint[] | null, change: WhatIf, adds: boolean): Constraint[] | null {
  const removed = change.RemoveConstraints ?? [];
  const kept = (list ?? []).filter((constraint) => !removed.some((other) => sameConstraint(constraint, other)));
  const all = adds ? [...kept, ...(change.AddConstraints ?? [])] : kept;
  return all.length > 0 ? all : null;
}

function sameConstraint(a: Constraint, b: Constraint): boolean {
  return a.LTarget === b.LTarget && a.RTarget === b.RTarget && a.Operand === b.Operand;
}
