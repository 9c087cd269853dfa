import type { Static } from "@sinclair/typebox";
import {
  any,
  bool,
  duration,
  int,
  list,
  map,
  nanos,
  omit,
  ptr,
  str,
  struct,
  time,
  uint,
} from "../../schema/builders.js";
import { AllocMetricSchema } from "../allocations/alloc-metric.js";
import { AwaitedJobSchema } from "../jobs/dependency.js";

/** The number of updates of each kind that a plan makes to a group. */
export const DesiredUpdatesSchema = struct("DesiredUpdates", {
  Ignore: uint(),
  Place: uint(),
  Migrate: uint(),
  Stop: uint(),
  InPlaceUpdate: uint(),
  DestructiveUpdate: uint(),
  Canary: uint(),
  Preemptions: uint(),
  Disconnect: uint(),
  Reconnect: uint(),
  RescheduleNow: uint(),
  RescheduleLater: uint(),
});
export interface DesiredUpdates extends Static<typeof DesiredUpdatesSchema> {}

export const PlanAnnotationsSchema = struct("PlanAnnotations", {
  DesiredTGUpdates: map(DesiredUpdatesSchema),
  PreemptedAllocs: list(any()),
});
export interface PlanAnnotations extends Static<typeof PlanAnnotationsSchema> {}

/** A short form of another evaluation, for `?related=true`. */
export const EvaluationStubSchema = struct("EvaluationStub", {
  ID: str(),
  Namespace: str(),
  Priority: int(),
  Type: str(),
  TriggeredBy: str(),
  JobID: str(),
  NodeID: str(),
  DeploymentID: str(),
  Status: str(),
  StatusDescription: str(),
  WaitUntil: time(),
  NextEval: str(),
  PreviousEval: str(),
  BlockedEval: str(),
  CreateIndex: uint(),
  ModifyIndex: uint(),
  CreateTime: nanos(),
  ModifyTime: nanos(),
});
export interface EvaluationStub extends Static<typeof EvaluationStubSchema> {}

/** A group with a copy that is not placed until the node with its sticky disk can run it. */
export const AwaitedDiskSchema = struct("AwaitedDisk", {
  TaskGroup: str(),
  NodeID: str(),
  /** The rest of a sentence about the copy. It begins with "waits". */
  Reason: str(),
});
export interface AwaitedDisk extends Static<typeof AwaitedDiskSchema> {}

/** A group whose old copies stay until the new images have been pulled, outside a deployment. */
export const AwaitedImagesSchema = struct("AwaitedImages", {
  TaskGroup: str(),
  /** For a system job: one of the nodes that lack the images. `Failure` is about this node. */
  NodeID: str(),
  /** False while the servers wait to repeat the pulls that have failed. */
  IsPulling: bool(),
  /** The last error. It stays during a retry. */
  Failure: str(),
  /** When the wait began. */
  CreateTime: nanos(),
});
export interface AwaitedImages extends Static<typeof AwaitedImagesSchema> {}

/**
 * A request for the scheduler to reconcile one job. Times are in nanoseconds, except `WaitUntil` (RFC 3339). Empty
 * values are omitted.
 */
export const EvaluationSchema = struct("Evaluation", {
  ID: str(),
  Namespace: str(),
  Priority: int(),
  Type: str(),
  TriggeredBy: str(),
  JobID: str(),
  JobModifyIndex: omit(uint()),
  NodeID: omit(str()),
  NodeModifyIndex: omit(uint()),
  DeploymentID: omit(str()),
  Status: str(),
  StatusDescription: omit(str()),
  Wait: omit(duration()),
  WaitUntil: omit(time()),
  NextEval: omit(str()),
  PreviousEval: omit(str()),
  BlockedEval: omit(str()),
  RelatedEvals: omit(list(EvaluationStubSchema)),
  FailedTGAllocs: omit(map(AllocMetricSchema)),
  PlanAnnotations: omit(ptr(PlanAnnotationsSchema)),
  ClassEligibility: omit(map(bool())),
  QuotaLimitReached: omit(str()),
  AwaitedJobs: omit(list(AwaitedJobSchema)),
  AwaitedDisks: omit(list(AwaitedDiskSchema)),
  AwaitedImages: omit(list(AwaitedImagesSchema)),
  EscapedComputedClass: omit(bool()),
  AnnotatePlan: omit(bool()),
  QueuedAllocations: omit(map(int())),
  SnapshotIndex: omit(uint()),
  CreateIndex: uint(),
  ModifyIndex: uint(),
  CreateTime: nanos(),
  ModifyTime: nanos(),
});
export interface Evaluation extends Static<typeof EvaluationSchema> {}
