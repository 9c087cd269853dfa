import type { Static } from "@sinclair/typebox";
import { findGroup } from "./find-group.js";
import { str, struct } from "../schema/builders.js";

export const DependencyCondition = { started: "started", healthy: "healthy", complete: "complete" } as const;

/**
 * What must be so before a group starts: `started`, all allocations of the other job or group run or have run; `healthy`, they run
 * and are healthy; `complete`, they have run to their end. Without `Job` a group means another one of its own job.
 */
export const DependencySchema = struct("JobDependency", {
  Job: str(),
  Group: str(),
  Namespace: str(),
  Condition: str(DependencyCondition.healthy),
});
export interface Dependency extends Static<typeof DependencySchema> {}

/** A condition that was not met when an evaluation looked, and how far it is from that. */
export const AwaitedJobSchema = struct("AwaitedJob", {
  TaskGroup: str(),
  Namespace: str(),
  JobID: str(),
  Group: str(),
  Condition: str(),
  Reason: str(),
});
export interface AwaitedJob extends Static<typeof AwaitedJobSchema> {}

/** What of a canonical job its dependencies are read from. */
interface Dependent {
  readonly Namespace: string;
  readonly ID: string;
  readonly DependsOn?: Dependency[] | null | undefined;
  readonly TaskGroups: readonly { readonly Name: string; readonly DependsOn?: Dependency[] | null | undefined }[];
}

/** Fills in, in place, what a dependency leaves to its job. */
export function canonicalDependencies(job: Dependent): void {
  for (const dependency of [job, ...job.TaskGroups].flatMap(({ DependsOn }) => DependsOn ?? [])) {
    dependency.Job ||= job.ID;
    dependency.Namespace ||= job.Namespace;
  }
}

/** What a group waits for: its job's dependencies and its own. */
export function dependenciesOf(job: Dependent, groupName: string): readonly Dependency[] {
  const own = findGroup(job, groupName)?.DependsOn;
  if (!own) return job.DependsOn ?? [];
  return job.DependsOn ? [...job.DependsOn, ...own] : own;
}

export function hasDependencies(job: Dependent): boolean {
  return Boolean(job.DependsOn?.length) || job.TaskGroups.some(({ DependsOn }) => Boolean(DependsOn?.length));
}

/** What is wrong with a canonical job's dependencies by themselves; circles are found by `dependencyCycle`. */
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
 * A circle of dependencies that a canonical job would close, as the groups on it (`web/app -> db/store -> web/app`); undefined where
 * there is none. Jobs that are not registered wait for nothing yet: the last one to be registered closes the circle.
 */
export function dependencyCycle(job: Dependent, find: FindJob): string | undefined {
  if (!hasDependencies(job)) return undefined;
  const lookUp: FindJob = (namespace, id) => (namespace === job.Namespace && id === job.ID ? job : find(namespace, id));
  const cleared = new Set<string>();
  for (const { Name } of job.TaskGroups) {
    const found = cycleFrom({ job, group: Name }, lookUp, cleared);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Follows all ways from a step. The way is a list of its own: a chain of jobs may be longer than the stack is deep. */
function cycleFrom(start: Step, find: FindJob, cleared: Set<string>): string | undefined {
  const namespace = start.job.Namespace;
  /** The steps from the start to where we are, by name, each with what is still to be followed from it. */
  const path = new Map<string, Step[]>();
  let name = stepName(start, namespace);
  if (cleared.has(name)) return undefined;
  path.set(name, nextSteps(start, find).reverse());
  const names = [name];
  while (names.length > 0) {
    name = names[names.length - 1] as string;
    const next = path.get(name)?.pop();
    if (next === undefined) {
      names.pop();
      path.delete(name);
      cleared.add(name);
      continue;
    }
    const nextName = stepName(next, namespace);
    if (path.has(nextName)) return [...names.slice(names.indexOf(nextName)), nextName].join(" -> ");
    if (cleared.has(nextName)) continue;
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
