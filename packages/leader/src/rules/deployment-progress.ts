import { parseTimestampMs, rescheduleDecision } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Deployment,
  type DeploymentState,
  DeploymentStatus,
  EvalTrigger,
  type Evaluation,
  findGroup,
  newEvaluation,
} from "@steppe/structs";

import { newIdAndTime, type RowSource } from "./job-evaluation.js";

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
      old.Promoted !== group.Promoted
    );
  });
}

/** Healthy canaries can wait for manual promotion indefinitely, whatever the progress deadline. */
export function waitsForOperator(view: ReadView, group: DeploymentState): boolean {
  return awaitsPromotion(group) && healthyCanaries(view, group) >= group.DesiredCanaries;
}

/** A group's progress deadline begins with its first allocation. Infinity if it has none. */
export function progressDeadlineMs(group: DeploymentState): number {
  if (group.ProgressDeadline <= 0 || group.HealthyAllocs >= group.DesiredTotal) return Infinity;
  const byMs = parseTimestampMs(group.RequireProgressBy);
  return byMs !== undefined && byMs > 0 ? byMs : Infinity;
}

/** Whether a group without a progress deadline has an unhealthy allocation, which fails the deployment at once. */
export function failsWithoutDeadline(view: ReadView, deployment: Deployment): boolean {
  const strict = Object.entries(deployment.TaskGroups)
    .filter(([, group]) => group.ProgressDeadline === 0 && group.UnhealthyAllocs > 0)
    .map(([name]) => name);
  if (strict.length === 0) return false;
  return view
    .byIndex("allocations", "byDeployment", deployment.ID)
    .some((alloc) => strict.includes(alloc.TaskGroup) && alloc.DeploymentStatus?.Healthy === false);
}

/** Whether a group cannot reach its desired total, because an unhealthy allocation will never be rescheduled. */
export function cannotSucceed(view: ReadView, deployment: Deployment, nowMs: number): boolean {
  const behind = Object.entries(deployment.TaskGroups)
    .filter(([, group]) => group.UnhealthyAllocs > 0 && group.HealthyAllocs < group.DesiredTotal)
    .map(([name]) => name);
  if (behind.length === 0) return false;
  return view.byIndex("allocations", "byDeployment", deployment.ID).some((alloc) => {
    if (!behind.includes(alloc.TaskGroup) || alloc.DeploymentStatus?.Healthy !== false) return false;
    if (alloc.DesiredStatus !== "run" || alloc.NextAllocation) return false;
    const policy = findGroup(alloc.Job, alloc.TaskGroup)?.ReschedulePolicy ?? null;
    return rescheduleDecision(alloc, policy, nowMs, "").kind === "never";
  });
}

/** Whether all canaries are healthy and every group with canaries has `auto_promote`. */
export function readyToAutoPromote(view: ReadView, deployment: Deployment): boolean {
  if (deployment.Status !== DeploymentStatus.running) return false;
  const groups = Object.values(deployment.TaskGroups).filter((group) => group.DesiredCanaries > 0);
  if (!groups.some(awaitsPromotion) || !groups.every((group) => group.AutoPromote)) return false;
  return groups.every((group) => group.Promoted || healthyCanaries(view, group) >= group.DesiredCanaries);
}

export const awaitsPromotion = (group: DeploymentState): boolean => group.DesiredCanaries > 0 && !group.Promoted;

/** How many of a group's canaries are healthy and not being stopped. */
export function healthyCanaries(view: Pick<ReadView, "get">, group: DeploymentState): number {
  return (group.PlacedCanaries ?? []).filter((id) => {
    const alloc = view.get("allocations", id);
    return alloc?.DeploymentStatus?.Healthy === true && alloc.DesiredStatus === "run";
  }).length;
}
