// Reads a project's releases from the kept versions of its main job. `versions` begin with the current one.
import { type ComposeRelease, deepEqual, findGroup, type Job } from "@steppe/structs";

import { areSameGroups, isSameGroup } from "./groups.js";

export interface PastRelease {
  readonly version: Job;
  /** `unfinished`: it has not become healthy, and was not reverted. */
  readonly outcome: "healthy" | "reverted" | "unfinished";
  /** The failed version whose place it has taken. */
  readonly revertOf: number | undefined;
  /** It differs from the version before only in numbers of copies. */
  readonly isScaling: boolean;
}

const numbered = (versions: readonly Job[], number: number): Job | undefined =>
  versions.find(({ Version }) => Version === number);

/** A revert is the only change of groups that asks for no revert itself. */
export const isRevert = (version: Job | undefined, before: Job | undefined): boolean =>
  Boolean(
    version &&
    before?.ComposeRelease &&
    !before.Stable &&
    !version.ComposeRelease &&
    !areSameGroups(version.TaskGroups, before.TaskGroups),
  );

/** 0.2.0 has not marked its steps. One that only starts the database is followed by a version that adds the rest. */
function isPartial({ ComposeRelease: release, TaskGroups: groups }: Job, next: Job | undefined): boolean {
  if (release) return release.IsPartial === true;
  if (!next || next.ComposeRelease || groups.length >= next.TaskGroups.length) return false;
  return groups.every((group) => isSameGroup(group, findGroup(next, group.Name)));
}

function isScaling(version: Job, before: Job | undefined): boolean {
  if (!before || areSameGroups(version.TaskGroups, before.TaskGroups)) return false;
  const uncounted = ({ TaskGroups }: Job): Job["TaskGroups"] => TaskGroups.map((group) => ({ ...group, Count: 0 }));
  const schedules = ({ ComposeRelease: release }: Job): object => release?.Schedules ?? {};
  return areSameGroups(uncounted(version), uncounted(before)) && deepEqual(schedules(version), schedules(before));
}

export function releasesOf(versions: readonly Job[]): PastRelease[] {
  return versions.flatMap((version): PastRelease[] => {
    const [before, next] = [numbered(versions, version.Version - 1), numbered(versions, version.Version + 1)];
    if (version.Stop || isPartial(version, next)) return [];
    const outcome = version.Stable ? "healthy" : isRevert(next, version) ? "reverted" : "unfinished";
    const revertOf = isRevert(version, before) ? before?.Version : undefined;
    return [{ version, outcome, revertOf, isScaling: isScaling(version, before) }];
  });
}

/** What the file said for this version. A revert has that of the last release that was not reverted. */
export const releaseOf = (
  versions: readonly Job[],
  { Version, ComposeRelease: own }: Job,
): ComposeRelease | undefined =>
  own ??
  releasesOf(versions).find(
    ({ version, outcome }) => version.Version < Version && version.ComposeRelease && outcome !== "reverted",
  )?.version.ComposeRelease ??
  undefined;

/** The version that a rollback has returned to. Undefined for any other release. */
export const rollbackTargetOf = (release: Job["ComposeRelease"]): number | undefined =>
  release?.IsRollback ? (release.RollbackTo ?? 0) : undefined;
