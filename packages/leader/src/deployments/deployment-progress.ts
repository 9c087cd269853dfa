import {
  availability,
  awaitsDownNode,
  countsAsHealthy,
  isKnownToServe,
  newEvaluation,
  presentGroup,
  rescheduleDecision,
} from "@steppe/scheduler";
import { parseTimestampMs } from "@steppe/shared";
import { jobKey, jobKeyOf, type ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  clientTerminal,
  type Deployment,
  type DeploymentState,
  DeploymentStatus,
  EvalTrigger,
  type Evaluation,
  findGroup,
  type Job,
  JobType,
  isStopping,
  keepsDisk,
  serverTerminal,
  stopTimeMs,
} from "@steppe/structs";

import { newIdAndTime, type RowSource } from "../evaluations/job-evaluation.js";

/** An evaluation that advances a deployment. */
export function deploymentEvaluation(
  { state, ...source }: RowSource & { readonly state: Pick<ReadView, "get"> },
  { ID, Namespace, JobID, EvalPriority }: Deployment,
): Evaluation {
  const job = state.get("jobs", jobKey(Namespace, JobID));
  const fields = { Namespace, JobID, Priority: EvalPriority || (job?.Priority ?? 50), Type: job?.Type ?? "service" };
  return newEvaluation(fields, EvalTrigger.deploymentWatcher, newIdAndTime(source), { DeploymentID: ID });
}

/** Whether the deployment changed in a way that needs an evaluation. */
export function healthChanged(before: Deployment, after: Deployment): boolean {
  if (before.Status !== after.Status && after.Status === DeploymentStatus.running) return true;
  return Object.entries(after.TaskGroups).some(([name, group]) => {
    const old = before.TaskGroups[name];
    return (
      old?.HealthyAllocs !== group.HealthyAllocs ||
      old.UnhealthyAllocs !== group.UnhealthyAllocs ||
      old.PlacedAllocs !== group.PlacedAllocs ||
      old.DesiredTotal !== group.DesiredTotal ||
      old.DesiredCanaries !== group.DesiredCanaries ||
      old.Promoted !== group.Promoted
    );
  });
}

/**
 * Whether a group still lacks healthy allocations. Healthy canaries can wait for manual promotion indefinitely,
 * whatever the progress deadline.
 */
export function isBehind(view: ReadView, deployment: Deployment, name: string): boolean {
  const group = deployment.TaskGroups[name];
  if (!group) return false;
  if (awaitsPromotion(group)) return healthyCanaries(view, group) < group.DesiredCanaries;
  if (group.HealthyAllocs < group.DesiredTotal) return true;
  // `HealthyAllocs` still counts the allocations that have moved, or whose node has left.
  const isSystem = view.get("jobs", jobKeyOf(deployment))?.Type === JobType.system;
  const counts = (alloc: Allocation): boolean => (isSystem ? isHealthy(view, alloc) : countsAsHealthy(alloc));
  const allocs = view.byIndex("allocations", "byDeployment", deployment.ID);
  return allocs.filter((alloc) => alloc.TaskGroup === name && counts(alloc)).length < group.DesiredTotal;
}

/** The time that the job's stopping copies may take to exit, if the group may be waiting for them. Otherwise 0. */
export function awaitedStopMs(view: ReadView, { ID, Namespace, JobID, TaskGroups }: Deployment, name: string): number {
  const allocs = view.byIndex("allocations", "byJob", jobKey(Namespace, JobID));
  const { PlacedAllocs = 0, HealthyAllocs = 0 } = TaskGroups[name] ?? {};
  const isUnstarted = (alloc: Allocation): boolean =>
    alloc.ClientStatus === AllocClientStatus.pending && alloc.DeploymentID === ID && alloc.TaskGroup === name;
  if (PlacedAllocs > HealthyAllocs && !allocs.some(isUnstarted)) return 0;
  return allocs
    .filter(isStopping)
    .reduce((longest, alloc) => Math.max(longest, stopTimeMs(findGroup(alloc.Job, alloc.TaskGroup))), 0);
}

/** Whether the scheduler holds back a copy of the group, because the node with its sticky disk is down. */
export function awaitsDisk(view: ReadView, { Namespace, JobID }: Deployment, name: string, nowMs: number): boolean {
  const key = jobKey(Namespace, JobID);
  const group = findGroup(view.get("jobs", key), name);
  if (!group || !keepsDisk(group)) return false;
  return view
    .byIndex("allocations", "byJob", key)
    .some((alloc) => presentGroup(alloc) === name && awaitsDownNode(view, group, alloc, nowMs));
}

/** A group's progress deadline begins with its first allocation. Infinity if it has none. */
export function progressDeadlineMs(group: DeploymentState): number {
  if (group.ProgressDeadline <= 0) return Infinity;
  const byMs = parseTimestampMs(group.RequireProgressBy);
  return byMs !== undefined && byMs > 0 ? byMs : Infinity;
}

/**
 * The groups whose unhealthy allocations fail the deployment before its progress deadline: those that have no deadline,
 * and those that cannot reach their total because an allocation will never be rescheduled.
 */
export function failedGroups(view: ReadView, deployment: Deployment, nowMs: number): string[] {
  const groups = Object.entries(deployment.TaskGroups);
  if (groups.every(([, group]) => group.UnhealthyAllocs === 0)) return [];
  const unhealthy = view
    .byIndex("allocations", "byDeployment", deployment.ID)
    .filter((alloc) => alloc.DeploymentStatus?.Healthy === false);
  // Failing now for a group without `auto_revert` would deny the revert to another group that is about to fail.
  const mayRevertLater = groups.some(([name, group]) => group.AutoRevert && isBehind(view, deployment, name));
  return groups
    .filter(([name, group]) => {
      const own = unhealthy.filter((alloc) => alloc.TaskGroup === name);
      if (group.ProgressDeadline === 0) return own.length > 0;
      if (mayRevertLater && !group.AutoRevert) return false;
      return own.some((alloc) => isNeverReplaced(alloc, nowMs)) && isBehind(view, deployment, name);
    })
    .map(([name]) => name);
}

function isNeverReplaced(alloc: Allocation, nowMs: number): boolean {
  if (alloc.DesiredStatus !== "run" || alloc.NextAllocation) return false;
  const policy = findGroup(alloc.Job, alloc.TaskGroup)?.ReschedulePolicy ?? null;
  return rescheduleDecision(alloc, policy, nowMs, "").kind === "never";
}

/** Whether all canaries are healthy and every group with canaries has `auto_promote`. */
export function readyToAutoPromote(view: ReadView, deployment: Deployment): boolean {
  if (deployment.Status !== DeploymentStatus.running) return false;
  const groups = Object.values(deployment.TaskGroups).filter((group) => group.DesiredCanaries > 0);
  if (!groups.some(awaitsPromotion) || !groups.every((group) => group.AutoPromote)) return false;
  return groups.every((group) => group.Promoted || healthyCanaries(view, group) >= group.DesiredCanaries);
}

export const awaitsPromotion = (group: DeploymentState): boolean => group.DesiredCanaries > 0 && !group.Promoted;

/** How many of a group's canaries have become healthy, and still serve. */
export function healthyCanaries(view: Pick<ReadView, "get">, group: DeploymentState): number {
  return (group.PlacedCanaries ?? []).filter((id) => isHealthy(view, view.get("allocations", id))).length;
}

function isHealthy(view: Pick<ReadView, "get">, alloc: Allocation | undefined): boolean {
  if (alloc?.DeploymentStatus?.Healthy !== true) return false;
  // An operator can give the verdict before the node has reported anything.
  const isUnreported = alloc.ClientStatus === AllocClientStatus.pending && !alloc.TaskStates;
  return isUnreported ? !serverTerminal(alloc) : isKnownToServe(view, alloc);
}

/**
 * Whether a change of an allocation may let the deployment of its job replace a further copy. The deployment's own new
 * allocations are left out until their verdict, which changes its row.
 */
export function changesBudget(
  deployment: Deployment,
  job: Job,
  before: Allocation | undefined,
  after: Allocation,
): boolean {
  // An older version has replaced a copy of a system job. It does not serve yet, so it can be updated at once.
  if (!before) return job.Type === JobType.system && after.DeploymentID !== deployment.ID;
  const isOnTrial = after.DeploymentID === deployment.ID && typeof before.DeploymentStatus?.Healthy !== "boolean";
  if (serverTerminal(after) || (isOnTrial && after.CreateIndex >= deployment.CreateIndex)) return false;
  // A copy that was down already frees its node when it fails, and nothing else evaluates a system job then.
  if (job.Type === JobType.system && clientTerminal(after) && !clientTerminal(before)) return true;
  return availability(before, job.JobModifyIndex) !== availability(after, job.JobModifyIndex);
}
