import type { Static } from "@sinclair/typebox";
import {
  always,
  bool,
  duration,
  extension,
  int,
  list,
  map,
  nanos,
  ptr,
  str,
  struct,
  time,
  uint,
} from "../../schema/builders.js";

/** An event in a task's lifecycle. `Time`, `KillTimeout` and `StartDelay` are in nanoseconds. */
export const TaskEventSchema = struct("TaskEvent", {
  Type: str(),
  Time: nanos(),
  Message: str(),
  DisplayMessage: str(),
  Details: always(map(str()), {}),
  FailsTask: bool(),
  RestartReason: str(),
  SetupError: str(),
  DriverError: str(),
  ExitCode: int(),
  Signal: int(),
  KillTimeout: duration(),
  KillError: str(),
  KillReason: str(),
  StartDelay: duration(),
  DownloadError: str(),
  ValidationError: str(),
  DiskLimit: int(),
  FailedSibling: str(),
  VaultError: str(),
  TaskSignalReason: str(),
  TaskSignal: str(),
  DriverMessage: str(),
  GenericSource: str(),
});
export interface TaskEvent extends Static<typeof TaskEventSchema> {}

export const RollingRestartStatus = {
  waiting: "waiting",
  restarting: "restarting",
  failed: "failed",
  done: "done",
} as const;

/** The last restart that `change_mode = "rolling"` has caused. */
const RollingRestartSchema = struct("RollingRestart", {
  Status: str(),
  /** It grows with every change. */
  Request: int(),
  Reason: str(),
  /** The `StartedAt` of the process that has the old value. */
  OutdatedStart: str(),
});
export interface RollingRestart extends Static<typeof RollingRestartSchema> {}

/** `starting`: tasks run and no check fails, but not yet for `min_healthy_time`. `unknown`: a check has no result. */
export const PresentHealth = {
  healthy: "healthy",
  starting: "starting",
  unhealthy: "unhealthy",
  unknown: "unknown",
} as const;
export type PresentHealth = keyof typeof PresentHealth;

/** The state of one task: `State` is pending, running or dead. Times are RFC 3339 or null. */
export const TaskStateSchema = struct("TaskState", {
  State: str(),
  Failed: bool(),
  Restarts: uint(),
  LastRestart: ptr(time()),
  StartedAt: ptr(time()),
  FinishedAt: ptr(time()),
  Events: list(TaskEventSchema),
  Paused: str(),
  RollingRestart: extension(ptr(RollingRestartSchema)),
  /** The `PresentHealth` of the task's running allocation. Servers of every release store a task's state whole. */
  Health: extension(str()),
});
export interface TaskState extends Static<typeof TaskStateSchema> {}

/** The type of the event with which a task's `shutdown_delay` begins. */
export const SHUTDOWN_DELAY_EVENT = "Waiting for shutdown delay";
