// Compares groups of the main job, and combines those of different versions into one version.
import { NS_PER_MS } from "@steppe/shared";
import {
  AccessMode,
  canonicalizeJob,
  decodeJob,
  deepEqual,
  dependencyCycle,
  findGroup,
  type Job,
  routesOf,
  type Task,
  type TaskGroup,
  writtenPlaces,
} from "@steppe/structs";

import { canaryCount } from "../translation/canary-count.js";
import { IMAGE_META } from "../translation/images.js";
import { PULL_TIME_NS } from "../translation/pull-time.js";
import type { JobToRegister, Wanted } from "./model.js";

/** Files often allow a check less time than a busy node needs. */
export const UNHEALTHY_PATIENCE_MIN_MS = 60_000;

export const namesOf = (groups: readonly TaskGroup[]): string[] => groups.map(({ Name }) => Name);

export const named = (groups: readonly TaskGroup[], name: string): TaskGroup | undefined =>
  groups.find(({ Name }) => Name === name);

export const tasksOf = (groups: readonly TaskGroup[] = []): Task[] => groups.flatMap(({ Tasks }) => Tasks);

export const groupsOf = (job: JobToRegister): TaskGroup[] => canonicalizeJob(decodeJob(job)).TaskGroups;

export function canonicalGroups({ translation, options }: Wanted, current: Job | undefined): TaskGroup[] {
  const groups = translation.main ? groupsOf(translation.main.job) : [];
  for (const group of groups) {
    const old = findGroup(current, group.Name);
    if (old && options.preservesCounts) group.Count = old.Count;
    for (const task of options.preservesResources ? group.Tasks : [])
      task.Resources = old?.Tasks.find(({ Name }) => Name === task.Name)?.Resources ?? task.Resources;
  }
  return groups;
}

/** Leaves out `Update`, which says how a version is rolled out, and which a release adapts. */
export const isSameGroup = (a: TaskGroup | undefined, b: TaskGroup | undefined): boolean =>
  a !== undefined && b !== undefined && deepEqual({ ...a, Update: null }, { ...b, Update: null });

export const areSameGroups = (a: readonly TaskGroup[], b: readonly TaskGroup[]): boolean =>
  a.length === b.length && a.every((group) => isSameGroup(group, named(b, group.Name)));

export const hasAutoRevert = ({ TaskGroups }: Job): boolean => TaskGroups.some(({ Update }) => Update?.AutoRevert);

export const hasCanaryWithPort = ({ Update, Networks }: TaskGroup): boolean =>
  Boolean(Update?.Canary && Networks?.[0]?.ReservedPorts?.length);

export const canariesOf = (group: TaskGroup | undefined): number => group?.Update?.Canary ?? 0;

export const withCanariesUpTo = (group: TaskGroup, most: number): TaskGroup =>
  group.Update && canariesOf(group) > most ? { ...group, Update: { ...group.Update, Canary: most } } : group;

const awaitedNames = (groups: readonly TaskGroup[]): Set<string> =>
  new Set(groups.flatMap(({ DependsOn }) => DependsOn ?? []).map(({ Group }) => Group));

/** The groups of a stored version, whose numbers may have been lowered, with those that their file would give them. */
export function withUsualCanaries(groups: readonly TaskGroup[]): TaskGroup[] {
  const awaited = awaitedNames(groups);
  return groups.map((group) => {
    if (!group.Update?.Canary) return group;
    const Canary = canaryCount({
      count: group.Count,
      isAwaited: awaited.has(group.Name),
      hasFixedPort: hasCanaryWithPort(group),
      isImageKnown: group.Tasks.some(({ Meta }) => Meta?.[IMAGE_META] !== undefined),
    });
    return { ...group, Update: { ...group.Update, Canary } };
  });
}

/** For a version that follows a failure. It has no dry run, and must not wait for the room of a further canary. */
export function withFewestCanaries(groups: readonly TaskGroup[], failed: Job): TaskGroup[] {
  const awaited = awaitedNames(groups);
  return groups.map((group) => {
    const tried = findGroup(failed, group.Name);
    return withCanariesUpTo(group, Math.max(1, awaited.has(group.Name) ? canariesOf(tried ?? group) : 1));
  });
}

export const withoutCanary = (group: TaskGroup): TaskGroup => ({
  ...group,
  Update: group.Update && { ...group.Update, Canary: 0, AutoPromote: false },
});

const routesOfGroup = (group: TaskGroup): string[] => routesOf({ TaskGroups: [group] });

export const shareRoute = (a: TaskGroup, b: TaskGroup): boolean =>
  routesOfGroup(a).some((route) => routesOfGroup(b).includes(route));

export const volumesOf = ({ Volumes }: TaskGroup) => Object.values(Volumes ?? {});

/** The name of an image without its tag and digest. */
export const repositoryOf = (image: string): string => image.replace(/(:[^:/@]*)?(@.*)?$/, "");

export const imagesOf = ({ Tasks }: TaskGroup): string[] => Tasks.map(({ Config }) => String(Config?.["image"])).sort();

export const nodeOf = ({ Constraints }: TaskGroup): string | undefined =>
  Constraints?.find(({ LTarget }) => LTarget === "${node.unique.id}")?.RTarget;

/** Whether both versions of a group write to the same copy of their data. */
export const hasSameData = (a: TaskGroup, b: TaskGroup): boolean =>
  deepEqual([writtenPlaces(a), nodeOf(a)], [writtenPlaces(b), nodeOf(b)]);

/** The images' names, with every other setting that chooses an image. */
export const imageSettingsOf = ({ Tasks }: TaskGroup): string[] =>
  Tasks.flatMap(({ Config }) => Object.entries(Config ?? {}))
    .filter(([key]) => key.startsWith("image"))
    .map((entry) => JSON.stringify(entry));

/**
 * Whether a group that has run cannot safely go back to an earlier version: its image may have converted the data, or
 * it has written to another copy.
 */
export function isOneWay(group: TaskGroup, earlier: TaskGroup): boolean {
  const keepsImages = imageSettingsOf(earlier).every((setting) => imageSettingsOf(group).includes(setting));
  return writtenPlaces(group).length > 0 && !(keepsImages && hasSameData(group, earlier));
}

/** Variables, commands and copied files. The path of a stored value follows from its content, so none is read. */
function hasSameValues(a: TaskGroup, b: TaskGroup): boolean {
  const valuesOf = ({ Tasks }: TaskGroup): unknown[] =>
    Tasks.map(({ Env, Secrets, Templates, Config }) => [
      Env,
      Secrets,
      Templates,
      Config?.["entrypoint"],
      Config?.["args"],
    ]);
  return deepEqual(valuesOf(a), valuesOf(b));
}

/** The groups of `version` that have other values in `other`. */
export const withOtherValues = (version: Job, other: Job): TaskGroup[] =>
  version.TaskGroups.filter((group) => !hasSameValues(group, findGroup(other, group.Name) ?? group));

/** Whether copies of both would run and be checked alike. A count, a name or a dependency may still differ. */
export const hasSameTasks = (a: TaskGroup, b: TaskGroup): boolean =>
  deepEqual([a.Tasks, a.Services], [b.Tasks, b.Services]);

/** The groups of `version` that have other tasks in `other`. */
export const withOtherTasks = (version: Job, other: Job): TaskGroup[] =>
  version.TaskGroups.filter((group) => !hasSameTasks(group, findGroup(other, group.Name) ?? group));

/** The services without a `healthcheck`. The check of `x-https` only shows that a port is open. */
export const uncheckedServices = ({ Count, Tasks, Services }: TaskGroup): string[] =>
  (Count > 0 ? Tasks : [])
    .map(({ Name }) => Name)
    .filter(
      (name) =>
        !Services?.some(({ Checks }) => Checks?.some((each) => each.Type === "script" && each.TaskName === name)),
    );

/** Many files name no `depends_on` for their database. Of two groups with storage, none waits for the other unasked. */
export function mayNeed(group: TaskGroup, other: TaskGroup): boolean {
  const dependsOn = (a: TaskGroup, b: TaskGroup): boolean =>
    a.DependsOn?.some(({ Group }) => Group === b.Name) === true;
  if (dependsOn(group, other) || dependsOn(other, group)) return dependsOn(group, other);
  return writtenPlaces(other).length > 0 && writtenPlaces(group).length === 0;
}

/** How long after its start a copy may be unhealthy. */
export const startTimeMs = (group: TaskGroup | undefined): number =>
  Math.max(UNHEALTHY_PATIENCE_MIN_MS, ((group?.Update?.HealthyDeadline ?? 0) - PULL_TIME_NS) / NS_PER_MS);

const hostNamesOf = ({ Name, Networks }: TaskGroup): string[] => [Name, ...(Networks?.[0]?.Aliases ?? [])];

function addAlias({ Networks }: TaskGroup, name: string): void {
  const [network] = Networks ?? [];
  if (network?.Mode === "cluster") network.Aliases = [...new Set([...(network.Aliases ?? []), name])];
}

/** Whether the two cannot run together, because they need the same volume, port or name. */
export function excludes(a: TaskGroup, b: TaskGroup): boolean {
  // Groups with canaries share their volumes in every release.
  const sharesData = Boolean(a.Update?.Canary && b.Update?.Canary);
  const claims = (group: TaskGroup): string[] => [
    ...(sharesData ? [] : writtenPlaces(group)).map((place) => `data ${place}`),
    ...(group.Networks?.[0]?.ReservedPorts ?? []).map(({ Value }) => `port ${Value}`),
    ...hostNamesOf(group).map((name) => `name ${name}`),
  ];
  return claims(a).some((claim) => claims(b).includes(claim));
}

/** Whether a group is the new name of one that was removed. */
export const succeeds = (group: TaskGroup, removed: TaskGroup): boolean =>
  excludes(group, removed) || shareRoute(group, removed);

/**
 * One version from the groups `chosen`, and those of `others` that have another name. Of the others, one that is not in
 * `staying` is left out if a chosen group `replaces` it. The chosen groups keep the names by which the others call
 * them, such as the old name of a renamed database. A `depends_on` that names a replaced group then names its
 * successor, and one on any other missing group is removed. The servers refuse a cycle, so if the two versions have a
 * dependency in opposite directions, that of the chosen group remains.
 */
export function combine(
  chosen: readonly TaskGroup[],
  others: readonly TaskGroup[],
  staying: readonly string[],
  replaces: (group: TaskGroup, removed: TaskGroup) => boolean,
): TaskGroup[] {
  const groups = structuredClone([...chosen]);
  const held: TaskGroup[] = [];
  const newNames = new Map<string, string>();
  for (const other of others.filter(({ Name }) => !named(chosen, Name))) {
    const successor = staying.includes(other.Name) ? undefined : groups.find((group) => replaces(group, other));
    if (successor === undefined) held.push(other);
    else addAlias(successor, other.Name);
    if (successor) newNames.set(other.Name, successor.Name);
  }
  const all = [...groups, ...held].sort((a, b) => (a.Name < b.Name ? -1 : 1));
  const taken = new Set(all.flatMap(hostNamesOf));
  for (const group of groups)
    for (const name of named(others, group.Name)?.Networks?.[0]?.Aliases ?? [])
      if (!taken.has(name)) addAlias(group, name);
  const combined = all.map((group) => {
    if (!group.DependsOn || group.DependsOn.every(({ Group }) => named(all, Group))) return group;
    const renamed = group.DependsOn.map((each) => {
      const Group = newNames.get(each.Group);
      return Group === undefined ? each : { ...each, Group };
    });
    return { ...group, DependsOn: renamed.filter(({ Group }) => named(all, Group)) };
  });
  return hasCycle(combined) ? withoutCycles(combined, groups) : combined;
}

/** Keeps the unchanged dependencies of `chosen`, and each of the others that closes no cycle. */
function withoutCycles(groups: readonly TaskGroup[], chosen: readonly TaskGroup[]): TaskGroup[] {
  const kept = new Set(chosen.flatMap(({ DependsOn }) => DependsOn ?? []));
  const withKept = (group: TaskGroup): TaskGroup =>
    group.DependsOn ? { ...group, DependsOn: group.DependsOn.filter((each) => kept.has(each)) } : group;
  for (const dependency of groups.flatMap(({ DependsOn }) => DependsOn ?? []).filter((each) => !kept.has(each))) {
    kept.add(dependency);
    if (hasCycle(groups.map(withKept))) kept.delete(dependency);
  }
  return groups.map(withKept);
}

/** The groups of a main job depend only on each other, so any dependency names that job. */
export function hasCycle(TaskGroups: readonly TaskGroup[]): boolean {
  const [{ Namespace = "", Job: ID = "" } = {}] = TaskGroups.flatMap(({ DependsOn }) => DependsOn ?? []);
  return dependencyCycle({ Namespace, ID, TaskGroups }, () => undefined) !== undefined;
}

/**
 * The groups that have a volume to themselves which one of `jobs` shares, with that volume shared. Such a copy would
 * keep the next writer waiting, while it waits for that writer itself.
 */
export function withSharedVolumes(groups: readonly TaskGroup[], jobs: readonly JobToRegister[]): TaskGroup[] {
  const requests = jobs.flatMap(({ TaskGroups }) => TaskGroups.flatMap(({ Volumes }) => Object.values(Volumes ?? {})));
  const shared = requests.flatMap((each) => (each?.AccessMode === AccessMode.multiWriter ? [each.Source] : []));
  return structuredClone([...groups]).filter((group) => {
    const exclusive = volumesOf(group).filter(
      (each) => each.AccessMode === AccessMode.singleWriter && shared.includes(each.Source),
    );
    for (const request of exclusive) request.AccessMode = AccessMode.multiWriter;
    return exclusive.length > 0;
  });
}
