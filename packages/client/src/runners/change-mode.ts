import type { TaskHandle } from "@steppe/drivers";
import { errorMessage, NS_PER_MS } from "@steppe/shared";

import { execInTask } from "../tasks/exec-in-task.js";
import type { TaskChange } from "../tasks/task-change.js";
import * as events from "../tasks/task-events.js";
import type { TaskRunnerOptions } from "./task-runner-options.js";

interface ChangedTask {
  readonly handle: TaskHandle | undefined;
  emit(draft: events.EventDraft): void;
  restart(reason: string): void;
  fail(reason: string): void;
}

/** Applies a `change_mode`. A failure becomes a task event. */
export async function applyChangeMode(
  change: TaskChange,
  task: ChangedTask,
  { requestRestart, saved }: Pick<TaskRunnerOptions, "requestRestart" | "saved">,
): Promise<void> {
  const { mode, signal, script, reason } = change;
  const { handle } = task;
  try {
    if (mode === "rolling" || mode === "restart") {
      if (!requestRestart(change)) task.restart(reason);
    } else if (mode === "signal") {
      task.emit(events.signaling(signal, reason));
      return await handle?.signal(signal);
    } else if (mode === "script" && script && handle) {
      const { Command: command, Args: args, Timeout: timeoutNs, FailOnError: failing } = script;
      const { output, code } = await execInTask(handle, [command, ...(args ?? [])], timeoutNs / NS_PER_MS);
      const text = code === 0 ? `Script ${command} ran: ${reason}` : `Script ${command} failed: ${output}`;
      task.emit(events.templateMessage(text));
      if (code !== 0 && failing) task.fail(text);
    }
    await saved();
  } catch (error) {
    task.emit(events.templateMessage(`${reason}, but: ${errorMessage(error)}`));
  }
}
