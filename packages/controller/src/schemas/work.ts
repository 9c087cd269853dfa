import type { Static } from "@sinclair/typebox";
import {
  any,
  bool,
  described,
  float,
  int,
  list,
  map,
  needed,
  ptr,
  str,
  struct,
  word,
  WorkStatus,
} from "@steppe/structs";

import { listFields } from "./hosts.js";

/** The statuses that an instance reports for an item. The first four are final. */
const TASK_STATUSES = [
  "complete",
  "failed",
  "aborted",
  "timeout",
  "running",
  "pending",
  "queued",
  "scheduled",
] as const;

const ContainerStatusSchema = struct("ContainerStatus", {
  CPUUtilization: float(),
  containerID: str(),
  diskAvailableRoot: int(),
  launchTimestamp: int(),
  memoryAvailable: int(),
  memoryUsed: int(),
});

const TaskIOStatusSchema = struct("TaskIOStatus", { id: str(), processedCount: int(), processedTotalCount: int() });

/** An instance's report on one work item. `internalTaskID` is the item's ID. */
export const TaskStatusSchema = struct("TaskStatusDetail", {
  engineID: str(),
  errorCount: int(),
  errorDetails: str(),
  failureReason: described("Such as `connection`, `resources` or `bad_data`; kept as it is.", str()),
  inputs: list(TaskIOStatusSchema),
  internalJobID: str(),
  internalTaskID: needed(described("The ID of the work item.", str())),
  outputs: list(TaskIOStatusSchema),
  priorTimestamp: int(),
  retryCount: int(),
  taskOutput: described("The result, any JSON.", any()),
  taskRouteID: str(),
  taskStatus: described(
    "`complete`, `failed`, `aborted` and `timeout` are final. The others mean that work continues.",
    word(TASK_STATUSES),
  ),
  timestamp: int(),
  workRequestID: str(),
});
export interface TaskStatus extends Static<typeof TaskStatusSchema> {}

/** The statuses of a whole work request, for instances that do not report on each item. */
const WORK_REQUEST_STATUSES = ["complete", "failed", "aborted", "timeout", "running", "pending"] as const;

export const WorkRequestSchema = struct("EngineInstanceWorkRequest", {
  containerStatus: ptr(ContainerStatusSchema),
  hostAction: str(),
  hostID: str(),
  requestWorkForEngineIds: list(str()),
  taskStatuses: list(TaskStatusSchema),
  workRequestDetails: str(),
  workRequestID: str(),
  workRequestStatus: word(WORK_REQUEST_STATUSES),
});
export interface WorkRequest extends Static<typeof WorkRequestSchema> {}

export const InstanceStatusSchema = struct("EngineInstanceStatus", {
  containerStatus: ptr(ContainerStatusSchema),
  hostID: str(),
  mode: word(["idle", "processing", "running"], "idle"),
  priorTimestamp: int(),
  secondsToTTL: int(),
  taskStatuses: list(TaskStatusSchema),
  timestamp: int(),
  workRequestDetails: str(),
  workRequestID: str(),
  workRequestStatus: word(WORK_REQUEST_STATUSES),
});
export interface InstanceStatus extends Static<typeof InstanceStatusSchema> {}

/** A leased work item. `attempt` is Steppe's extension: the number of leases, including this one. */
export const WorkItemSchema = struct("EngineInstanceWorkItem", {
  engineID: str(),
  engineType: str(),
  internalJobID: str(),
  internalOrganizationID: str(),
  internalTaskID: str(),
  isRetry: bool(),
  jobID: str(),
  organizationID: int(),
  taskID: str(),
  taskIOs: list(any()),
  taskPayload: any(),
  taskRouteID: str(),
  unitCountToProcess: int(),
  attempt: int(),
});

export const WorkResponseSchema = struct("EngineInstanceWorkRequestResponse", {
  result: struct("EngineInstanceWork", {
    action: word(["process", "wait", "terminate"], "wait"),
    workItem: list(WorkItemSchema),
    workRequestID: str(),
  }),
  success: bool(),
});

export const WorkDetailSchema = struct("EngineInstanceWorkDetailsResponse", {
  result: struct("EngineInstanceWorkDetails", {
    workItem: list(WorkItemSchema),
    workRequestDetails: str(),
    workRequestID: str(),
    workRequestStatus: str(),
  }),
  success: bool(),
});

/**
 * A submitted work item. `maxAttempts` and `retryDelaySeconds` control retries. `internalTaskID` makes the submission
 * idempotent.
 */
const SubmittedItemSchema = struct("WorkSubmissionItem", {
  internalJobID: str(),
  internalOrganizationID: str(),
  internalTaskID: str(),
  jobID: str(),
  organizationID: int(),
  taskID: str(),
  taskIOs: list(any()),
  taskPayload: any(),
  taskRouteID: str(),
  unitCountToProcess: int(),
  priority: int(),
  maxAttempts: int(),
  retryDelaySeconds: float(),
});
export interface SubmittedItem extends Static<typeof SubmittedItemSchema> {}

export const WorkSubmissionSchema = struct("WorkSubmission", { workItem: list(SubmittedItemSchema) });

/** A work item with its status and result. */
export const WorkStateSchema = struct("WorkItemState", {
  workItem: WorkItemSchema,
  status: word(Object.keys(WorkStatus), "queued"),
  priority: int(),
  attempts: int(),
  maxAttempts: int(),
  engineInstanceID: str(),
  workRequestID: str(),
  failureReason: str(),
  failureDetail: str(),
  taskOutput: any(),
  endedTimestamp: int(),
});

export const WorkSubmittedSchema = struct("WorkSubmitted", { result: list(str()), success: bool() });
export const WorkListSchema = struct("WorkList", listFields(WorkStateSchema));
/** Selects the items to retry by their status. */
export const WorkRetrySchema = struct("WorkRetry", { status: word(["failed", "aborted"], "failed") });
export const WorkChangedSchema = struct("WorkChanged", { count: int(), success: bool() });
/** An engine's queue: the number of items by status, and the age of the oldest queued one. */
export const QueuesSchema = struct(
  "Queues",
  listFields(
    struct("Queue", {
      engineID: str(),
      engineName: str(),
      engineState: str(),
      namespace: str(),
      instances: described("The desired number of instances.", int()),
      ...Object.fromEntries(Object.keys(WorkStatus).map((status) => [status, int()])),
      oldestQueuedTimestamp: described("When the oldest queued item was submitted, or 0 if the queue is empty.", int()),
    }),
  ),
);
export const WorkCountsSchema = struct("WorkCounts", { result: map(int()), success: bool() });
