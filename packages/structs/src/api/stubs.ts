import type { Static } from "@sinclair/typebox";
import { nodeBuild } from "@steppe/shared/build-name";

import type { Allocation, DesiredTransition } from "../objects/allocations/allocation.js";
import type { Evaluation, EvaluationStub } from "../objects/evaluations/evaluation.js";
import type { JobSummary } from "../objects/jobs/job-summary.js";
import type { Job } from "../objects/jobs/job.js";
import type { Node } from "../objects/nodes/node.js";
import { isParameterized } from "../objects/status.js";
import { ZERO_TIME } from "../schema/builders.js";
import type { AllocListStubSchema, JobListStubSchema, NodeListStubSchema } from "./list-stubs.js";

/** A job in GET /v1/jobs. Key order is the API's. */
export interface JobListStub extends Omit<Static<typeof JobListStubSchema>, "JobSummary"> {
  JobSummary: JobSummary | null;
}

/** Builds a job's list entry. `meta` adds its metadata, and `counts` adds the sum of its groups' counts. */
export function jobListStub(
  job: Job,
  summary: JobSummary | undefined,
  options: { meta?: boolean; counts?: boolean } = {},
): JobListStub {
  return {
    ID: job.ID,
    ParentID: job.ParentID,
    Name: job.Name,
    Namespace: job.Namespace,
    Datacenters: job.Datacenters,
    NodePool: job.NodePool,
    Multiregion: job.Multiregion,
    Type: job.Type,
    Priority: job.Priority,
    Periodic: job.Periodic !== null,
    // A dispatched job is not parameterized, although it keeps its parent's `parameterized` block.
    ParameterizedJob: isParameterized(job),
    Stop: job.Stop,
    Status: job.Status,
    StatusDescription: job.StatusDescription,
    JobSummary: summary ?? null,
    CreateIndex: job.CreateIndex,
    ModifyIndex: job.ModifyIndex,
    JobModifyIndex: job.JobModifyIndex,
    SubmitTime: job.SubmitTime,
    Meta: options.meta ? job.Meta : null,
    ...(options.counts ? { GroupCountSum: countSum(job) } : {}),
  };
}

const countSum = (job: Job): number => (job.TaskGroups ?? []).reduce((sum, group) => sum + group.Count, 0);

/** A node in GET /v1/nodes. Key order is the API's. `Meta` is present only if it was requested. */
export interface NodeListStub extends Static<typeof NodeListStubSchema> {}

/**
 * Builds a node's list entry. `resources` adds its resources, `os` adds the name of its operating system, and `meta`
 * adds its metadata, such as its rack. `build` adds its agent's version and revision.
 */
export function nodeListStub(
  node: Node,
  options: { resources?: boolean; os?: boolean; meta?: boolean; build?: boolean } = {},
): NodeListStub {
  return {
    Address: hostOf(node.HTTPAddr),
    ID: node.ID,
    Attributes: options.os ? { "os.name": node.Attributes["os.name"] ?? "" } : null,
    Datacenter: node.Datacenter,
    Name: node.Name,
    NodePool: node.NodePool,
    NodeClass: node.NodeClass,
    Version: node.Attributes["nomad.version"] ?? "",
    Drain: node.DrainStrategy !== null,
    SchedulingEligibility: node.SchedulingEligibility,
    Status: node.Status,
    StatusDescription: node.StatusDescription,
    Drivers: node.Drivers,
    HostVolumes: node.HostVolumes,
    NodeResources: options.resources ? node.NodeResources : null,
    ReservedResources: options.resources ? node.ReservedResources : null,
    LastDrain: node.LastDrain,
    CreateIndex: node.CreateIndex,
    ModifyIndex: node.ModifyIndex,
    ...(node.SilentSince ? { SilentSince: node.SilentSince } : {}),
    ...(options.meta ? { Meta: node.Meta } : {}),
    ...(options.build ? { Build: nodeBuild(node) } : {}),
  };
}

function hostOf(address: string): string {
  const colon = address.lastIndexOf(":");
  return (colon < 0 ? address : address.slice(0, colon)).replace(/^\[(.*)\]$/, "$1");
}

export const NO_TRANSITION: DesiredTransition = Object.freeze({
  Migrate: null,
  Reschedule: null,
  ForceReschedule: null,
  NoShutdownDelay: null,
  MigrateDisablePlacement: null,
});

/** An allocation in a list. Key order is the API's; nothing is left out. */
export interface AllocListStub extends Static<typeof AllocListStubSchema> {}

/** Builds an allocation's list entry. Task states are included by default, and resources only on request. */
export function allocListStub(
  alloc: Allocation,
  options: { resources?: boolean; taskStates?: boolean } = {},
): AllocListStub {
  return {
    ID: alloc.ID,
    EvalID: alloc.EvalID,
    Name: alloc.Name,
    Namespace: alloc.Namespace,
    NodeID: alloc.NodeID,
    NodeName: alloc.NodeName,
    JobID: alloc.JobID,
    JobType: alloc.Job.Type,
    JobVersion: alloc.Job.Version,
    TaskGroup: alloc.TaskGroup,
    AllocatedResources: options.resources ? alloc.AllocatedResources : null,
    DesiredStatus: alloc.DesiredStatus,
    DesiredDescription: alloc.DesiredDescription ?? "",
    ClientStatus: alloc.ClientStatus,
    ClientDescription: alloc.ClientDescription ?? "",
    DesiredTransition: alloc.DesiredTransition ?? NO_TRANSITION,
    TaskStates: options.taskStates === false ? null : (alloc.TaskStates ?? null),
    DeploymentStatus: alloc.DeploymentStatus ?? null,
    FollowupEvalID: alloc.FollowupEvalID ?? "",
    NextAllocation: alloc.NextAllocation ?? "",
    RescheduleTracker: alloc.RescheduleTracker ?? null,
    PreemptedAllocations: alloc.PreemptedAllocations ?? null,
    PreemptedByAllocation: alloc.PreemptedByAllocation ?? "",
    CreateIndex: alloc.CreateIndex,
    ModifyIndex: alloc.ModifyIndex,
    CreateTime: alloc.CreateTime,
    ModifyTime: alloc.ModifyTime,
  };
}

/** The short form of an evaluation in another one's `RelatedEvals`. */
export function evaluationStub(evaluation: Evaluation): EvaluationStub {
  return {
    ID: evaluation.ID,
    Namespace: evaluation.Namespace,
    Priority: evaluation.Priority,
    Type: evaluation.Type,
    TriggeredBy: evaluation.TriggeredBy,
    JobID: evaluation.JobID,
    NodeID: evaluation.NodeID ?? "",
    DeploymentID: evaluation.DeploymentID ?? "",
    Status: evaluation.Status,
    StatusDescription: evaluation.StatusDescription ?? "",
    WaitUntil: evaluation.WaitUntil ?? ZERO_TIME,
    NextEval: evaluation.NextEval ?? "",
    PreviousEval: evaluation.PreviousEval ?? "",
    BlockedEval: evaluation.BlockedEval ?? "",
    CreateIndex: evaluation.CreateIndex,
    ModifyIndex: evaluation.ModifyIndex,
    CreateTime: evaluation.CreateTime,
    ModifyTime: evaluation.ModifyTime,
  };
}
