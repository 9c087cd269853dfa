import type { WorkItem } from "@steppe/structs";

/** A work item as an instance receives it. */
export function workView(item: WorkItem): Record<string, unknown> {
  return {
    ...item.Item,
    engineID: item.EngineID,
    internalTaskID: item.ID,
    isRetry: item.Attempts > 1,
    attempt: item.Attempts,
  };
}

/** A work item with its status and result, as operators see it. */
export function workState(item: WorkItem): Record<string, unknown> {
  return {
    workItem: workView(item),
    status: item.Status,
    priority: item.Priority,
    attempts: item.Attempts,
    maxAttempts: item.AttemptsMax,
    engineInstanceID: item.Lease?.InstanceID ?? "",
    workRequestID: item.Lease?.WorkRequestID ?? "",
    failureReason: item.FailureReason,
    failureDetail: item.FailureDetail,
    taskOutput: item.Output,
    endedTimestamp: Math.floor(item.EndedAtMs / 1000),
  };
}
