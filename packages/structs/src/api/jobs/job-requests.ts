import type { Static } from "@sinclair/typebox";
import { any, bool, extension, int, list, map, ptr, str, struct, uint } from "../../schema/builders.js";

/** Body of PUT /v1/job/:id/dispatch. `Payload` in base64. */
export const JobDispatchRequestSchema = struct("JobDispatchRequest", {
  JobID: str(),
  Payload: ptr(str()),
  Meta: map(str()),
  IdPrefixTemplate: str(),
  Priority: int(),
});

/** Body of PUT /v1/job/:id/revert. */
export const JobRevertRequestSchema = struct("JobRevertRequest", {
  JobID: str(),
  JobVersion: uint(),
  EnforcePriorVersion: ptr(uint()),
});

/** Body of PUT /v1/job/:id/stable. */
export const JobStabilityRequestSchema = struct("JobStabilityRequest", {
  JobID: str(),
  JobVersion: uint(),
  Stable: bool(),
});

/** Body of PUT /v1/job/:id/versions/:name/tag. `Version` defaults to the current version. */
export const JobTagRequestSchema = struct("JobTagRequest", {
  Version: ptr(uint()),
  Description: str(),
});

/** Body of PUT /v1/job/:id/scale. Without `Count` only an event is recorded. */
export const JobScaleRequestSchema = struct("JobScaleRequest", {
  Count: ptr(int()),
  Target: map(str()),
  Message: str(),
  Error: bool(),
  Meta: map(any()),
  PolicyOverride: bool(),
  JobModifyIndex: uint(),
  EnforceIndex: bool(),
});
export interface JobScaleRequest extends Static<typeof JobScaleRequestSchema> {}

/** Body of the deployment write endpoints. Each endpoint reads only some of these fields. */
export const DeploymentRequestSchema = struct("DeploymentRequest", {
  DeploymentID: str(),
  All: bool(),
  Groups: list(str()),
  Pause: bool(),
  HealthyAllocationIDs: list(str()),
  UnhealthyAllocationIDs: list(str()),
  /** Why the caller fails the deployment. */
  Reason: extension(str()),
});
export interface DeploymentRequest extends Static<typeof DeploymentRequestSchema> {}
