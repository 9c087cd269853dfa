// The stages that register a version of the main job, and follow it.
import { must } from "@steppe/shared";
import { deepEqual, findGroup, type Job, type TaskGroup } from "@steppe/structs";

import { jobsOf, type NamedGroup, type OneShot } from "../translation/translate.js";
import { findRoomForCanaries, withCanaries } from "./canaries.js";
import { areFailing, copiesOf, deploymentOf, isHealthy, lacksCopies } from "./copies.js";
import { allowancesOf, hasStoppedDatabase } from "./databases.js";
import {
  areSameGroups,
  combine,
  excludes,
  groupsOf,
  hasAutoRevert,
  isSameGroup,
  named,
  namesOf,
  nodeOf,
  shareRoute,
  withSharedVolumes,
} from "./groups.js";
import { isSafeReturn, runningGroups } from "./history.js";
import type { JobToRegister, Step } from "./model.js";
import { lastRunOf } from "./one-shots.js";
import { awaitsCorrection, type PasswordRelease, passwordReleaseOf } from "./password-release.js";
import { removedJobs } from "./refusals.js";
import { releaseOf } from "./releases.js";
import { isStorageRemoved, removedStorageText } from "./removed-storage.js";
import { followRevert } from "./revert.js";
import { judgeVersion } from "./rollout.js";
import { outdatedSchedules } from "./schedules.js";
import { unjudgedGroups } from "./selection.js";
import type { Situation, Stage } from "./situation.js";
import { unreleasedParts } from "./unreleased.js";

interface Goal {
  /** The groups that get another version. The others keep what runs, unless the goal is the last. */
  readonly released: readonly TaskGroup[];
  /** Why the version comes before the last. */
  readonly reason?: string;
  readonly passwords?: PasswordRelease | undefined;
}

export const releasePasswords: Stage = (situation) =>
  reach(situation, () => {
    const { own } = situation;
    own.goesOnAfterFault = true;
    const passwords = own.followed === undefined ? passwordReleaseOf(situation) : undefined;
    return {
      released: passwords?.released ?? [],
      reason: "A database has a new password, so the services get it first, with no other change",
      passwords,
    };
  });

export const shareVolumes: Stage = (situation) =>
  reach(situation, () => ({
    released: withSharedVolumes(
      runningGroups(situation),
      jobsOf(situation.wanted.translation).map(({ job }) => job),
    ),
    reason: "A volume gets another writer, so the service that has it is restarted first",
  }));

export const releaseNeeds =
  (oneShot: OneShot): Stage =>
  (situation) =>
    reach(situation, () => ({
      released:
        lastRunOf(situation, oneShot).status === "due"
          ? situation.groups.filter(({ Name }) => oneShot.needs.includes(Name))
          : [],
      reason: `Starting what ${oneShot.service} needs: ${oneShot.needs.join(", ")}`,
    }));

/** A service whose domain goes to another one keeps serving it until that one is healthy. */
export const handOverDomains: Stage = (situation) =>
  reach(situation, () => {
    const { groups } = situation;
    const givers = runningGroups(situation).filter((old) =>
      groups.some((group) => group.Name !== old.Name && shareRoute(group, old) && !excludes(group, old)),
    );
    return {
      released: givers.length === 0 ? [] : groups.filter(({ Name }) => !named(givers, Name)),
      reason: `A domain moves, so ${namesOf(givers).join(", ")} serves until its successor is healthy`,
    };
  });

export const releaseAll: Stage = (situation) => reach(situation, () => ({ released: situation.groups }));

function reach(situation: Situation, goalOf: () => Goal): Step | undefined {
  const { own, main } = situation;
  const lostStep = own.sent && takeRegistration(situation);
  if (lostStep) return lostStep;
  if (own.followed === undefined) {
    const goal = goalOf();
    if (goal.released.length === 0 || (goal.reason !== undefined && isReached(situation, goal))) return undefined;
    return begin(situation, goal);
  }
  const version = main.versions.find(({ JobModifyIndex }) => JobModifyIndex === own.followed);
  if (version === undefined) return changedByOthers(situation);
  const isLast = goalOf().reason === undefined;
  if (isLast && mayDetach(situation)) {
    if (!own.needsCommand) return undefined;
    situation.showProgress(
      "detach",
      "Waiting in spite of -detach: the servers cannot revert this until all are upgraded",
    );
  }
  const verdict = own.failure ? "failed" : judgeVersion(situation, version);
  if (verdict === "changed") return changedByOthers(situation);
  if (
    own.goesOnAfterFault &&
    (verdict === "waitsForNode" || verdict === "failed" || awaitsCorrection(situation, version))
  )
    return void situation.say(
      "warning",
      "not all services work with the new password alone. The rest of the file follows",
    );
  if (verdict === "waitsForNode") return waitsForNode(situation);
  if (verdict === "failed")
    return followRevert(situation, version, (groups) => registration(situation, groups, "Return to what ran"));
  // The servers would revert a version in which a service stays down, although the release has not changed that one.
  if (verdict === "healthyInPart" && isLast && (version.ComposeRelease || hasAutoRevert(version)))
    return register(situation, registration(situation, version.TaskGroups, "Keep the servers from reverting"));
  return typeof verdict === "string" ? undefined : verdict;
}

function changedByOthers(situation: Situation): Step {
  if ((situation.main.versions[0]?.JobModifyIndex ?? Infinity) < (situation.own.followed ?? 0))
    return situation.end(1, "The state was restored during the release");
  situation.own.isChangedByOthers = true;
  return situation.end(1, `Job "${situation.name}" was stopped or changed by somebody else`);
}

/** The servers go on with the version that waits, but they take no later step. */
function waitsForNode(situation: Situation): Step {
  const { running, wanted } = situation;
  const onStorageNode = running?.TaskGroups.filter((group) => group.Count > 0 && nodeOf(group) === wanted.nodeID) ?? [];
  if (onStorageNode.length > 0 && isStorageRemoved(situation))
    return situation.end(2, removedStorageText(situation, namesOf(onStorageNode)));
  const outlook = unreleasedParts(situation).length === 0 ? ", and goes on when it finds one" : "";
  return situation.end(2, `Job "${situation.name}" waits for a node${outlook}. See ${situation.command("why")}`);
}

function mayDetach(situation: Situation): boolean {
  const { options, translation } = situation.wanted;
  const isNeeded = translation.oneShots.some(({ isBeforeRelease, needs }) => !isBeforeRelease && needs.length > 0);
  // The revert of a failed release would not bring a removed schedule back.
  const removesSchedule = situation.observed.nearJobs.some(
    ({ ID, Periodic }) => Periodic && removedJobs(situation).includes(ID),
  );
  return options.detaches === true && !isNeeded && outdatedSchedules(situation).length === 0 && !removesSchedule;
}

/** Whether the groups run in their new version, and are healthy. */
function isReached({ main, running }: Situation, { released }: Goal): boolean {
  const isNew = (group: TaskGroup, number: number): boolean =>
    isSameGroup(
      group,
      findGroup(
        main.versions.find(({ Version }) => Version === number),
        group.Name,
      ),
    );
  return released.every((group) => {
    const copies = copiesOf(main, group.Name);
    const isComplete = copies.filter(isHealthy).length >= group.Count;
    return (
      running && isNew(group, running.Version) && isComplete && copies.every((one) => isNew(group, one.JobVersion))
    );
  });
}

/** Finds the version that the last registration has made. If its outcome is unknown, the job shows it. */
function takeRegistration(situation: Situation): Step | undefined {
  const { own, main, response, name } = situation;
  const { index, job } = must(own.sent, "a registration was sent");
  delete own.sent;
  const next = main.versions.findLast(({ JobModifyIndex }) => JobModifyIndex > index);
  const isOwn = next !== undefined && !next.Stop && areSameGroups(next.TaskGroups, groupsOf(job));
  const registered = response.registeredIndex ?? (isOwn ? next.JobModifyIndex : undefined);
  if (registered === undefined) return next && changedByOthers(situation);
  const version = main.versions.find(({ JobModifyIndex }) => JobModifyIndex === registered);
  own.needsCommand = Boolean(job.ComposeRelease) && !version?.ComposeRelease && index > 0;
  if (own.followed === undefined)
    situation.say(
      "heading",
      registered === index ? `Job "${name}" is unchanged` : `Releasing version ${version?.Version} of job "${name}"`,
    );
  own.followed = registered;
  return undefined;
}

/** Until then servers place nothing after a failed deployment, and a node starts no database that it has stopped. */
const needsNewVersion = ({ main, running }: Situation): boolean =>
  running !== undefined && (deploymentOf(main, running)?.Status === "failed" || hasStoppedDatabase(main, running));

function begin(situation: Situation, { released, reason, passwords }: Goal): Step | undefined {
  const { own, main, running } = situation;
  const unjudged = unjudgedGroups(situation);
  own.released = namesOf(released).filter((name) => !unjudged.includes(name));
  const hasFailed = needsNewVersion(situation);
  // An earlier run has registered them. A version that holds the others would undo what that run has released since.
  if (reason && running && !hasFailed && released.every((one) => isSameGroup(one, findGroup(running, one.Name)))) {
    own.followed = running.JobModifyIndex;
    return { kind: "wait" };
  }
  const held = reason === undefined ? [] : runningGroups(situation);
  const groups = passwords?.groups ?? combine(released, held, namesOf(situation.groups), excludes);
  const question = findRoomForCanaries(situation, groups, (tried) => registration(situation, tried, "").job);
  if (question) return question;
  if (reason) situation.say("heading", reason);
  const unchanged = groups.filter((group) => isSameGroup(group, findGroup(running, group.Name)));
  own.downBefore = namesOf(groups).filter((name) =>
    named(unchanged, name) ? lacksCopies(main, name) : areFailing(copiesOf(main, name)),
  );
  const isUnchanged = running && !hasFailed && areSameGroups(groups, running.TaskGroups);
  const IsPartial = !areSameGroups(groups, situation.groups);
  const release = passwords
    ? { ...situation.release, Leaving: [], Schedules: passwords.schedules, IsPasswordChange: true }
    : { ...situation.release, ...(IsPartial && { IsPartial }) };
  // A change of a schedule alone is a release too, or a rollback would pass over it.
  const isSame = isUnchanged && deepEqual(releaseOf(main.versions, running)?.Schedules ?? {}, release.Schedules ?? {});
  const revert = isSame ? keptRevert(situation, running) : { release };
  const adapted = groups.map((group) => withCanaries(situation, group));
  const step = registration(situation, adapted, reason ?? "Release the services", revert);
  return register(situation, { ...step, variables: [...step.variables, ...(passwords?.variables ?? [])] });
}

/** How the servers revert a version. Only 0.2.0 has asked them to revert the whole job, with `auto_revert`. */
interface RevertRequest {
  readonly release?: Job["ComposeRelease"];
  readonly isWhole?: boolean;
}

/** A job that has not changed gets no new version, unless 0.2.0 has left the servers a harmful revert. */
function keptRevert({ main, release }: Situation, running: Job): RevertRequest {
  if (!hasAutoRevert(running)) return { release: running.ComposeRelease };
  const stable = main.versions.find(({ Stable }) => Stable);
  return stable === undefined || isSafeReturn(stable, running.TaskGroups) ? { isWhole: true } : { release };
}

type Registration = Extract<Step, { kind: "register" }>;

function register({ own }: Situation, step: Registration): Registration {
  own.sent = { index: step.index, job: step.job };
  return step;
}

function registration(
  situation: Situation,
  groups: readonly TaskGroup[],
  purpose: string,
  { release, isWhole = false }: RevertRequest = {},
): Registration {
  const { main, running, wanted } = situation;
  const { job: file, variables } = must(wanted.translation.main, "a stage has released a group");
  const asWritten = groupsOf(file);
  const TaskGroups = groups.map((group): NamedGroup => {
    const Update = group.Update && { ...group.Update, AutoRevert: group.Update.AutoRevert && isWhole };
    const written = file.TaskGroups.find(({ Name }) => Name === group.Name);
    if (!written || !Update || !isSameGroup(group, named(asWritten, group.Name))) return { ...group, Update };
    const { AutoRevert, Canary, AutoPromote } = Update;
    return { ...written, Update: { ...written.Update, AutoRevert, Canary, AutoPromote } };
  });
  // This field makes a new version, and replaces no task.
  const hasFailed = running !== undefined && needsNewVersion(situation);
  const UI = hasFailed ? { Description: `Run again after version ${running.Version} had failed.` } : running?.UI;
  const isUnchanged = running !== undefined && !hasFailed && areSameGroups(groups, running.TaskGroups);
  const ComposeDatabases = allowancesOf(situation, isUnchanged);
  const job: JobToRegister = {
    ...file,
    TaskGroups,
    ...(UI && { UI }),
    ...(release && { ComposeRelease: release }),
    ...(ComposeDatabases && { ComposeDatabases }),
  };
  const index = main.versions[0]?.JobModifyIndex ?? 0;
  return { kind: "register", job, variables, index, summary: `${purpose} (${changesText(running, groups)})` };
}

function changesText(running: Job | undefined, groups: readonly TaskGroup[]): string {
  const old = running?.TaskGroups ?? [];
  const lists = {
    starts: groups.filter(({ Name }) => !named(old, Name)),
    updates: groups.filter((group) => named(old, group.Name) && !isSameGroup(group, named(old, group.Name))),
    removes: old.filter(({ Name }) => !named(groups, Name)),
  };
  const parts = Object.entries(lists).flatMap(([verb, list]) =>
    list.length === 0 ? [] : `${verb} ${namesOf(list).join(", ")}`,
  );
  return parts.join("; ") || "no service changes";
}
