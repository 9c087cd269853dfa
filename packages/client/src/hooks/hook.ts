// The contract between the runners and the hooks. `hook-list.ts` in the package's root lists the hooks in their order.
import type { TaskDirectories, TaskHandle, TaskMount, TaskNetwork } from "@steppe/drivers";
import type { TaskOwner } from "@steppe/linux";
import type { Allocation, AllocNetworkStatus, Node, Task, TaskGroup, TaskState } from "@steppe/structs";

import type { AllocationDirectory } from "../directory/allocation-directory.js";
import type { CheckResult } from "../tasks/check-result.js";
import type { SecretSource } from "../tasks/secret-source.js";
import type { TaskChange } from "../tasks/task-change.js";
import type { TaskEnvironment } from "../tasks/task-environment.js";
import type { EventDraft } from "../tasks/task-events.js";

/**
 * One step of setting up an allocation or a task. A runner calls `prepare`, `restore` and `update` in the order of the
 * list, and `stop` in reverse. Each method may be called more than once, so it must be idempotent.
 */
export interface Hook {
  /** Identifies the hook in the agent's log. */
  readonly name: string;
  /**
   * Called before an allocation's first task starts, or before every start of a task. A rejection skips the later hooks
   * and fails the allocation or that start. A task's restart policy retries errors that have `recoverable: true`.
   */
  prepare?(): Promise<void>;
  /**
   * Called instead of `prepare` when the agent takes over what an earlier agent started. A rejection is logged and
   * skips the later hooks. The tasks keep running.
   */
  restore?(): Promise<void>;
  /** The context already shows the new state. Must not throw. */
  update?(change: HookChange): void;
  /**
   * Releases what the hook holds. Also called if `prepare` was skipped, has failed or is still pending. A rejection is
   * logged, and the other hooks are still stopped.
   */
  stop?(reason: StopReason): void | Promise<void>;
}

/** Hooks of a task receive only `job`. */
export type HookChange =
  /** An in-place update has delivered a new version of the job. */
  | { readonly kind: "job" }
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
  /** Called once when the agent starts, to remove what earlier agents left for allocations that no longer exist. */
  sweep?(isLive: (allocationId: string) => boolean): Promise<void>;
  /** Attributes that the node has from its first registration on. The machine's own fingerprint overrides them. */
  readonly nodeAttributes?: Readonly<Record<string, string>>;
  /** Called once when the agent starts. `update` adds or changes attributes. `signal` is aborted when it stops. */
  watchNodeAttributes?(update: (attributes: Readonly<Record<string, string>>) => void, signal: AbortSignal): void;
}

/** The runner reads the properties whenever it needs them, so they may be getters. */
export interface AllocationHook extends Hook {
  /** For a task hook that shares state with this hook. Takes the place of the provider's `forTask`. */
  forTask?(context: TaskContext): TaskHook | undefined;
  /** The allocation's address in its own network. */
  readonly networkStatus?: AllocNetworkStatus;
  /** False keeps a deployment from counting the allocation as healthy. Call `onHealthChange` after a change. */
  readonly healthy?: boolean;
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
  /** Values for `${...}` in the job that are not environment variables. */
  readonly attributes?: Readonly<Record<string, string>> | undefined;
  readonly mounts?: readonly TaskMount[];
  /** The network namespace that the task joins. */
  readonly network?: TaskNetwork | undefined;
  /** The resolv.conf of a task in the host's network. */
  readonly resolverFile?: string;
  readonly credentials?: TaskCredentials;
  readonly secretSource?: SecretSource;
  /** The task event that reports a failure of `prepare`. The default is "Setup Failure". */
  readonly failureEvent?: (message: string) => EventDraft;
  /** Delays the kill of a running task that is stopped for good. Must resolve within a limit, and never rejects. */
  beforeKill?(): Promise<void>;
}

/** How a hook authenticates to the servers on behalf of a task. */
export interface TaskCredentials {
  /** Empty until the servers have signed it. */
  readonly token: string;
  /** Call this when the servers reject the token. Never rejects. */
  renewRevoked(): Promise<void>;
}

/** What a hook can see of any allocation on this node. */
export interface LocalAllocation {
  readonly allocation: Allocation;
  readonly directory: AllocationDirectory;
  /** No task is running, and none will start. */
  readonly terminal: boolean;
  /** Aborted when the allocation is stopped or the agent exits. */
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
  /** At least one task has started or is dead. */
  readonly started: boolean;
  readonly networkStatus: AllocNetworkStatus;
  /** Aborted when the allocation is stopped or the agent exits. */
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
  readonly environment: TaskEnvironment;
  /** Undefined unless the task is running. */
  readonly handle: TaskHandle | undefined;
  /** Kills the running task and applies its restart policy, as if it had failed. */
  fail(reason: string): void;
}

/** What a hook can see of the task that it belongs to. */
export interface TaskContext {
  /** The allocation, group and node as they were when the task's runner was created. */
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly node: Node;
  /** The current version, which in-place updates replace. */
  readonly task: Task;
  readonly directory: AllocationDirectory;
  readonly directories: TaskDirectories;
  /** The driver gives the task a file system of its own. */
  readonly isolated: boolean;
  /** A snapshot that includes what the hooks have added so far. */
  readonly environment: TaskEnvironment;
  /** The driver or a hook needs the task's directories on disk. */
  readonly needsDirectory: boolean;
  /** A hook will use `credentials`. */
  readonly needsCredentials: boolean;
  readonly credentials: TaskCredentials;
  /** Serves the Vault functions of templates. */
  readonly secretSource: SecretSource | undefined;
  /** Aborted when the task is killed or the agent exits. */
  readonly signal: AbortSignal;
  /** The user that should own the task's files. Undefined if that is the agent's user, or only the image knows. */
  owner(): Promise<TaskOwner | undefined>;
  emit(draft: EventDraft): void;
  /** Restarts or signals the running task, or runs a script in it, according to a `change_mode`. */
  applyChangeMode(change: TaskChange): void;
  /** Kills the running task and applies its restart policy, as if it had failed. */
  fail(reason: string): void;
}
