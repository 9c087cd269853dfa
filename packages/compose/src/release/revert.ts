// Ends a version of the main job that has failed, and follows the version that takes its place.
import { must } from "@steppe/shared";
import { type AllocListStub, deploymentActive, findGroup, isCanary, type Job, type TaskGroup } from "@steppe/structs";

import { copiesOf, deploymentOf, hasPassed, isHealthy, lacksCopies, waitsForImage } from "./copies.js";
import { hasStoppedDatabase } from "./databases.js";
import { areSameGroups, imagesOf, isOneWay, isSameGroup, namesOf, withOtherTasks, withOtherValues } from "./groups.js";
import { lastWorking, revertedGroups, versionsUpTo } from "./history.js";
import type { ObservedJob, Step } from "./model.js";
import { promotionOf } from "./promotion.js";
import { followsFailure, takesFrom } from "./releases.js";
import { type Correction, correctionOf, isDue } from "./resumption.js";
import { CORRECTION_ADVICE, obstacleOf, REVERT_PATIENCE_MS, type Watch, WAIT } from "./watch.js";

const awayCopyOf = ({ allocations }: ObservedJob): AllocListStub | undefined =>
  allocations.find((each) => each.ClientStatus === "unknown" && each.DesiredStatus === "run");

function adviceOf({ release, main, own }: Watch): string {
  const node = own.failure?.absentNode ?? (own.failure?.code === 2 ? awayCopyOf(main)?.NodeName : undefined);
  if (node) return `Run the same command again when the node ${node} is back`;
  return release.IsRollback ? "Choose another release, or run a corrected file" : CORRECTION_ADVICE;
}

type Registration = (groups: readonly TaskGroup[]) => Step;

export interface Revert {
  readonly groups: readonly TaskGroup[];
  /**
   * The groups to promote first. The deployment's end would stop the canaries of a service that keeps its version,
   * which may be all that serves.
   */
  readonly proven: string[];
}

/** What takes the place of a failed version. Undefined if that stays. */
export function revertOf(watch: Watch, failed: Job): Revert | undefined {
  const { main, release } = watch;
  if (failed.ComposeRelease?.IsPasswordChange) return undefined;
  const groups = revertedGroups(watch, failed);
  const unfinished = namesOf(failed.TaskGroups).filter((name) => !hasPassed(main, failed, name));
  const asksForPause = unfinished.length > 0 && unfinished.every((name) => release.PauseOnFailure?.includes(name));
  if (asksForPause || areSameGroups(groups, failed.TaskGroups)) return undefined;
  return { groups, proven: provenGroups(main, failed, groups) };
}

/** See `Revert.proven`. */
export function provenGroups(main: ObservedJob, failed: Job, next: readonly TaskGroup[]): string[] {
  const kept = next.filter((group) => isSameGroup(group, findGroup(failed, group.Name)));
  return namesOf(kept).filter((name) => copiesOf(main, name).some((one) => isCanary(one) && isHealthy(one)));
}

/** The servers revert a version when its deployment fails. `registration` is for older ones, or a refusal. */
export function followRevert(watch: Watch, failed: Job, registration: Registration): Step {
  const { main, own } = watch;
  const failure = must(own.failure, "the version has been given up");
  const current = must(main.versions[0], "the failed version exists");
  if (current !== failed) return followSuccessor(watch, failed, current, registration);
  // Its deployment has succeeded in the meantime. A later revert or rollback must not choose this version.
  if (failed.Stable) {
    // The servers refuse to fail the deployment of a stable version, so an earlier request has had no effect.
    own.answered = [];
    return { kind: "markUnstable", jobID: failed.ID, version: failed.Version };
  }
  const deployment = deploymentOf(main, failed);
  const hasFailedDeployment = own.answered?.some(({ kind }) => kind === "failDeployment");
  // The deployment must not go on saying that the release has succeeded, also if nothing is reverted.
  if (failed.ComposeRelease && deployment?.Status === "successful" && !hasFailedDeployment)
    return { kind: "failDeployment", deploymentID: deployment.ID, reason: failure.reason };
  const haveServersDecided = Boolean(failed.ComposeRelease) && deployment?.Status === "failed";
  // The versions were read before the deployment, so only the next observation is sure to have the servers' revert.
  if (haveServersDecided && watch.lastedMs("decided", true) === 0) return WAIT;
  const revert = haveServersDecided ? undefined : revertOf(watch, failed);
  if (revert === undefined) return conclude(watch, failed, failed, `and was not reverted. ${adviceOf(watch)}`);
  if (deployment && deploymentActive(deployment) && !hasFailedDeployment) {
    // Servers that revert also promote. An earlier promotion would stop the old copies, by whose health they decide.
    const promotion = failed.ComposeRelease ? undefined : promotionOf(watch, deployment.ID, revert.proven);
    return promotion ?? { kind: "failDeployment", deploymentID: deployment.ID, reason: failure.reason };
  }
  return registration(revert.groups);
}

/** A renamed service that keeps its version also gets its old name, as an alias. */
function isKeptIn(version: Job, group: TaskGroup): boolean {
  const withoutAliases = (each: TaskGroup | undefined): TaskGroup | undefined =>
    each && { ...each, Networks: (each.Networks ?? []).map((network) => ({ ...network, Aliases: [] })) };
  return isSameGroup(withoutAliases(group), withoutAliases(findGroup(version, group.Name)));
}

/** The groups that `current` could have taken back, but has left with their new version. */
const sparedGroups = ({ main }: Watch, failed: Job, current: Job): TaskGroup[] =>
  failed.TaskGroups.filter((group) => {
    const earlier = isKeptIn(current, group) ? lastWorking(main, failed, group, true)?.group : undefined;
    return earlier !== undefined && !isKeptIn(failed, earlier) && !isOneWay(group, earlier);
  });

/** Whether the group was down before the release, and still has those copies. A revert cannot make them healthy. */
function isAsBefore({ main }: Watch, failed: Job, { Name, Count }: TaskGroup): boolean {
  const copies = copiesOf(main, Name);
  const areOld = copies.length >= Count && copies.every(({ CreateIndex }) => CreateIndex < failed.JobModifyIndex);
  return areOld && failed.ComposeRelease?.DownBefore?.includes(Name) === true;
}

function followSuccessor(watch: Watch, failed: Job, current: Job, registration: Registration): Step {
  const { main, own } = watch;
  if (!followsFailure(main.versions, current, failed)) {
    own.isChangedByOthers = true;
    return conclude(watch, failed, failed, "and was stopped or changed by somebody else");
  }
  const revert = main.versions.find(({ Version }) => Version === failed.Version + 1) ?? current;
  const resumed = namesOf(withOtherTasks(current, revert));
  const deployment = deploymentOf(main, current);
  const restored = current.TaskGroups.filter((group) => !isKeptIn(failed, group) || resumed.includes(group.Name));
  const correction = correctionOf(main, failed);
  const isBack = restored.every((group) => {
    const copies = copiesOf(main, group.Name).filter(({ JobVersion }) => JobVersion === current.Version);
    return copies.filter(isHealthy).length >= group.Count || (!correction && isAsBefore(watch, failed, group));
  });
  const down = namesOf(current.TaskGroups).filter((name) => lacksCopies(main, name));
  const isCorrectionDue = isDue(correction, current, watch.memory);
  const isOverdue = !correction && watch.lastedMs(`revert ${current.Version}`, true) > REVERT_PATIENCE_MS;
  const forward = resumed.length > 0 ? resumed : namesOf(sparedGroups(watch, failed, current));
  const subject = `${forward.length > 0 ? `a mix of its ${forward.join(", ")} and ` : ""}the version before it`;
  const hasSucceeded = deployment?.Status === "successful";
  if ((hasSucceeded && !correction) || (isBack && (down.length > 0 || isOverdue))) {
    const rest = down.length === 0 ? "" : `, except for ${down.join(", ")}`;
    return conclude(watch, failed, current, `and ${subject} runs${rest}. ${adviceOf(watch)}`);
  }
  const hasFailed = deployment !== undefined && !hasSucceeded && !deploymentActive(deployment);
  if (correction && (isCorrectionDue || (hasFailed && correction.direction === "forward")))
    return correct(watch, current, correction, registration);
  if (hasFailed || isOverdue || hasStoppedDatabase(main, current))
    return conclude(watch, failed, current, `and ${subject} is not healthy. See ${watch.command("why")}`);
  watch.showProgress(
    "revert",
    current !== revert && takesFrom(failed, current, main.versions[1] ?? revert)
      ? `Going forward again with what had not failed: ${resumed.join(", ")}`
      : "Returning to the version before",
  );
  const away = awayCopyOf(main);
  if (away)
    watch.showProgress(
      "revert node",
      `Waiting up to ${REVERT_PATIENCE_MS / 1000} s for ${away.TaskGroup}, whose node ${away.NodeName} is down`,
    );
  for (const name of namesOf(current.TaskGroups)) {
    watch.showEngineWait(name, copiesOf(main, name));
    for (const copy of copiesOf(main, name).filter(waitsForImage)) watch.show("events", copy);
  }
  const evaluation = obstacleOf(main);
  const groups = namesOf(current.TaskGroups).filter((name) => name !== away?.TaskGroup);
  if (evaluation) watch.notes.push({ kind: "obstacles", evaluation, groups });
  return WAIT;
}

function correct(watch: Watch, current: Job, { groups, reason }: Correction, registration: Registration): Step {
  const { main } = watch;
  watch.showProgress("correction", reason.replace(/^the/, "The"));
  const deployment = deploymentOf(main, current);
  if (!deployment || !deploymentActive(deployment)) return registration(groups);
  return promotionOf(watch, deployment.ID, provenGroups(main, current, groups)) ?? registration(groups);
}

/** Names the services that `current` has not taken back, and those that have no copy or old values again. */
function conclude(watch: Watch, failed: Job, current: Job, text: string): Step {
  const { main, own } = watch;
  for (const group of failed.TaskGroups.filter((each) => isKeptIn(current, each))) {
    const earlier = lastWorking(main, failed, group, true)?.group;
    if (!earlier || !isOneWay(group, earlier)) continue;
    const [image, earlierImage] = [group, earlier].map((each) => imagesOf(each).join(", "));
    watch.say(
      "heading",
      image === earlierImage
        ? `${group.Name} keeps its image and its storage, because it may have changed its data`
        : `${group.Name} keeps ${image}, because it may have changed its data. ` +
            `If ${earlierImage} can still use that data, run the previous file`,
    );
  }
  for (const { Name, Count } of current.TaskGroups)
    if (Count === 0 && findGroup(failed, Name)?.Count) watch.say("heading", `${Name} is back at 0 copies`);
  // A health check need not use the values, so it is no reason to leave a service out.
  const withOldValues = namesOf(withOtherValues(current, failed));
  const before = versionsUpTo(main, failed).find((each) => each !== failed && !each.ComposeRelease?.IsPartial);
  const advice = before?.ComposeRelease?.IsPasswordChange
    ? ", apart from the database's new password. If you have replaced another credential"
    : ". If you have replaced a password in a database or elsewhere";
  if (withOldValues.length > 0)
    watch.say(
      "heading",
      `The old values are back for ${withOldValues.join(", ")}${advice}, run the previous file with the new one`,
    );
  return watch.end(own.failure?.code ?? 1, `Job "${failed.ID}" has failed, ${text}`);
}
