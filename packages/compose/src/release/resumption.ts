// A service's old version may have stopped working: after a migration, a new password in a database, or by the bug
// that the release was to correct. Only trying it tells. So these versions follow a failed one:
//
// 1. The revert.
// 2. If an old version fails, the services that had not failed go forward again.
// 3. Those of them that had never been healthy, and fail now, return to the version that has worked before.
//
// Services show their failures at different times, so the last two can repeat. No service goes forward twice.
import { NS_PER_MS } from "@steppe/shared";
import { type AllocListStub, findGroup, type Job, type TaskGroup } from "@steppe/structs";

import {
  allocationsOf,
  areFailing,
  copiesOf,
  hasFailed,
  hasRestartedSincePassing,
  isHealthy,
  lacksCopies,
  statesOf,
  waitsForImage,
  wasOnceHealthy,
  wasPassing,
} from "./copies.js";
import { hasStoppedDatabase, stopOf } from "./databases.js";
import {
  combine,
  excludes,
  isOneWay,
  named,
  namesOf,
  startTimeMs,
  withFewestCanaries,
  withOtherTasks,
} from "./groups.js";
import type { Memory, ObservedJob } from "./model.js";
import { SUCCESSORS_MAX } from "./releases.js";
import { lastedMs, REVERT_PATIENCE_MS } from "./watch.js";

/** What a copy of the old version gets beyond twice the start of the new one. */
const START_MARGIN_MS = 15_000;

/** A version that follows the revert of a failed one. */
export interface Correction {
  readonly direction: "forward" | "back";
  /** All groups of that version. */
  readonly groups: readonly TaskGroup[];
  /** Those whose failure in the current version calls for it. */
  readonly failing: readonly string[];
  readonly reason: string;
  /** How long they may fail. */
  readonly failingMs: number;
  /** That time does not run yet, because they may only miss another service. */
  readonly isExcused: boolean;
  /** How long the current version may take in spite of an excuse. */
  readonly patienceMs: number;
}

/** What has to follow the current version, unless its failing groups recover. `failed` is the release before it. */
export function correctionOf(main: ObservedJob, failed: Job): Correction | undefined {
  const successors = main.versions.filter(({ Version }) => Version > failed.Version);
  const [current, revert] = [successors[0], successors.at(-1)];
  if (!current || !revert || successors.length >= SUCCESSORS_MAX || hasStoppedDatabase(main, current)) return undefined;
  return retreatOf(main, failed, revert, current) ?? resumptionOf(main, failed, revert, current);
}

/** Call it at every look at the current version, also without a correction, because it keeps the times. */
export function isDue(
  correction: Correction | undefined,
  current: Job,
  memory: Pick<Memory, "watchedMs" | "own">,
  delayMs = 0,
): boolean {
  const waitedMs = lastedMs(memory, `revert ${current.Version}`, true) - delayMs;
  const failedMsFor = (direction: Correction["direction"]): number =>
    lastedMs(memory, `${direction} ${current.Version}`, correction?.direction === direction && !correction.isExcused);
  const failedMs = Math.max(failedMsFor("forward"), failedMsFor("back")) - delayMs;
  return correction !== undefined && (failedMs > correction.failingMs || waitedMs > correction.patienceMs);
}

const longest = (times: readonly number[]): number => times.reduce((most, time) => Math.max(most, time), 0);

/** All that were healthy in the release go forward together: they may share the cause, and not all have a check. */
function resumptionOf(main: ObservedJob, failed: Job, revert: Job, current: Job): Correction | undefined {
  const oldCopies = ({ Name }: TaskGroup): AllocListStub[] =>
    copiesOf(main, Name).filter(({ JobVersion }) => JobVersion !== failed.Version);
  const isFailing = (group: TaskGroup): boolean => areFailing(oldCopies(group));
  const isBroken = (group: TaskGroup): boolean => areFailing(oldCopies(group).filter((one) => !waitsForImage(one)));
  const isBetter = (group: TaskGroup): boolean =>
    isBroken(group) && (wasOnceHealthy(main, failed, group.Name) || isWorthTrying(main, failed, revert, group));
  const wasResumed = (group: TaskGroup): boolean =>
    main.versions.some((each) => each.Version > revert.Version && named(withOtherTasks(each, revert), group.Name));
  const candidates = withOtherTasks(failed, current).filter(
    (group) => !wasResumed(group) && (wasPassing(main, failed, group.Name) || isBetter(group)),
  );
  const isOldBroken = candidates.some(isBroken);
  // A missing image is no reason to prefer a version that has crashed.
  const resumable = candidates.filter(
    ({ Name }) => isOldBroken || !allocationsOf(main, failed, Name).some(hasRestartedSincePassing),
  );
  const failing = current.TaskGroups.filter((group) => named(resumable, group.Name) && isFailing(group));
  if (failing.length === 0) return undefined;
  const cause = isOldBroken ? "the old version no longer works" : "the old image is missing";
  return {
    direction: "forward",
    groups: withFewestCanaries(combine(resumable, current.TaskGroups, namesOf(current.TaskGroups), excludes), failed),
    failing: namesOf(failing),
    reason: `${cause} for ${namesOf(failing).join(", ")}`,
    failingMs: longest(failing.map((group) => recoveryTimeMs(main, failed, group))),
    isExcused: mayMissAnother(main, failed, current, failing),
    patienceMs: Math.max(REVERT_PATIENCE_MS, longest(failing.map(startTimeMs))),
  };
}

function retreatOf(main: ObservedJob, failed: Job, revert: Job, resumed: Job): Correction | undefined {
  const failing = withOtherTasks(resumed, revert).filter(
    (group) =>
      !wasPassing(main, failed, group.Name) &&
      !isOneWay(group, findGroup(revert, group.Name) ?? group) &&
      areFailing(copiesOf(main, group.Name).filter(({ JobVersion }) => JobVersion === resumed.Version)),
  );
  if (failing.length === 0) return undefined;
  const returning = revert.TaskGroups.filter(({ Name }) => named(failing, Name));
  return {
    direction: "back",
    groups: combine(returning, resumed.TaskGroups, namesOf(resumed.TaskGroups), excludes),
    failing: namesOf(failing),
    reason: `the new version does not work either for ${namesOf(failing).join(", ")}`,
    failingMs: longest(failing.map(startTimeMs)),
    isExcused: mayMissAnother(main, failed, resumed, failing),
    patienceMs: REVERT_PATIENCE_MS + longest(failing.map(startTimeMs)),
  };
}

/** Whether a service is not up that these may need. One that was down in the release counts only by `depends_on`. */
function mayMissAnother(main: ObservedJob, failed: Job, current: Job, failing: readonly TaskGroup[]): boolean {
  const needed = failing.flatMap(({ DependsOn }) => DependsOn ?? []).map(({ Group }) => Group);
  return current.TaskGroups.some(({ Name, Count }) => {
    if (Count === 0 || named(failing, Name) || copiesOf(main, Name).some(isHealthy)) return false;
    const wasDown = allocationsOf(main, failed, Name).length > 0 && !wasPassing(main, failed, Name);
    return needed.includes(Name) || !wasDown;
  });
}

/** The outage lasts while the old version is tried, so its time follows from how long the new copy has needed. */
function recoveryTimeMs(main: ObservedJob, failed: Job, old: TaskGroup): number {
  if (!wasPassing(main, failed, old.Name) && !wasOnceHealthy(main, failed, old.Name))
    return failed.ComposeRelease?.DownBefore?.includes(old.Name) ? START_MARGIN_MS : startTimeMs(old);
  return expectedStartMs(allocationsOf(main, failed, old.Name), old);
}

/** A generous time for a start of the group, by how long these copies have needed to become healthy. */
export function expectedStartMs(copies: readonly AllocListStub[], group: TaskGroup): number {
  const starts = copies.flatMap((copy) => {
    const healthyMs = copy.DeploymentStatus?.Healthy ? Date.parse(copy.DeploymentStatus.Timestamp ?? "") : NaN;
    return statesOf(copy).map(({ StartedAt }) => healthyMs - Date.parse(StartedAt ?? ""));
  });
  const startMs = longest([(group.Update?.MinHealthyTime ?? 0) / NS_PER_MS, ...starts.filter(Number.isFinite)]);
  const intervals = (group.Services ?? []).flatMap(({ Checks }) => Checks ?? []).map(({ Interval }) => Interval);
  const nextTryMs = longest([...group.Tasks.map(({ RestartPolicy }) => RestartPolicy.Delay), ...intervals]) / NS_PER_MS;
  return 2 * startMs + Math.max(START_MARGIN_MS, nextTryMs);
}

/**
 * Whether the revert came before the group's new version could fail or succeed, as when another service crashes sooner
 * than this one starts. The new version is a guess, so it must not risk data, and the old one must have no excuse.
 */
function isWorthTrying(main: ObservedJob, failed: Job, revert: Job, group: TaskGroup): boolean {
  const old = findGroup(revert, group.Name);
  if (!old || isOneWay(group, old) || old.DependsOn?.some(({ Group }) => lacksCopies(main, Group))) return false;
  const tried = allocationsOf(main, failed, group.Name);
  if (tried.length === 0) return main.evaluations.every(({ FailedTGAllocs }) => !FailedTGAllocs?.[group.Name]);
  const revertedMs = (revert.SubmitTime ?? Infinity) / NS_PER_MS;
  return tried.every((copy) => {
    // The wait for the old copy's stop and for the image is no part of the start.
    const ranMs = statesOf(copy).map(({ StartedAt }) => (StartedAt ? revertedMs - Date.parse(StartedAt) : 0));
    const isCutShort = ranMs.length === 0 || ranMs.some((each) => each < startTimeMs(group));
    return isCutShort && !hasFailed(copy) && copy.ClientStatus !== "failed" && !stopOf(copy);
  });
}
