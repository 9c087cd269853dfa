import type { LogRotator } from "../directory/log-files.js";
import type { LogTimeRecorder } from "../directory/log-time-recorder.js";
import type { StoredTask } from "../state/state-store.js";
import type { TaskChange } from "../tasks/task-change.js";
import type { TaskSetupOptions } from "./task-setup.js";
import type { TaskStopOptions } from "./task-stop.js";

export interface TaskRunnerOptions
  extends TaskSetupOptions, Pick<TaskStopOptions, "maxKillTimeoutMs" | "servicesSent"> {
  rotator: Pick<LogRotator, "add" | "remove">;
  logTimes: Pick<LogTimeRecorder, "add" | "remove">;
  /** Resolves when the task may start: the servers want it, and its lifecycle phase has begun. */
  mayStart: Promise<void>;
  /** Called before the running task is killed or restarted. Returns its shutdown delay in nanoseconds. */
  onStopping: () => number;
  /** Requests a restart in turn with the group's other copies. Returns false if the task has no turn to wait for. */
  requestRestart: (change: TaskChange) => boolean;
  /** Called after each change of `stored`. */
  onChange: () => void;
  /** Resolves when the journal has every change so far, or has failed to take them. */
  saved: () => Promise<void>;
  stored: StoredTask;
  /** `stored` is an earlier agent's, which may have left a process. */
  isRestored: boolean;
}
