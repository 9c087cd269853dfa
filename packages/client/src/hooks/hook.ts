// The contract between the runners and the hooks. `hook-list.ts` in the package's root lists the hooks in their order.
import type {
  ArchiveDownload,
  Driver,
  TaskConfig,
  TaskDirectories,
  TaskGpus,
  TaskHandle,
  TaskMount,
  TaskNetwork,
} from "@steppe/drivers";
import type { TaskOwner } from "@steppe/linux";
import type {
  Allocation,
  AllocNetworkStatus,
  ImageArchive,
  ImagePull,
  Job,
  MetricName,
  Node,
  Task,
  TaskGroup,
  TaskState,
} from "@steppe/structs";

import type { AllocationDirectory } from "../directory/allocation-directory.js";
import type { RecordPart } from "../state/task-records.js";
import type { CheckResult } from "../tasks/check-result.js";
import type { SecretSource } from "../tasks/secret-source.js";
import type { TaskChange } from "../tasks/task-change.js";
import type { NodeValues, TaskEnvironment } from "../tasks/task-environment.js";
import type { EventDraft } from "../tasks/task-events.js";

/**
 * One part of what surrounds an allocation or a task. It has one step, `ensure`, which compares what is wanted with
 * what exists and does what is missing. Starting, resuming after a restart of the agent, and repairing are that step.
 */
export interface Hook {
  /** Identifies the hook in task events and in the agent's log. */
  readonly name: string;
  /**
   * Called before each start in the order of the list, when the agent takes over a running task, and after
   * `ensureAgain`. Calls never overlap, and one that waits must end when the context's signal aborts.
   *
   * It throws instead of retrying. Before a start, `NotReady` makes the task wait, and any other error fails that
   * start: a task's restart policy retries those with `recoverable: true`. At any other time the runner shows the error
   * as a task event and calls the step again, while the task and the other hooks go on.
   */
  ensure?(): Promise<void>;
  /** Read after a failure: the task can start anyway, while the runner retries the step. */
  readonly optional?: boolean;
  /** The context already shows the new state. Must not throw. */
  update?(change: HookChange): void;
  /**
   * Releases what the hook holds, in the reverse order of the list. Also called without an `ensure` before it, and
   * again by the next agent. A rejection is logged, and the other hooks are still stopped.
   */
  stop?(reason: StopReason): void | Promise<void>;
}

/** A step cannot succeed yet. The runner records the event, if there is one, and calls the step again. */
export class NotReady extends Error {
  readonly event: EventDraft | undefined;

  constructor(event?: EventDraft) {
    super(event?.DisplayMessage);
    this.event = event;
  }
}

/** Hooks of a task receive only `job`. */
export type HookChange =
  /** An in-place update has delivered a new version of the job. */
  | { readonly kind: "job" }
  /** The servers name another `AwaitedAllocation`, or none. */
  | { readonly kind: "awaited" }
  /** The node has another address. */
  | { readonly kind: "nodeAddress" }
  /** The state of a task has changed. */
  | { readonly kind: "taskState" }
  /** A running task is about to be killed or restarted. Its shutdown delay has not begun yet. */
  | { readonly kind: "taskStopping"; readonly task: string }
  /** The whole allocation is about to be stopped. No task has been killed yet. */
  | { readonly kind: "stopping" };

/** `finished`: nothing runs any more. `detached`: the agent exits, and the tasks keep using what the hook set up. */
export type StopReason = "finished" | "detached";

/** Creates the hooks of one integration. A node has one provider for each row of the hook list. */
export interface HookProvider {
  /** Returns undefined if the allocation does not need the hook. */
  forAllocation?(context: AllocationContext): AllocationHook | undefined;
  /** For a task hook that shares no state with the other tasks of its allocation. */
  forTask?(context: TaskContext): TaskHook | undefined;
  /**
   * What the hook would give the replacement of a running task now. It changes nothing for the running task, which
   * need not have the hook. It rejects if only a start can tell.
   */
  preview?(running: TaskContext, next: Replacement): Promise<HookPreview>;
  /**
   * Lets `load` download the image archive of a task that has no allocation yet, and deletes it afterwards. Resolves
   * with undefined if only the task's start can tell whether it gets the archive.
   */
  withArchive?<T>(
    pull: ImagePull,
    archive: ImageArchive,
    signal: AbortSignal,
    load: (download: ArchiveDownload) => Promise<T>,
  ): Promise<T | undefined>;
  /** Called once when the agent starts, to remove what earlier agents left for allocations that no longer exist. */
  sweep?(isLive: (allocationId: string) => boolean): Promise<void>;
  /** Attributes that the node has from its first registration on. The machine's own fingerprint overrides them. */
  readonly nodeAttributes?: Readonly<Record<string, string>>;
  /** Called once when the agent starts. `update` adds or changes attributes. `signal` is aborted when it stops. */
  watchNodeAttributes?(update: (attributes: Readonly<Record<string, string>>) => void, signal: AbortSignal): void;
  /** The handlers of the provider's `HOOK_ENDPOINTS`, by name. */
  readonly calls?: Readonly<Record<string, ServerCall>>;
  /** Something of a finished allocation has yet to be given back. `drain_on_shutdown` waits for that. */
  isReleasing?(find: FindAllocation): boolean;
  /** Called for each report of the agent's metrics. Never rejects. */
  metrics?(): Promise<Gauge[]>;
  /** Called once when the agent exits, after the hooks of all allocations were stopped. */
  close?(): Promise<void>;
}

/** The task that is to replace a running one, possibly in another version and on another node. */
export interface Replacement {
  readonly job: Job;
  readonly group: TaskGroup;
  readonly task: Task;
  readonly node: NodeValues;
  /** With the previews of the earlier hooks. */
  readonly environment: TaskEnvironment;
  readonly signal: AbortSignal;
}

export interface HookPreview extends Pick<TaskHook, "variables" | "attributes"> {
  /** Interpolated at their place in the list of hooks, without the variables of templates. */
  readonly artifacts?: Task["Artifacts"];
}

/** One metric value with its labels. */
export interface Gauge {
  readonly name: MetricName;
  readonly value: number;
  readonly labels: Readonly<Record<string, string>>;
}

export type FindAllocation = (id: string) => LocalAllocation | undefined;

/** Handles a request that a server sends to the node. The result is sent as JSON. */
export type ServerCall = (
  request: { readBody(): Promise<Buffer | undefined> },
  find: FindAllocation,
) => Promise<object>;

/** The runner reads the properties whenever it needs them, so they may be getters. */
export interface AllocationHook extends Hook {
  /** For a task hook that shares state with this hook. Takes the place of the provider's `forTask`. */
  forTask?(context: TaskContext): TaskHook | undefined;
  /** The allocation's address in its own network. */
  readonly networkStatus?: AllocNetworkStatus;
  /** False keeps a deployment from counting the allocation as healthy. Call `onHealthChange` after a change. */
  readonly healthy?: boolean;
  /** How long it has waited for other allocations to end. That does not count towards `healthy_deadline`. */
  readonly waitedMs?: number;
  /** The latest results of health checks, by check ID. */
  readonly checkResults?: Readonly<Record<string, CheckResult>> | null;
}

/** The runner reads the properties whenever it needs them, so they may be getters. */
export interface TaskHook extends Hook {
  /** The hook writes files for the task, so the task's directories are built even if its driver needs none. */
  readonly needsDirectory?: boolean;
  /** The hook sends requests with `TaskContext.credentials`. */
  readonly needsCredentials?: boolean;
  /** Environment variables. They override the task's own, and those of earlier hooks. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** A replacement gets those of the provider's `preview` instead of these `variables`. */
  readonly hasPreview?: boolean;
  /** Values for `${...}` in the job that are not environment variables. */
  readonly attributes?: Readonly<Record<string, string>> | undefined;
  readonly mounts?: readonly TaskMount[];
  readonly gpus?: TaskGpus | undefined;
  /** The network namespace that the task joins. */
  readonly network?: TaskNetwork | undefined;
  /** The resolv.conf of a task in the host's network. */
  readonly resolverFile?: string;
  readonly registryLogin?: TaskConfig["registryLogin"];
  readonly credentials?: TaskCredentials;
  readonly secretSource?: SecretSource;
  /** The task event that reports a failure before a start. The default is "Setup Failure". */
  readonly failureEvent?: (message: string) => EventDraft;
  /** A token in the task's environment is new. The runner then calls `ensure`, before it notifies the task. */
  onEnvironmentChange?(): void;
  /** Delays the kill of a running task, which `isFinal` stops for good. Resolves within a limit, and never rejects. */
  beforeKill?(isFinal: boolean): Promise<void>;
}

/** How a hook authenticates to the servers on behalf of a task. */
export interface TaskCredentials {
  /** Empty until the servers have signed it. */
  readonly token: string;
  /** Call this when the servers reject the token. Resolves with true if a new one is on its way. Never rejects. */
  renewRevoked(): Promise<boolean>;
}

/** What a hook can see of any allocation on this node. */
export interface LocalAllocation {
  readonly allocation: Allocation;
  readonly directory: AllocationDirectory;
  readonly tasks: ReadonlyMap<string, TaskView>;
  /** No task is running, and none will start. */
  readonly terminal: boolean;
  /** The servers count its ports and resources as free, but it still holds them until `done`. */
  readonly stopping: boolean;
  /** Aborted when the allocation is stopped or has ended, or the agent exits. */
  readonly signal: AbortSignal;
  /** Resolves when all tasks have exited and the hooks have stopped. */
  readonly done: Promise<void>;
}

/** What a hook can see of the allocation that it belongs to. Every property returns the current value. */
export interface AllocationContext {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly directory: AllocationDirectory;
  /** Empty while the hooks are being created. */
  readonly tasks: ReadonlyMap<string, TaskView>;
  /** An earlier agent has had the allocation, and may have done more than it has stored. */
  readonly isRestored: boolean;
  /** At least one task has started or is dead. */
  readonly started: boolean;
  readonly networkStatus: AllocNetworkStatus;
  /** Aborted when the allocation is stopped or has ended, or the agent exits. */
  readonly signal: AbortSignal;
  /** Records an event on every task. */
  emit(draft: EventDraft): void;
  onHealthChange(): void;
  localAllocation(id: string): LocalAllocation | undefined;
  localAllocations(): Iterable<LocalAllocation>;
}

/** What an allocation hook can see of a task. */
export interface TaskView {
  readonly state: TaskState;
  /** The agent has yet to find out whether the task still runs. */
  readonly recovering: boolean;
  /** As the task's latest start got it. */
  readonly environment: TaskEnvironment;
  /** See `TaskContext`. */
  readonly environmentKnown: boolean;
  /** Undefined unless the task is running. */
  readonly handle: TaskHandle | undefined;
  /** Replaces the values of the task's `secret` blocks. */
  redact(message: string): string;
  /** Ends a restart delay, gives the task its restart attempts back, and records the event. */
  resetRestartPolicy(event?: EventDraft): void;
  setDatabaseFault(fault: TaskState["DatabaseFault"]): void;
  /** Kills the running task and applies its restart policy, as if it had failed. */
  fail(reason: string): void;
}

/** What a hook can see of the task that it belongs to. */
export interface TaskContext {
  /** The allocation and group as they were when the task's runner was created. */
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly node: Node;
  /** The current version, which in-place updates replace. */
  readonly task: Task;
  readonly directory: AllocationDirectory;
  readonly directories: TaskDirectories;
  /** The driver gives the task a file system of its own. */
  readonly isolated: boolean;
  readonly driver: Driver | undefined;
  /** The task has a process. */
  readonly running: boolean;
  /** The task has started before, possibly under another agent or before a reboot. */
  readonly hasRun: boolean;
  /** The machine or the container engine has gone down, and the task has not started since. */
  readonly wasInterrupted: boolean;
  /** During a start, a snapshot of what the hooks have added so far. Afterwards, what the task was started with. */
  readonly environment: TaskEnvironment;
  /**
   * False while the hooks work out the environment of a running task that has no record, because an earlier release
   * started it or the record is damaged. Until then the environment can have `${...}` in place of a value.
   */
  readonly environmentKnown: boolean;
  /** The driver or a hook needs the task's directories on disk. */
  readonly needsDirectory: boolean;
  /** A hook will use `credentials`. */
  readonly needsCredentials: boolean;
  readonly credentials: TaskCredentials;
  /** Serves the template functions that read secrets. */
  readonly secretSource: SecretSource | undefined;
  /** Aborted when a start is cancelled, the task has ended for good, or the agent exits. */
  readonly signal: AbortSignal;
  /** The user that should own the task's files. Undefined if that is the agent's user, or only the image knows. */
  owner(): Promise<TaskOwner | undefined>;
  emit(draft: EventDraft): void;
  /** The environment with the current values of the hooks before this one. */
  environmentBefore(hook: TaskHook): TaskEnvironment;
  /**
   * A part of the task's record, for what the hook has given the task. It is saved after each `ensure` and before the
   * task starts. It may hold secrets, and lasts until the task has ended or the machine stops.
   */
  record<T>(name: string): RecordPart<T>;
  /** For a step that must be recorded before its end. */
  saveRecord(): Promise<void>;
  /** Has the runner call the hook's `ensure`, at once or after a delay. */
  ensureAgain(hook: TaskHook, delayMs?: number): void;
  /** Records a change for the running task, which is then restarted or signalled, or runs a script. */
  applyChangeMode(change: TaskChange): void;
  /** The same for a new token. The change waits for `refresh`, and for the hooks that follow the environment. */
  applyNewToken(change: TaskChange, refresh?: () => Promise<void>): void;
  /** Kills the running task and applies its restart policy, as if it had failed. */
  fail(reason: string): void;
}
