import type { Readable, Writable } from "node:stream";

import type { ProcessIdentity, ProcessUsage, TaskLimits } from "@steppe/linux";
import type { ImagePull, ImageReport, RegistryLogin } from "@steppe/structs";

import type { TaskLogs } from "./task-logs.js";
import type { TaskNamespace } from "./image-source.js";

/** How a task exited. `exitCode` is 128 + the signal's number if a signal killed it. */
export interface ExitResult {
  exitCode: number;
  signal: number;
  oomKilled: boolean;
  /** Further detail from the driver, shown in the Terminated event. */
  message?: string;
  /** The task has finished its work, and is not to be restarted. */
  isFinal?: boolean;
  /** The task's engine has stopped it, so its exit code says nothing about its work. */
  isInterrupted?: boolean;
  /** When a task has exited that `Driver.recover` found ended. Otherwise the agent's own time is as good. */
  exitedAtMs?: number | undefined;
}

/** The directories of one task. */
export interface TaskDirectories {
  /** Shared by all tasks of the allocation: NOMAD_ALLOC_DIR. */
  shared: string;
  task: string;
  local: string;
  secrets: string;
  tmp: string;
}

/** Everything a driver needs to run one task. Values are interpolated already. */
export interface TaskConfig extends TaskNamespace {
  allocationId: string;
  taskName: string;
  /** The task's `config` block. */
  config: Readonly<Record<string, unknown>>;
  env: Readonly<Record<string, string>>;
  /** User to run as; empty for the agent's user. */
  user: string;
  /** The task's working directory. It does not exist unless the driver or a hook needs the task's directories. */
  taskDirectory: string;
  /**
   * A directory that the task cannot reach, where the driver stores what it needs to recover the task. Its parent
   * belongs to the allocation.
   */
  stateDirectory: string;
  /** Undefined when logs are disabled. */
  logs: TaskLogs | undefined;
  /** Where the task's directories are on this machine. */
  directories: TaskDirectories;
  resources: TaskLimits;
  /** The group's ports. `to` is 0 if the port inside the task equals the host port. `isOwn`: in `resources.network`. */
  ports: readonly { label: string; hostIP: string; hostPort: number; to: number; isOwn?: boolean }[];
  /** The group's network namespace. Undefined if tasks use the host's network. */
  network?: TaskNetwork | undefined;
  /** The group's `dns` block, for tasks that are not in a network namespace of the group. */
  dns?: Readonly<Record<"servers" | "searches" | "options", readonly string[]>> | undefined;
  /** The same as a resolv.conf, for isolated tasks. Undefined if the group has no such block. */
  resolverFile?: string | undefined;
  /** The volumes to mount into the task. */
  mounts: readonly TaskMount[];
  /** Undefined if the task has none. */
  gpus?: TaskGpus | undefined;
  /** Fetches the login that the namespace has stored for the registry of an image. */
  registryLogin?: ((image: string) => Promise<RegistryLogin | undefined>) | undefined;
  jobID: string;
  jobName: string;
  groupName: string;
  nodeID: string;
  nodeName: string;
  /** The signal that stops the task. Empty for the driver's default. */
  killSignal: string;
  /** For an engine that stops the task while no agent runs. */
  killTimeoutMs?: number;
  /** Reports the progress of a slow start as a task event. */
  notify: (message: string) => void;
  /**
   * A driver whose tasks outlive the agent awaits this just before the step that makes the task run, because the agent
   * can die before it has the handle. It rejects if the start is cancelled.
   */
  beforeLaunch?: ((location: TaskLocation) => Promise<void>) | undefined;
  /** Aborted if the task is killed, or the agent exits, during the start. */
  abort: AbortSignal;
}

/** The NVIDIA cards of a task. */
export interface TaskGpus {
  /** The UUIDs of cards, or of MIG instances. */
  readonly ids: readonly string[];
  /** The files in /dev of these cards, and those of the driver that all cards share. */
  readonly deviceFiles: readonly string[];
}

/** The network namespace that the tasks of an allocation share. */
export interface TaskNetwork {
  /** A command prefix that runs its remaining arguments inside the namespace. Needs root. */
  readonly enter: readonly string[];
  /** The file on which the namespace is mounted. */
  readonly file: string;
  /** The host name for containers. Empty for the engine's default. */
  readonly hostname: string;
  /** The allocation's IPv4 and IPv6 address, as far as it has them. */
  readonly addresses: readonly string[];
  /** The pause container that owns the namespace. Undefined if the group has no docker tasks. */
  readonly container: string | undefined;
  /** The file to mount at /etc/resolv.conf in isolated tasks. */
  readonly resolverFile: string;
  /** The agent keeps the names of the cluster network in the task's hosts file, so tasks of every driver get one. */
  readonly hasClusterNames?: boolean;
  /** The short names of the group in the cluster network. */
  readonly groupNames?: readonly string[];
}

/** A request for a pause container, which only holds a network namespace that is not connected yet. */
export interface SandboxRequest {
  readonly allocationId: string;
  /** Empty for the engine's default. */
  readonly hostname: string;
  readonly notify: (message: string) => void;
  /** Aborted when the sandbox is no longer needed. */
  readonly signal: AbortSignal;
}

/** Plain JSON with which a driver recovers a task after a restart of the agent. */
export type HandleState = Readonly<Record<string, string | number | boolean | null>>;

/** A task's CPU time since its start, and its current memory use. Values that the driver cannot measure are 0. */
export interface TaskUsage {
  readonly cpu: {
    readonly userSeconds: number;
    readonly systemSeconds: number;
    /** Set if the total can differ from user plus system time. */
    readonly totalSeconds?: number;
    readonly throttledPeriods: number;
    readonly throttledNs: number;
  };
  readonly memory: {
    readonly rssBytes: number;
    readonly cacheBytes: number;
    readonly swapBytes: number;
    readonly mappedFileBytes: number;
    readonly usageBytes: number;
    readonly maxUsageBytes: number;
  };
  /** The fields that the driver measures, under their names in the API. */
  readonly measured: { readonly cpu: readonly string[]; readonly memory: readonly string[] };
  /** Usage by PID, if the driver knows the task's processes. */
  readonly pids?: Readonly<Record<string, ProcessUsage>>;
}

/** Where a running task writes, as far as only its driver knows that. Paths are those of the node. */
export interface TaskStorage {
  /** The task's first process. */
  readonly pid?: number;
  /** Directories that are removed with the task, such as a container's layer and the engine's log of it. */
  readonly ephemeralPaths?: readonly string[];
  /** Paths that the task can write to, and that outlast it. */
  readonly keptPaths?: readonly string[];
  /** A container's layer that is no directory: its size, and a directory on the same file system. */
  readonly measuredLayer?: { readonly directory: string; readonly bytes: number };
}

/** The place in which a container engine of this machine keeps its images and containers. */
export interface ImageStore {
  readonly directory: string;
  /** Removes one unused image that this node has pulled. Returns false if there is none. */
  readonly removeOldest: () => Promise<boolean>;
}

export interface ExecRequest {
  /** The program and its arguments. Never empty. */
  readonly command: readonly string[];
  readonly tty: boolean;
  /** As `NAME=VALUE`. This and `user` need `takesExecOptions`. */
  readonly environment?: readonly string[];
  readonly user?: string | undefined;
}

/** A command that runs inside a task, as with `alloc exec`. */
export interface ExecProcess {
  readonly stdin: Writable;
  readonly stdout: Readable;
  /** Undefined with a tty, which has one stream for both. */
  readonly stderr: Readable | undefined;
  /** Resolves with the exit code, which is 128 + the signal's number if a signal killed the command. */
  readonly exited: Promise<number>;
  /** Sets the terminal's size in characters. Does nothing without a tty. */
  resize(size: { height: number; width: number }): Promise<void>;
  /** Kills the command and its descendants. */
  kill(): void;
}

/** Starts a task that waits for a client. Unless the client `detaches`, the result is the task's own process. */
export type Attach = (client: { readonly detaches: boolean }) => Promise<ExecProcess>;

/** Plain JSON with which another process can signal a task. That process can be of an earlier release. */
export type TaskLocation =
  | { readonly process: ProcessIdentity }
  /** Of a process that is about to be started. */
  | { readonly supervisorDirectory: string }
  | { readonly container: ContainerLocation };

export interface ContainerLocation {
  readonly id: string;
  /** On the engine's host. Zero if it is unknown. */
  readonly pid: number;
  /** The agent has found that it sees the container's processes, so a missing one has exited. */
  readonly isLocal: boolean;
  readonly endpoint: string;
  readonly tls:
    { readonly ca?: string; readonly cert?: string; readonly key?: string; readonly verify: boolean } | undefined;
}

/** A task that has been started. It may have exited since. */
export interface TaskHandle {
  readonly state: HandleState;
  /** Absent if the task ends with the agent. */
  readonly location?: TaskLocation | undefined;
  /** The task's address in a network of the driver. Absent or empty if it uses the host's or the group's network. */
  readonly address?: string;
  /** The driver does not rotate this task's log files, so the agent must copy and truncate them. */
  readonly needsLogRotation?: boolean;
  /** `Driver.recover` found that the task had exited. */
  readonly hadExited?: boolean;
  /** When a recovered task has started, for an agent that has no record of that. */
  readonly startedAtMs?: number | undefined;
  /** Resolves when the task has exited. Never rejects. Stays pending forever after `detach`. */
  wait(): Promise<ExitResult>;
  /** Resolves if the process has ended while its engine does not respond. `wait` then waits for the engine. */
  readonly endedWithoutEngine?: Promise<void>;
  /** For a task that a client can attach to: `kill` has been called. */
  readonly wasKilled?: boolean;
  /** Sends the signal, then SIGKILL after `timeoutMs`. Resolves when the task has exited. */
  kill(signal: string, timeoutMs: number): Promise<void>;
  /** Sends a signal; throws `unknownSignal`, `taskNotRunning`. */
  signal(signal: string): Promise<void>;
  usage(): Promise<TaskUsage | undefined>;
  storage?(): Promise<TaskStorage>;
  /** Runs a command with the task's user, directories, environment and isolation. Absent if the driver cannot. */
  exec?(request: ExecRequest): Promise<ExecProcess>;
  readonly takesExecOptions?: boolean;
  /** The command of the HEALTHCHECK of a container's image, if it has one. */
  imageHealthcheck?(): Promise<readonly string[] | undefined>;
  /** For a driver whose `wait` can resolve seconds after the exit. False if it cannot tell. Never rejects. */
  isRunning?(): Promise<boolean>;
  /** The STOPSIGNAL of a container's image, if it has one. */
  imageStopSignal?(): Promise<string | undefined>;
  /** Called when the agent exits: stops watching the task and leaves it running. Resolves after the last write. */
  detach(): void | Promise<void>;
  /** Removes what remains of the task, such as its container. Called after its exit has been recorded. */
  dispose?(): Promise<void>;
}

export interface DriverFingerprint {
  detected: boolean;
  healthy: boolean;
  description: string;
  /** E.g. `{"driver.raw_exec": "true"}`. */
  attributes: Record<string, string>;
}

/** Stands for a task whose archive is loaded ahead. Its directories are temporary, and no allocation sees them. */
export interface ArchiveDownload extends Pick<TaskConfig, "directories" | "stateDirectory" | "jobID" | "taskName"> {
  /** Downloads the artifacts that can have this file. Rejects if it is missing then, or a symlink leads out. */
  fetch(file: string): Promise<void>;
}

export interface Driver {
  readonly name: string;
  fingerprint(): Promise<DriverFingerprint>;
  /** Whether a task needs its directories on disk. A task without them is much cheaper to start. */
  needsDirectories(config: Readonly<Record<string, unknown>>, logsEnabled: boolean): boolean;
  /** Whether tasks get the agent's own environment variables as well (without the agent's credentials). */
  readonly inheritsHostVariables: boolean;
  /** The driver knows when each line was written, and stores that with `LogTimes`. Otherwise the agent observes it. */
  readonly recordsLogTimes?: boolean;
  /** Tasks get their own file system, with their directories at `/alloc`, `/local` and `/secrets`. */
  readonly isolated?: boolean;
  /** The driver depends on a service that can start and stop, so the agent fingerprints it periodically. */
  readonly refreshes?: boolean;
  /** When an engine that stops its tasks with it has last started. NaN if that is unknown. */
  engineStartedAtMs?(): Promise<number>;
  /** For when `recover` fails: whether the task's process is known to have ended. Never rejects. */
  hasEnded?(state: HandleState, task: TaskConfig): Promise<boolean>;
  /** For when `recover` finds nothing: the task's exit, if it is known in another way. Never rejects. */
  findExit?(state: HandleState, task: TaskConfig): Promise<ExitResult | undefined>;
  /** Whether a task would see a file system that the agent mounts in its directory. True if this is absent. */
  seesMounts?(task: Pick<TaskConfig, "config" | "taskDirectory">): Promise<boolean>;
  /** The signal that stops a task that has no `kill_signal`, unless its image names one. */
  readonly defaultKillSignal: string;
  /**
   * Starts a task and resolves once it runs, even if it exits at once. Rejects with a message for the user. The restart
   * policy retries an error that has `recoverable: true`.
   */
  start(task: TaskConfig): Promise<TaskHandle>;
  /**
   * Recovers the latest start of a task by an earlier agent, which may be newer than `state`. Returns undefined if the
   * task was never started, or has ended without leaving an exit code. Rejects if the driver cannot tell yet.
   */
  recover(state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined>;
  /** Creates a pause container, for drivers whose tasks can only join a container's network. `pid` is its host PID. */
  createSandbox?(request: SandboxRequest): Promise<{ id: string; pid: number }>;
  isSandboxRunning?(id: string): Promise<boolean>;
  /** Succeeds if the sandbox no longer exists. */
  removeSandbox?(id: string): Promise<void>;
  /** Removes what an earlier agent of this node left behind for allocations that no longer exist. */
  sweep?(isLive: (allocationId: string) => boolean): Promise<void>;
  /** Undefined unless the start of that task waits for a client. */
  findAttachment?(allocationId: string, taskName: string): Attach | undefined;
  /** Brings an image to the node before a task needs it. Rejects with a message for the user. */
  pullImage?(request: ImagePull, signal: AbortSignal, archive?: ArchiveDownload): Promise<ImageReport>;
  /** The stores in which this node has containers or images. */
  imageStores?(): Promise<ImageStore[]>;
}

/** Whether the restart policy may retry a failed start. */
export function isRecoverable(error: unknown): boolean {
  return (error as { recoverable?: unknown }).recoverable === true;
}

/** Whether a start has failed because the disk has no room for the image. Such an error is not marked recoverable. */
export function isNoRoom(error: unknown): boolean {
  return (error as { code?: unknown }).code === "noRoomForImage";
}

/** A path on the node that is mounted into a task. */
export interface TaskMount {
  readonly hostPath: string;
  readonly taskPath: string;
  readonly readOnly: boolean;
  /** The direction in which later mounts below the path propagate. By default they do not. */
  readonly propagation?: "host-to-task" | "bidirectional" | undefined;
  /** The path is a block device, which a container may open only if its engine is told so. */
  readonly isDevice?: boolean;
  /** The agent has created this volume. While nobody has used it, the driver gives it to the task's user. */
  readonly isCreated?: boolean;
  /** `z` or `Z`, as in Docker. */
  readonly selinuxLabel?: string | undefined;
}
