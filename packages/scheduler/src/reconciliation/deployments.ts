import { type Random, timestampNs } from "@steppe/shared";
import { deploymentOf, jobKey, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  clientTerminal,
  type Allocation,
  isRolloutCoordinated,
  isTrialCanary,
  type Deployment,
  deploymentActive,
  type DeploymentGoal,
  type DeploymentState,
  DeploymentStatus,
  DeploymentStatusDescription,
  type DeploymentStatusUpdate,
  type Evaluation,
  type Job,
  JobType,
  PROJECT_META,
  runningDescription,
  type TaskGroup,
  ZERO_TIME,
} from "@steppe/structs";
import { isOfVersion } from "./classification.js";

/** The deployment that an evaluation works on, and those that it cancels. */
export interface JobDeployments {
  /** The latest deployment of the job's current version, in whatever status. */
  readonly current: Deployment | undefined;
  /** Deployments that a newer version or a job stop has superseded. */
  readonly cancelled: DeploymentStatusUpdate[];
}

/** Finds a job's deployment. An active one of another version is cancelled. */
export function findDeployments(
  view: ReadView,
  namespace: string,
  jobID: string,
  job: Job | undefined,
): JobDeployments {
  const cancelled: DeploymentStatusUpdate[] = [];
  for (const deployment of view.byIndex("deployments", "byJob", jobKey(namespace, jobID))) {
    const ofVersion = job && deployment.JobCreateIndex === job.CreateIndex && deployment.JobVersion === job.Version;
    if (!deploymentActive(deployment) || (ofVersion && !job.Stop)) continue;
    const StatusDescription =
      !job || job.Stop ? DeploymentStatusDescription.stoppedJob : DeploymentStatusDescription.newerJob;
    cancelled.push({ DeploymentID: deployment.ID, Status: DeploymentStatus.cancelled, StatusDescription });
  }
  return { current: job && deploymentOf(view, job), cancelled };
}

/** Whether a group's changes are rolled out step by step under a deployment. */
export function usesDeployments(job: Job, group: TaskGroup): boolean {
  const rolling = job.Type === JobType.service || job.Type === JobType.system;
  return rolling && group.Update !== null && group.Update.MaxParallel > 0;
}

/** The limits that the current deployment, if any, puts on a group's changes right now. */
export interface Rollout {
  /** The active deployment. */
  readonly deploymentID: string | undefined;
  /** Whether new allocations can be placed. Lost, migrating and rescheduled ones are replaced regardless. */
  readonly mayPlace: boolean;
  /** How many allocations may be replaced by the new version now. */
  readonly replacements: number;
  /** How many healthy copies the deployment requires. 0 without one. */
  readonly total: number;
  /** The group's `update.canary`. */
  readonly canaries: number;
  /** The deployment requires canaries and has not been promoted. */
  readonly canarying: boolean;
  readonly promoted: boolean;
  readonly hasFailed: boolean;
  /** An operator has paused the deployment, or it waits for its turn among the regions. */
  readonly isPaused: boolean;
  /** The group uses deployments, and that of this version has not succeeded. */
  readonly isUnfinished: boolean;
  /** Whether a copy returns in its own version, because the new one has yet to get its images or to become healthy. */
  readonly returnsUnchanged?: ((previous: Allocation) => boolean) | undefined;
}

/** Whether the deployment must not give the new version to the replacement of this copy, apart from its canaries. */
export const holdsBack = (rollout: Rollout, previous: Allocation): boolean =>
  rollout.hasFailed || rollout.isPaused || rollout.returnsUnchanged?.(previous) === true;

/**
 * Whether a running deployment has placed copies, and found none healthy. An old copy that is lost then may be the last
 * one that works. A Compose release has its own revert within a minute.
 */
export function isOnTrial(job: Job, current: Deployment | undefined, allocs: readonly Allocation[]): boolean {
  if (current?.Status !== DeploymentStatus.running || job.Meta?.[PROJECT_META] !== undefined) return false;
  const placed = allocs.filter(({ DeploymentID }) => DeploymentID === current.ID);
  return placed.length > 0 && !placed.some(({ DeploymentStatus: verdict }) => verdict?.Healthy === true);
}

/** Computes a group's limits. A failed or paused deployment allows no new placements and no updates. */
export function groupRollout(
  job: Job,
  group: TaskGroup,
  current: Deployment | undefined,
  allocs: readonly Allocation[],
): Rollout {
  const state = current?.TaskGroups[group.Name];
  const rolls = usesDeployments(job, group);
  const base = {
    deploymentID: current && deploymentActive(current) ? current.ID : undefined,
    mayPlace: true,
    replacements: rolls ? (group.Update?.MaxParallel ?? 0) : Infinity,
    total: state?.DesiredTotal ?? 0,
    canaries: rolls ? (group.Update?.Canary ?? 0) : 0,
    canarying: state !== undefined && state.DesiredCanaries > 0 && !state.Promoted,
    promoted: state?.Promoted ?? false,
    hasFailed: rolls && current?.Status === DeploymentStatus.failed,
    isPaused: rolls && current?.Status === DeploymentStatus.paused,
    isUnfinished: rolls && current?.Status !== DeploymentStatus.successful,
  };
  if (rolls && awaitsTurn(job, current, allocs)) return { ...base, isPaused: true, mayPlace: false, replacements: 0 };
  if (!rolls || !current) return base;
  if (HALTED.has(current.Status)) return { ...base, mayPlace: false, replacements: 0 };
  // An allocation that missed the deployment, because its node was away, follows the proven version at once.
  if (current.Status === DeploymentStatus.successful) return { ...base, replacements: Infinity, canaries: 0 };
  let { replacements } = base;
  for (const alloc of allocs) {
    if (alloc.DeploymentID !== current.ID || alloc.DesiredStatus !== "run") continue;
    if (alloc.ClientStatus === AllocClientStatus.unknown && alloc.NextAllocation) continue;
    if (base.promoted && isTrialCanary(alloc)) continue;
    if (alloc.DeploymentStatus?.Healthy === false) return { ...base, replacements: 0 };
    if (!alloc.DeploymentStatus?.Healthy) replacements--;
  }
  return { ...base, replacements: Math.max(replacements, 0) };
}

/** A stable version has had its rollout. It gets another deployment only if all its rows were collected. */
const needsOtherRegions = (job: Job): boolean => isRolloutCoordinated(job) && !job.Stable;

/** A multiregion version places nothing until its deployment exists and has been started. */
export function awaitsTurn(job: Job, current: Deployment | undefined, allocs: readonly Allocation[]): boolean {
  if (current) return current.Status === DeploymentStatus.pending;
  return needsOtherRegions(job) && !allocs.some((alloc) => isOfVersion(alloc, job));
}

/** Statuses of a deployment that has failed, is paused, or waits for another region. */
const HALTED: ReadonlySet<string> = new Set([
  DeploymentStatus.failed,
  DeploymentStatus.paused,
  DeploymentStatus.pending,
  DeploymentStatus.initializing,
]);

/** Whether the group needs a new deployment: it updates existing allocations, or has none of this version yet. */
export function beginsDeployment(
  job: Job,
  group: TaskGroup,
  allocs: readonly Allocation[],
  changesVersions: boolean,
): boolean {
  if (!usesDeployments(job, group) || group.Count === 0) return false;
  return changesVersions || !allocs.some((alloc) => isOfVersion(alloc, job));
}

/** Whether its deployment has found the allocation healthy, and no other has taken its place since. */
export function countsAsHealthy(alloc: Allocation): boolean {
  if (alloc.DeploymentStatus?.Healthy !== true || alloc.DesiredStatus !== "run" || isTrialCanary(alloc)) return false;
  return !alloc.NextAllocation || !(clientTerminal(alloc) || alloc.ClientStatus === AllocClientStatus.unknown);
}

/** Whether every group of a deployment is promoted and has its desired number of healthy allocations. */
export function deploymentComplete(deployment: Deployment, allocs: readonly Allocation[]): boolean {
  const healthy = new Map<string, number>();
  for (const alloc of allocs) {
    if (alloc.DeploymentID !== deployment.ID || !countsAsHealthy(alloc)) continue;
    healthy.set(alloc.TaskGroup, (healthy.get(alloc.TaskGroup) ?? 0) + 1);
  }
  return Object.entries(deployment.TaskGroups).every(
    ([name, group]) =>
      (group.DesiredCanaries === 0 || group.Promoted) && (healthy.get(name) ?? 0) >= group.DesiredTotal,
  );
}

/** The desired totals of one group in a new deployment. */
export interface RolloutGoal {
  readonly group: TaskGroup;
  readonly total: number;
  readonly canaries: number;
}

/** The deployment with the totals that its groups have now, and the changes that lead to it. */
export function withGoals(
  current: Deployment,
  goals: readonly RolloutGoal[],
): { deployment: Deployment; changes: DeploymentGoal[] } {
  const TaskGroups = { ...current.TaskGroups };
  const changes: DeploymentGoal[] = [];
  for (const { group, total: DesiredTotal, canaries } of goals) {
    const state = current.TaskGroups[group.Name];
    if (!state) continue;
    // A deployment needs its promotion also if all nodes are away.
    const fewest = Math.min(state.DesiredCanaries, 1);
    const DesiredCanaries = state.Promoted ? state.DesiredCanaries : Math.max(canaries, fewest);
    if (state.DesiredTotal === DesiredTotal && state.DesiredCanaries === DesiredCanaries) continue;
    TaskGroups[group.Name] = { ...state, DesiredTotal, DesiredCanaries };
    changes.push({ DeploymentID: current.ID, TaskGroup: group.Name, DesiredTotal, DesiredCanaries });
  }
  return { deployment: { ...current, TaskGroups }, changes };
}

export function newDeployment(
  job: Job,
  goals: readonly RolloutGoal[],
  evaluation: Evaluation,
  nowMs: number,
  random: Random,
): Deployment {
  const promotesItself = goals
    .filter(({ canaries }) => canaries > 0)
    .map(({ group }) => group.Update?.AutoPromote === true);
  return {
    ID: random.uuid(),
    Namespace: job.Namespace,
    JobID: job.ID,
    JobVersion: job.Version,
    JobModifyIndex: job.ModifyIndex,
    JobSpecModifyIndex: job.JobModifyIndex,
    JobCreateIndex: job.CreateIndex,
    IsMultiregion: needsOtherRegions(job),
    TaskGroups: Object.fromEntries(goals.map((goal) => [goal.group.Name, newDeploymentState(goal)])),
    Status: needsOtherRegions(job) ? DeploymentStatus.pending : DeploymentStatus.running,
    StatusDescription: needsOtherRegions(job)
      ? DeploymentStatusDescription.pending
      : runningDescription(promotesItself),
    EvalPriority: evaluation.Priority,
    CreateIndex: 0,
    ModifyIndex: 0,
    CreateTime: timestampNs(nowMs),
    ModifyTime: timestampNs(nowMs),
  };
}

function newDeploymentState({ group, total, canaries }: RolloutGoal): DeploymentState {
  return {
    AutoRevert: group.Update?.AutoRevert ?? false,
    AutoPromote: group.Update?.AutoPromote ?? false,
    ProgressDeadline: group.Update?.ProgressDeadline ?? 0,
    // The deadline starts when the first allocation is placed. Source: Nomad's documentation, `progress_deadline`.
    RequireProgressBy: ZERO_TIME,
    Promoted: false,
    PlacedCanaries: null,
    DesiredCanaries: canaries,
    DesiredTotal: total,
    PlacedAllocs: 0,
    HealthyAllocs: 0,
    UnhealthyAllocs: 0,
  };
}
