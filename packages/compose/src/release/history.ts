// The version of each service that a release keeps running, or returns to. It is decided for each group by itself,
// because the last stable version of the whole job can lack services, or have an older image of a database.
import { findGroup, type Job, type TaskGroup } from "@steppe/structs";

import {
  allocationsOf,
  copiesOf,
  hasPassed,
  hasStarted,
  isDown,
  isHealthy,
  isUnhealthy,
  mayHaveStarted,
  wasPassing,
} from "./copies.js";
import { hasLeftDataAlone } from "./databases.js";
import {
  areSameGroups,
  combine,
  hasCanaryWithPort,
  hasCycle,
  hasSameData,
  hasSameTasks,
  isOneWay,
  isSameGroup,
  named,
  shareRoute,
  succeeds,
  withFewestCanaries,
  withoutCanary,
} from "./groups.js";
import type { ObservedJob } from "./model.js";
import type { Watch } from "./watch.js";

interface Entry {
  readonly version: Job;
  readonly group: TaskGroup;
}

/** The version and those before it, back to the last stop. */
export function versionsUpTo({ versions }: ObservedJob, newest: Job): Job[] {
  const earlier = versions.filter(({ Version }) => Version <= newest.Version);
  const stop = earlier.findIndex(({ Stop }) => Stop);
  return stop < 0 ? earlier : earlier.slice(0, stop);
}

/** The group's versions, from `newest` backwards. It has an earlier name only if it has never passed under its own. */
function lineageOf(main: ObservedJob, newest: Job, group: TaskGroup): Entry[] {
  const entries: Entry[] = [];
  for (const version of versionsUpTo(main, newest)) {
    const last = entries.at(-1)?.group ?? group;
    const isProven = (): boolean => entries.some((entry) => hasEntryPassed(main, entry));
    const found =
      findGroup(version, last.Name) ??
      version.TaskGroups.find((other) => !findGroup(newest, other.Name) && succeeds(last, other) && !isProven());
    if (found === undefined) break;
    entries.push({ version, group: found });
  }
  return entries;
}

const hasEntryPassed = (main: ObservedJob, { version, group }: Entry): boolean => hasPassed(main, version, group.Name);

/** A version that updates a group in place takes its allocations, and with them the proof that it was healthy. */
function isInherited(main: ObservedJob, { version, group }: Entry): boolean {
  const inherited = allocationsOf(main, version, group.Name).filter(
    (each) => each.CreateIndex < version.JobModifyIndex && !isDown(each) && !each.CrashingUntil,
  );
  return inherited.length >= group.Count;
}

/** The newest version of the group that has worked. With `isGivenUp`, `newest` itself does not count. */
export function lastWorking(main: ObservedJob, newest: Job, group: TaskGroup, isGivenUp: boolean): Entry | undefined {
  const lineage = lineageOf(main, newest, group);
  // Before a release of a password there is no version that could still work.
  const worked = (entry: Entry): boolean =>
    entry.version.ComposeRelease?.IsPasswordChange === true || hasEntryPassed(main, entry) || isInherited(main, entry);
  if (isGivenUp && isSameGroup(group, lineage[1]?.group) && lineage[0] && worked(lineage[0])) return lineage[0];
  return lineage.slice(isGivenUp ? 1 : 0).find(worked);
}

/** The version that the group can safely have instead of that of `newest`, which is that one if there is no other. */
export function fallbackOf(
  watch: Pick<Watch, "main" | "release">,
  newest: Job,
  group: TaskGroup,
  isGivenUp: boolean,
): TaskGroup {
  const { main } = watch;
  const working = lastWorking(main, newest, group, isGivenUp);
  if (working === undefined) return group;
  const stillRuns = copiesOf(main, working.group.Name).some(
    ({ JobVersion, ClientStatus }) =>
      JobVersion <= working.version.Version && ["running", "unknown"].includes(ClientStatus),
  );
  if (stillRuns) return working.group;
  const isAsked = watch.release.RollBackOnFailure?.includes(group.Name) && !hasPassed(main, newest, group.Name);
  const barrier = lineageOf(main, newest, group).find((entry) => {
    if (entry.version.Version <= working.version.Version || !isOneWay(entry.group, working.group)) return false;
    if (isAsked && hasSameData(entry.group, working.group)) return false;
    const allocations = allocationsOf(main, entry.version, entry.group.Name);
    // Those of an earlier version may have been collected.
    if (allocations.length === 0) return entry.version !== newest;
    return allocations.some((each) => mayHaveStarted(each) && !hasLeftDataAlone(each));
  });
  return (barrier ?? working).group;
}

/** Each group of `newest` by its fallback. Two new groups can have the same predecessor. */
function fallbacksOf(watch: Watch, newest: Job, isGivenUp: boolean): TaskGroup[] {
  const groups = newest.TaskGroups.map((group) => fallbackOf(watch, newest, group, isGivenUp));
  return groups.filter((group) => named(groups, group.Name) === group);
}

/** What runs: the groups that a version has to hold while it releases others. */
export function runningGroups(watch: Watch): TaskGroup[] {
  const [current] = watch.main.versions;
  return current && !current.Stop ? fallbacksOf(watch, current, false) : [];
}

/** The groups of the version before that this one lacks. */
export const removedGroups = (main: ObservedJob, version: Job): TaskGroup[] =>
  versionsUpTo(main, version)[1]?.TaskGroups.filter(({ Name }) => !findGroup(version, Name)) ?? [];

/** Whether the group has never worked, and is the new name of a service that still serves its route. */
function isFailedRename({ main, release }: Watch, failed: Job, group: TaskGroup): boolean {
  const hasOldName = failed.TaskGroups.some((old) => release.Leaving?.includes(old.Name) && shareRoute(group, old));
  return hasOldName && release.Released?.includes(group.Name) === true && !lastWorking(main, failed, group, false);
}

/** Whether a copy of the group's new version is healthy, while the old copies all fail, or did until their end. */
function needsNewVersion({ main, release }: Watch, failed: Job, earlier: TaskGroup): boolean {
  const { Name } = earlier;
  if (hasSameTasks(earlier, findGroup(failed, Name) ?? earlier) || !wasPassing(main, failed, Name)) return false;
  const copies = copiesOf(main, Name).filter((each) => each.ClientStatus !== "unknown" && hasStarted(each));
  const old = copies.filter(({ JobVersion }) => JobVersion < failed.Version);
  const hadOldFailed = (): boolean =>
    release.DownBefore?.includes(Name) === true || hadReplacedFailed(main, failed, Name);
  return copies.some(isHealthy) && (old.length > 0 ? old.every(isDown) : hadOldFailed());
}

/** Only a stop after a canary tells: without one, the old copy may have missed a service that was restarting. */
function hadReplacedFailed({ allocations }: ObservedJob, failed: Job, name: string): boolean {
  if (!findGroup(failed, name)?.Update?.Canary) return false;
  const replaced = allocations.filter(
    (each) => each.TaskGroup === name && each.JobVersion < failed.Version && each.ModifyIndex > failed.JobModifyIndex,
  );
  return replaced.length > 0 && replaced.every(isUnhealthy);
}

/**
 * A revert must not stop a service's only working copies, as when the release corrects it. Those may rely on the new
 * version of any other service that works, so then only the rest returns. If no service is left to return, all do.
 */
function sparingWhatWorks(watch: Watch, failed: Job, fallbacks: readonly TaskGroup[]): readonly TaskGroup[] {
  const { main } = watch;
  if (!fallbacks.some((group) => needsNewVersion(watch, failed, group))) return fallbacks;
  const spared = fallbacks.map(
    (group) => (wasPassing(main, failed, group.Name) && findGroup(failed, group.Name)) || group,
  );
  return areSameGroups(spared, failed.TaskGroups) ? fallbacks : spared;
}

/** The groups of the version that follows a failed one. New services stay, and removed ones return. */
export function revertedGroups(watch: Watch, failed: Job): TaskGroup[] {
  const fallbacks = sparingWhatWorks(watch, failed, fallbacksOf(watch, failed, true));
  const kept = fallbacks.filter((group) => !isFailedRename(watch, failed, group));
  const combined = withFewestCanaries(combine(kept, removedGroups(watch.main, failed), [], succeeds), failed);
  // If the failed version has found no node for a canary with the port, the old one would find none either.
  const groups = combined.map((group) =>
    hasCanaryWithPort(group) && !findGroup(failed, group.Name)?.Update?.Canary ? withoutCanary(group) : group,
  );
  if (!hasCycle(groups)) return groups;
  // The release has reversed a dependency between a service that returns and one that stays.
  return groups.map((group) =>
    isSameGroup(group, findGroup(failed, group.Name)) ? group : { ...group, DependsOn: null },
  );
}

/** Whether a return to the version would keep every one of `groups`, and take none back on its data. */
export const isSafeReturn = (version: Job, groups: readonly TaskGroup[]): boolean =>
  groups.every((group) => {
    const earlier = findGroup(version, group.Name);
    return earlier !== undefined && !isOneWay(group, earlier);
  });
