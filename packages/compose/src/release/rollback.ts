// Turns an earlier version of the main job into what a release wants, so that `nextStep` rolls it out, judges it and
// reverts it like any other. It has no migration, and takes no service back on data that a newer image has written.
import {
  deepEqual,
  findGroup,
  hasSucceeded,
  isRunRecord,
  type Job,
  ONE_OFF_META,
  REVISION_META,
  routesOf,
  type TaskGroup,
  writtenPlaces,
} from "@steppe/structs";

import { NO_TRAITS } from "../translation/traits.js";
import type { ProjectJob, Translation } from "../translation/translate.js";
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
  withUsualCanaries,
} from "./groups.js";
import { type History, NO_NODE, type Observed, type Wanted } from "./model.js";
import { firstVersionOf, releaseOf, releasesOf, rollbackTargetOf, scheduleRevisionsOf } from "./releases.js";
import { idleLines, withRequestedCounts } from "./rollback-counts.js";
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

export interface RollbackPlan {
  /** The version that it returns to. */
  readonly target: Job;
  readonly wanted: Wanted;
  readonly lines: readonly string[];
  /** Those of `lines` that name a service without a copy, which a healthy version does not show. */
  readonly idleLines: readonly string[];
}

export type Rollback = { readonly refusal: string } | RollbackPlan;

/** `jobs` has all released jobs of the project, and `values` the variables of all services with storage. */
type Known = Pick<Observed, "jobs" | "values">;

const NAME_ONE = "`steppe compose releases` lists those that you can name";
const NAME_IT = "If that is intended, name that release";
const USE_FILE = "Run the file of that release instead";

export function planRollback(request: RollbackRequest, known: Known): Rollback {
  const { project, keeps } = request;
  const { versions = [], deployments = [] } = known.jobs.get(project) ?? {};
  const history = { versions, deployments };
  const [current] = versions;
  if (!current || current.Stop) return { refusal: `the project "${project}" does not run. ${USE_FILE}` };
  const names = keepableNames(known, versions, current);
  const unknown = keeps.find((name) => !names.includes(name));
  if (unknown) return { refusal: `-keep needs one of ${names.join(", ")}, not "${unknown}"` };
  const target = chooseTarget(history, current, request.version);
  const migration = request.version === undefined ? laterMigration(known, current) : undefined;
  if (migration) return { refusal: `the last release has ended at "${migration}". ${NAME_ONE}` };
  if (typeof target === "string") return { refusal: `${target}. ${NAME_ONE}` };
  const lastRollbackTo = rollbackTargetOf(firstVersionOf(versions, current).ComposeRelease);
  const rollbackTo = (target === current ? lastRollbackTo : undefined) ?? target.Version;
  const isDatabase = (group: TaskGroup): boolean => runsDatabase(known, group);
  const kept = current.TaskGroups.filter((group) => keeps.includes(group.Name) || isDatabase(group));
  const old = withUsualCanaries(withRequestedCounts(versions, target, adaptedGroups(target, current), kept));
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
  const periodic = new Map(periodicOf(known).map((id) => [id, known.jobs.get(id)?.versions ?? []]));
  const [revisions, present] = [scheduleRevisionsOf(versions, target, periodic), releaseOf(versions, current)];
  const { schedules, lines: scheduleLines, obstacles } = schedulesOf(request, known, revisions, present);
  if (risks.length + obstacles.length > 0) return { refusal: [...risks, ...obstacles].join("\n") };
  const removed = namesOf(current.TaskGroups).filter((name) => !named(groups, name));
  if (
    request.version === undefined &&
    removed.length > 0 &&
    (losesDomains(current, groups) || groups.every(isDatabase))
  )
    return { refusal: `release ${rollbackTo} lacks ${removed.join(", ")}, so the site would be down. ${NAME_IT}` };
  const staying = kept.filter((group) => !isSameGroup(group, named(old, group.Name)));
  if (
    staying.length > 0 &&
    changed.length + removed.length + scheduleLines.length === 0 &&
    lastRollbackTo !== rollbackTo
  )
    return {
      refusal: `only ${namesOf(staying).join(", ")} ${staying.length > 1 ? "differ" : "differs"} from release ${rollbackTo}, and a rollback leaves that as it is. ${USE_FILE}`,
    };
  const hasNeverWorked = target !== current && !hasWorked(history, target);
  const idle = idleLines(versions, target, groups, changed);
  const lines = [
    ...(hasNeverWorked && changed.length > 0 ? [`Release ${target.Version} has never been healthy`] : []),
    ...changed.filter(({ Count }) => Count > 0).map((group) => returnLine(group, current)),
    ...idle,
    ...staying.map((group) => `${group.Name} stays as it is${isDatabase(group) ? ", because it is a database" : ""}`),
    ...removed.map((name) => `${name} is removed`),
    ...scheduleLines,
  ];
  const translation = translationOf(current, groups, schedules, present);
  const nodeID = [...changed, ...groups].map(storageNodeOf).find(Boolean) ?? NO_NODE;
  const options = { rollbackTo, checkIndex: current.JobModifyIndex };
  const wanted = { translation, namespace: current.Namespace, key: "", nodeID, options };
  return { target, wanted, lines, idleLines: idle };
}

const runsDatabase = (known: Known, group: TaskGroup): boolean =>
  group.Tasks.some((task) => registeredServer({ observed: known, groups: [] }, group, task));

function returnLine(group: TaskGroup, current: Job): string {
  const count = findGroup(current, group.Name)?.Count === 0 ? `, with a count of ${group.Count} instead of 0` : "";
  return `${group.Name} returns to ${imagesOf(group).join(", ")}${count}`;
}

/** The services and the schedules, also removed ones. */
function keepableNames(known: Known, versions: readonly Job[], { ID, TaskGroups }: Job): string[] {
  const released = versions.flatMap((each) => Object.keys(each.ComposeRelease?.Schedules ?? {}));
  const scheduled = [...periodicOf(known), ...released].map((id) => serviceOf(id, ID));
  return [...new Set([...namesOf(TaskGroups), ...scheduled])];
}

const losesDomains = (current: Job, TaskGroups: TaskGroup[]): boolean =>
  routesOf(current).length > 0 && routesOf({ TaskGroups }).length === 0;

/** The storage's constraint follows those of `deploy.placement`. */
const nodeConstraintOf = ({ Constraints }: TaskGroup) =>
  Constraints?.findLast(({ LTarget, Operand }) => LTarget === "${node.unique.id}" && Operand === "=");

function storageNodeOf(group: TaskGroup): string | undefined {
  const usesNode = group.Constraints?.some(({ LTarget }) => LTarget === "${attr.driver.docker.volumes.enabled}");
  return usesNode || volumesOf(group).length > 0 ? nodeConstraintOf(group)?.RTarget : undefined;
}

/** A job that runs once, whose image is newer than the services': their release has not got past it. */
function laterMigration({ jobs }: Known, current: Job): string | undefined {
  const images = current.TaskGroups.flatMap(imageSettingsOf);
  return [...jobs.values()].find(({ versions: [job], allocations }) => {
    if (!job || job.Periodic || job.Meta?.[ONE_OFF_META] || isRunRecord(job)) return false;
    if (job.JobModifyIndex <= current.JobModifyIndex) return false;
    const isNewer = job.TaskGroups.flatMap(imageSettingsOf).some((each) => !images.includes(each));
    return isNewer && !allocations.some((each) => each.JobVersion === job.Version && hasSucceeded(each));
  })?.versions[0]?.ID;
}

/** The version, or why there is none. Without a number, a repeated command never goes further back. */
function chooseTarget(history: History, current: Job, number: number | undefined): Job | string {
  const { versions } = history;
  const releases = releasesOf(versions);
  if (number !== undefined) {
    const release = releases.find(({ version, first }) => version.Version === number || first.Version === number);
    return release?.version ?? `there is no release ${number}`;
  }
  const [last] = releases;
  if (last?.version !== current) {
    const interruptedTo = rollbackTargetOf(current.ComposeRelease);
    return interruptedTo === undefined
      ? "the last release has ended before it replaced all services"
      : chooseTarget(history, current, interruptedTo);
  }
  // The revert of a new count has taken back no release.
  const failed = releases.find(({ version }) => version.Version === last.revertOf);
  if (last.revertOf !== undefined && !failed?.isScaling)
    return `release ${last.revertOf} has failed, and was reverted already`;
  if (releaseOf(versions, current)?.IsRollback) return current;
  const previous = releases.find(
    ({ version, outcome }) => outcome !== "reverted" && !isSameRelease(versions, version, current),
  )?.version;
  if (previous === undefined) return "no earlier release is kept";
  return hasWorked(history, previous) ? previous : `release ${previous.Version} has never been healthy`;
}

/** Whether a rollback from one version to the other would change nothing. */
function isSameRelease(versions: readonly Job[], version: Job, other: Job): boolean {
  const schedules = (each: Job): object => releaseOf(versions, each)?.Schedules ?? {};
  return (
    areSameGroups(adaptedGroups(version, other), other.TaskGroups) && deepEqual(schedules(version), schedules(other))
  );
}

/** A revert or a new count never becomes stable while a node is down, but it repeats a release that has worked. */
const hasWorked = ({ versions, deployments }: History, target: Job): boolean =>
  releasesOf(versions, deployments).some(
    ({ version, outcome }) =>
      (outcome === "healthy" || outcome === "healthy in part") && isSameRelease(versions, version, target),
  );

/** The groups of an earlier version, with today's numbers of copies, and on the node that has the storage today. */
function adaptedGroups(version: Job, current: Job): TaskGroup[] {
  const node = current.TaskGroups.filter((group) => volumesOf(group).length > 0)
    .map(nodeOf)
    .find(Boolean);
  return structuredClone(version.TaskGroups).map((group) => {
    const constraint = nodeConstraintOf(group);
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

const periodicOf = ({ jobs }: Known): string[] =>
  [...jobs].flatMap(([id, job]) => (job.versions[0]?.Periodic ? id : []));

/** What `-keep` calls a schedule. Of a removed one, only the job's ID is left. */
const serviceOf = (id: string, project: string): string => id.replace(`${project}-`, "").replace(/-schedule$/, "");

/** The periodic jobs with these revisions. A pause stays. */
function schedulesOf(
  { project, keeps, allowsOldImage }: RollbackRequest,
  known: Known,
  revisions: Readonly<Record<string, string>>,
  present: Job["ComposeRelease"],
): { schedules: ProjectJob[]; lines: string[]; obstacles: string[] } {
  const [schedules, lines, obstacles]: [ProjectJob[], string[], string[]] = [[], [], []];
  for (const id of new Set([...Object.keys(revisions), ...periodicOf(known)])) {
    const own = known.jobs.get(id)?.versions ?? [];
    const [now] = own;
    const name = serviceOf(id, project);
    const found = keeps.includes(name) ? now : own.find((each) => each.Meta?.[REVISION_META] === revisions[id]);
    if (now && found) {
      const groups = adaptedGroups(found, now);
      // One that the last release has removed is stopped too, until its last launch has ended.
      const isPaused = keeps.includes(name) || Object.hasOwn(present?.Schedules ?? {}, id);
      schedules.push(projectJob({ ...found, Stop: now.Stop && isPaused }, groups));
      const [risk] = groups.flatMap((group) => storageRisk(group, now, allowsOldImage) ?? []);
      if (risk) obstacles.push(risk);
      if (found !== now || (now.Stop && !isPaused))
        lines.push(`The schedule "${id}" returns to ${groups.flatMap(imagesOf).join()}`);
    } else if (keeps.includes(name)) continue;
    else if (!Object.hasOwn(revisions, id)) lines.push(`The schedule "${id}" is removed`);
    else
      obstacles.push(
        `the schedule "${id}" of that release is no longer kept. ${USE_FILE}. To go back without it, add -keep ${name}`,
      );
  }
  return { schedules, lines, obstacles };
}

/** The variables stay for as long as a kept version names them. */
export const projectJob = (
  { ID, Name, Namespace, Type, Meta, Periodic, Stop }: Job,
  TaskGroups: TaskGroup[],
): ProjectJob => ({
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
