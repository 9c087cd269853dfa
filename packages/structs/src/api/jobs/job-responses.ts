import type { Static, TObject } from "@sinclair/typebox";

import { RegionOutcomeSchema } from "../../objects/jobs/multiregion.js";
import { AllocMetricSchema } from "../../objects/allocations/alloc-metric.js";
import { EvaluationSchema, PlanAnnotationsSchema } from "../../objects/evaluations/evaluation.js";
import { AwaitedJobSchema } from "../../objects/jobs/dependency.js";
import { JobSchema } from "../../objects/jobs/job.js";
import { ScalingEventSchema, ScalingPolicySchema } from "../../objects/jobs/scaling.js";
import {
  always,
  any,
  bool,
  fieldsOf,
  float,
  int,
  list,
  map,
  nanos,
  omit,
  ptr,
  str,
  struct,
  uint,
} from "../../schema/builders.js";

/** Schemas of the responses about jobs that are not stored objects. */

/** The response headers that some bodies repeat. `LastContact` is in nanoseconds. */
export const queryMeta = { Index: uint(), LastContact: int(), KnownLeader: bool(), NextToken: str() };
export interface QueryMeta extends Static<TObject<typeof queryMeta>> {}

const evalFields = { EvalID: str(), EvalCreateIndex: uint() };

export const JobRegisterResponseSchema = struct("JobRegisterResponse", {
  ...evalFields,
  JobModifyIndex: uint(),
  Warnings: str(),
  /** Not in Nomad: the regions of a multiregion job, in the order of its rollout. */
  Regions: omit(list(RegionOutcomeSchema)),
  ...queryMeta,
});
export interface JobRegisterResponse extends Static<typeof JobRegisterResponseSchema> {}

export const JobDeregisterResponseSchema = struct("JobDeregisterResponse", {
  ...evalFields,
  JobModifyIndex: uint(),
  VolumeEvalID: str(),
  VolumeEvalIndex: uint(),
  /** Not in Nomad: the collector keeps the stopped job at least until this time. */
  KeptUntil: omit(str()),
  ...queryMeta,
});
export interface JobDeregisterResponse extends Static<typeof JobDeregisterResponseSchema> {}

export const JobValidateResponseSchema = struct("JobValidateResponse", {
  DriverConfigValidated: bool(),
  ValidationErrors: list(str()),
  Error: str(),
  Warnings: str(),
});
export interface JobValidateResponse extends Static<typeof JobValidateResponseSchema> {}

export const PeriodicForceResponseSchema = struct("PeriodicForceResponse", { ...evalFields, Index: uint() });

export const JobDispatchResponseSchema = struct("JobDispatchResponse", {
  DispatchedJobID: str(),
  ...evalFields,
  JobCreateIndex: uint(),
  Index: uint(),
});

/** `Stopped`: how many waiting children were stopped. */
export const JobQueueCancelResponseSchema = struct("JobQueueCancelResponse", { Stopped: uint() });

export const JobTagResponseSchema = struct("JobTagResponse", {
  Name: str(),
  Description: str(),
  TaggedTime: nanos(),
  ...queryMeta,
});

export const JobActionSchema = struct("JobAction", {
  Name: str(),
  Command: str(),
  Args: list(str()),
  TaskName: str(),
  TaskGroupName: str(),
});

const FieldDiffSchema = struct("FieldDiff", {
  Type: str(),
  Name: str(),
  Old: str(),
  New: str(),
  Annotations: list(str()),
});
/** The static type of nested blocks. A schema cannot refer to itself here. */
export interface NestedDiff {
  Type: string;
  Name: string;
  Fields: Static<typeof FieldDiffSchema>[] | null;
  Objects: NestedDiff[] | null;
}
const diffFields = {
  Type: str(),
  Fields: list(FieldDiffSchema),
  // Blocks within blocks, to any depth.
  Objects: list(
    struct("ObjectDiff", {
      Type: str(),
      Name: str(),
      Fields: list(FieldDiffSchema),
      Objects: any<NestedDiff[] | null>(),
    }),
  ),
};
export const JobDiffSchema = struct("JobDiff", {
  ID: str(),
  ...diffFields,
  TaskGroups: list(
    struct("TaskGroupDiff", {
      Name: str(),
      ...diffFields,
      Tasks: list(struct("TaskDiff", { Name: str(), ...diffFields, Annotations: list(str()) })),
      Updates: map(uint()),
    }),
  ),
});

export const JobVersionsResponseSchema = struct("JobVersionsResponse", {
  Versions: list(JobSchema),
  Diffs: list(JobDiffSchema),
  ...queryMeta,
});

export const JobPlanResponseSchema = struct("JobPlanResponse", {
  Annotations: ptr(PlanAnnotationsSchema),
  FailedTGAllocs: map(AllocMetricSchema),
  AwaitedJobs: omit(list(AwaitedJobSchema)),
  JobModifyIndex: uint(),
  /** Not in Nomad: the region whose index a registration checks, if a multiregion job does not name this one. */
  IndexRegion: omit(str()),
  /** Not in Nomad: with `RetryFailed`, set if the job is unchanged and the deployment of its version has failed. */
  FailedRelease: omit(ptr(struct("FailedRelease", { Version: uint(), IsRetried: bool() }))),
  CreatedEvals: list(EvaluationSchema),
  Diff: ptr(JobDiffSchema),
  NextPeriodicLaunch: ptr(str()),
  Warnings: str(),
  Index: uint(),
});

/** A job's health states, worst first. Job lists are sorted in this order. */
export const JobHealthState = {
  failed: "failed",
  crashing: "crashing",
  degraded: "degraded",
  pending: "pending",
  waitsForPromotion: "waits for promotion",
  deploying: "deploying",
  healthy: "healthy",
  complete: "complete",
  stopped: "stopped",
} as const;
export type JobHealthState = (typeof JobHealthState)[keyof typeof JobHealthState];

/** The most recent failure of a task. */
const JobTaskFailureSchema = struct("JobTaskFailure", {
  AllocID: str(),
  AllocName: str(),
  Task: str(),
  Time: nanos(),
  ExitCode: int(),
  Signal: int(),
  OOMKilled: bool(),
  Message: str(),
  Restarts: uint(),
});
export interface JobTaskFailure extends Static<typeof JobTaskFailureSchema> {}

/** Why an allocation that has been placed does not work. `Task` is empty if the problem is not that of one task. */
const AllocationProblemSchema = struct("AllocationProblem", {
  AllocID: str(),
  AllocName: str(),
  Group: str(),
  Task: str(),
  Kind: str(),
  Message: str(),
});
export interface AllocationProblem extends Omit<Static<typeof AllocationProblemSchema>, "Kind"> {
  Kind: "waiting" | "check" | "restarting" | "failed" | "unhealthy";
}

/** A job's `JobHealthState` and the reason for it. A Steppe extension. */
export const JobHealthSchema = struct("JobHealth", {
  State: str(),
  Description: str(),
  Restarts: uint(),
  /** The number of allocations that crash or fail their checks, by group. Groups with none are omitted. */
  Unhealthy: map(uint()),
  LastFailure: ptr(JobTaskFailureSchema),
  /** The first few. Omitted if there are none. */
  Problems: omit(list(AllocationProblemSchema)),
  /** Of a crashing job: whether nothing has failed for a minute, and nothing else is wrong. */
  Recovered: omit(bool()),
  /** The time at which the state can change just because time has passed. Omitted if it cannot. */
  ValidUntil: omit(nanos()),
});
export interface JobHealth extends Omit<Static<typeof JobHealthSchema>, "State" | "Problems"> {
  State: JobHealthState;
  Problems?: AllocationProblem[];
}

/** A job with its allocations and newest deployment. */
export const JobStatusSchema = struct("JobStatusesJob", {
  ...fieldsOf(JobSchema, "ID", "Namespace", "Name", "Type", "NodePool", "Datacenters", "Priority", "Version"),
  ...fieldsOf(JobSchema, "SubmitTime", "ModifyIndex", "ParentID", "Stop", "Status"),
  Allocs: list(
    struct("JobStatusesAlloc", {
      ID: str(),
      Group: str(),
      ClientStatus: str(),
      NodeID: str(),
      DeploymentStatus: struct("JobStatusesDeployment", { Canary: bool(), Healthy: ptr(bool()) }),
      JobVersion: uint(),
      FollowupEvalID: str(),
      HasPausedTask: bool(),
    }),
  ),
  GroupCountSum: int(),
  ChildStatuses: list(str()),
  LatestDeployment: ptr(
    struct("JobStatusesLatestDeployment", {
      ID: str(),
      IsActive: bool(),
      JobVersion: uint(),
      Status: str(),
      StatusDescription: str(),
      AllAutoPromote: bool(),
      RequiresPromotion: bool(),
    }),
  ),
  IsPack: bool(),
  Health: omit(ptr(JobHealthSchema)),
});

export const JobScaleStatusSchema = struct("JobScaleStatusResponse", {
  JobID: str(),
  Namespace: str(),
  JobCreateIndex: uint(),
  JobModifyIndex: uint(),
  JobStopped: bool(),
  TaskGroups: map(
    struct("TaskGroupScaleStatus", {
      Desired: int(),
      Placed: int(),
      Running: int(),
      Healthy: int(),
      Unhealthy: int(),
      Events: list(ScalingEventSchema),
    }),
  ),
});

export const ScalingPolicyStubSchema = struct("ScalingPolicyListStub", {
  ...fieldsOf(ScalingPolicySchema, "ID", "Enabled", "Type", "Target", "CreateIndex", "ModifyIndex"),
});

export const DeploymentUpdateResponseSchema = struct("DeploymentUpdateResponse", {
  ...evalFields,
  DeploymentModifyIndex: uint(),
  RevertedJobVersion: ptr(uint()),
  Index: uint(),
});

export const AllocStopResponseSchema = struct("AllocStopResponse", { EvalID: str(), Index: uint() });

export const CountResponseSchema = struct("EvalCountResponse", { Count: uint(), ...queryMeta });

export const EvalDeleteResponseSchema = struct("EvalDeleteResponse", { Count: uint(), Index: uint() });

const LackSchema = struct("Lack", {
  Stage: str(),
  Reason: str(),
  Text: str(),
  Wanted: omit(any<string | number>()),
  Actual: omit(any<string | number | null>()),
  Lacking: omit(float()),
  Unit: omit(str()),
  Holder: omit(str()),
  Constraint: omit(any()),
});

const NearMissSchema = struct("NearMiss", {
  NodeID: str(),
  NodeName: str(),
  NodeClass: str(),
  Datacenter: str(),
  NodePool: str(),
  Distance: float(),
  Lacks: always(list(LackSchema), []),
});

const FilterCountSchema = struct("FilterCount", {
  Stage: str(),
  Reason: str(),
  Nodes: int(),
  Removed: int(),
  Examples: always(list(str()), []),
});

const GroupExplanationSchema = struct("GroupExplanation", {
  Name: str(),
  Desired: int(),
  Running: int(),
  Pending: int(),
  Problems: list(AllocationProblemSchema),
  Placeable: int(),
  Missing: int(),
  Awaits: list(AwaitedJobSchema),
  Quota: ptr(struct("ExhaustedQuota", { Name: str(), Exhausted: list(str()) })),
  Summary: str(),
  Nodes: int(),
  Fitting: int(),
  Filters: always(list(FilterCountSchema), []),
  NearestMisses: always(list(NearMissSchema), []),
  SmallestChange: ptr(
    struct("SmallestChange", {
      Description: str(),
      WhatIf: any(),
      NodeID: omit(str()),
      Places: int(),
      OfMissing: int(),
    }),
  ),
  Placed: always(list(any()), []),
});

/** Why a job's allocations are placed or pending. The scheduler's `Explanation` type documents the fields. */
export const ExplanationSchema = struct("Explanation", {
  JobID: str(),
  Namespace: str(),
  JobVersion: uint(),
  SnapshotIndex: uint(),
  WhatIf: any(),
  Notes: always(list(str()), []),
  Groups: always(list(GroupExplanationSchema), []),
});

/** The same explanation for an evaluation, with the results that the evaluation recorded. */
export const EvaluationExplanationSchema = struct("EvaluationExplanation", {
  ...ExplanationSchema.properties,
  EvalID: str(),
  Status: str(),
  TriggeredBy: str(),
  BlockedEval: str(),
  FailedTGAllocs: map(AllocMetricSchema),
  AwaitedJobs: list(AwaitedJobSchema),
  QueuedAllocations: map(int()),
});
