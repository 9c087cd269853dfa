import type { Static } from "@sinclair/typebox";
import { bool, list, str, struct } from "../../schema/builders.js";
import { findGroup } from "./find-group.js";

export const DependencyCondition = { started: "started", healthy: "healthy", complete: "complete" } as const;

/**
 * A condition that must hold before a group starts. `started`: all allocations of the other job or group are running or
 * have run. `healthy`: they are running and healthy. `complete`: they have finished. Without `Job`, `Group` names
 * another group of the same job.
 */
export const DependencySchema = struct("JobDependency", {
  Job: str(),
  Group: str(),
  Namespace: str(),
  Condition: str(DependencyCondition.healthy),
});
export interface Dependency extends Static<typeof DependencySchema> {}

/** The condition of an `AwaitedJob` that is the parent of a child which `max_running` holds back. */
export const QUEUED = "queued";

/** A dependency that was unmet during an evaluation, with the reason. */
export const AwaitedJobSchema = struct("AwaitedJob", {
  TaskGroup: str(),
  Namespace: str(),
  JobID: str(),
  Group: str(),
  Condition: str(),
  Reason: str(),
});
export interface AwaitedJob extends Static<typeof AwaitedJobSchema> {}

export const DependencyStatusRequestSchema = struct("DependencyStatusRequest", {
  AllocID: str(),
  /** The node's own allocations that it knows to be down. Its report of that may not have arrived yet. */
  DownAllocIDs: list(str()),
});

/** Whether the dependencies of an allocation that is already placed are up. */
export const DependencyStatusSchema = struct("DependencyStatus", {
  /** Those of which no copy meets the condition. */
  Unmet: list(AwaitedJobSchema),
  /** Each has a copy that has been healthy for its `min_healthy_time`, whatever the condition. */
  Settled: bool(),
});
export interface DependencyStatus extends Static<typeof DependencyStatusSchema> {}

/** The rest of a sentence that begins with "waits". */
export function describeAwaited({ JobID, Group, Condition, Reason }: AwaitedJob): string {
  if (Condition === QUEUED) return `in the queue of job "${JobID}": ${Reason}`;
  return `for job "${JobID}"${Group === "" ? "" : ` group "${Group}"`} to be ${Condition}: ${Reason}`;
}

/** The fields of a canonical job that determine its dependencies. */
interface Dependent {
  readonly Namespace: string;
  readonly ID: string;
  readonly DependsOn?: Dependency[] | null | undefined;
  readonly TaskGroups: readonly { readonly Name: string; readonly DependsOn?: Dependency[] | null | undefined }[];
}

/** Defaults each dependency's job and namespace to those of the job itself, in place. */
export function canonicalDependencies(job: Dependent): void {
  if (!hasDependencies(job)) return;
  for (const dependency of [job, ...job.TaskGroups].flatMap(({ DependsOn }) => DependsOn ?? [])) {
    dependency.Job ||= job.ID;
    dependency.Namespace ||= job.Namespace;
  }
}

/** Returns a group's dependencies: its job's and its own. */
export function dependenciesOf(job: Dependent, groupName: string): readonly Dependency[] {
  const own = findGroup(job, groupName)?.DependsOn;
  if (!own) return job.DependsOn ?? [];
  return job.DependsOn ? [...job.DependsOn, ...own] : own;
}

/** The groups of the dependency's job that it names, without those that have no copies. */
export const awaitedGroups = <G extends { readonly Name: string; readonly Count: number }>(
  { Group }: Pick<Dependency, "Group">,
  { TaskGroups }: { readonly TaskGroups: readonly G[] },
): G[] => TaskGroups.filter(({ Name, Count }) => Count > 0 && (Group === "" || Name === Group));

export function hasDependencies(job: Dependent): boolean {
  return Boolean(job.DependsOn?.length) || job.TaskGroups.some(({ DependsOn }) => Boolean(DependsOn?.length));
}

/** Validates a canonical job's dependencies without looking at other jobs. `dependencyCycle` finds cycles. */
export function validateDependencies(job: Dependent): string[] {
  const errors: string[] = [];
  const check = (where: string, dependency: Dependency, group: string | undefined): void => {
    const { Job, Namespace, Group, Condition } = dependency;
    if (!Object.hasOwn(DependencyCondition, Condition))
      errors.push(`${where}: unknown condition "${Condition}": it is one of started, healthy, complete`);
    if (Job !== job.ID || Namespace !== job.Namespace) return;
    if (group === undefined) errors.push(`${where}: a job cannot wait for itself: name another job`);
    else if (Group === "") errors.push(`${where}: names neither another job nor a group of this one`);
    else if (Group === group) errors.push(`${where}: a group cannot wait for itself`);
    else if (!job.TaskGroups.some(({ Name }) => Name === Group)) errors.push(`${where}: there is no group "${Group}"`);
  };
  for (const dependency of job.DependsOn ?? []) check("depends_on", dependency, undefined);
  for (const { Name, DependsOn } of job.TaskGroups)
    for (const dependency of DependsOn ?? []) check(`depends_on of group "${Name}"`, dependency, Name);
  return errors;
}

type FindJob = (namespace: string, id: string) => Dependent | undefined;

interface Step {
  readonly job: Dependent;
  readonly group: string;
}

/**
 * Returns the dependency cycle that registering a canonical job would create, as a path of groups (`web/app -> db/store
 * -> web/app`), or undefined if there is none. Unregistered jobs have no dependencies yet, so the cycle is found when
 * the last of its jobs is registered.
 */
export function dependencyCycle(job: Dependent, find: FindJob): string | undefined {
  if (!hasDependencies(job)) return undefined;
  const lookUp: FindJob = (namespace, id) => (namespace === job.Namespace && id === job.ID ? job : find(namespace, id));
  const acyclic = new Set<string>();
  for (const { Name } of job.TaskGroups) {
    const found = cycleFrom({ job, group: Name }, lookUp, acyclic);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** A depth-first search with an explicit stack, because a chain of jobs could overflow the call stack. */
function cycleFrom(start: Step, find: FindJob, acyclic: Set<string>): string | undefined {
  const namespace = start.job.Namespace;
  /** The groups on the current path, by name, each with its unvisited dependencies. */
  const path = new Map<string, Step[]>();
  let name = stepName(start, namespace);
  if (acyclic.has(name)) return undefined;
  path.set(name, nextSteps(start, find).reverse());
  const names = [name];
  while (names.length > 0) {
    name = names[names.length - 1] as string;
    const next = path.get(name)?.pop();
    if (next === undefined) {
      names.pop();
      path.delete(name);
      acyclic.add(name);
      continue;
    }
    const nextName = stepName(next, namespace);
    if (path.has(nextName)) return [...names.slice(names.indexOf(nextName)), nextName].join(" -> ");
    if (acyclic.has(nextName)) continue;
    path.set(nextName, nextSteps(next, find).reverse());
    names.push(nextName);
  }
  return undefined;
}

function nextSteps({ job, group }: Step, find: FindJob): Step[] {
  return dependenciesOf(job, group).flatMap(({ Namespace, Job, Group }) => {
    const target = find(Namespace, Job);
    const groups = target?.TaskGroups.filter(({ Name }) => Group === "" || Name === Group) ?? [];
    return groups.map(({ Name }) => ({ job: target as Dependent, group: Name }));
  });
}

function stepName({ job, group }: Step, namespace: string): string {
  return `${job.Namespace === namespace ? "" : `${job.Namespace}:`}${job.ID}/${group}`;
}
