import { timestampNs } from "@steppe/shared";
import { formatTimestamp } from "@steppe/state";
import {
  AllocClientStatus,
  type AllocClientUpdate,
  type Allocation,
  decode,
  MAX_TASK_EVENTS,
  type TaskEvent,
  TaskEventSchema,
  TaskStateName,
} from "@steppe/structs";

import { tracksHealth, minHealthyMs } from "./health.js";

const OUTPUT_MAX_CHARS = 4096;

/** Converts a host's report to the allocation update that a node agent would send. `output` is the tail of the log. */
export function allocUpdate(
  alloc: Allocation,
  status: AllocClientStatus,
  description: string,
  nowMs: number,
  output = "",
): AllocClientUpdate {
  const running = status === AllocClientStatus.running;
  const failed = status === AllocClientStatus.failed;
  const now = formatTimestamp(nowMs);
  const group = alloc.Job.TaskGroups.find(({ Name }) => Name === alloc.TaskGroup);
  const event = eventOf(running, description, output, nowMs);
  const states = (group?.Tasks ?? []).map(({ Name }) => {
    const known = alloc.TaskStates?.[Name];
    const state = {
      State: running ? TaskStateName.running : TaskStateName.dead,
      Failed: failed,
      Restarts: 0,
      LastRestart: null,
      StartedAt: running ? now : (known?.StartedAt ?? null),
      FinishedAt: running ? null : now,
      Events: [...(known?.Events ?? []), event].slice(-MAX_TASK_EVENTS),
      Paused: "",
    };
    return [Name, state] as const;
  });
  // A new allocation is healthy at once only if there is no minimum healthy time.
  const healthy = running && tracksHealth(alloc) && minHealthyMs(alloc) === 0;
  const unhealthy = failed && (alloc.DeploymentID ?? "") !== "";
  return {
    ID: alloc.ID,
    ClientStatus: status,
    ClientDescription: description,
    TaskStates: Object.fromEntries(states),
    ...(healthy || unhealthy ? { DeploymentStatus: healthStatus(healthy, nowMs) } : {}),
    ModifyTime: timestampNs(nowMs),
  };
}

/** Marks an allocation as healthy after it has run for the minimum healthy time. */
export function healthUpdate(alloc: Allocation, nowMs: number): AllocClientUpdate {
  const { ID, ClientStatus, ClientDescription = "", TaskStates = {} } = alloc;
  const DeploymentStatus = healthStatus(true, nowMs);
  return { ID, ClientStatus, ClientDescription, TaskStates, DeploymentStatus, ModifyTime: timestampNs(nowMs) };
}

const healthStatus = (healthy: boolean, nowMs: number) => ({
  Healthy: healthy,
  Timestamp: formatTimestamp(nowMs),
  Canary: false,
  ModifyIndex: 0,
});

function eventOf(running: boolean, description: string, output: string, nowMs: number): TaskEvent {
  return decode(TaskEventSchema, {
    Type: running ? "Started" : "Terminated",
    Time: timestampNs(nowMs),
    DisplayMessage: description || "The host runs its container",
    Details: output === "" ? {} : { output: output.slice(-OUTPUT_MAX_CHARS) },
  });
}
