// Ends a version of the main job that has failed, and follows the version that takes its place.
import { must } from "@steppe/shared";
import { deploymentActive, findGroup, isCanary, type Job, type TaskGroup } from "@steppe/structs";

import { copiesOf, deploymentOf, hasPassed, isHealthy, lacksCopies } from "./copies.js";
import { hasStoppedDatabase } from "./databases.js";
import { areSameGroups, imagesOf, isOneWay, isSameGroup, namesOf } from "./groups.js";
import { lastWorking, revertedGroups } from "./history.js";
import type { Step } from "./model.js";
import { obstacleOf, type Watch, WAIT } from "./watch.js";

const REVERT_PATIENCE_MS = 120_000;
const AGAIN = "Correct the file, and run it again";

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
  const kept = groups.filter((group) => isSameGroup(group, findGroup(failed, group.Name)));
  const proven = namesOf(kept).filter((name) => copiesOf(main, name).some((one) => isCanary(one) && isHealthy(one)));
  return { groups, proven };
}

/** The servers revert a version when its deployment fails. `registration` is for older ones, or a refusal. */
export function followRevert(watch: Watch, failed: Job, registration: (groups: readonly TaskGroup[]) => Step): Step {
  const { main, own } = watch;
  const failure = must(own.failure, "the version has been given up");
  const current = must(main.versions[0], "the failed version exists");
  if (current !== failed) return followSuccessor(watch, failed, current);
  const deployment = deploymentOf(main, failed);
  const haveServersDecided = Boolean(failed.ComposeRelease) && deployment?.Status === "failed";
  // The versions were read before the deployment, so only the next observation is sure to have the servers' revert.
  if (haveServersDecided && watch.lastedMs("decided", true) === 0) return WAIT;
  const revert = haveServersDecided ? undefined : revertOf(watch, failed);
  if (revert === undefined) return conclude(watch, failed, failed, `and was not reverted. ${AGAIN}`);
  if (deployment && deploymentActive(deployment) && !failure.hasFailedDeployment) {
    if (revert.proven.length > 0 && !failure.hasPromoted) {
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

function followSuccessor(watch: Watch, failed: Job, current: Job): Step {
  const { main } = watch;
  if (current.Stop || current.Version !== failed.Version + 1) {
    watch.own.isChangedByOthers = true;
    return conclude(watch, failed, failed, "and was stopped or changed by somebody else");
  }
  const deployment = deploymentOf(main, current);
  const restored = current.TaskGroups.filter((group) => !isKeptIn(failed, group));
  const isBack = restored.every(({ Name, Count }) => {
    const copies = copiesOf(main, Name).filter(({ JobVersion }) => JobVersion === current.Version);
    return copies.filter(isHealthy).length >= Count;
  });
  const down = namesOf(current.TaskGroups).filter((name) => lacksCopies(main, name));
  const isOverdue = watch.lastedMs("revert", true) > REVERT_PATIENCE_MS;
  if (deployment?.Status === "successful" || (isBack && (down.length > 0 || isOverdue))) {
    const rest = down.length === 0 ? "" : `, except for ${down.join(", ")}`;
    return conclude(watch, failed, current, `and the version before it runs${rest}. ${AGAIN}`);
  }
  if ((deployment && !deploymentActive(deployment)) || isOverdue || hasStoppedDatabase(main, current))
    return conclude(watch, failed, current, `and the version before it is not healthy. See ${watch.command("why")}`);
  watch.showProgress("revert", "Returning to the version before");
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

/** Names the services that `current` has not taken back. */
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
  return watch.end(own.failure?.code ?? 1, `Job "${failed.ID}" has failed, ${text}`);
}
