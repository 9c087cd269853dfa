// A release can succeed while a service that it has not changed is down. Its deployment would wait for that service
// until the deadline, and refuse every new count meanwhile, so the servers end it. A success was rejected: it would
// make the version stable, which is the proof that all of its services have worked.
import { findGroup, hasEndedInPart, type Job, type TaskGroup } from "@steppe/structs";

import { copiesOf, deploymentOf, hasPassed, isAway, lacksCopies } from "./copies.js";
import { isSameGroup, namesOf } from "./groups.js";
import type { History, ObservedJob } from "./model.js";
import { isAcceptance, isScaling } from "./releases.js";

/** Whether the current version is of a kind that can end in part. A new count has no command that accepts it. */
export function canEndInPart(main: History): boolean {
  const [current, before] = main.versions;
  return followsPartialRelease(main) || (current !== undefined && isScaling(current, before));
}

/** Whether the current version accepts a release that is healthy in part, or only changes counts after one. */
function followsPartialRelease(main: History): boolean {
  const [current, before] = main.versions;
  if (!current || !before || current.ComposeRelease) return false;
  return isAcceptance(current, before) || (isScaling(current, before) && hasEndedInPart(deploymentOf(main, before)));
}

/** Like `mayEndInPart`, but also true while the scheduler has yet to create the deployment. */
export function awaitsPartialEnd(main: ObservedJob): boolean {
  const isUnscheduled = main.evaluations.some(
    ({ Status, JobModifyIndex }) => Status === "pending" && JobModifyIndex === main.versions[0]?.JobModifyIndex,
  );
  return (isUnscheduled && canEndInPart(main)) || mayEndInPart(main);
}

/** Whether the servers end the current version's deployment without the services that are down. */
function mayEndInPart(main: ObservedJob): boolean {
  const [current] = main.versions;
  const deployment = current && deploymentOf(main, current);
  if (!current || deployment?.Status !== "running" || !canEndInPart(main)) return false;
  if (!followsPartialRelease(main) && !current.TaskGroups.some(({ Name }) => isAway(main, Name))) return false;
  // Only a deployment promotes canaries, and replaces the copies that an earlier release has left.
  if (Object.values(deployment.TaskGroups).some((group) => group.DesiredCanaries > 0 && !group.Promoted)) return false;
  return !current.TaskGroups.some((group) => hasOutdatedCopy(main, group));
}

/** A copy on a node that is down can be older than all kept versions. */
const hasOutdatedCopy = (main: ObservedJob, group: TaskGroup): boolean =>
  copiesOf(main, group.Name).some(({ JobVersion }) => {
    const version = main.versions.find(({ Version }) => Version === JobVersion);
    const own = findGroup(version, group.Name);
    return own !== undefined && !isSameGroup({ ...own, Count: group.Count }, group);
  });

/** The groups without which the current version's deployment ends now. Empty if it has to go on. */
export function groupsLeftOut(main: ObservedJob): string[] {
  const [current, before] = main.versions;
  if (!current || !before || !mayEndInPart(main)) return [];
  const unproven = current.TaskGroups.filter(({ Name }) => !hasPassed(main, current, Name));
  return unproven.every((group) => isExcused(main, before, group)) ? namesOf(unproven) : [];
}

/** A copy that is updated in place has no health until its checks have run again, so the version before has to tell. */
function isExcused(main: ObservedJob, before: Job, group: TaskGroup): boolean {
  const { Name } = group;
  if (!isSameGroup(group, findGroup(before, Name))) return false;
  // A service that fails after another one has got more copies may do so because of them.
  if (!followsPartialRelease(main)) return isAway(main, Name);
  const wasDown = !before.ComposeRelease || before.ComposeRelease.DownBefore?.includes(Name) === true;
  return lacksCopies(main, Name) || (wasDown && !hasPassed(main, before, Name));
}
