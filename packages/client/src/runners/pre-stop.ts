import type { TaskHandle } from "@steppe/drivers";
import { formatDuration } from "@steppe/shared";
import type { PreStop } from "@steppe/structs";

import { execInTask } from "../tasks/exec-in-task.js";
import type { TaskEnvironment } from "../tasks/task-environment.js";
import * as events from "../tasks/task-events.js";

export interface PreStopOptions {
  readonly handle: TaskHandle;
  readonly environment: TaskEnvironment;
  /** The node's limit, so that a job cannot hold up a drain. */
  readonly timeoutMaxMs: number;
  /** Resolves when the servers know that the task's services are gone, or after a few seconds. */
  readonly servicesSent: () => Promise<void>;
  readonly emit: (draft: events.EventDraft) => void;
}

/** Runs a task's `pre_stop` command in it. A failure is recorded, and does not keep the task from being stopped. */
export async function runPreStop({ Command, Args, Timeout }: PreStop, options: PreStopOptions): Promise<void> {
  const { handle, environment, emit } = options;
  if (handle.exec === undefined) return emit(events.preStop("The task's driver cannot run a pre_stop command"));
  await options.servicesSent();
  const timeoutMs = Math.min(Timeout / 1e6, options.timeoutMaxMs);
  emit(events.preStop(`Running ${Command} for at most ${formatDuration(timeoutMs * 1e6)}`));
  const command = [Command, ...(Args ?? [])].map((word) => environment.interpolate(word));
  const { code, output } = await execInTask(handle, command, timeoutMs);
  // The command's output can have secrets, and every reader of the job sees events.
  if (code !== 0)
    emit(events.preStop(code === undefined ? `${Command} failed: ${output}` : `${Command} exited with ${code}`));
}
