// Once a database accepts only its new password, no version with the old one can work again. So that password is a
// release of its own, before the migrations and the file's other changes. It is never reverted, and a revert or a
// rollback of those changes returns to it.
import { deepEqual, deploymentActive, findGroup, type Job, REVISION_META, type TaskGroup } from "@steppe/structs";

import { digest } from "../translation/context.js";
import { jobsOf, type ProjectJob, type Translation, wholeOf } from "../translation/translate.js";
import type { Variable } from "../translation/values.js";
import { allocationsOf, copiesOf, deploymentOf, hasStarted, isHealthy } from "./copies.js";
import { areSameGroups, groupsOf, hasSameTasks, isSameGroup, mayNeed, named } from "./groups.js";
import type { PasswordChange, TriedPassword } from "./model.js";
import { lastRunOf } from "./one-shots.js";
import {
  hasNewPassword,
  maySetPassword,
  type PasswordComparison,
  usersOfPassword,
  withNewPasswords,
} from "./passwords.js";
import { releaseOf } from "./releases.js";
import { expectedStartMs } from "./resumption.js";
import { projectJob } from "./rollback.js";
import type { Situation, Stage } from "./situation.js";

export interface PasswordRelease {
  /** All groups of the main job, and those of them that get the password. */
  readonly groups: readonly TaskGroup[];
  readonly released: readonly TaskGroup[];
  readonly variables: readonly Variable[];
  /** See `ComposeRelease.Schedules`. */
  readonly schedules: Record<string, string>;
}

function comparisonOf({ observed, wanted, running }: Situation): PasswordComparison {
  const values = [
    ...(observed.values ?? []),
    ...jobsOf(wholeOf(wanted.translation)).flatMap(({ variables }) => variables),
  ];
  // A run that continues the release of a password can meet the database in its restart.
  const isReleased = (change: PasswordChange): boolean =>
    running?.ComposeRelease?.IsPasswordChange === true && hasNewPassword(running, change, values);
  const changes = (observed.passwords ?? []).filter(
    (change) => change.accepted === "new" || (change.accepted === "unknown" && isReleased(change)),
  );
  return { changes, values, key: wanted.key };
}

/** Undefined if no service lacks a new password. */
export function passwordReleaseOf(situation: Situation): PasswordRelease | undefined {
  const { running, main, wanted } = situation;
  if (!running) return undefined;
  const comparison = comparisonOf(situation);
  if (comparison.changes.length === 0) return interruptedRelease(situation, running);
  // The services that a run does not name need it too, because their database restarts.
  const { main: file, schedules: written } = wholeOf(wanted.translation);
  const { groups, variables } = withNewPasswords(running.TaskGroups, file ? groupsOf(file.job) : [], comparison);
  const released = groups.filter((group) => !isSameGroup(group, findGroup(running, group.Name)));
  if (released.length === 0) return interruptedRelease(situation, running);
  const revisions = written
    .flatMap((schedule) => scheduleWithPasswords(situation, schedule, comparison) ?? [])
    .map(({ job }) => [job.ID, job.Meta[REVISION_META] ?? ""] as const);
  const schedules = { ...releaseOf(main.versions, running)?.Schedules, ...Object.fromEntries(revisions) };
  return { groups, released, variables, schedules };
}

function interruptedRelease({ main }: Situation, running: Job): PasswordRelease | undefined {
  const [release, deployment] = [running.ComposeRelease, deploymentOf(main, running)];
  if (!release?.IsPasswordChange || running.Stable || (deployment && !deploymentActive(deployment))) return undefined;
  const released = running.TaskGroups.filter(({ Name }) => release.Released?.includes(Name));
  return { groups: running.TaskGroups, released, variables: [], schedules: { ...release.Schedules } };
}

/**
 * Whether a service takes far longer with the password alone than its earlier copies have needed, and the rest of the
 * file changes it. That may be its correction, which must not wait for a long `start_period`.
 */
export function awaitsCorrection(situation: Situation, version: Job): boolean {
  const { main, groups } = situation;
  const unhealthy = version.TaskGroups.filter(({ Name, Count }) => Count > 0 && !copiesOf(main, Name).some(isHealthy));
  const isOverdue = (group: TaskGroup): boolean => {
    const isTried = allocationsOf(main, version, group.Name).some(hasStarted);
    const isFailing = isTried && unhealthy.includes(group) && !unhealthy.some((other) => mayNeed(group, other));
    // The health of a copy that was updated in place has the time of that update.
    const created = main.versions.flatMap((each) =>
      allocationsOf(main, each, group.Name).filter(({ CreateIndex }) => CreateIndex > each.JobModifyIndex),
    );
    return situation.lastedMs(`password of ${group.Name}`, isFailing) > expectedStartMs(created, group);
  };
  return version.TaskGroups.filter((group) => !hasSameTasks(group, named(groups, group.Name) ?? group)).some(isOverdue);
}

/** The schedule as it runs, with the new passwords. Undefined if it has them, or needs none. */
function scheduleWithPasswords(
  situation: Situation,
  schedule: ProjectJob,
  comparison: PasswordComparison,
): ProjectJob | undefined {
  const [current] = situation.job(schedule.job.ID).versions;
  if (!current || comparison.changes.length === 0) return undefined;
  const wanted = groupsOf(schedule.job);
  const { groups, variables } = withNewPasswords(current.TaskGroups, wanted, comparison);
  if (variables.length === 0) return undefined;
  const { job } = projectJob(current, groups);
  const timesOf = ({ Periodic }: ProjectJob["job"]): unknown => [Periodic?.Specs, Periodic?.TimeZone];
  const isFinal = areSameGroups(groups, wanted) && deepEqual(timesOf(job), timesOf(schedule.job));
  const own = digest(JSON.stringify([job.Meta[REVISION_META], variables.map(({ path }) => path)]), 16);
  job.Meta[REVISION_META] = isFinal ? (schedule.job.Meta[REVISION_META] ?? own) : own;
  return { job, variables };
}

/** Follows the main job's release of the passwords. */
export const givePasswords =
  (schedule: ProjectJob): Stage =>
  (situation) => {
    const next = scheduleWithPasswords(situation, schedule, comparisonOf(situation));
    if (!next) return undefined;
    const index = situation.job(next.job.ID).versions[0]?.JobModifyIndex ?? 0;
    return { kind: "register", ...next, index, summary: `Give the schedule "${next.job.ID}" the new password` };
  };

const nameOf = ({ task, setting }: PasswordChange): string => `the new ${setting} of ${task}`;
const CHANGE_IT = "An image reads it only when it creates the database, so change it there first";

const lastingUsers = ({ main, schedules }: Translation, change: PasswordChange): string[] =>
  usersOfPassword([main ?? [], schedules].flat(), change);

/** Why a run is refused. */
export function rejectedPassword(situation: Situation): string | undefined {
  const { translation } = situation.wanted;
  const migrations = translation.oneShots.filter(
    (oneShot) => oneShot.isBeforeRelease && lastRunOf(situation, oneShot).status === "due",
  );
  for (const change of situation.observed.passwords?.filter(({ accepted }) => accepted === "old") ?? []) {
    const users = lastingUsers(translation, change);
    if (users.length > 0 && !migrations.some((each) => maySetPassword(each, translation.main, change)))
      return `${users.join(", ")} would get ${nameOf(change)}, which still accepts only the old one. ${CHANGE_IT}, with \`steppe compose exec\``;
  }
  return undefined;
}

export const warnOfRejectedPasswords: Stage = (situation) => {
  for (const change of situation.observed.passwords?.filter(({ accepted }) => accepted === "old") ?? [])
    situation.say("warning", `${nameOf(change)} is not accepted yet. ${CHANGE_IT}`);
  return undefined;
};

/** What to say about the passwords that do not work after a release. One that no service has does not count. */
export function passwordVerdict(
  translation: Translation,
  doubtful: readonly TriedPassword[],
  hasFailed: boolean,
): { lines: string[]; isFailure: boolean } {
  const used = doubtful.filter((tried) => lastingUsers(translation, tried).length > 0);
  const rejected = used.filter(({ accepted }) => accepted === "old");
  const rejectionOf = (tried: TriedPassword): string =>
    hasFailed
      ? `The cause may be that ${nameOf(tried)} is not accepted yet. ${CHANGE_IT}`
      : `${lastingUsers(translation, tried).join(", ")} cannot log in with ${nameOf(tried)}, which still accepts only the old one. Change it there now, with \`steppe compose exec\``;
  const doubtOf = (tried: TriedPassword): string =>
    `Warning: ${nameOf(tried)} is not verified: no login has worked with it or with the old one, or the token lacks alloc-exec`;
  const lines = rejected.length > 0 ? rejected.map(rejectionOf) : used.map(doubtOf);
  return { lines: [...new Set(lines)], isFailure: rejected.length > 0 };
}
