import { appendTo, NS_PER_MS, timestampNs } from "@steppe/shared";
import {
  AllocClientStatus,
  type AllocDeploymentStatus,
  type Allocation,
  type AllocationChange,
  allocListStub,
  type Deployment,
  type DeploymentGoal,
  type DeploymentStatusUpdate,
  type DesiredUpdates,
  type Evaluation,
  type Job,
  makeRecord,
  type Plan,
  type TaskGroup,
} from "@steppe/structs";
import type { Choice } from "../placement/placer.js";
import { ResourceTemplate } from "../reconciliation/allocation-row.js";
import { clientStatusState } from "../reconciliation/disconnection.js";
import type { Stop } from "../reconciliation/reconciler.js";
import { StopReason } from "../reconciliation/stop-reasons.js";

/** The fields of a new allocation that do not depend on its node. */
export interface NewAllocation {
  readonly id: string;
  readonly name: string;
  readonly group: TaskGroup;
  readonly deploymentID: string;
  readonly canary: boolean;
  readonly previous: Allocation | null;
  readonly rescheduleTracker: Allocation["RescheduleTracker"];
}

export interface PlanOptions {
  /** Nothing is applied unless all of it can be. */
  readonly allAtOnce: boolean;
  /** Tasks may have more memory than they reserve, up to their `memory_max`. */
  readonly oversubscription: boolean;
}

/** The deployment status of a new canary, whose health is not known yet. */
const CANARY: AllocDeploymentStatus = Object.freeze({
  Healthy: null,
  Timestamp: "0001-01-01T00:00:00Z",
  Canary: true,
  ModifyIndex: 0,
});

/** Accumulates an evaluation's changes into a plan. */
export class PlanBuilder {
  readonly plan: Plan;
  readonly #evaluation: Evaluation;
  readonly #nowNs: number;
  readonly #oversubscription: boolean;
  readonly #templates = new Map<string, ResourceTemplate>();
  readonly #updates = makeRecord<DesiredUpdates>();
  #empty = true;

  constructor(evaluation: Evaluation, snapshotIndex: number, nowMs: number, options: PlanOptions) {
    const { allAtOnce, oversubscription } = options;
    this.#oversubscription = oversubscription;
    this.#evaluation = evaluation;
    this.#nowNs = timestampNs(nowMs);
    this.plan = {
      evalID: evaluation.ID,
      priority: evaluation.Priority,
      snapshotIndex,
      allAtOnce,
      placed: new Map(),
      changed: new Map(),
      deployment: null,
      deploymentUpdates: [],
      annotations: { DesiredTGUpdates: this.#updates, PreemptedAllocs: null },
    };
  }

  /** Whether applying the plan would change nothing. */
  get empty(): boolean {
    return this.#empty;
  }

  stop({ alloc, reason, clientStatus }: Stop): void {
    this.change(alloc, {
      DesiredStatus: "stop",
      DesiredDescription: reason,
      ...(clientStatus === undefined ? {} : this.#clientStatusChange(alloc, clientStatus)),
    });
  }

  /** Marks an allocation as lost: its node is down, so the client will not report the exit. */
  markLost(alloc: Allocation): void {
    this.change(alloc, this.#clientStatusChange(alloc, AllocClientStatus.lost));
  }

  markUnknown(alloc: Allocation): void {
    const ClientDescription = "alloc is unknown since its node is disconnected";
    this.change(alloc, { ...this.#clientStatusChange(alloc, AllocClientStatus.unknown), ClientDescription });
  }

  /** A client status that the server sets is recorded in `AllocStates` with its time. */
  #clientStatusChange(alloc: Allocation, status: string): Omit<AllocationChange, "ID"> {
    const state = clientStatusState(status, this.#nowNs / NS_PER_MS);
    return { ClientStatus: status, AllocStates: [...(alloc.AllocStates ?? []), state] };
  }

  change(alloc: Allocation, fields: Omit<AllocationChange, "ID">): void {
    const change: AllocationChange = { ID: alloc.ID, ...fields, ModifyTime: this.#nowNs };
    appendTo(this.plan.changed, alloc.NodeID, change);
    this.#empty = false;
  }

  /** Preempts an allocation in favour of a higher-priority one. */
  evict(alloc: Allocation, { ID: byAllocID, TaskGroup: group }: Pick<Allocation, "ID" | "TaskGroup">): void {
    const updates = this.#updates[group];
    if (updates) updates.Preemptions++;
    const DesiredDescription = `${StopReason.preempted} ${byAllocID}`;
    this.change(alloc, { DesiredStatus: "evict", DesiredDescription, PreemptedByAllocation: byAllocID });
    const { annotations } = this.plan;
    if (annotations)
      annotations.PreemptedAllocs = [
        ...(annotations.PreemptedAllocs ?? []),
        allocListStub(alloc, { resources: false, taskStates: false }),
      ];
  }

  place(job: Job, fresh: NewAllocation, choice: Choice, earlier: string[]): Allocation {
    const { node, grant, metric, victims } = choice;
    const alloc: Allocation = {
      ID: fresh.id,
      Namespace: job.Namespace,
      EvalID: this.#evaluation.ID,
      Name: fresh.name,
      NodeID: node.ID,
      NodeName: node.Name,
      JobID: job.ID,
      Job: job,
      TaskGroup: fresh.group.Name,
      ...this.#template(job, fresh.group).rows(node, grant),
      Metrics: metric,
      DesiredStatus: "run",
      ClientStatus: "pending",
      ...(fresh.previous ? { PreviousAllocation: fresh.previous.ID } : {}),
      ...(earlier.length > 0 ? { EarlierAllocations: earlier } : {}),
      ...(fresh.deploymentID ? { DeploymentID: fresh.deploymentID } : {}),
      ...(fresh.canary ? { DeploymentStatus: CANARY } : {}),
      ...(victims.length > 0 ? { PreemptedAllocations: victims.map(({ ID }) => ID) } : {}),
      ...(fresh.rescheduleTracker ? { RescheduleTracker: fresh.rescheduleTracker } : {}),
      CreateIndex: 0,
      ModifyIndex: 0,
      AllocModifyIndex: 0,
      CreateTime: this.#nowNs,
      ModifyTime: this.#nowNs,
    };
    appendTo(this.plan.placed, node.ID, alloc);
    this.#empty = false;
    return alloc;
  }

  /** Updates an allocation to the job's new version. A new deployment resets its health. */
  updateInPlace(job: Job, alloc: Allocation, deploymentID: string): void {
    const { DeploymentID, DeploymentStatus, ...kept } = alloc;
    const same = deploymentID !== "" && DeploymentID === deploymentID;
    appendTo(this.plan.placed, alloc.NodeID, {
      ...kept,
      Job: job,
      EvalID: this.#evaluation.ID,
      ...(deploymentID ? { DeploymentID: deploymentID } : {}),
      ...(same && DeploymentStatus ? { DeploymentStatus } : {}),
      ModifyTime: this.#nowNs,
    });
    this.#empty = false;
  }

  /** The resources that an allocation would have with this choice. */
  resources(
    job: Job,
    group: TaskGroup,
    { node, grant }: Pick<Choice, "node" | "grant">,
  ): Pick<Allocation, "AllocatedResources"> {
    return this.#template(job, group).rows(node, grant);
  }

  deploy(deployment: Deployment): void {
    this.plan.deployment = deployment;
    this.#empty = false;
  }

  updateDeployment(update: DeploymentStatusUpdate): void {
    this.plan.deploymentUpdates.push(update);
    this.#empty = false;
  }

  changeGoal(goal: DeploymentGoal): void {
    (this.plan.deploymentGoals ??= []).push(goal);
    this.#empty = false;
  }

  countUpdates(group: string, updates: DesiredUpdates): void {
    this.#updates[group] = updates;
  }

  #template(job: Job, group: TaskGroup): ResourceTemplate {
    const key = `${job.Version}/${group.Name}`;
    let template = this.#templates.get(key);
    if (!template) this.#templates.set(key, (template = new ResourceTemplate(group, this.#oversubscription)));
    return template;
  }
}
