import { findGroup, type Job, type Task, type TaskGroup } from "@steppe/structs";

/**
 * Whether allocations of the old version can go on as they are under the new one (false), or must be replaced (true): the tasks,
 * what they run with, their resources, networks, volumes and disk decide. Services, counts, priorities, policies and
 * constraints can change in place.
 */
export function needsReplacement(oldJob: Job, newJob: Job, groupName: string): boolean {
  if (oldJob === newJob) return false;
  const before = findGroup(oldJob, groupName);
  const after = findGroup(newJob, groupName);
  if (!before || !after || before.Tasks.length !== after.Tasks.length) return true;
  if (!jsonEqual(groupEssence(before), groupEssence(after))) return true;
  return after.Tasks.some((task) => {
    const old = before.Tasks.find(({ Name }) => Name === task.Name);
    return !old || !jsonEqual(taskEssence(oldJob, before, old), taskEssence(newJob, after, task));
  });
}

/** Whether one task's change is what makes it necessary. A task that is new or gone makes it so, too. */
export function taskNeedsReplacement(oldJob: Job, newJob: Job, groupName: string, taskName: string): boolean {
  const [before, after] = [oldJob, newJob].map((job) => {
    const group = findGroup(job, groupName);
    const task = group?.Tasks.find(({ Name }) => Name === taskName);
    return group && task && taskEssence(job, group, task);
  });
  return !before || !after || !jsonEqual(before, after);
}

function groupEssence(group: TaskGroup): unknown {
  return [group.EphemeralDisk, group.Networks, group.Volumes, group.Consul, connectParts(group)];
}

/** A service mesh changes the tasks around a service; the rest of a service is the client's to update. */
function connectParts(group: TaskGroup): unknown {
  return (group.Services ?? [])
    .filter(({ Connect }) => Connect)
    .map(({ Name, PortLabel, Connect }) => [Name, PortLabel, Connect]);
}

function taskEssence(job: Job, group: TaskGroup, task: Task): unknown {
  const { CPU, Cores, MemoryMB, MemoryMaxMB, Networks, Devices, NUMA } = task.Resources;
  return [
    task.Driver,
    task.User,
    task.Config,
    task.Env,
    task.Artifacts,
    task.Vault,
    task.Secrets,
    task.Consul,
    task.Templates,
    task.CSIPluginConfig,
    task.VolumeMounts,
    task.Identity,
    task.Identities,
    task.Lifecycle,
    task.LogConfig,
    task.DispatchPayload,
    task.KillSignal,
    task.Leader,
    { ...job.Meta, ...group.Meta, ...task.Meta },
    [CPU, Cores, MemoryMB, MemoryMaxMB, Networks, Devices, NUMA],
  ];
}

/** Equality of JSON values; a missing key, null, an empty list and an empty map are the same nothing. */
export function jsonEqual(a: unknown, b: unknown): boolean {
  // What is still to be compared waits here and not on the stack: a task's configuration may be nested deeply.
  const waiting: unknown[] = [a, b];
  while (waiting.length > 0) {
    const [right, left] = [waiting.pop(), waiting.pop()];
    if (left === right || (isNothing(left) && isNothing(right))) continue;
    if (typeof left !== "object" || typeof right !== "object" || left === null || right === null) return false;
    if (Array.isArray(left) !== Array.isArray(right)) return false;
    if (Array.isArray(left) && left.length !== (right as unknown[]).length) return false;
    const [before, after] = [left as Record<string, unknown>, right as Record<string, unknown>];
    for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) waiting.push(before[key], after[key]);
  }
  return true;
}

function isNothing(value: unknown): boolean {
  if (value === null || value === undefined) return true;
  if (typeof value !== "object") return false;
  return Array.isArray(value) ? value.length === 0 : Object.keys(value).length === 0;
}
