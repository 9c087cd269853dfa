import type { ExitResult } from "@steppe/drivers";
import { type Clock, formatDuration, nowNs, timestampNs } from "@steppe/shared";
import {
  type AwaitedJob,
  DEPENDENCY_RECOVERY_EVENT,
  DEPENDENCY_WAIT_EVENT,
  describeAwaited,
  ENGINE_WAIT_EVENT,
  DATABASE_WAIT_EVENT,
  EVICTION_EVENT,
  FINISHED_MESSAGE,
  MAX_TASK_EVENTS,
  RESOURCE_WAIT_EVENT,
  SHUTDOWN_DELAY_EVENT,
  type TaskEvent,
  type TaskState,
  UNKNOWN_OUTCOME_EVENT,
} from "@steppe/structs";

import type { StopCause } from "./task-order.js";

const EMPTY_EVENT: TaskEvent = {
  Type: "",
  Time: 0,
  Message: "",
  DisplayMessage: "",
  Details: {},
  FailsTask: false,
  RestartReason: "",
  SetupError: "",
  DriverError: "",
  ExitCode: 0,
  Signal: 0,
  KillTimeout: 0,
  KillError: "",
  KillReason: "",
  StartDelay: 0,
  DownloadError: "",
  ValidationError: "",
  DiskLimit: 0,
  FailedSibling: "",
  VaultError: "",
  TaskSignalReason: "",
  TaskSignal: "",
  DriverMessage: "",
  GenericSource: "",
};

/** The fields that are specific to an event. The others, and by default the time, are filled in when it is recorded. */
export type EventDraft = Partial<TaskEvent> & { Type: string; DisplayMessage: string };

export function taskEvent(draft: EventDraft, clock: Clock): TaskEvent {
  return { ...EMPTY_EVENT, ...draft, Details: draft.Details ?? {}, Time: draft.Time ?? nowNs(clock) };
}

export function withEvents(state: TaskState, drafts: readonly EventDraft[], clock: Clock): TaskState {
  const all = [...(state.Events ?? []), ...drafts.map((draft) => taskEvent(draft, clock))];
  return { ...state, Events: all.slice(-MAX_TASK_EVENTS) };
}

export const received = (): EventDraft => ({ Type: "Received", DisplayMessage: "Task received by client" });

export const taskSetup = (message: string): EventDraft => ({
  Type: "Task Setup",
  Message: message,
  DisplayMessage: message,
  Details: { message },
});

/** This has its own type, because a "Task Setup" event would make the runner think that setup has already begun. */
export const diskMigration = (message: string): EventDraft => ({
  Type: "Disk Migration",
  Message: message,
  DisplayMessage: message,
});

export const waitingForVolume = (volume: string, holder: string): EventDraft => {
  const message = `Waiting for allocation ${holder} to end: volume ${volume} allows one writer`;
  return { Type: "Waiting for Volume", Message: message, DisplayMessage: message };
};

export const waitingForDatabase = (message: string): EventDraft => ({
  Type: DATABASE_WAIT_EVENT,
  Message: message,
  DisplayMessage: message,
});

export const databaseStopped = (message: string): EventDraft => ({
  Type: "Database Stopped",
  Message: message,
  DisplayMessage: message,
});

export const RUN_LIMIT_EXCEEDED = "Max Run Duration Exceeded";

export const runLimitExceeded = (limitNs: number): EventDraft => ({
  Type: RUN_LIMIT_EXCEEDED,
  DisplayMessage: `The allocation exceeded its max_run_duration of ${formatDuration(limitNs)}`,
});

export const evicted = (reason: string, limitMB: number): EventDraft => ({
  Type: EVICTION_EVENT,
  FailsTask: true,
  DiskLimit: limitMB,
  Message: reason,
  DisplayMessage: reason,
  Details: { fails_task: "true" },
});

export const downloadingArtifacts = (): EventDraft => ({
  Type: "Downloading Artifacts",
  DisplayMessage: "Client is downloading artifacts",
});

export const artifactFailure = (text: string): EventDraft => ({
  Type: "Failed Artifact Download",
  DownloadError: text,
  DisplayMessage: text,
  Details: { download_error: text },
});

export const rebooted = (): EventDraft => ({
  Type: "Node Rebooted",
  DisplayMessage: "The task ended when its node was rebooted, which uses no restart attempt",
});

export const shuttingDown = (): EventDraft => ({
  Type: "Node Shutting Down",
  DisplayMessage: "The task is interrupted because its machine shuts down, which uses no restart attempt",
});

export const engineStopped = (): EventDraft => ({
  Type: "Engine Stopped",
  DisplayMessage: "The task ended when its container engine stopped, which uses no restart attempt",
});

export const waitingForEngine = (): EventDraft => ({
  Type: ENGINE_WAIT_EVENT,
  DisplayMessage: "The node's container engine does not respond",
});

export const waitingForDependency = (awaited: AwaitedJob, limitNs: number): EventDraft => ({
  Type: DEPENDENCY_WAIT_EVENT,
  DisplayMessage: `Waiting up to ${formatDuration(limitNs)} ${describeAwaited(awaited)}`,
});

export const startingWithoutDependency = (reason: string): EventDraft => ({
  Type: "Starting Without Dependency",
  DisplayMessage: `Starting although depends_on may not be met: ${reason}`,
});

export const startingWithLastSecrets = (): EventDraft => ({
  Type: "Task Setup",
  DisplayMessage: "The servers cannot read the task's secrets now, so it starts with the values that it had",
});

export const dependencyRecovered = (): EventDraft => ({
  Type: DEPENDENCY_RECOVERY_EVENT,
  DisplayMessage: "A dependency was down or starting, and is healthy now. The crashes so far no longer count",
});

export const waitingForWatchdog = (): EventDraft => ({
  Type: "Waiting for Watchdog",
  DisplayMessage: "Waiting for the node's watchdog, which stop_on_client_after needs. The node's disk may be full",
});

export const lost = (): EventDraft => ({
  Type: "Failed Restoring Task",
  DisplayMessage: "The task ended without an exit code while its node agent was down, which uses no restart attempt",
});

export const unknownOutcome = (): EventDraft => ({
  Type: UNKNOWN_OUTCOME_EVENT,
  FailsTask: true,
  DisplayMessage: "The task may have finished while no agent ran. Its outcome is unknown, so it is not repeated",
});

export const startingWithoutServers = (): EventDraft => ({
  Type: "Starting Without Servers",
  DisplayMessage: "No server has confirmed the allocation within the node's start_without_servers_after",
});

export const waitingForResource = (resource: string, holder: string): EventDraft => {
  const message = `Waiting for allocation ${holder} to end: it still holds ${resource}`;
  return { Type: RESOURCE_WAIT_EVENT, Message: message, DisplayMessage: message };
};

/** A step has failed that the task can do without for now. The runner retries it. */
export const hookFailure = (hook: string, reason: string): EventDraft => {
  const message = `${hook}: ${reason}`;
  return { Type: "Task hook failed", Message: message, DisplayMessage: message, Details: { message } };
};

/** For what has happened while no agent ran. */
const backdated = (timeMs: number | undefined): Partial<TaskEvent> =>
  timeMs === undefined ? {} : { Time: timestampNs(timeMs) };

export const started = (atMs?: number): EventDraft => ({
  Type: "Started",
  DisplayMessage: "Task started by client",
  ...backdated(atMs),
});

export const driverFailure = (text: string): EventDraft => ({
  Type: "Driver Failure",
  DriverError: text,
  DisplayMessage: text === "" ? "Failed to start task" : text,
  Details: { driver_error: text },
});

export const driverMessage = (message: string): EventDraft => ({
  Type: "Driver",
  DriverMessage: message,
  DisplayMessage: message,
  Details: { driver_message: message },
});

export const preStop = (message: string): EventDraft => ({
  Type: "Pre-Stop",
  Message: message,
  DisplayMessage: message,
});

export const waitingForRollingRestart = (reason: string): EventDraft => ({
  Type: "Restart Waiting",
  Message: reason,
  DisplayMessage: `${reason}: waiting for the servers to allow the restart`,
});

export const templateMessage = (message: string): EventDraft => ({
  Type: "Template",
  Message: message,
  DisplayMessage: message,
  Details: { message },
});

export const setupFailure = (text: string): EventDraft => ({
  Type: "Setup Failure",
  SetupError: text,
  DisplayMessage: text === "" ? "Task setup failed" : text,
  Details: { setup_error: text },
});

export function terminated(exit: ExitResult): EventDraft {
  const parts = [`Exit Code: ${exit.exitCode}`];
  if (exit.signal !== 0) parts.push(`Signal: ${exit.signal}`);
  if (exit.message) parts.push(`Exit Message: ${JSON.stringify(exit.message)}`);
  return {
    Type: "Terminated",
    ...backdated(exit.exitedAtMs),
    Message: exit.message ?? "",
    DisplayMessage: parts.join(", "),
    ExitCode: exit.exitCode,
    Signal: exit.signal,
    Details: {
      exit_code: String(exit.exitCode),
      signal: String(exit.signal),
      oom_killed: String(exit.oomKilled),
      ...(exit.message && { exit_message: exit.message }),
    },
  };
}

export const REASON_WITHIN_POLICY = "Restart within policy";

export function restarting(reason: string, delayNs: number): EventDraft {
  const text = `Task restarting in ${formatDuration(delayNs)}`;
  return {
    Type: "Restarting",
    RestartReason: reason,
    StartDelay: delayNs,
    DisplayMessage: reason === "" || reason === REASON_WITHIN_POLICY ? text : `${reason} - ${text}`,
    Details: { restart_reason: reason, start_delay: String(delayNs) },
  };
}

export const finished = (): EventDraft =>
  driverMessage(
    FINISHED_MESSAGE +
      '. In a Compose file, `restart: "no"` makes it a job that runs once, and ' +
      "`restart: always` a service that runs again",
  );

export const notRestarting = (reason: string): EventDraft => ({
  Type: "Not Restarting",
  RestartReason: reason,
  FailsTask: true,
  DisplayMessage: reason === "" ? "Task exceeded restart policy" : reason,
  Details: { restart_reason: reason, fails_task: "true" },
});

/** It has the type of `killing`, by which the servers know that the task's exit was requested. */
export const killWaitsForEngine = (): EventDraft => ({
  ...killing(0),
  DisplayMessage: "Cannot stop the task until the container engine responds: check or start the engine there",
});

export function killing(killTimeoutNs: number): EventDraft {
  const waiting = killTimeoutNs > 0 ? `. Waiting ${formatDuration(killTimeoutNs)} before force killing` : "";
  return {
    Type: "Killing",
    KillTimeout: killTimeoutNs,
    KillReason: "",
    DisplayMessage: `Sent interrupt${waiting}`,
    Details: killTimeoutNs > 0 ? { kill_timeout: formatDuration(killTimeoutNs) } : {},
  };
}

export const killingByWatchdog = (killTimeoutNs: number): EventDraft => ({
  ...killing(killTimeoutNs),
  DisplayMessage:
    "The node's watchdog has sent the kill signal for stop_on_client_after. If no agent ran, that was before the time of this event",
});

export const killed = (): EventDraft => ({
  Type: "Killed",
  KillError: "",
  DisplayMessage: "Task successfully killed",
  Details: {},
});

export const leaderDead = (): EventDraft => ({ Type: "Leader Task Dead", DisplayMessage: "Leader Task in Group dead" });

export const mainDead = (): EventDraft => ({ Type: "Main Tasks Dead", DisplayMessage: "Main tasks in the group died" });

export const siblingFailed = (task: string): EventDraft => ({
  Type: "Sibling Task Failed",
  FailedSibling: task,
  DisplayMessage: `Task's sibling "${task}" failed`,
  Details: { failed_sibling: task },
});

export const restartSignaled = (reason: string): EventDraft => ({
  Type: "Restart Signaled",
  RestartReason: reason,
  DisplayMessage: reason === "" ? "Task signaled to restart" : reason,
  Details: reason === "" ? {} : { restart_reason: reason },
});

export const signaling = (signal: string, reason: string): EventDraft => ({
  Type: "Signaling",
  TaskSignal: signal,
  TaskSignalReason: reason,
  DisplayMessage: `Task being sent signal ${signal}${reason === "" ? "" : `: ${reason}`}`,
  Details: { signal, ...(reason !== "" && { task_signal_reason: reason }) },
});

export const waitingForShutdownDelay = (delayNs: number): EventDraft => {
  const message = `Waiting for shutdown_delay of ${formatDuration(delayNs)} before killing the task.`;
  return { Type: SHUTDOWN_DELAY_EVENT, Message: message, DisplayMessage: message, Details: { message } };
};

export const unhealthy = (message: string): EventDraft => ({
  Type: "Alloc Unhealthy",
  Message: message,
  DisplayMessage: message,
  Details: { message },
});

export function siblingExited(reason: StopCause): EventDraft {
  switch (reason.kind) {
    case "siblingFailed":
      return siblingFailed(reason.task);
    case "leaderDead":
      return leaderDead();
    case "mainDead":
      return mainDead();
  }
}
