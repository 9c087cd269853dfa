import type { Readable, Writable } from "node:stream";

import type { ProcessUsage, TaskLimits } from "@steppe/linux";

/** How a task ended. `exitCode` is 128 + signal for a task that a signal ended. */
export interface ExitResult {
  exitCode: number;
  signal: number;
  oomKilled: boolean;
  /** What the driver has to say beyond the code; shown in the Terminated event. */
  message?: string;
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
export interface TaskConfig {
  allocationId: string;
  taskName: string;
  /** The task's `config` block. */
  config: Readonly<Record<string, unknown>>;
  env: Readonly<Record<string, string>>;
  /** User to run as; empty for the agent's. */
  user: string;
  /** The task's own directory, its working directory. Not there when the driver did not ask for directories. */
  taskDirectory: string;
  /** Private to the agent and this task: where a driver keeps what outlives the agent. */
  stateDirectory: string;
  /** Files to append output to; undefined when logs are disabled. */
  logs: { stdoutPath: string; stderrPath: string } | undefined;
  /** Where the task's directories are on this machine. */
  directories: TaskDirectories;
  resources: TaskLimits;
  /** The group's ports; `to` is 0 where the port inside is the same. */
  ports: readonly { label: string; hostIP: string; hostPort: number; to: number }[];
  /** The group's own network; undefined where tasks use the machine's. */
  network?: TaskNetwork | undefined;
  /** Volumes of the node that the task is to see. */
  mounts: readonly TaskMount[];
  namespace: string;
  jobID: string;
  jobName: string;
  groupName: string;
  nodeID: string;
  nodeName: string;
  /** The signal that the task is asked to end with; empty for the driver's own. */
  killSignal: string;
  /** Tells the user how a long start gets on, as an event of the task. */
  notify: (message: string) => void;
  /** Fired when the task is not wanted any more, before its start has come to an end. */
  abort: AbortSignal;
}

/** The network namespace that the tasks of an allocation share. */
export interface TaskNetwork {
  /** What leads into it: a program and its arguments, which runs the rest of its arguments there. Needs root. */
  readonly enter: readonly string[];
  /** The container that it belongs to; undefined where no task of the group joins it by a container. */
  readonly container: string | undefined;
  /** What tasks with a file system of their own see as /etc/resolv.conf. */
  readonly resolverFile: string;
}

/** Asks a driver for a container that only keeps a network namespace, which is connected to nothing yet. */
export interface SandboxRequest {
  readonly allocationId: string;
  /** Empty for any. */
  readonly hostname: string;
  readonly notify: (message: string) => void;
  /** Fired when it is not wanted any more. */
  readonly signal: AbortSignal;
}

/** What a driver needs to find a task again after the agent was restarted: plain JSON. */
export type HandleState = Readonly<Record<string, string | number | boolean | null>>;

/** What a task has used since its start (times), and what it uses (memory). What the driver cannot tell is 0. */
export interface TaskUsage {
  readonly cpu: {
    readonly userSeconds: number;
    readonly systemSeconds: number;
    /** Where user and system do not add up to it. */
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
  /** Which of these are measured, by the names that the API has for them. */
  readonly measured: { readonly cpu: readonly string[]; readonly memory: readonly string[] };
  /** Process by process, where the driver knows them. */
  readonly pids?: Readonly<Record<string, ProcessUsage>>;
}

export interface ExecRequest {
  /** The program and its arguments; at least the program. */
  readonly command: readonly string[];
  readonly tty: boolean;
}

/** A command that runs beside a task. */
export interface ExecProcess {
  readonly stdin: Writable;
  readonly stdout: Readable;
  /** Undefined with a tty, which has one stream for both. */
  readonly stderr: Readable | undefined;
  /** Resolves with the exit code (128 + the number of a signal) when the command has ended. */
  readonly exited: Promise<number>;
  /** The size of the terminal, in characters; without a tty nothing happens. */
  resize(size: { height: number; width: number }): Promise<void>;
  /** Ends the command and what it has started. */
  kill(): void;
}

/** A task that was started (it may have ended since). */
export interface TaskHandle {
  readonly state: HandleState;
  /** Where the task is in a network of its driver's; absent or empty where it uses the machine's or the group's. */
  readonly address?: string;
  /** Resolves when the task has ended; never rejects. Pending forever after `detach`. */
  wait(): Promise<ExitResult>;
  /** Sends the signal, and SIGKILL to whatever is left after `timeoutMs`. Resolves when the task has ended. */
  kill(signal: string, timeoutMs: number): Promise<void>;
  /** Sends a signal; throws `unknownSignal`, `taskNotRunning`. */
  signal(signal: string): Promise<void>;
  usage(): Promise<TaskUsage | undefined>;
  /** Runs a command where the task runs: its user, directories, environment, isolation. Absent where there is no such place. */
  exec?(request: ExecRequest): Promise<ExecProcess>;
  /** The agent goes away: stop watching, leave the task as it is. Resolves when nothing is written any more. */
  detach(): void | Promise<void>;
  /** The task's end is known and recorded: what is left of it may go. */
  dispose?(): Promise<void>;
}

export interface DriverFingerprint {
  detected: boolean;
  healthy: boolean;
  description: string;
  /** E.g. `{"driver.raw_exec": "true"}`. */
  attributes: Record<string, string>;
}

export interface Driver {
  readonly name: string;
  fingerprint(): Promise<DriverFingerprint>;
  /** Whether a task needs its directories on disk; those that do not are much cheaper. */
  needsDirectories(config: Readonly<Record<string, unknown>>, logsEnabled: boolean): boolean;
  /** Whether tasks get the agent's own environment variables as well (without the agent's credentials). */
  readonly inheritsHostVariables: boolean;
  /** Tasks have a file system of their own, with their directories at `/alloc`, `/local` and `/secrets`. */
  readonly isolated?: boolean;
  /** What it needs comes and goes: it is looked for again from time to time. */
  readonly refreshes?: boolean;
  /** The signal for a stop when the task names none. */
  readonly defaultKillSignal: string;
  /**
   * Starts a task; resolves when it runs (it may end at once). Throws an error with a text for the user; `recoverable: true` on
   * it lets the restart policy try again.
   */
  start(task: TaskConfig): Promise<TaskHandle>;
  /**
   * Finds a task again that an earlier agent started. `state` is undefined when that agent died before it could save it.
   * Returns undefined when the task was never started; a task that ended meanwhile is returned and `wait` resolves at once.
   */
  recover(state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined>;
  /** For drivers whose tasks can only join the network of a container. `pid` is a process of it on this machine. */
  createSandbox?(request: SandboxRequest): Promise<{ id: string; pid: number }>;
  /** Resolves too where there is none any more. */
  removeSandbox?(id: string): Promise<void>;
  /** Removes what an earlier agent of this node has left and what belongs to no live allocation. */
  sweep?(isLive: (allocationId: string) => boolean): Promise<void>;
}

/** Whether a failed start may be tried again under the restart policy. */
export function isRecoverable(error: unknown): boolean {
  return (error as { recoverable?: unknown }).recoverable === true;
}

/** A volume of the node in a task. */
export interface TaskMount {
  readonly hostPath: string;
  readonly taskPath: string;
  readonly readOnly: boolean;
  /** Which side sees the mounts that the other one makes below it later; neither unless told. */
  readonly propagation?: "host-to-task" | "bidirectional" | undefined;
  /** `z` or `Z`, as in Docker. */
  readonly selinuxLabel?: string | undefined;
}
