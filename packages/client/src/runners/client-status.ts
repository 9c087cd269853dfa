import { AllocClientStatus, RUN_LIMIT_DESCRIPTION, type TaskState, TaskStateName, wasEvicted } from "@steppe/structs";

import { RUN_LIMIT_EXCEEDED } from "../tasks/task-events.js";

/** An allocation's `ClientStatus` and `ClientDescription`. */
export interface ClientStatus {
  status: string;
  description: string;
}

/** Derives an allocation's status from its tasks' states. One failed task fails it, even while others are running. */
export function clientStatus(states: readonly TaskState[]): ClientStatus {
  let failed = false;
  let running = false;
  let pending = false;
  let dead = false;
  for (const { State: state, Failed: taskFailed } of states) {
    if (state === TaskStateName.running) running = true;
    else if (state === TaskStateName.pending) pending = true;
    else if (taskFailed) failed = true;
    else dead = true;
  }
  if (failed) {
    const description = wasEvicted(states) ? "Stopped because it filled the node's disk" : "Failed tasks";
    return { status: AllocClientStatus.failed, description };
  }
  if (running) return { status: AllocClientStatus.running, description: "Tasks are running" };
  if (pending || !dead) return { status: AllocClientStatus.pending, description: "No tasks have started" };
  const timedOut = states.some(({ Events }) => Events?.some(({ Type }) => Type === RUN_LIMIT_EXCEEDED));
  const description = timedOut ? RUN_LIMIT_DESCRIPTION : "All tasks have completed";
  return { status: AllocClientStatus.complete, description };
}
