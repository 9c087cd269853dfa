import type { Static } from "@sinclair/typebox";
import { AgentReportSchema } from "../objects/problems.js";
import { AllocClientUpdateSchema } from "../objects/allocations/allocation.js";
import { type Job, JobSchema, JobSubmissionSchema } from "../objects/jobs/job.js";
import { NodeSchema } from "../objects/nodes/node.js";
import { ReportOrderSchema } from "../objects/report-order.js";
import { any, bool, duration, int, list, map, omit, ptr, str, struct, uint } from "../schema/builders.js";

/** Body of PUT /v1/jobs and PUT /v1/job/:id. The query's region and namespace override the body's. */
export const JobRegisterRequestSchema = struct("JobRegisterRequest", {
  Job: ptr(JobSchema),
  Submission: ptr(JobSubmissionSchema),
  EnforceIndex: bool(),
  JobModifyIndex: uint(),
  PolicyOverride: bool(),
  PreserveCounts: bool(),
  PreserveResources: bool(),
  /** Not in Nomad: an unchanged job gets a new version if the deployment of its current one has failed. */
  RetryFailed: omit(bool()),
  /** Not in Nomad: refuses the job if it, or its Compose project, has the evaluation of a stop after this index. */
  EnforceNoStopAfter: omit(ptr(uint())),
  EvalPriority: uint(),
  Region: str(),
  Namespace: str(),
  SecretID: str(),
});
export interface JobRegisterRequest extends Omit<Static<typeof JobRegisterRequestSchema>, "Job"> {
  Job: Job | null;
}

/** Body of PUT /v1/validate/job. */
export const JobValidateRequestSchema = struct("JobValidateRequest", {
  Job: ptr(JobSchema),
  Region: str(),
  Namespace: str(),
  SecretID: str(),
});

/** Body of PUT /v1/jobs/parse. */
export const JobParseRequestSchema = struct("JobsParseRequest", {
  JobHCL: str(),
  Variables: str(),
  VariableFlags: map(str()),
  Canonicalize: bool(),
  Namespace: str(),
});

/** Body of PUT /v1/job/:id/plan. */
export const JobPlanRequestSchema = struct("JobPlanRequest", {
  Job: ptr(JobSchema),
  Diff: bool(),
  PolicyOverride: bool(),
  PreserveCounts: bool(),
  PreserveResources: bool(),
  /** Not in Nomad: plans a registration that has this field. */
  RetryFailed: omit(bool()),
  Region: str(),
  Namespace: str(),
  SecretID: str(),
});

/** Body of PUT /v1/job/:id/evaluate. */
export const JobEvaluateRequestSchema = struct("JobEvaluateRequest", {
  JobID: str(),
  EvalOptions: struct("EvalOptions", { ForceReschedule: bool() }),
  Namespace: str(),
});

/** Body of PUT /v1/node/:id/eligibility. */
export const NodeEligibilityRequestSchema = struct("NodeUpdateEligibilityRequest", {
  NodeID: str(),
  Eligibility: str(),
});

/** `Deadline` is the time that allocations have to migrate, in nanoseconds. A negative value stops them at once. */
const DrainSpecSchema = struct("DrainSpec", { Deadline: duration(), IgnoreSystemJobs: bool() });

/** Body of PUT /v1/node/:id/drain. `Deadline` in nanoseconds. */
export const NodeDrainRequestSchema = struct("NodeUpdateDrainRequest", {
  NodeID: str(),
  DrainSpec: ptr(DrainSpecSchema),
  MarkEligible: bool(),
  Meta: map(str()),
});

/** Body of PUT /v1/node/:id/register, from a node agent. */
export const NodeRegisterRequestSchema = struct("NodeRegisterRequest", {
  Node: ptr(NodeSchema),
  /** A new node authenticates with an introduction token, or with an identity that it was issued earlier. */
  IntroductionToken: str(),
  Identity: str(),
  /** Requests a signed node identity. */
  WantsIdentity: bool(),
  /** Whether the servers have accepted this process before, and whether they last did so within its heartbeat TTL. */
  WasRegistered: bool(),
  WasInContact: bool(),
  Order: omit(ptr(ReportOrderSchema)),
  /** In place of `Node`, from an agent that has been refused as a clone: it only reports that it still runs. */
  RefusedAgent: ptr(struct("RefusedAgent", { Name: str(), HTTPAddr: str() })),
});

/** Body of PUT /v1/node/:id/heartbeat, from a node agent. */
export const NodeHeartbeatRequestSchema = struct("NodeHeartbeatRequest", {
  Status: str(),
  WantsIdentity: bool(),
  /** Set when the agent is shutting down and wants its allocations drained first. */
  Drain: ptr(DrainSpecSchema),
  /** Older node agents send none. */
  Report: ptr(AgentReportSchema),
});

/** Body of PUT /v1/operator/keyring/recovery. `PublicKey` is an X25519 key: SPKI in DER, as base64. */
export const RecoveryKeyRequestSchema = struct("RecoveryKeyRequest", { PublicKey: str(), Replace: bool() });

/** Body of PUT /v1/nodes/adopt: the cluster that the nodes' allocations came from. */
export const NodeAdoptionRequestSchema = struct("NodeAdoptionRequest", { ClusterID: str() });

/** Body of PUT /v1/acl/identity/client-introduction-token. `TTL` is a duration string or nanoseconds. */
export const IntroductionTokenRequestSchema = struct("ACLCreateClientIntroductionTokenRequest", {
  NodeName: str(),
  NodePool: str(),
  TTL: any<string | number | null>(),
});

/** Body of PUT /v1/client/identity/renew. `NodeID` defaults to the node of the agent that receives the request. */
export const NodeIdentityRenewRequestSchema = struct("NodeIdentityRenewRequest", { NodeID: str() });

/** Body of PUT /v1/agent/keyring/install, use and remove: the key in base64. */
export const GossipKeyRequestSchema = struct("KeyringRequest", { Key: str() });

/** Body of PUT /v1/agent/schedulers/config. */
export const SchedulerWorkersRequestSchema = struct("AgentUpdateSchedulerWorkerConfigRequest", {
  num_schedulers: int(),
  enabled_schedulers: list(str()),
});

/** Body of PUT /v1/node/:id/allocations, from a node agent. */
export const AllocUpdateRequestSchema = struct("AllocUpdateRequest", {
  Allocs: list(AllocClientUpdateSchema),
  Order: omit(ptr(ReportOrderSchema)),
});

/** Body of PUT /v1/node/:id/identities, from a node agent. */
export const IdentitiesRequestSchema = struct("IdentitiesRequest", {
  Requests: list(struct("IdentityRequest", { AllocID: str(), TaskName: str(), IdentityName: str() })),
});

export type NodeHeartbeatRequest = Static<typeof NodeHeartbeatRequestSchema>;
export type NodeRegisterRequest = Static<typeof NodeRegisterRequestSchema>;
export type AllocUpdateRequest = Static<typeof AllocUpdateRequestSchema>;
export type JobEvaluateRequest = Static<typeof JobEvaluateRequestSchema>;
