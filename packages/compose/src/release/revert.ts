// Ends a version of the main job that has failed, and follows the version that takes its place.
import { must } from "@steppe/shared";
import { deploymentActive, findGroup, isCanary, type Job, type TaskGroup } from "@steppe/structs";

import { copiesOf, deploymentOf, hasPassed, isHealthy, lacksCopies } from "./copies.js";
import { hasStoppedDatabase } from "./databases.js";
import { areSameGroups, imagesOf, isOneWay, isSameGroup, namesOf, withOtherValues } from "./groups.js";
import { lastWorking, revertedGroups } from "./history.js";
import type { ObservedJob, Step } from "./model.js";
import { resumedNames, resumptionOf } from "./resumption.js";
import { obstacleOf, REVERT_PATIENCE_MS, type Watch, WAIT } from "./watch.js";

const adviceOf = ({ release }: Watch): string =>
  release.IsRollback ? "Choose another release, or run a corrected file" : "Correct the file, and run it again";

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
  const deployment = deploymentOf(main, failed);
  const haveServersDecided = Boolean(failed.ComposeRelease) && deployment?.Status === "failed";
  // The versions were read before the deployment, so only the next observation is sure to have the servers' revert.
  if (haveServersDecided && watch.lastedMs("decided", true) === 0) return WAIT;
  const revert = haveServersDecided ? undefined : revertOf(watch, failed);
  if (revert === undefined) return conclude(watch, failed, failed, `and was not reverted. ${adviceOf(watch)}`);
  if (deployment && deploymentActive(deployment) && !failure.hasFailedDeployment) {
    // Servers that revert also promote. An earlier promotion would stop the old copies, by whose health they decide.
    if (!failed.ComposeRelease && revert.proven.length > 0 && !failure.hasPromoted) {
      failure.hasPromoted = true;
      return { kind: "promote", deploymentID: deployment.ID, groups: revert.proven };
    }
    failure.hasFailedDeployment = true;
    return { kind: "failDeployment", deploymentID: deployment.ID };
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

function followSuccessor(watch: Watch, failed: Job, current: Job, registration: Registration): Step {
  const { main, own } = watch;
  const resumed = resumedNames(main, failed);
  const hasResumed = resumed.length > 0;
  if (current.Stop || (current.Version !== failed.Version + 1 && !hasResumed)) {
    own.isChangedByOthers = true;
    return conclude(watch, failed, failed, "and was stopped or changed by somebody else");
  }
  const deployment = deploymentOf(main, current);
  const restored = current.TaskGroups.filter((group) => !isKeptIn(failed, group) || resumed.includes(group.Name));
  const isBack = restored.every(({ Name, Count }) => {
    const copies = copiesOf(main, Name).filter(({ JobVersion }) => JobVersion === current.Version);
    return copies.filter(isHealthy).length >= Count;
  });
  const down = namesOf(current.TaskGroups).filter((name) => lacksCopies(main, name));
  const resumption = resumptionOf(main, failed, current);
  const patienceMs = resumption?.patienceMs ?? REVERT_PATIENCE_MS;
  const isOverdue = watch.lastedMs(`revert ${current.Version}`, true) > patienceMs;
  const forward = hasResumed ? resumed : namesOf(sparedGroups(watch, failed, current));
  const subject = `${forward.length > 0 ? `a mix of its ${forward.join(", ")} and ` : ""}the version before it`;
  const hasSucceeded = deployment?.Status === "successful";
  if ((hasSucceeded && !resumption) || (isBack && (down.length > 0 || isOverdue))) {
    const rest = down.length === 0 ? "" : `, except for ${down.join(", ")}`;
    return conclude(watch, failed, current, `and ${subject} runs${rest}. ${adviceOf(watch)}`);
  }
  const hasFailed = isOverdue || (deployment !== undefined && !hasSucceeded && !deploymentActive(deployment));
  if (hasFailed && resumption && !hasResumed && !hasStoppedDatabase(main, current)) {
    watch.showProgress("old values", `The old values no longer work for ${resumption.failing.join(", ")}`);
    return registration(resumption.groups);
  }
  if (hasFailed || hasStoppedDatabase(main, current))
    return conclude(watch, failed, current, `and ${subject} is not healthy. See ${watch.command("why")}`);
  watch.showProgress(
    "revert",
    hasResumed
      ? `Going forward again with what had not failed: ${resumed.join(", ")}`
      : "Returning to the version before",
  );
  const away = main.allocations.find((each) => each.ClientStatus === "unknown" && each.DesiredStatus === "run");
  if (away)
    watch.showProgress(
      "revert node",
      `Waiting up to ${REVERT_PATIENCE_MS / 1000} s for ${away.TaskGroup}, whose node ${away.NodeName} is down`,
    );
  for (const name of namesOf(current.TaskGroups)) watch.showEngineWait(name, copiesOf(main, name));
  const evaluation = obstacleOf(main);
  const groups = namesOf(current.TaskGroups).filter((name) => name !== away?.TaskGroup);
  if (evaluation) watch.notes.push({ kind: "obstacles", evaluation, groups });
  return WAIT;
}

/** Names the services that `current` has not taken back, and those that have old values again. */
function conclude(watch: Watch, failed: Job, current: Job, text: string): Step {
  const { main, own } = watch;
  for (const group of failed.TaskGroups.filter((each) => isKeptIn(current, each))) {
    const earlier = lastWorking(main, failed, group, true)?.group;
    if (earlier && isOneWay(group, earlier))
      watch.say(
        "heading",
        `${group.Name} keeps ${imagesOf(group).join(", ")}, because it may have changed its data. ` +
          `If ${imagesOf(earlier).join(", ")} can still use that data, run the previous file`,
      );
  }
  // A health check need not use the values, so it is no reason to leave a service out.
  const withOldValues = namesOf(withOtherValues(current, failed));
  if (withOldValues.length > 0)
    watch.say(
      "heading",
      `The old values are back for ${withOldValues.join(", ")}. ` +
        "If a password has changed, run the previous file with the new one",
    );
  return watch.end(own.failure?.code ?? 1, `Job "${failed.ID}" has failed, ${text}`);
}
