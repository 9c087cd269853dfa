import { NS_PER_MS } from "@steppe/shared";
import {
  type AllocDeploymentStatus,
  deploymentActive,
  type DeploymentState,
  DeploymentStatus,
  type DeploymentStatusUpdate,
  isTrialCanary,
  ZERO_TIME,
} from "@steppe/structs";
import { errors } from "../errors.js";
import { canFailAfterSuccess } from "../rules/deployments/late-failure.js";
import { hasUntriedGroup } from "../rules/deployments/untried-groups.js";
import { domainConflict } from "../rules/https.js";
import type { LeaderDecision } from "../rules/retention.js";
import { type Allocation, type Deployment, type Evaluation, type Job, jobKey } from "../schema/rows.js";
import { formatTimestamp } from "../timestamp.js";
import type { Txn } from "../txn.js";
import { command } from "./command.js";
import { putEvaluations } from "./evaluations.js";
import { setStability } from "./jobs/job-versions.js";
import { upsertJob } from "./jobs/jobs.js";

function activeDeployment(txn: Txn, id: string): Deployment {
  const deployment = txn.get("deployments", id);
  if (!deployment) throw errors.deploymentNotFound();
  if (!deploymentActive(deployment)) throw errors.deploymentTerminal({ id, status: deployment.Status });
  return deployment;
}

/** Sets a deployment's status. Success normally marks its job version as stable. Unknown deployments are ignored. */
export function updateDeploymentStatus(txn: Txn, update: DeploymentStatusUpdate, nowNs?: number): void {
  const deployment = txn.get("deployments", update.DeploymentID);
  if (!deployment) return;
  const resumes = deployment.Status !== update.Status && update.Status === DeploymentStatus.running;
  txn.put("deployments", {
    ...deployment,
    // A resumed deployment gets fresh deadlines, because it could not progress while it was halted.
    TaskGroups: resumes && nowNs ? withDeadlines(deployment.TaskGroups, nowNs) : deployment.TaskGroups,
    Status: update.Status,
    StatusDescription: update.StatusDescription,
    ModifyTime: nowNs ?? deployment.ModifyTime,
  });
  if (update.Status !== DeploymentStatus.successful) return;
  if (txn.uses("keepUnstable") && hasUntriedGroup(txn, deployment)) return;
  setStability(txn, deployment.Namespace, deployment.JobID, deployment.JobVersion, true);
}

function withDeadlines(groups: Deployment["TaskGroups"], nowNs: number): Deployment["TaskGroups"] {
  return Object.fromEntries(Object.entries(groups).map(([name, group]) => [name, withDeadline(group, nowNs)]));
}

function withDeadline(group: DeploymentState, nowNs: number): DeploymentState {
  // The deadline starts only with the group's first allocation.
  if (group.ProgressDeadline <= 0 || group.RequireProgressBy === ZERO_TIME) return group;
  return { ...group, RequireProgressBy: formatTimestamp((nowNs + group.ProgressDeadline) / NS_PER_MS) };
}

/** @throws if the rollback would overwrite a registration, stop or purge that came after it was decided. */
function checkRollback(txn: Txn, job: Job | null | undefined, decidedAt: number | undefined): void {
  if (!job || decidedAt === undefined) return;
  const current = txn.get("jobs", jobKey(job.Namespace, job.ID));
  if (!current || current.JobModifyIndex > decidedAt) throw errors.jobChanged({ jobID: job.ID });
}

function putJobAndEvaluation(txn: Txn, job: Job | null | undefined, evaluation: Evaluation | null | undefined): void {
  // A version that was marked as stable by hand can have a domain that another namespace has taken since.
  if (job && !domainConflict(txn, job)) {
    const written = upsertJob(txn, job, null);
    if (evaluation) evaluation.JobModifyIndex = written.JobModifyIndex;
  }
  if (evaluation) putEvaluations(txn, [evaluation]);
}

export interface DeploymentStatusUpdatePayload extends LeaderDecision {
  update: DeploymentStatusUpdate;
  /** The job version to revert to if the deployment has failed. */
  job?: Job | null;
  evaluation?: Evaluation | null;
  nowNs?: number;
  /** The entry is only for the description, and must not undo a pause that has come before it. */
  keepsStatus?: boolean;
}

function isLateFailure(txn: Txn, { DeploymentID, Status }: DeploymentStatusUpdate): boolean {
  const deployment = txn.get("deployments", DeploymentID);
  if (!deployment || Status !== DeploymentStatus.failed) return false;
  return txn.uses("failAfterSuccess") && canFailAfterSuccess(txn, deployment);
}

/** Refuses to change a deployment that has ended, except as `canFailAfterSuccess` allows. */
export const deploymentStatusUpdate = command<DeploymentStatusUpdatePayload, { index: number }>({
  fieldsSince: { decidedAt: 3, keepsStatus: 9 },
  apply: (txn, { update, job, evaluation, nowNs, decidedAt, keepsStatus }) => {
    if (keepsStatus && txn.get("deployments", update.DeploymentID)?.Status !== update.Status)
      return { index: txn.index };
    if (!isLateFailure(txn, update)) activeDeployment(txn, update.DeploymentID);
    checkRollback(txn, job, decidedAt);
    updateDeploymentStatus(txn, update, nowNs);
    putJobAndEvaluation(txn, job, evaluation);
    return { index: txn.index };
  },
});

export interface DeploymentAllocHealthPayload extends LeaderDecision {
  deploymentID: string;
  healthyAllocIDs: string[];
  unhealthyAllocIDs: string[];
  nowNs: number;
  update?: DeploymentStatusUpdate | null;
  job?: Job | null;
  evaluation?: Evaluation | null;
}

/** Sets the health of a deployment's allocations manually. Allocations of other deployments are ignored. */
export const deploymentAllocHealth = command<DeploymentAllocHealthPayload, { index: number }>({
  fieldsSince: { decidedAt: 3 },
  apply: (txn, { deploymentID, healthyAllocIDs, unhealthyAllocIDs, nowNs, update, job, evaluation, decidedAt }) => {
    activeDeployment(txn, deploymentID);
    checkRollback(txn, job, decidedAt);
    const set = (id: string, healthy: boolean): void => {
      const alloc = txn.get("allocations", id);
      if (alloc?.DeploymentID === deploymentID)
        txn.put("allocations", withHealth(alloc, { Healthy: healthy }, nowNs, txn.index));
    };
    for (const id of healthyAllocIDs) set(id, true);
    for (const id of unhealthyAllocIDs) set(id, false);
    if (update) updateDeploymentStatus(txn, update, nowNs);
    putJobAndEvaluation(txn, job, evaluation);
    return { index: txn.index };
  },
});

function withHealth(
  alloc: Allocation,
  change: Partial<AllocDeploymentStatus>,
  nowNs: number,
  index: number,
): Allocation {
  const status: AllocDeploymentStatus = {
    Healthy: alloc.DeploymentStatus?.Healthy ?? null,
    Canary: alloc.DeploymentStatus?.Canary ?? false,
    Timestamp: formatTimestamp(nowNs / NS_PER_MS),
    ModifyIndex: index,
    ...change,
  };
  return { ...alloc, DeploymentStatus: status, ModifyTime: nowNs };
}

export interface DeploymentPromotePayload {
  deploymentID: string;
  /** Null promotes all groups. */
  groups: string[] | null;
  update?: DeploymentStatusUpdate | null;
  evaluation?: Evaluation | null;
  nowNs: number;
}

/** Promotes canaries to ordinary allocations of the new version. The proposer checks their health beforehand. */
export const deploymentPromote = command<DeploymentPromotePayload, { index: number }>({
  apply: (txn, { deploymentID, groups: names, update, evaluation, nowNs }) => {
    const deployment = activeDeployment(txn, deploymentID);
    const groups = { ...deployment.TaskGroups };
    for (const name of Object.keys(groups).sort()) {
      const group = groups[name];
      if (!group || group.DesiredCanaries === 0 || (names && !names.includes(name))) continue;
      let { PlacedAllocs, HealthyAllocs } = group;
      for (const id of group.PlacedCanaries ?? []) {
        const alloc = txn.get("allocations", id);
        if (!alloc?.DeploymentStatus?.Canary) continue;
        if (!isTrialCanary(alloc) || !txn.uses("keepApproved"))
          txn.put("allocations", withHealth(alloc, { Canary: false }, nowNs, txn.index));
        else if (alloc.DeploymentStatus.Healthy && !group.Promoted) {
          // From now on the counters say how far the copies are.
          PlacedAllocs--;
          HealthyAllocs--;
        }
      }
      groups[name] = { ...withDeadline(group, nowNs), PlacedAllocs, HealthyAllocs, Promoted: true };
    }
    txn.put("deployments", { ...deployment, TaskGroups: groups, ModifyTime: nowNs });
    if (update) updateDeploymentStatus(txn, update, nowNs);
    if (evaluation) putEvaluations(txn, [evaluation]);
    return { index: txn.index };
  },
});

export interface DeploymentDeletePayload {
  ids: string[];
}

export const deploymentDelete = command<DeploymentDeletePayload, { index: number; count: number }>({
  apply: (txn, { ids }) => {
    let count = 0;
    for (const id of ids) if (txn.delete("deployments", id)) count++;
    return { index: txn.index, count };
  },
});
