// Ends a version of the main job that has failed, and follows the version that takes its place.
import { must } from "@steppe/shared";
import { deploymentActive, findGroup, isCanary, type Job, type TaskGroup } from "@steppe/structs";

import { copiesOf, deploymentOf, hasPassed, isHealthy, lacksCopies } from "./copies.js";
import { areSameGroups, imagesOf, isOneWay, isSameGroup, named, namesOf } from "./groups.js";
import { lastWorking } from "./history.js";
import type { Step } from "./model.js";
import { type Situation, WAIT } from "./situation.js";

const REVERT_PATIENCE_MS = 120_000;
const AGAIN = "Correct the file, and run it again";

/** `groups` are those to return to, and `registration` makes the step that registers them. */
export function followRevert(
  situation: Situation,
  failed: Job,
  groups: readonly TaskGroup[],
  registration: () => Step,
): Step {
  const { main, own } = situation;
  const failure = must(own.failure, "the version has been given up");
  const current = must(main.versions[0], "the failed version exists");
  if (current !== failed) return followSuccessor(situation, failed, current);
  const unfinished = situation.groups.filter(({ Name }) => !hasPassed(main, failed, Name));
  const asksForPause = unfinished.length > 0 && unfinished.every(({ Update }) => !Update?.AutoRevert);
  if (asksForPause || areSameGroups(groups, failed.TaskGroups))
    return conclude(situation, failed, failed, `and was not reverted. ${AGAIN}`);
  const deployment = deploymentOf(main, failed);
  if (deployment && deploymentActive(deployment) && !failure.hasFailedDeployment) {
    // The deployment's end would stop the canaries of a service that keeps its version, which may be all that serves.
    const kept = groups.filter((group) => isSameGroup(group, findGroup(failed, group.Name)));
    const proven = namesOf(kept).filter((name) => copiesOf(main, name).some((one) => isCanary(one) && isHealthy(one)));
    if (proven.length > 0 && !failure.hasPromoted) {
      failure.hasPromoted = true;
      return { kind: "promote", deploymentID: deployment.ID, groups: proven };
    }
    failure.hasFailedDeployment = true;
    return { kind: "failDeployment", deploymentID: deployment.ID };
  }
  return registration();
}

function followSuccessor(situation: Situation, failed: Job, current: Job): Step {
  const { main } = situation;
  if (current.Stop || current.Version !== failed.Version + 1)
    return conclude(situation, failed, failed, "and was stopped or changed by somebody else");
  const deployment = deploymentOf(main, current);
  const restored = current.TaskGroups.filter((group) => !isSameGroup(group, findGroup(failed, group.Name)));
  const isBack = restored.every(({ Name, Count }) => {
    const copies = copiesOf(main, Name).filter(({ JobVersion }) => JobVersion === current.Version);
    return copies.filter(isHealthy).length >= Count;
  });
  const down = namesOf(current.TaskGroups).filter((name) => lacksCopies(main, name));
  const isOverdue = situation.lastedMs("revert", true) > REVERT_PATIENCE_MS;
  if (deployment?.Status === "successful" || (isBack && (down.length > 0 || isOverdue))) {
    const rest = down.length === 0 ? "" : `, except for ${down.join(", ")}`;
    return conclude(situation, failed, current, `and the version before it runs${rest}. ${AGAIN}`);
  }
  if ((deployment && !deploymentActive(deployment)) || isOverdue)
    return conclude(
      situation,
      failed,
      current,
      `and the version before it is not healthy. See ${situation.command("why")}`,
    );
  situation.showProgress("revert", "Returning to the version before");
  return WAIT;
}

/** Names the services that `current` has not taken back. */
function conclude(situation: Situation, failed: Job, current: Job, text: string): Step {
  const { main, own } = situation;
  for (const group of failed.TaskGroups.filter((each) => isSameGroup(each, named(current.TaskGroups, each.Name)))) {
    const earlier = lastWorking(main, failed, group, true)?.group;
    if (earlier && isOneWay(group, earlier))
      situation.say(
        "heading",
        `${group.Name} keeps ${imagesOf(group).join(", ")}, because it may have changed its data. ` +
          `If ${imagesOf(earlier).join(", ")} can still use that data, run the previous file`,
      );
  }
  return situation.end(own.failure?.code ?? 1, `Job "${failed.ID}" has failed, ${text}`);
}
