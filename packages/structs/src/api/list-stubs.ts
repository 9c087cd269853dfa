import {
  AllocDeploymentStatusSchema,
  AllocationSchema,
  DesiredTransitionSchema,
  RescheduleTrackerSchema,
} from "../objects/allocations/allocation.js";
import { TaskStateSchema } from "../objects/allocations/task-state.js";
import { JobSummarySchema } from "../objects/jobs/job-summary.js";
import { JobSchema } from "../objects/jobs/job.js";
import { NodeReservedResourcesSchema, NodeResourcesSchema, NodeSchema } from "../objects/nodes/node.js";
import { AllocatedResourcesSchema } from "../objects/resources.js";
import { bool, fieldsOf, int, list, map, nanos, omit, ptr, str, struct, uint } from "../schema/builders.js";

/** Schemas of the entries of list responses. The functions that build them are in stubs.ts. */

export const JobListStubSchema = struct("JobListStub", {
  ...fieldsOf(JobSchema, "ID", "ParentID", "Name", "Namespace", "Datacenters", "NodePool", "Multiregion", "Type"),
  ...fieldsOf(JobSchema, "Priority", "Stop", "Status", "StatusDescription", "CreateIndex", "ModifyIndex"),
  ...fieldsOf(JobSchema, "JobModifyIndex", "SubmitTime", "Meta"),
  Periodic: bool(),
  ParameterizedJob: bool(),
  JobSummary: ptr(JobSummarySchema),
  GroupCountSum: omit(int()),
});

export const NodeListStubSchema = struct("NodeListStub", {
  ...fieldsOf(NodeSchema, "ID", "Datacenter", "Name", "NodePool", "NodeClass", "Drain", "SchedulingEligibility"),
  ...fieldsOf(NodeSchema, "Status", "StatusDescription", "Drivers", "HostVolumes", "LastDrain"),
  ...fieldsOf(NodeSchema, "CreateIndex", "ModifyIndex", "SilentSince"),
  Address: str(),
  Attributes: map(str()),
  Version: str(),
  NodeResources: ptr(NodeResourcesSchema),
  ReservedResources: ptr(NodeReservedResourcesSchema),
  Meta: omit(map(str())),
  /** Steppe's version and revision, whereas `Version` is Nomad's. A Steppe extension. */
  Build: omit(str()),
});

export const AllocListStubSchema = struct("AllocListStub", {
  ...fieldsOf(AllocationSchema, "ID", "EvalID", "Name", "Namespace", "NodeID", "NodeName", "JobID", "TaskGroup"),
  ...fieldsOf(AllocationSchema, "DesiredStatus", "ClientStatus", "CreateIndex", "ModifyIndex", "CreateTime"),
  ...fieldsOf(AllocationSchema, "ModifyTime"),
  JobType: str(),
  JobVersion: uint(),
  AllocatedResources: ptr(AllocatedResourcesSchema),
  DesiredDescription: str(),
  ClientDescription: str(),
  DesiredTransition: DesiredTransitionSchema,
  TaskStates: map(TaskStateSchema),
  DeploymentStatus: ptr(AllocDeploymentStatusSchema),
  FollowupEvalID: str(),
  NextAllocation: str(),
  RescheduleTracker: ptr(RescheduleTrackerSchema),
  PreemptedAllocations: list(str()),
  PreemptedByAllocation: str(),
  /** The allocation counts as crashing until this time. Set only after a crash. A Steppe extension. */
  CrashingUntil: omit(nanos()),
});

export const AllocationResponseSchema = struct("AllocationResponse", {
  ...AllocationSchema.properties,
  /** The status of a lost allocation's node, or `removed`. Set only with `node_status=true`. A Steppe extension. */
  NodeStatus: omit(str()),
});
