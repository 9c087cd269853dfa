// Reads a project's releases from the kept versions of its main job. `versions` begin with the current one.
import { type ComposeRelease, deepEqual, findGroup, hasEndedInPart, type Job, REVISION_META } from "@steppe/structs";

import { deploymentOf } from "./copies.js";
import { areSameGroups, hasAutoRevert, isSameGroup, namesOf, withOtherTasks } from "./groups.js";
import type { DeploymentRow } from "./model.js";

export interface PastRelease {
  readonly version: Job;
  /** The version that the release began with, which is an earlier one if `version` has accepted it. */
  readonly first: Job;
  /**
   * `healthy in part`: only services that it has not changed were down. `unfinished`: it has not become healthy, and
   * was not reverted.
   */
  readonly outcome: "healthy" | "healthy in part" | "reverted" | "unfinished";
  /** The failed version whose place it has taken. */
  readonly revertOf: number | undefined;
  /** The services that run as in that failed version, and not as before it. */
  readonly notReverted: readonly string[];
  /** It differs from the version before only in numbers of copies. */
  readonly isScaling: boolean;
}

const numbered = (versions: readonly Job[], number: number): Job | undefined =>
  versions.find(({ Version }) => Version === number);

/** A revert is the only change of groups that asks for no revert itself. */
const isRevert = (version: Job | undefined, before: Job | undefined): boolean =>
  Boolean(
    version &&
    before?.ComposeRelease &&
    !before.Stable &&
    !version.ComposeRelease &&
    !areSameGroups(version.TaskGroups, before.TaskGroups),
  );

/** The command accepts a release that is healthy in part by registering it again, without the request to revert it. */
export const isAcceptance = (version: Job | undefined, before: Job | undefined): boolean =>
  Boolean(
    version &&
    before?.ComposeRelease &&
    !before.Stop &&
    !version.Stop &&
    !version.ComposeRelease &&
    !hasAutoRevert(version) &&
    areSameGroups(version.TaskGroups, before.TaskGroups),
  );

/** See `PastRelease.first`. */
export function firstVersionOf(versions: readonly Job[], version: Job): Job {
  const before = numbered(versions, version.Version - 1);
  return before && isAcceptance(version, before) ? before : version;
}

/** How many versions can follow a failed one. That one, and the one before it, must stay among the seven kept. */
export const SUCCESSORS_MAX = 4;

/** Whether the version is the revert of a failed one, or corrects that revert, whoever has registered it. */
export function followsFailure(versions: readonly Job[], version: Job, failed: Job): boolean {
  const distance = version.Version - failed.Version;
  if (version.Stop || distance < 1 || distance > SUCCESSORS_MAX) return false;
  if (distance === 1) return true;
  const [before, revert] = [numbered(versions, version.Version - 1), numbered(versions, failed.Version + 1)];
  if (!before || !revert || version.ComposeRelease || !followsFailure(versions, before, failed)) return false;
  return takesFrom(failed, version, before) || takesFrom(revert, version, before);
}

/** Whether the version changes tasks of the one before it, and only to those of `source`. */
export function takesFrom(source: Job, version: Job, before: Job): boolean {
  const changed = namesOf(withOtherTasks(version, before));
  return changed.length > 0 && !withOtherTasks(version, source).some(({ Name }) => changed.includes(Name));
}

/** The release that the version reverts, or whose revert it corrects. */
export const failedReleaseOf = (versions: readonly Job[], version: Job): Job | undefined =>
  versions.find(
    (each) => isRevert(numbered(versions, each.Version + 1), each) && followsFailure(versions, version, each),
  );

/** 0.2.0 has not marked its steps. One that only starts the database is followed by a version that adds the rest. */
function isPartial({ ComposeRelease: release, TaskGroups: groups }: Job, next: Job | undefined): boolean {
  if (release) return release.IsPartial === true;
  if (!next || next.ComposeRelease || groups.length >= next.TaskGroups.length) return false;
  return groups.every((group) => isSameGroup(group, findGroup(next, group.Name)));
}

export function isScaling(version: Job, before: Job | undefined): boolean {
  if (!before || areSameGroups(version.TaskGroups, before.TaskGroups)) return false;
  const uncounted = ({ TaskGroups }: Job): Job["TaskGroups"] => TaskGroups.map((group) => ({ ...group, Count: 0 }));
  const schedules = ({ ComposeRelease: release }: Job): object => release?.Schedules ?? {};
  return areSameGroups(uncounted(version), uncounted(before)) && deepEqual(schedules(version), schedules(before));
}

/** Only `deployments` show that a new count, or an acceptance whose first version is dropped, is healthy in part. */
export function releasesOf(versions: readonly Job[], deployments: readonly DeploymentRow[] = []): PastRelease[] {
  return versions.flatMap((version): PastRelease[] => {
    const next = numbered(versions, version.Version + 1);
    if (version.Stop || isPartial(version, next) || isAcceptance(next, version)) return [];
    const first = firstVersionOf(versions, version);
    const before = numbered(versions, first.Version - 1);
    const outcome = outcomeOf(version, first, next, deploymentOf({ deployments }, version));
    const failed = failedReleaseOf(versions, version);
    const notReverted = failed ? notRevertedOf(versions, version, failed) : [];
    return [{ version, first, outcome, revertOf: failed?.Version, notReverted, isScaling: isScaling(first, before) }];
  });
}

function outcomeOf(
  version: Job,
  first: Job,
  next: Job | undefined,
  deployment: DeploymentRow | undefined,
): PastRelease["outcome"] {
  if (version.Stable || first.Stable) return "healthy";
  if (first !== version) return "healthy in part";
  if (isRevert(next, version)) return "reverted";
  return hasEndedInPart(deployment) ? "healthy in part" : "unfinished";
}

function notRevertedOf(versions: readonly Job[], version: Job, failed: Job): string[] {
  const earlier = numbered(versions, failed.Version - 1);
  const returned = namesOf(withOtherTasks(version, failed));
  return earlier ? namesOf(withOtherTasks(version, earlier)).filter((name) => !returned.includes(name)) : [];
}

/** What the file said for this version. A revert has that of the last release that was not reverted. */
export const releaseOf = (
  versions: readonly Job[],
  { Version, ComposeRelease: own }: Job,
): ComposeRelease | undefined =>
  own ??
  releasesOf(versions).find(
    ({ first, outcome }) => first.Version < Version && first.ComposeRelease && outcome !== "reverted",
  )?.first.ComposeRelease ??
  undefined;

/** The version that a rollback has returned to. Undefined for any other release. */
export const rollbackTargetOf = (release: Job["ComposeRelease"]): number | undefined =>
  release?.IsRollback ? (release.RollbackTo ?? 0) : undefined;

const NOT_KEPT = "not kept";

/**
 * The revision of each periodic job in the target's time. A revert records none, and the release before it may have
 * been dropped. The versions of the `periodic` jobs then tell, because a run registers them after its main job.
 */
export function scheduleRevisionsOf(
  versions: readonly Job[],
  target: Job,
  periodic: ReadonlyMap<string, readonly Job[]>,
): Record<string, string> {
  const release = releaseOf(versions, target);
  if (release) return release.Schedules ?? {};
  const failed = failedReleaseOf(versions, target);
  const endIndex = versions.findLast(({ Version }) => Version > target.Version)?.JobModifyIndex ?? Infinity;
  const revisionOf = (id: string): string | undefined =>
    periodic.get(id)?.find(({ JobModifyIndex }) => JobModifyIndex < endIndex)?.Meta?.[REVISION_META];
  const isNewer = (id: string): boolean =>
    periodic.get(id)?.some(({ Version, JobModifyIndex }) => Version === 0 && JobModifyIndex > endIndex) === true;
  const ids = [...Object.keys(failed?.ComposeRelease?.Schedules ?? {}), ...periodic.keys()];
  return Object.fromEntries(ids.filter((id) => !isNewer(id)).map((id) => [id, revisionOf(id) ?? NOT_KEPT]));
}

/**
 * The record for a new copy of `target`, which has none because it is a revert or an acceptance. Otherwise the copy
 * would pass for a part of the last release, and a rollback would give it that release's schedules.
 */
export function recordForCopyOf(
  versions: readonly Job[],
  target: Job,
  periodic: ReadonlyMap<string, readonly Job[]>,
): ComposeRelease | undefined {
  const [current] = versions;
  const isStart = current?.Stop === true && current.Version <= target.Version + 1;
  if (isStart || target.ComposeRelease || hasAutoRevert(target)) return undefined;
  if (!versions.some(({ ComposeRelease }) => ComposeRelease)) return undefined;
  const { PauseOnFailure = [], RollBackOnFailure = [] } = releaseOf(versions, target) ?? {};
  const revisions = Object.entries(scheduleRevisionsOf(versions, target, periodic)).filter(
    ([, one]) => one !== NOT_KEPT,
  );
  const lists = {
    Released: namesOf(target.TaskGroups),
    Leaving: [],
    DownBefore: [],
    PauseOnFailure,
    RollBackOnFailure,
  };
  return { ...lists, ...(revisions.length > 0 && { Schedules: Object.fromEntries(revisions) }) };
}

type ScheduleRow = Pick<Job, "ID" | "Stop"> & Partial<Pick<Job, "Meta">>;

/**
 * The IDs of the periodic jobs that the current release has yet to add, update or remove. Only its command does that,
 * as its last steps, so a release that is under way has some too. `jobs` must include those of the project.
 */
export function unreleasedSchedules(versions: readonly Job[], jobs: readonly ScheduleRow[]): string[] {
  const [current] = versions;
  const release = current && !current.Stop ? releaseOf(versions, current) : undefined;
  if (!release) return [];
  const wanted = new Map(Object.entries(release.Schedules ?? {}));
  const known = versions.flatMap(({ ComposeRelease }) => Object.keys(ComposeRelease?.Schedules ?? {}));
  return [...new Set(known)].sort().filter((id) => {
    const job = jobs.find(({ ID }) => ID === id);
    // A removed schedule is only stopped while its last launch runs.
    return wanted.has(id) ? job?.Meta?.[REVISION_META] !== wanted.get(id) : job !== undefined && !job.Stop;
  });
}
