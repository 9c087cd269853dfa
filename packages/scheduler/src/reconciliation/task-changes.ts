import { findGroup, type Job, type Service, servicesOf, type Task, type TaskGroup } from "@steppe/structs";

/**
 * Whether a new version needs a destructive update rather than an in-place one. Changes to tasks, their configuration,
 * resources, networks, volumes and disk are destructive. Services, counts, priorities, policies and constraints can
 * change in place, except for a check that needs a canary.
 */
export function needsReplacement(oldJob: Job, newJob: Job, groupName: string): boolean {
  if (oldJob === newJob) return false;
  const before = findGroup(oldJob, groupName);
  const after = findGroup(newJob, groupName);
  if (!before || !after || before.Tasks.length !== after.Tasks.length) return true;
  if (!jsonEqual(destructiveGroupFields(before), destructiveGroupFields(after))) return true;
  if (checksNeedCanary(after, servicesOf(before), servicesOf(after))) return true;
  return after.Tasks.some((task) => {
    const old = before.Tasks.find(({ Name }) => Name === task.Name);
    return !old || !jsonEqual(destructiveTaskFields(oldJob, before, old), destructiveTaskFields(newJob, after, task));
  });
}

/** Whether the change to one task forces a destructive update. Adding or removing the task does. */
export function taskNeedsReplacement(oldJob: Job, newJob: Job, groupName: string, taskName: string): boolean {
  const [before, after] = [oldJob, newJob].map((job) => {
    const group = findGroup(job, groupName);
    const task = group?.Tasks.find(({ Name }) => Name === taskName);
    return group && task && { group, services: task.Services ?? [], fields: destructiveTaskFields(job, group, task) };
  });
  if (!before || !after || !jsonEqual(before.fields, after.fields)) return true;
  return checksNeedCanary(after.group, before.services, after.services);
}

/** In place, a wrong check takes all copies out of the catalog at once, so a group with canaries tries it on those. */
function checksNeedCanary(group: TaskGroup, before: readonly Service[], after: readonly Service[]): boolean {
  if (!group.Update?.Canary || group.Update.MaxParallel === 0) return false;
  const known = new Set(before.flatMap(checkTargets));
  return after.flatMap(checkTargets).some((target) => !known.has(target));
}

const checkTargets = (service: Service): string[] =>
  (service.Checks ?? []).map(({ Type, Protocol, PortLabel, Method, Path, Command, Args, GRPCService }) =>
    JSON.stringify([Type, Protocol, PortLabel || service.PortLabel, Method, Path, Command, Args ?? [], GRPCService]),
  );

function destructiveGroupFields(group: TaskGroup): unknown {
  return [
    group.EphemeralDisk,
    // Nodes change the names of running allocations.
    group.Networks?.map(({ Aliases: _aliases, SearchJob: _searchJob, ...network }) => network) ?? null,
    group.Volumes,
    group.Consul,
    group.RestartPolicy.RenderTemplates,
    connectParts(group),
  ];
}

/** Connect blocks affect the group's tasks. The client updates all other service fields in place. */
function connectParts(group: TaskGroup): unknown {
  return (group.Services ?? [])
    .filter(({ Connect }) => Connect)
    .map(({ Name, PortLabel, Connect }) => [Name, PortLabel, Connect]);
}

function destructiveTaskFields(job: Job, group: TaskGroup, task: Task): unknown {
  const { CPU, Cores, MemoryMB, MemoryMaxMB, Networks, Devices, NUMA, Custom, SecretsMB } = task.Resources;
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
    // Nomad changes the lifecycle in place, where it has no effect on tasks that have already started or finished.
    task.Lifecycle,
    task.LogConfig.Disabled,
    task.RestartPolicy.RenderTemplates,
    task.DispatchPayload,
    { ...job.Meta, ...group.Meta, ...task.Meta },
    [CPU, Cores, MemoryMB, MemoryMaxMB, Networks, Devices, NUMA, Custom, SecretsMB],
  ];
}

/**
 * Equality of JSON values, treating a missing key, null, an empty list and an empty map as equal. An object equals a
 * list of that one object, because a driver's configuration can write a block in both ways.
 */
export function jsonEqual(a: unknown, b: unknown): boolean {
  // An explicit stack instead of recursion: a task's configuration can be nested deeply.
  const stack: unknown[] = [a, b];
  while (stack.length > 0) {
    const [right, left] = [withoutList(stack.pop()), withoutList(stack.pop())];
    if (left === right || (isEmpty(left) && isEmpty(right))) continue;
    if (typeof left !== "object" || typeof right !== "object" || left === null || right === null) return false;
    if (Array.isArray(left) !== Array.isArray(right)) return false;
    if (Array.isArray(left) && left.length !== (right as unknown[]).length) return false;
    const [before, after] = [left as Record<string, unknown>, right as Record<string, unknown>];
    for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) stack.push(before[key], after[key]);
  }
  return true;
}

function isEmpty(value: unknown): boolean {
  if (value === null || value === undefined) return true;
  if (typeof value !== "object") return false;
  return Array.isArray(value) ? value.length === 0 : Object.keys(value).length === 0;
}

function withoutList(value: unknown): unknown {
  const only: unknown = Array.isArray(value) && value.length === 1 ? value[0] : undefined;
  return typeof only === "object" && only !== null && !Array.isArray(only) ? only : value;
}
