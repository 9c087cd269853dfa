// What the allocations and deployments of the main job say about a group.
import {
  type AllocListStub,
  findGroup,
  isCanary,
  type Job,
  lacksImage,
  PresentHealth,
  restartAfterVerdictMs,
  restartsOf,
  type TaskEvent,
  type TaskState,
  waitsForEngine,
} from "@steppe/structs";
import { describeStoppedEngine } from "@steppe/structs/container-engines";

import type { DeploymentRow, ObservedJob } from "./model.js";

export const statesOf = ({ TaskStates }: AllocListStub): TaskState[] => Object.values(TaskStates ?? {});

export const eventsOf = (allocation: AllocListStub): TaskEvent[] =>
  statesOf(allocation).flatMap(({ Events }) => Events ?? []);

export const lastExitOf = (allocation: AllocListStub): TaskEvent | undefined =>
  eventsOf(allocation).findLast(({ Type }) => Type === "Terminated");

export const hasStarted = (allocation: AllocListStub): boolean =>
  statesOf(allocation).some(({ StartedAt, Restarts }) => StartedAt ?? Restarts);

export const isHealthy = (allocation: AllocListStub): boolean =>
  allocation.ClientStatus === "running" && statesOf(allocation).some(({ Health }) => Health === PresentHealth.healthy);

/** Not the opposite of `isHealthy`: a copy that is updated in place has no health while its checks start again. */
export const isDown = (allocation: AllocListStub): boolean =>
  allocation.ClientStatus !== "running" || isUnhealthy(allocation);

/** Of a stopped copy: whether it was so before its stop. */
export const isUnhealthy = (allocation: AllocListStub): boolean =>
  statesOf(allocation).some(({ Health }) => Health === PresentHealth.unhealthy);

/** Such a copy says nothing about its version. The servers move it, if another node may have the image. */
export const waitsForImage = (allocation: AllocListStub): boolean => statesOf(allocation).some(lacksImage);

/** A copy that keeps crashing runs for a moment after each restart. */
export function areFailing(copies: readonly AllocListStub[]): boolean {
  const known = copies.filter(({ ClientStatus }) => ClientStatus !== "unknown");
  return !known.some(isHealthy) && known.some((one) => hasStarted(one) && (isDown(one) || restartsOf(one) > 0));
}

export const engineWaitOf = (allocation: AllocListStub): string | undefined =>
  waitsForEngine(allocation) ? describeStoppedEngine("docker", [allocation.NodeName]) : undefined;

/** The allocations of a group that are to run, of any version. */
export const copiesOf = ({ allocations }: ObservedJob, group: string): AllocListStub[] =>
  allocations.filter((each) => each.TaskGroup === group && each.DesiredStatus === "run" && !each.NextAllocation);

/** Whether a copy of the group is on a node that does not respond. */
export const isAway = (main: ObservedJob, group: string): boolean =>
  copiesOf(main, group).some(({ ClientStatus }) => ClientStatus === "unknown");

/** Whether the group is only on such nodes. A copy that was told to stop counts, because its successor waits for it. */
export function isStranded(main: ObservedJob, group: string): boolean {
  // A copy that had not started when its node went down is lost.
  const isOnSuchNode = ({ TaskGroup, ClientStatus, NextAllocation }: AllocListStub): boolean =>
    TaskGroup === group && (ClientStatus === "unknown" || (ClientStatus === "lost" && !NextAllocation));
  return main.allocations.some(isOnSuchNode) && copiesOf(main, group).every(isOnSuchNode);
}

/** Whether fewer copies of the current version's group run than it should have. */
export const lacksCopies = (main: ObservedJob, group: string): boolean =>
  copiesOf(main, group).filter((each) => !isDown(each)).length < (findGroup(main.versions[0], group)?.Count ?? 0);

export const deploymentOf = (
  { deployments }: Pick<ObservedJob, "deployments">,
  version: Job,
): DeploymentRow | undefined =>
  deployments.find((each) => each.JobVersion === version.Version && each.JobCreateIndex === version.CreateIndex);

export const allocationsOf = ({ allocations }: ObservedJob, version: Job, group: string): AllocListStub[] =>
  allocations.filter(({ TaskGroup, JobVersion }) => TaskGroup === group && JobVersion === version.Version);

/**
 * Whether all copies of the group have been healthy in this version. `Stable` alone does not tell: one other group
 * keeps a version from it. Deployments are collected before the allocations that a later version has stopped.
 */
export function hasPassed(main: ObservedJob, version: Job, group: string): boolean {
  const state = deploymentOf(main, version)?.TaskGroups[group];
  if (version.Stable) return true;
  if (state && state.DesiredCanaries > 0 && !state.Promoted) return false;
  if (state && state.HealthyAllocs >= state.DesiredTotal) return true;
  const proven = allocationsOf(main, version, group).filter(
    (each) => !isCanary(each) && (each.DeploymentStatus?.Healthy === true || isHealthy(each)),
  );
  return new Set(proven.map(({ Name }) => Name)).size >= (findGroup(version, group)?.Count ?? 1);
}

/** Crashes before a copy became healthy were a part of its start, as while its database restarted. */
export function hasFailed(copy: AllocListStub): boolean {
  const { Healthy } = copy.DeploymentStatus ?? {};
  if (!Healthy) return Healthy === false || Boolean(copy.CrashingUntil) || restartsOf(copy) > 0;
  return Boolean(copy.CrashingUntil) && hasRestartedSincePassing(copy);
}

/** Whether a task has restarted since the deployment has found the copy healthy. */
export const hasRestartedSincePassing = (copy: AllocListStub): boolean =>
  copy.DeploymentStatus?.Healthy === true && restartAfterVerdictMs(copy) !== undefined;

/** Whether a copy's check fails or hangs, without a restart since the deployment has found it healthy. */
export const failsCheckSincePassing = (copy: AllocListStub): boolean =>
  copy.DeploymentStatus?.Healthy === true &&
  !hasRestartedSincePassing(copy) &&
  statesOf(copy).some(({ Health }) => Health === PresentHealth.unhealthy || Health === PresentHealth.unknown);

/** The least proof: it may have crashed since, as when the revert restarted its database. */
export const wasOnceHealthy = (main: ObservedJob, version: Job, group: string): boolean =>
  allocationsOf(main, version, group).some(({ DeploymentStatus }) => DeploymentStatus?.Healthy);

/** Less than `hasPassed`, for a rollout that was cut short: a copy has become healthy, and none has failed. */
export function wasPassing(main: ObservedJob, version: Job, group: string): boolean {
  const tried = allocationsOf(main, version, group).filter((each) => !waitsForImage(each));
  // Without a check, a copy needs as long to count as healthy as another service needs to fail the release.
  const hasCheck = findGroup(version, group)?.Services?.some(({ Checks }) => Checks?.length);
  return (
    tried.some((each) => each.DeploymentStatus?.Healthy ?? (!hasCheck && hasStarted(each))) && !tried.some(hasFailed)
  );
}

/** False only if the node has reported that nothing has started. A copy that is pending may start at any moment. */
export function mayHaveStarted(allocation: AllocListStub): boolean {
  if (statesOf(allocation).some(({ StartedAt }) => StartedAt)) return true;
  return restartsOf(allocation) === 0 && !["failed", "complete"].includes(allocation.ClientStatus);
}
