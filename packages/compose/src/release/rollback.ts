// Turns an earlier version of the main job into what a release wants, so that `nextStep` rolls it out, judges it and
// reverts it like any other. It has no migration, and takes no service back on data that a newer image has written.
import { deepEqual, findGroup, hasSucceeded, type Job, type TaskGroup, writtenPlaces } from "@steppe/structs";

import type { Traits } from "../translation/traits.js";
import { type ProjectJob, REVISION_META, type Translation } from "../translation/translate.js";
import {
  areSameGroups,
  combine,
  excludes,
  imageSettingsOf,
  imagesOf,
  isOneWay,
  isSameGroup,
  named,
  namesOf,
  nodeOf,
  volumesOf,
  withSharedVolumes,
} from "./groups.js";
import type { Observed, Wanted } from "./model.js";
import { releaseOf, releasesOf } from "./releases.js";
import { registeredPlaces, registeredServer } from "./storage-places.js";

export interface RollbackRequest {
  readonly project: string;
  /** By default the release before the current one. */
  readonly version?: number | undefined;
  /** The services that stay as they are. */
  readonly keeps: readonly string[];
  /** Services with storage, other than databases, may return to an older image. */
  readonly allowsOldImage: boolean;
}

export type Rollback = { readonly refusal: string } | { readonly wanted: Wanted; readonly lines: readonly string[] };

/** `jobs` has all released jobs of the project, and `values` the variables of all services with storage. */
type Known = Pick<Observed, "jobs" | "values">;

const NAME_ONE = "`steppe compose releases` lists those that you can name";
const USE_FILE = "Run the file of that release instead";

const NO_TRAITS: Traits = {
  asksForRollback: false,
  hasDatabase: false,
  databasePlaces: new Map(),
  unmountedDirectories: [],
  directoryFile: undefined,
  redisFile: undefined,
  unkept: [],
  databasePortsWithoutAddress: [],
};

export function planRollback(request: RollbackRequest, known: Known): Rollback {
  const { project, keeps } = request;
  const versions = known.jobs.get(project)?.versions ?? [];
  const [current] = versions;
  if (!current || current.Stop) return { refusal: `the project "${project}" does not run. ${USE_FILE}` };
  const unknown = keeps.find((name) => !findGroup(current, name));
  if (unknown) return { refusal: `-keep needs one of ${namesOf(current.TaskGroups).join(", ")}, not "${unknown}"` };
  const target = chooseTarget(versions, current, request.version);
  const migration = request.version === undefined ? laterMigration(known, current) : undefined;
  if (migration) return { refusal: `the last release has ended at "${migration}". ${NAME_ONE}` };
  if (typeof target === "string") return { refusal: `${target}. ${NAME_ONE}` };
  const rollbackTo = (target === current ? current.ComposeRelease?.RollbackTo : undefined) ?? target.Version;
  const old = adaptedGroups(target, current);
  const isDatabase = (group: TaskGroup): boolean =>
    group.Tasks.some((task) => registeredServer({ observed: known, groups: [] }, group, task));
  const kept = current.TaskGroups.filter((group) => keeps.includes(group.Name) || isDatabase(group));
  // A database that has been renamed since takes the place of its old self, and gets that name too.
  const groups = combine(
    kept,
    old,
    namesOf(current.TaskGroups),
    (group, other) => isDatabase(other) && excludes(group, other),
  );
  const changed = groups.filter(
    (group) => !named(kept, group.Name) && !isSameGroup(group, findGroup(current, group.Name)),
  );
  const asksForRollback = releaseOf(versions, current)?.RollBackOnFailure ?? [];
  const risks = changed.flatMap((group) => {
    const hasOldDatabase = registeredPlaces({ observed: known, groups: [] }, group).length > 0;
    if (hasOldDatabase) return `${group.Name} would start a database on files that may have changed. ${USE_FILE}`;
    return storageRisk(group, current, request.allowsOldImage || asksForRollback.includes(group.Name)) ?? [];
  });
  if (risks.length > 0) return { refusal: risks.join("\n") };
  const { schedules, lines: scheduleLines } = schedulesOf(known, versions, target);
  const removed = namesOf(current.TaskGroups).filter((name) => !named(groups, name));
  const staying = kept.filter((group) => !isSameGroup(group, named(old, group.Name)));
  if (
    staying.length > 0 &&
    changed.length + removed.length + scheduleLines.length === 0 &&
    current.ComposeRelease?.RollbackTo !== rollbackTo
  )
    return {
      refusal: `only ${namesOf(staying).join(", ")} differs from release ${rollbackTo}, and a rollback leaves that as it is. ${USE_FILE}`,
    };
  const lines = [
    ...changed.map((group) => `${group.Name} returns to ${imagesOf(group).join(", ")}`),
    ...staying.map((group) => `${group.Name} stays as it is${isDatabase(group) ? ", because it is a database" : ""}`),
    ...removed.map((name) => `${name} is removed`),
    ...scheduleLines,
  ];
  const translation = translationOf(current, groups, schedules, releaseOf(versions, current));
  const options = { rollbackTo, checkIndex: current.JobModifyIndex };
  return { wanted: { translation, namespace: current.Namespace, key: "", nodeID: "", options }, lines };
}

/** A job that runs once, whose image is newer than the services': their release has not got past it. */
function laterMigration({ jobs }: Known, current: Job): string | undefined {
  const images = current.TaskGroups.flatMap(imageSettingsOf);
  return [...jobs.values()].find(({ versions: [job], allocations }) => {
    if (!job || job.Periodic || job.JobModifyIndex <= current.JobModifyIndex) return false;
    const isNewer = job.TaskGroups.flatMap(imageSettingsOf).some((each) => !images.includes(each));
    return isNewer && !allocations.some((each) => each.JobVersion === job.Version && hasSucceeded(each));
  })?.versions[0]?.ID;
}

/** The version, or why there is none. Without a number, a repeated command never goes further back. */
function chooseTarget(versions: readonly Job[], current: Job, number: number | undefined): Job | string {
  const releases = releasesOf(versions);
  if (number !== undefined)
    return releases.find(({ version }) => version.Version === number)?.version ?? `there is no release ${number}`;
  const [last] = releases;
  if (last?.version !== current) return "the last release has ended before it replaced all services";
  if (last.revertOf !== undefined) return `release ${last.revertOf} has failed, and was reverted already`;
  if (typeof releaseOf(versions, current)?.RollbackTo === "number") return current;
  const schedules = (version: Job): object => releaseOf(versions, version)?.Schedules ?? {};
  const previous = releases.find(
    ({ version, outcome }) =>
      outcome !== "reverted" &&
      !(
        areSameGroups(adaptedGroups(version, current), current.TaskGroups) &&
        deepEqual(schedules(version), schedules(current))
      ),
  );
  if (previous === undefined) return "no earlier release is kept";
  return previous.outcome === "healthy"
    ? previous.version
    : `release ${previous.version.Version} has never been healthy`;
}

/** The groups of an earlier version, with today's numbers of copies, and on the node that has the storage today. */
function adaptedGroups(version: Job, current: Job): TaskGroup[] {
  const node = current.TaskGroups.filter((group) => volumesOf(group).length > 0)
    .map(nodeOf)
    .find(Boolean);
  return structuredClone(version.TaskGroups).map((group) => {
    const constraint = group.Constraints?.findLast(
      ({ LTarget, Operand }) => LTarget === "${node.unique.id}" && Operand === "=",
    );
    if (constraint && node && volumesOf(group).length > 0) constraint.RTarget = node;
    return { ...group, Count: findGroup(current, group.Name)?.Count ?? group.Count };
  });
}

function storageRisk(group: TaskGroup, current: Job, allowsOldImage: boolean): string | undefined {
  const { Name } = group;
  const now = findGroup(current, Name);
  const [before, after] = [writtenPlaces(group), now ? writtenPlaces(now) : []];
  const keep = `To leave it as it is, add -keep ${Name}`;
  if (!deepEqual(before, after) || (now && before.length > 0 && nodeOf(now) !== nodeOf(group)))
    return `${Name} would write to other storage than now. ${USE_FILE}${now ? `. ${keep}` : ""}`;
  if (!now || allowsOldImage || !isOneWay(now, group)) return undefined;
  return `${Name} has written to ${after.join(", ")} with a newer image. If ${imagesOf(group).join(", ")} can still use that data, add -allow old-image. ${keep}`;
}

/** The periodic jobs as the target had them. One whose version is gone stays as it is, and so does a pause. */
function schedulesOf(
  { jobs }: Known,
  versions: readonly Job[],
  target: Job,
): { schedules: ProjectJob[]; lines: string[] } {
  const periodic = [...jobs].flatMap(([id, job]) => (job.versions[0]?.Periodic ? id : []));
  const release = releaseOf(versions, target);
  const revisions = release ? (release.Schedules ?? {}) : Object.fromEntries(periodic.map((id) => [id, "unknown"]));
  const [schedules, lines]: [ProjectJob[], string[]] = [[], []];
  for (const [id, revision] of Object.entries(revisions)) {
    const own = jobs.get(id)?.versions ?? [];
    const [now] = own;
    const usesSameData = ({ TaskGroups }: Job): boolean =>
      deepEqual(TaskGroups.flatMap(writtenPlaces), now?.TaskGroups.flatMap(writtenPlaces));
    const found = own.find((each) => each.Meta?.[REVISION_META] === revision && usesSameData(each));
    if (!found) lines.push(`The schedule "${id}" cannot return without the file of that release`);
    else if (found !== now) lines.push(`The schedule "${id}" returns to ${found.TaskGroups.flatMap(imagesOf).join()}`);
    if (now) schedules.push(projectJob({ ...(found ?? now), Stop: now.Stop }, adaptedGroups(found ?? now, now)));
  }
  for (const id of periodic) if (!Object.hasOwn(revisions, id)) lines.push(`The schedule "${id}" is removed`);
  return { schedules, lines };
}

/** The variables stay for as long as a kept version names them. */
const projectJob = ({ ID, Name, Namespace, Type, Meta, Periodic, Stop }: Job, TaskGroups: TaskGroup[]): ProjectJob => ({
  job: { ID, Name, Namespace, Type, Meta: { ...Meta }, Periodic, Stop, TaskGroups },
  variables: [],
});

function translationOf(
  current: Job,
  chosen: TaskGroup[],
  schedules: ProjectJob[],
  release: Job["ComposeRelease"],
): Translation {
  // A volume stays shared if one of its writers, old or new, shares it.
  const jobs = [projectJob(current, [...current.TaskGroups, ...chosen]), ...schedules].map(({ job }) => job);
  const shared = withSharedVolumes(chosen, jobs);
  const groups = chosen.map((group) => ({
    ...(named(shared, group.Name) ?? group),
    Update: group.Update && { ...group.Update, AutoRevert: !release?.PauseOnFailure?.includes(group.Name) },
  }));
  const volumes = groups.flatMap(volumesOf).map(({ Source }) => Source);
  const none = { externalVolumes: [], impliedVolumes: [], anonymous: [], services: [], usesNode: false, anchor: "" };
  return {
    name: current.ID,
    main: projectJob(current, groups),
    oneShots: [],
    schedules,
    storage: { ...none, volumes, backups: new Map() },
    traits: new Map(release?.RollBackOnFailure?.map((name) => [name, { ...NO_TRAITS, asksForRollback: true }])),
    pullPolicies: new Map(),
    problems: [],
    warnings: [],
  };
}
