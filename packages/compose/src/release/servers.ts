// The part of a release that needs no file. The leader runs it, so a failed release is reverted without the command.
import { must } from "@steppe/shared";
import { type AllocListStub, type ComposeRelease, type Job, restartsOf, type TaskGroup } from "@steppe/structs";

import { copiesOf, hasPassed, isHealthy } from "./copies.js";
import { canariesOf, hasAutoRevert, namesOf, withOtherTasks } from "./groups.js";
import type { Memory, ObservedJob, Step } from "./model.js";
import { unpromotedGroups } from "./observation.js";
import { keepsRelapsing, trackRelapses } from "./relapses.js";
import { failedReleaseOf } from "./releases.js";
import { type Correction, correctionOf, isDue } from "./resumption.js";
import { provenGroups, revertOf } from "./revert.js";
import { CRASHES_MAX, isRevertedFor, judgeAndObserve, type Verdict } from "./rollout.js";
import { Watch } from "./watch.js";

export { canEndInPart, groupsLeftOut } from "./partial-end.js";
export { recordForCopyOf, unreleasedSchedules } from "./releases.js";
export type { ObservedJob };
export type WatchMemory = Pick<Memory, "watchedMs" | "own">;

/** The version that takes the place of the current one, and the groups to promote before that. */
export interface Successor {
  readonly job: Job;
  readonly proven: string[];
  readonly direction: Correction["direction"];
}

/** A command that still runs comes to the same verdict. It goes first, so that it reports the fault as it saw it. */
const COMMAND_LEAD_MS = 3000;

class ServerWatch extends Watch {
  readonly release: ComposeRelease;
  readonly version: Job;

  /** `release` is the current version, or the failed one that it follows. */
  constructor(main: ObservedJob, memory: WatchMemory, release = main.versions[0]) {
    const version = must(main.versions[0], "the job exists");
    super(version.ID, version.Namespace, main, memory);
    this.version = version;
    this.release = must(release?.ComposeRelease ?? undefined, "the version is a release");
  }
}

/** Whether the servers judge the current version: a release, or what follows it. 0.2.0 asks for `auto_revert`. */
export function isWatched(versions: readonly Job[]): boolean {
  const current = must(versions[0], "the job exists");
  return (
    Boolean(current.ComposeRelease) || (!hasAutoRevert(current) && failedReleaseOf(versions, current) !== undefined)
  );
}

export interface Failure {
  readonly reason: string;
  /** As for `successorOf`. */
  readonly groups?: readonly string[];
}

export interface Assessment {
  /** Set if the current version's deployment has to fail now. */
  readonly failure: Failure | undefined;
  /** The canaries of a release are to get requests before their promotion. */
  readonly observesCanaries: boolean;
}

/** One look at the current version. Updates `memory`, which is for the next call. */
export function assess(main: ObservedJob, memory: WatchMemory): Assessment {
  if (!main.versions[0]?.ComposeRelease) return { failure: failureOfRevert(main, memory), observesCanaries: false };
  const watch = new ServerWatch(main, memory);
  const { verdict, isObserved } = judgeAndObserve(watch, watch.version);
  return { failure: failureOfRelease(watch, verdict), observesCanaries: isObserved };
}

function failureOfRelease(watch: ServerWatch, verdict: Verdict | Step): Failure | undefined {
  const isGivenUp = verdict === "failed" || (typeof verdict !== "string" && verdict.kind === "end");
  const hasCommandHadTime = watch.lastedMs("failed", verdict === "failed") >= COMMAND_LEAD_MS;
  if (hasCommandHadTime && revertOf(watch, watch.version)) return must(watch.own.failure, "the version has failed");
  const crashing = hasCommandHadTime ? crashingGroups(watch) : [];
  return failureByRelapse(watch, isGivenUp ? relapsingGroups(watch, crashing) : []);
}

/**
 * The groups that crash at every start in a release that has failed without a revert. Until its deadline, their
 * deployment would refuse a new count, such as 0 to repair the data. A failure would stop canaries, so theirs waits.
 */
function crashingGroups({ main, version, release, own }: ServerWatch): string[] {
  // The crashes may end when a node is back. After a new password, only the rest of the rollout mends the old copies.
  if (own.failure?.code !== 1 || own.failure.absentNode || release.IsPasswordChange) return [];
  const isCrashing = (copy: AllocListStub): boolean =>
    copy.JobVersion === version.Version && !isHealthy(copy) && restartsOf(copy) >= CRASHES_MAX;
  const groups = version.TaskGroups.filter((group) => canariesOf(group) === 0 && !hasPassed(main, version, group.Name));
  return namesOf(groups).filter((name) => copiesOf(main, name).some(isCrashing));
}

function failureByRelapse(watch: ServerWatch, groups: readonly string[]): Failure | undefined {
  if (watch.lastedMs("relapsing", groups.length > 0) < COMMAND_LEAD_MS) return undefined;
  return { reason: `${groups.join(", ")} keeps crashing`, groups };
}

/**
 * The groups that keep crashing after they were healthy, once only they hold up the deployment. Each return to health
 * counts as progress, so without a revert their canaries would get requests for ever, and other copies would pass.
 * The failure waits for the other groups, because it would cut their rollout short, or deny them a revert.
 * The `crashing` groups count among them.
 */
function relapsingGroups(watch: ServerWatch, crashing: readonly string[] = []): string[] {
  const { main, version } = watch;
  const names = namesOf(version.TaskGroups.filter(({ Count }) => Count > 0));
  const relapsing = names.filter(
    (name) => crashing.includes(name) || copiesOf(main, name).some((copy) => keepsRelapsing(watch, copy)),
  );
  const { ready, late } = unpromotedGroups(main, version);
  const holdsPromotion = [...ready, ...late].some((name) => relapsing.includes(name));
  const isSettled = (name: string): boolean =>
    relapsing.includes(name) || hasPassed(main, version, name) || (holdsPromotion && ready.includes(name));
  return names.every(isSettled) ? relapsing : [];
}

function failureOfRevert(main: ObservedJob, memory: WatchMemory): Failure | undefined {
  const correction = currentCorrection(main);
  const current = must(main.versions[0], "the job exists");
  if (isDue(correction, current, memory, COMMAND_LEAD_MS) && correction) return { reason: correction.reason };
  const failure = relapseAfterRevert(main, memory, current);
  // A failure would start the correction before its time.
  return correction ? undefined : failure;
}

/** A service that has its failed version again, or still, must not make the job stable while it keeps crashing. */
function relapseAfterRevert(main: ObservedJob, memory: WatchMemory, current: Job): Failure | undefined {
  const failed = failedReleaseOf(main.versions, current);
  if (!failed) return undefined;
  const watch = new ServerWatch(main, memory, failed);
  const returned = namesOf(withOtherTasks(current, failed));
  for (const name of namesOf(current.TaskGroups).filter((each) => !returned.includes(each)))
    for (const copy of copiesOf(main, name))
      if (copy.JobVersion === current.Version && copy.CreateIndex > failed.JobModifyIndex) trackRelapses(watch, copy);
  return failureByRelapse(watch, relapsingGroups(watch));
}

function currentCorrection(main: ObservedJob): Correction | undefined {
  const failed = failedReleaseOf(main.versions, must(main.versions[0], "the job exists"));
  return failed && correctionOf(main, failed);
}

/** What follows the current version if its deployment fails. Without `failedGroups` it is given up as a whole. */
export const successorOf = (main: ObservedJob, failedGroups: readonly string[] | undefined): Successor | undefined =>
  main.versions[0]?.ComposeRelease ? revertedRelease(main, failedGroups) : correctedRevert(main, failedGroups);

function revertedRelease(main: ObservedJob, failedGroups: readonly string[] | undefined): Successor | undefined {
  const watch = new ServerWatch(main, { watchedMs: 0, own: {} });
  const { version } = watch;
  const revert = !failedGroups || isRevertedFor(watch, version, failedGroups) ? revertOf(watch, version) : undefined;
  return revert && { job: unwatchedVersion(version, revert.groups), proven: revert.proven, direction: "back" };
}

function correctedRevert(main: ObservedJob, failedGroups: readonly string[] | undefined): Successor | undefined {
  const [current, correction] = [must(main.versions[0], "the job exists"), currentCorrection(main)];
  if (!correction) return undefined;
  const { groups, failing, direction } = correction;
  // Another service's deadline must not cut a slow start short once more.
  if (direction === "back" && failedGroups && !failing.some((name) => failedGroups.includes(name))) return undefined;
  return { job: unwatchedVersion(current, groups), proven: provenGroups(main, current, groups), direction };
}

function unwatchedVersion(version: Job, groups: readonly TaskGroup[]): Job {
  const TaskGroups = groups.map((group) => ({
    ...group,
    Update: group.Update && { ...group.Update, AutoRevert: false },
  }));
  const job = { ...version, TaskGroups };
  delete job.ComposeRelease;
  return job;
}
