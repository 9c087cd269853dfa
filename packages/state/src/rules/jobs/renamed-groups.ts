// Which group continues which group of an earlier version. A job file does not say, so the versions are compared.
import {
  type Allocation,
  findGroup,
  type Job,
  JobType,
  keepsDisk,
  PROJECT_META,
  type TaskGroup,
} from "@steppe/structs";
import { versionKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

type Reader = Pick<Txn, "get">;

type Trait = (group: TaskGroup) => string;

export const stickySources = ({ Volumes }: TaskGroup): string[] =>
  Object.values(Volumes ?? {})
    .flatMap(({ Sticky, Source }) => (Sticky ? [Source] : []))
    .sort();

/** What a removed and an added group can have in common, from the strongest evidence to the weakest. */
const LIKENESSES: readonly Trait[] = [
  ({ Tasks }) => JSON.stringify(Tasks.map(({ Name, Config }) => [Name, Config?.["image"], Config?.["command"]])),
  ({ Tasks }) => JSON.stringify(Tasks.map(({ Name }) => Name).sort()),
  (group) => String(keepsDisk(group)),
];

/** A group without sticky volumes gets its name as the trait, which no added group shares with a removed one. */
const withSameVolumes =
  (traitOf: Trait): Trait =>
  (group) =>
    JSON.stringify(stickySources(group).length > 0 ? [stickySources(group), traitOf(group)] : group.Name);

const TRAITS = [...LIKENESSES.map(withSameVolumes), ...LIKENESSES];

/** Batch work begins afresh with each version, and the release of a Compose project orders its services by itself. */
const canRename = ({ Type, Meta }: Job): boolean =>
  (Type === JobType.service || Type === JobType.system) && Meta?.[PROJECT_META] === undefined;

/**
 * The new name of each group that `after` renames. Removed and added groups that share a trait are paired in the order
 * of the job, if they are equally many. So a group that is split or merged has no new name.
 */
export function renamedGroups(before: Job, after: Job): Map<string, string> {
  const renamed = new Map<string, string>();
  if (!canRename(before) || !canRename(after)) return renamed;
  const [removed, added] = [groupsOnlyIn(before, after), groupsOnlyIn(after, before)];
  for (const traitOf of TRAITS) {
    const candidates = Map.groupBy([...added], traitOf);
    for (const [trait, groups] of Map.groupBy([...removed], traitOf)) {
      const successors = candidates.get(trait);
      for (const [at, group] of groups.entries()) {
        const successor = successors?.length === groups.length ? successors[at] : undefined;
        if (!successor) break;
        renamed.set(group.Name, successor.Name);
        removed.delete(group);
        added.delete(successor);
      }
    }
  }
  return renamed;
}

function groupsOnlyIn(job: Job, other: Job): Set<TaskGroup> {
  const names = new Set(other.TaskGroups.map(({ Name }) => Name));
  return new Set(job.TaskGroups.filter(({ Name }) => !names.has(Name)));
}

/**
 * The name that each renamed group of `earlier` has in `job`. It follows the stored versions between the two, because
 * a group that one version removes is not the group that a later version adds.
 */
function renamedSince(read: Reader, earlier: Job, job: Job): Map<string, string> {
  if (earlier === job || earlier.CreateIndex !== job.CreateIndex) return new Map();
  const names = new Map([...groupsOnlyIn(earlier, job)].map(({ Name }) => [Name, Name]));
  let before = earlier;
  for (let version = earlier.Version + 1; before !== job && names.size > 0; version++) {
    const after = version >= job.Version ? job : read.get("jobVersions", versionKey(job.Namespace, job.ID, version));
    if (!after) continue;
    const renamed = renamedGroups(before, after);
    for (const [first, name] of names) {
      const next = renamed.get(name) ?? findGroup(after, name)?.Name;
      if (next === undefined) names.delete(first);
      else names.set(first, next);
    }
    before = after;
  }
  return new Map([...names].filter(([, name]) => !findGroup(earlier, name)));
}

/** Returns a function that gives the name which an allocation's group has in `job`. */
export function presentNamesIn(read: Reader, job: Job): (alloc: Pick<Allocation, "Job" | "TaskGroup">) => string {
  const present = new Set(job.TaskGroups.map(({ Name }) => Name));
  const byVersion = new Map<Job, ReadonlyMap<string, string>>();
  return ({ Job: own, TaskGroup: name }) => {
    if (present.has(name)) return name;
    if (!byVersion.has(own)) byVersion.set(own, renamedSince(read, own, job));
    return byVersion.get(own)?.get(name) ?? name;
  };
}

/** One group in two versions. It is undefined in a version that lacks it. */
type GroupChange = readonly [before: TaskGroup | undefined, after: TaskGroup | undefined];

/** The tasks that one group loses and another gains. */
export function movedTasks([from, rest]: GroupChange, [before, to]: GroupChange): string[] {
  const has = (group: TaskGroup | undefined, name: string): boolean =>
    group?.Tasks.some(({ Name }) => Name === name) === true;
  const names = from?.Tasks.map(({ Name }) => Name) ?? [];
  return names.filter((name) => has(to, name) && !has(rest, name) && !has(before, name));
}

/** Whether `group` has taken over a task of the group `removed`, which `earlier` has. */
export const absorbs = (group: TaskGroup, earlier: Job, removed: string): boolean =>
  movedTasks([findGroup(earlier, removed), undefined], [findGroup(earlier, group.Name), group]).length > 0;

/** The groups of `before`, by the names that they have in `after`. */
export function byNewName(before: Job, after: Job): Map<string, TaskGroup> {
  const renamed = renamedGroups(before, after);
  return new Map(before.TaskGroups.map((group) => [renamed.get(group.Name) ?? group.Name, group]));
}

/** The definition that a group of `job` had in an earlier version, where it may have had another name. */
export function earlierGroup(read: Reader, earlier: Job, job: Job, name: string): TaskGroup | undefined {
  const same = findGroup(earlier, name);
  if (same) return same;
  const renamed = renamedSince(read, earlier, job);
  return earlier.TaskGroups.find(({ Name }) => renamed.get(Name) === name);
}
