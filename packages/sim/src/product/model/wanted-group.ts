// What each command and each verdict of a deployment means for a group, by docs/running-jobs/deployments.md.
import { isSameVersion, type JobRules, type Version } from "./job-file.js";
import type { Transition } from "./possibilities.js";

/** What a team wants of one group of its job. Undefined in its place means that the job does not exist. */
export interface WantedGroup {
  readonly version: Version;
  readonly isStopped: boolean;
  /** `open` until the version's deployment has ended, and for ever if the version needs none. */
  readonly rollout: "open" | "paused" | "failed" | "successful";
  /** The version to which `auto_revert` returns. */
  readonly stable: Version | undefined;
  /** The last version that had all its copies, with the lowest count that has taken effect since. */
  readonly established: Version | undefined;
  /** Whether a promotion is missing, so that only canaries may run another release than the established one. */
  readonly awaitsPromotion: boolean;
  /** Whether the version returns to the established release from one that was not promoted. It needs no promotion. */
  readonly isReturn: boolean;
  /** Whether a deployment has failed since the last successful one. Its failed copies are not rescheduled. */
  readonly hasFailed: boolean;
  /** Whether `auto_revert` has made this version. */
  readonly isAutoReverted: boolean;
  /** The highest count of an earlier version whose copies may stay until this one is promoted, or serves. */
  readonly earlierCount: number;
}

export type GroupTransition = Transition<WantedGroup | undefined>;

const NO_COPIES = {
  established: undefined,
  awaitsPromotion: false,
  isReturn: false,
  hasFailed: false,
  earlierCount: 0,
} as const;

/** A command that the servers refuse for a job that does not exist. */
const ofExisting =
  (transition: (group: WantedGroup) => readonly WantedGroup[]): GroupTransition =>
  (group) =>
    group ? transition(group) : [group];

/** `job run` and `job revert`. `keepsApproved` is false for servers that may skip the canaries. */
export const submit =
  (rules: JobRules, version: Version, keepsApproved: boolean): GroupTransition =>
  (group) => {
    if (!group || group.isStopped)
      return [
        { version, isStopped: false, rollout: "open", stable: group?.stable, isAutoReverted: false, ...NO_COPIES },
      ];
    const next = withVersion(rules, group, version, keepsApproved);
    if (!isSameVersion(group.version, version)) return [next];
    // A change of another group begins a deployment too.
    return rules.groups.length > 1 ? [group, next] : [group];
  };

const limitedTo = (established: Version | undefined, { count }: Version): Version | undefined =>
  established && { ...established, count: Math.min(established.count, count) };

function withVersion(rules: JobRules, group: WantedGroup, version: Version, keepsApproved: boolean): WantedGroup {
  const established = limitedTo(group.established, version);
  const awaitsPromotion =
    rules.canary > 0 &&
    !rules.autoPromote &&
    (group.awaitsPromotion || (keepsApproved && group.rollout === "successful")) &&
    (established?.count ?? 0) > 0 &&
    version.release !== established?.release;
  const keepsCount = awaitsPromotion && rules.type === "service" && rules.dependency === undefined;
  const mayStay = version.count > 0 && (rules.canary > 0 || rules.disk !== undefined);
  return {
    ...group,
    version,
    rollout: "open",
    isAutoReverted: false,
    established: keepsCount ? group.established : established,
    awaitsPromotion,
    isReturn: group.awaitsPromotion && version.release === established?.release,
    earlierCount: mayStay ? Math.max(group.earlierCount, group.version.count) : 0,
  };
}

export interface History {
  /** Every version that the group may have had. */
  readonly versions: readonly Version[];
  /** The releases of which a copy certainly serves as the command is sent. */
  readonly serving: readonly string[];
}

/**
 * What `job stop` and `job scale` build on. Neither rolls out a release that nobody has approved, so they may return to
 * an earlier version.
 */
function runningVersions(group: WantedGroup, { versions, serving }: History): Version[] {
  const { version, established, awaitsPromotion, isStopped, rollout } = group;
  if (isStopped || rollout === "successful") return [version];
  const old = established?.release;
  const all = [version, ...versions];
  if (awaitsPromotion) return all.filter(({ release }) => release === old);
  const isRejected = rollout === "failed" && old !== undefined && old !== version.release && serving.includes(old);
  return all.filter(({ release }) => !isRejected || release !== version.release);
}

/** `count` is undefined if the command names another group. */
export const scale = (rules: JobRules, count: number | undefined, history: History): GroupTransition =>
  ofExisting((group) => {
    // A version that waits for its dependency has no deployment yet. It gets the count, and goes on waiting.
    const waiting = rules.dependency !== undefined && group.rollout === "open" ? [group.version] : [];
    return [...runningVersions(group, history), ...waiting].flatMap((running) => {
      const version = { ...running, count: count ?? running.count };
      if (group.isStopped) return [{ ...group, version }];
      const next = withVersion(rules, group, version, false);
      return isSameVersion(version, group.version) ? [group, next] : [next];
    });
  });

const stoppedAs = (group: WantedGroup, version: Version): WantedGroup => ({
  ...group,
  version,
  isStopped: true,
  rollout: "open",
  isAutoReverted: false,
  ...NO_COPIES,
});

export const stop = (history: History): GroupTransition =>
  ofExisting((group) => runningVersions(group, history).map((version) => stoppedAs(group, version)));

/** `job revert` to a version that `job stop` has made. A start then runs that version, whatever has run since. */
export const revertToStop = (version: Version): GroupTransition => ofExisting((group) => [stoppedAs(group, version)]);

export const purge: GroupTransition = () => [undefined];

/** `job start` submits the version that it has `read`, which is another one only if a command came in between. */
export const start =
  (rules: JobRules, read: Version, isReadExpected: boolean): GroupTransition =>
  (group) =>
    submit(rules, group?.isStopped && !isReadExpected ? group.version : read, false)(group);

/** A command for the deployment of one version. */
const ofDeployment = (version: Version, change: (group: WantedGroup) => WantedGroup): GroupTransition =>
  ofExisting((group) => {
    const isActive = !group.isStopped && ["open", "paused"].includes(group.rollout);
    return [isActive && isSameVersion(group.version, version) ? change(group) : group];
  });

export const promote = (version: Version): GroupTransition =>
  ofDeployment(version, (group) => ({
    ...group,
    established: limitedTo(group.established, version),
    awaitsPromotion: false,
  }));

export const pause = (version: Version, isPaused: boolean): GroupTransition =>
  ofDeployment(version, (group) => ({ ...group, rollout: isPaused ? "paused" : "open" }));

/** A restore does not bring back the copies that have stopped since the snapshot. */
export const afterRestore: GroupTransition = ofExisting((group) => [
  group.rollout === "successful"
    ? group
    : { ...group, established: undefined, awaitsPromotion: false, isReturn: false },
]);

export const succeed = (group: WantedGroup): WantedGroup => ({
  ...group,
  ...NO_COPIES,
  rollout: "successful",
  stable: group.version,
  established: group.version,
});

/** The model does not number versions, so any that was `marked` as stable by hand may be the last stable one. */
export function fail(rules: JobRules, group: WantedGroup, marked: readonly Version[]): WantedGroup[] {
  const failed: WantedGroup = { ...group, rollout: "failed", hasFailed: true };
  return [group.stable, ...marked].flatMap((stable) => {
    if (!rules.autoRevert || !stable) return [failed];
    const reverted = { ...withVersion(rules, failed, stable, false), isAutoReverted: true };
    if (!isSameVersion(stable, group.version)) return [reverted];
    return rules.groups.length > 1 ? [failed, reverted] : [failed];
  });
}

export function describeWanted(group: WantedGroup | undefined): string {
  if (!group || group.isStopped) return group ? "stopped" : "deleted";
  return `${describeVersion(group.version)}, ${group.rollout}${group.awaitsPromotion ? ", not promoted" : ""}`;
}

export const describeVersion = ({ release, tag, count }: Version): string =>
  `release ${release}${tag && `, tag ${tag}`}, count ${count}`;
