import {
  type AllocationChange,
  type Deployment,
  deploymentActive,
  type DeploymentGoal,
  type DeploymentStatusUpdate,
  type Evaluation,
  lacksReplacement,
  serverTerminal,
  terminalStatus,
} from "@steppe/structs";
import { jobOfVersion } from "../../persistence/row-codec.js";
import { reserveCSIVolumes } from "../../rules/csi/claims.js";
import { recordAddedCopy } from "../../rules/jobs/approved-versions.js";
import { recordVolumeClaims } from "../../rules/volumes/volume-claims.js";
import type { Allocation } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";
import { updateDeploymentStatus } from "../deployments.js";
import { putEvaluations } from "../evaluations.js";

/** Identifies an allocation's job version. A whole job can be passed; only these fields are written to the log. */
export interface JobReference {
  Version: number;
  CreateIndex: number;
}

/** An allocation in a plan: `Job` may be the whole job, the reference, or missing for the job's current version. */
export type PlacedAllocation = Omit<Allocation, "Job"> & { Job?: JobReference | null };

/** The accepted part of a plan, with its updated evaluation and any follow-up evaluations. */
export interface PlanPayload {
  evalID: string;
  snapshotIndex: number;
  /** New allocations, and whole rows of those that are updated in place. */
  allocsPlaced: PlacedAllocation[];
  /**
   * Fields that all of `allocsPlaced` share and omit. A group's resources then appear once in the log, and are one
   * object in memory.
   */
  common?: Partial<Omit<PlacedAllocation, "ID">>;
  /** Stops, evictions and other changes by the server: only ID and what changes. */
  allocsUpdated: AllocationChange[];
  deployment: Deployment | null;
  deploymentUpdates: DeploymentStatusUpdate[];
  deploymentGoals?: DeploymentGoal[];
  evaluations: Evaluation[];
}

export interface PlanApplyPayload {
  plans: PlanPayload[];
  /** The time of the deployment status updates. */
  nowNs?: number;
}

export interface PlanApplyResult {
  index: number;
  /** Allocations that were not placed because their job version no longer exists. */
  skippedAllocIDs: string[];
}

const reference = (job: JobReference | null | undefined): JobReference | null =>
  job ? { CreateIndex: job.CreateIndex, Version: job.Version } : null;

/**
 * Moves fields that are identical (`===`) in all allocations into `common`. The scheduler gives the allocations of a
 * group the same objects.
 */
function withoutRepetition(allocs: readonly PlacedAllocation[]): object {
  const inAll = ([field, value]: [string, unknown]) =>
    allocs.length > 1 && allocs.every((alloc) => alloc[field as "ID"] === value);
  const common: PlanPayload["common"] = Object.fromEntries(Object.entries(allocs[0] ?? {}).filter(inAll));
  const omitted = Object.fromEntries(Object.keys(common).map((field) => [field, undefined]));
  return {
    common: { ...common, Job: reference(common.Job) },
    allocsPlaced: allocs.map((alloc) => ({ ...alloc, Job: reference(alloc.Job), ...omitted })),
  };
}

export const planApply = command<PlanApplyPayload, PlanApplyResult>({
  fieldsSince: { nowNs: 2 },
  encode: ({ plans, ...rest }) => ({
    ...rest,
    plans: plans.map((plan) =>
      plan.allocsPlaced.length === 0 ? plan : { ...plan, ...withoutRepetition(plan.allocsPlaced) },
    ),
  }),
  apply: (txn, { plans, nowNs }) => {
    const skippedAllocIDs: string[] = [];
    for (const plan of plans) {
      applyPlan(txn, plan, skippedAllocIDs, nowNs);
      const evaluation = txn.uses("claimVolumes") ? txn.get("evaluations", plan.evalID) : undefined;
      if (evaluation) recordVolumeClaims(txn, evaluation.Namespace, evaluation.JobID);
    }
    return { index: txn.index, skippedAllocIDs };
  },
});

function applyPlan(txn: Txn, plan: PlanPayload, skippedAllocIDs: string[], nowNs: number | undefined): void {
  // The deployment comes first: allocations are counted in it.
  if (plan.deployment) txn.put("deployments", plan.deployment);
  if (txn.uses("changeGoals")) for (const goal of plan.deploymentGoals ?? []) changeGoal(txn, goal);
  for (const update of plan.deploymentUpdates) {
    const current = txn.get("deployments", update.DeploymentID);
    const endedMeanwhile = current && !deploymentActive(current) && current.ModifyIndex > plan.snapshotIndex;
    if (!(txn.uses("keepNewerWrites") && endedMeanwhile)) updateDeploymentStatus(txn, update, nowNs);
  }
  for (const change of plan.allocsUpdated) {
    const existing = txn.get("allocations", change.ID);
    if (existing) putServerSide(txn, { ...existing, ...change, Job: existing.Job });
  }
  for (const { ID, ...own } of plan.allocsPlaced)
    if (!place(txn, { ID, ...plan.common, ...own }, plan.snapshotIndex)) skippedAllocIDs.push(ID);
  if (txn.uses("keepApproved")) for (const { ID } of plan.allocsUpdated) unlinkIfDropped(txn, ID);
  putEvaluations(txn, plan.evaluations);
}

function changeGoal(txn: Txn, { DeploymentID, TaskGroup, DesiredTotal, DesiredCanaries }: DeploymentGoal): void {
  const deployment = txn.get("deployments", DeploymentID);
  const group = deployment?.TaskGroups[TaskGroup];
  if (!deployment || !group || !deploymentActive(deployment)) return;
  const TaskGroups = { ...deployment.TaskGroups, [TaskGroup]: { ...group, DesiredTotal, DesiredCanaries } };
  txn.put("deployments", { ...deployment, TaskGroups });
}

function putServerSide(txn: Txn, row: Allocation): void {
  row.AllocModifyIndex = txn.index;
  txn.put("allocations", row);
}

/** Places a new allocation, or updates one in place. False if there is no job to refer to. */
function place(txn: Txn, placed: PlacedAllocation, snapshotIndex: number): boolean {
  const job = placed.Job
    ? jobOfVersion(txn, placed.Namespace, placed.JobID, placed.Job.Version, placed.Job.CreateIndex)
    : txn.get("jobs", `${placed.Namespace}\0${placed.JobID}`);
  if (!job) return false;
  const row = placed as Allocation;
  row.Job = job;
  const existing = txn.get("allocations", placed.ID);
  if (existing) keepClientFields(row, existing);
  if (txn.uses("keepNewerWrites") && existing?.DesiredTransition) row.DesiredTransition = existing.DesiredTransition;
  putServerSide(txn, row);
  if (!existing) reserveCSIVolumes(txn, row);
  if (!existing && txn.uses("keepApproved")) recordAddedCopy(txn, row, snapshotIndex);
  if (!existing && row.PreviousAllocation) linkPrevious(txn, row.PreviousAllocation, row.ID);
  return true;
}

/**
 * An in-place update preserves the fields that the node agent reports. Health is preserved only within the same
 * deployment.
 */
function keepClientFields(row: Allocation, existing: Allocation): void {
  row.ClientStatus = existing.ClientStatus;
  row.ClientDescription = existing.ClientDescription;
  row.TaskStates = existing.TaskStates;
  row.NetworkStatus = existing.NetworkStatus;
  row.CreateTime = existing.CreateTime;
  if (row.DeploymentStatus === undefined && row.DeploymentID === existing.DeploymentID)
    row.DeploymentStatus = existing.DeploymentStatus;
}

function linkPrevious(txn: Txn, previousID: string, nextID: string): void {
  const previous = txn.get("allocations", previousID);
  if (previous && previous.NextAllocation !== nextID) txn.put("allocations", { ...previous, NextAllocation: nextID });
}

/**
 * An allocation can outlive its replacement: after a cancelled move with `start_first`, or when its node returns. It is
 * then the record of its copy again, and needs another replacement when it ends.
 */
function unlinkIfDropped(txn: Txn, id: string): void {
  const dropped = txn.get("allocations", id);
  if (!dropped?.PreviousAllocation || !serverTerminal(dropped)) return;
  if (dropped.NextAllocation || lacksReplacement(dropped)) return;
  const previous = txn.get("allocations", dropped.PreviousAllocation);
  if (previous?.NextAllocation === id && !terminalStatus(previous))
    txn.put("allocations", { ...previous, NextAllocation: undefined });
}
