// What the agent does for a task's log files, where the driver does not. `key` names the task among all of the node.
import type { TaskHandle } from "@steppe/drivers";
import type { Task } from "@steppe/structs";

import type { TaskRunnerOptions } from "./task-runner-options.js";

const rotationOf = ({ LogConfig: logs }: Task): { maxFiles: number; maxBytes: number } => ({
  maxFiles: logs.MaxFiles,
  maxBytes: logs.MaxFileSizeMB * 1024 * 1024,
});

export async function recordLogTimes(options: TaskRunnerOptions, key: string, task: Task): Promise<void> {
  const { logTimes, directory, driver } = options;
  if (task.LogConfig.Disabled || driver?.recordsLogTimes) return;
  await logTimes.add(key, { directory, task: task.Name, rotation: rotationOf(task) });
}

export function rotateLogs(options: TaskRunnerOptions, key: string, task: Task, handle: TaskHandle): void {
  const { rotator, directory } = options;
  if (task.LogConfig.Disabled || !handle.needsLogRotation) return rotator.remove(key);
  rotator.add(key, { directory: directory.logs, task: task.Name, ...rotationOf(task) });
}
