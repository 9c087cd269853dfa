import type { Static } from "@sinclair/typebox";
import { parseTimestampMs } from "@steppe/shared";
import {
  always,
  bool,
  duration,
  extension,
  int,
  list,
  map,
  nanos,
  omit,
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

/** The last restart that a `change_mode` or `job restart` has requested. */
const RollingRestartSchema = struct("RollingRestart", {
  Status: str(),
  /** It grows with every change. */
  Request: int(),
  Reason: str(),
  /** The `StartedAt` of the process that has the old value. */
  OutdatedStart: str(),
  /** The whole lifecycle runs again, including tasks that have ended. */
  AllTasks: omit(bool()),
  /** Of `change_mode = "restart"`: it waits neither for absent servers, nor for copies that are down anyway. */
  Required: omit(bool()),
  /** The old process has no address of a service that has one now, so it restarts before the other copies. */
  LacksService: omit(bool()),
  /** When the node restarts the task without a grant, because a credential of the old process is about to expire. */
  DueMs: omit(int()),
});
export interface RollingRestart extends Static<typeof RollingRestartSchema> {}

/** A database server of a Compose project that its node has found in the wrong directory. */
const DatabaseFaultSchema = struct("DatabaseFault", {
  /** `moved`: its data is in another directory. `unkept`: its directory is in no volume. */
  Kind: str(),
  /** `stopped` until the job has another version; `reported`, while it runs on; or `allowed` by the job. */
  Outcome: str(),
  Message: str(),
  JobVersion: uint(),
  /** Whether the task may have changed what was in its volumes before. */
  MayHaveUsedData: bool(),
});
export interface DatabaseFault extends Static<typeof DatabaseFaultSchema> {}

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
  /** The allocation's `PresentHealth`. Only `unhealthy` outlasts a stop. Older servers store a task's state whole. */
  Health: extension(str()),
  DatabaseFault: extension(ptr(DatabaseFaultSchema)),
});
export interface TaskState extends Static<typeof TaskStateSchema> {}

/** How many events a task keeps; older ones are dropped first. */
export const MAX_TASK_EVENTS = 10;

/** The type of the event with which a task's `shutdown_delay` begins. */
export const SHUTDOWN_DELAY_EVENT = "Waiting for shutdown delay";

/** The event of a task whose name, port or resource another allocation still holds. */
export const RESOURCE_WAIT_EVENT = "Waiting for Resources";

/** The node withholds a task's health until it has seen the database on its data. */
export const DATABASE_WAIT_EVENT = "Waiting for Database";

/** The restarts of all tasks of an allocation. */
export const restartsOf = (allocation: {
  readonly TaskStates?: Readonly<Record<string, Pick<TaskState, "Restarts"> | null>> | null | undefined;
}): number => Object.values(allocation.TaskStates ?? {}).reduce((sum, state) => sum + (state?.Restarts ?? 0), 0);

/** The time of an allocation's last restart, if that came after its deployment's verdict on its health. */
export function restartAfterVerdictMs(allocation: {
  readonly DeploymentStatus?: { readonly Timestamp?: string | undefined } | null | undefined;
  readonly TaskStates?: Readonly<Record<string, Pick<TaskState, "LastRestart"> | null>> | null | undefined;
}): number | undefined {
  const verdictMs = parseTimestampMs(allocation.DeploymentStatus?.Timestamp ?? "");
  const restartMs = Object.values(allocation.TaskStates ?? {}).reduce(
    (latest, state) => Math.max(latest, parseTimestampMs(state?.LastRestart ?? "") ?? -Infinity),
    -Infinity,
  );
  return verdictMs !== undefined && restartMs > verdictMs ? restartMs : undefined;
}
