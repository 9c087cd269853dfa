import type { Driver, TaskConfig, TaskDirectories, TaskLocation } from "@steppe/drivers";
import type { TaskOwner } from "@steppe/linux";
import { type Clock, errorMessage, inBackground, type Logger, NS_PER_MS, type Random, Redactor } from "@steppe/shared";
import {
  type Allocation,
  type AllocNetworkStatus,
  COMMAND_SECRET,
  keepsDisk,
  type Node,
  type Task,
  type TaskGroup,
  type TaskPreview,
  type TaskState,
} from "@steppe/structs";

import type { AllocationDirectory } from "../directory/allocation-directory.js";
import { currentLogFile } from "../directory/log-files.js";
import { taskOwner } from "../directory/task-owner.js";
import type { HookProvider, StopReason, TaskContext, TaskCredentials, TaskHook } from "../hooks/hook.js";
import type { StoredTask } from "../state/state-store.js";
import type { RecordPart, TaskRecord } from "../state/task-records.js";
import { namespaceOf } from "../tasks/started-tasks.js";
import type { SecretSource } from "../tasks/secret-source.js";
import type { TaskChange } from "../tasks/task-change.js";
import { type NodeValues, type TaskEnvironment, taskEnvironment } from "../tasks/task-environment.js";
import * as events from "../tasks/task-events.js";
import { taskDns, taskLimits, taskPorts } from "../tasks/task-resources.js";
import { HookSequence } from "./hook-sequence.js";
import { type ChangeTarget, PendingChanges } from "./pending-changes.js";
import { previewTask, type PreviewedTask } from "./task-preview.js";

/** A task that its driver is about to make run. */
export interface TaskLaunch {
  readonly allocationId: string;
  readonly taskName: string;
  readonly location: TaskLocation;
  /** Aborted if the start is cancelled. */
  readonly signal: AbortSignal;
}

export interface TaskSetupOptions {
  allocation: Allocation;
  group: TaskGroup;
  task: Task;
  driver: Driver | undefined;
  directory: AllocationDirectory;
  record: TaskRecord;
  node: () => Node;
  region: string;
  networkStatus: () => AllocNetworkStatus;
  /** The agent's environment, for drivers that pass it on to tasks. */
  hostVariables: Readonly<Record<string, string | undefined>>;
  createHooks: (context: TaskContext) => TaskHook[];
  /** Whether the allocation has been told to stop. */
  isStopped: () => boolean;
  /** See `TaskConfig.beforeLaunch`. */
  beforeLaunch?: (launch: TaskLaunch) => Promise<void> | undefined;
  /** `Registration.outageMs` */
  outageMs: () => number;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** What the hooks need of the task's runner. */
export type TaskControls = Pick<TaskContext, "emit" | "fail" | "hasRun"> &
  ChangeTarget & { readonly state: TaskState; readonly stored: StoredTask };

/** The inputs of a start's environment that the journal does not have. The next agent's own may differ. */
interface Given {
  readonly node: NodeValues;
  readonly hostVariables: TaskSetupOptions["hostVariables"];
  /** The variables of all hooks. */
  readonly added: Readonly<Record<string, string>>;
}

/**
 * How long a poststop task of a stopped allocation waits for a hook, without the time in which no server responds. What
 * it lacks may never come, and other allocations wait for this one's ports and memory.
 */
const STOPPED_WAIT_MS = 60_000;

/** A job must not hold up a restart of its container engine until systemd kills that, after 90 seconds. */
const ENGINE_WAIT_MAX_MS = 60_000;

const ANONYMOUS: TaskCredentials = { token: "", renewRevoked: () => Promise.resolve(false) };

/**
 * Runs the hooks of one task, merges what they add into the task's environment and the driver's configuration, and
 * records that. It is also the context that those hooks see.
 */
export class TaskSetup implements TaskContext {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly driver: Driver | undefined;
  readonly directory: AllocationDirectory;
  readonly directories: TaskDirectories;
  readonly isolated: boolean;
  readonly #options: TaskSetupOptions;
  readonly #controls: TaskControls;
  readonly #abort = new AbortController();
  readonly #hooks: HookSequence<TaskHook>;
  readonly #changes: PendingChanges;
  /** Undefined while the hooks put a start together, and for a running task without a record. */
  #given: Given | undefined;
  #task: Task;
  /** Looked up once for each start. */
  #owner: Promise<TaskOwner | undefined> | undefined;
  #failureEvent = events.setupFailure;
  #stopped = false;

  constructor(options: TaskSetupOptions, controls: TaskControls) {
    const { allocation, task, directory, record, clock, random, logger } = options;
    this.#options = options;
    this.#controls = controls;
    this.#task = task;
    this.allocation = allocation;
    this.group = options.group;
    this.driver = options.driver;
    this.directory = directory;
    this.directories = directory.task(task.Name);
    this.isolated = options.driver?.isolated ?? false;
    this.#given = record.part<Given>("given").value;
    this.#changes = new PendingChanges(record, controls, clock);
    this.#hooks = new HookSequence(options.createHooks(this), {
      emit: (draft) => this.emit(draft),
      save: () => record.save(),
      signal: this.signal,
      fields: { allocation: allocation.ID, task: task.Name },
      clock,
      random,
      logger,
    });
  }

  get node(): Node {
    return this.#options.node();
  }

  get running(): boolean {
    return this.#controls.running;
  }

  get hasRun(): boolean {
    // A restart of all tasks clears the time of the start.
    return this.#controls.hasRun || this.#controls.state.Restarts > 0;
  }

  get wasInterrupted(): boolean {
    return this.#controls.stored.lost === true;
  }

  get task(): Task {
    return this.#task;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get needsDirectory(): boolean {
    const { Config: config, LogConfig: log } = this.#task;
    if (this.#hooks.all.some((hook) => hook.needsDirectory)) return true;
    return this.driver?.needsDirectories(config ?? {}, !log.Disabled) ?? false;
  }

  get needsCredentials(): boolean {
    return this.#hooks.all.some((hook) => hook.needsCredentials);
  }

  get credentials(): TaskCredentials {
    return this.#hooks.all.find((hook) => hook.credentials)?.credentials ?? ANONYMOUS;
  }

  get secretSource(): SecretSource | undefined {
    return this.#hooks.all.find((hook) => hook.secretSource)?.secretSource;
  }

  get environment(): TaskEnvironment {
    return this.#environment(this.#given ?? this.#gather());
  }

  get environmentKnown(): boolean {
    return this.#given !== undefined || !this.running;
  }

  environmentBefore(hook: TaskHook): TaskEnvironment {
    const { all } = this.#hooks;
    const current = this.#gather(all.slice(0, all.indexOf(hook)));
    return this.#environment({ ...(this.#given ?? current), added: current.added });
  }

  record<T>(name: string): RecordPart<T> {
    return this.#options.record.part(name);
  }

  saveRecord(): Promise<void> {
    return this.#options.record.save();
  }

  ensureAgain(hook: TaskHook, delayMs?: number): void {
    this.#hooks.schedule(hook, delayMs);
  }

  owner(): Promise<TaskOwner | undefined> {
    return (this.#owner ??= taskOwner(this.#task.Driver, this.environment.interpolate(this.#task.User)));
  }

  emit(draft: events.EventDraft): void {
    this.#controls.emit(draft);
  }

  applyChangeMode(change: TaskChange): void {
    this.#changes.add(change);
  }

  applyNewToken(change: TaskChange, refresh?: () => Promise<void>): void {
    this.#changes.add(change);
    inBackground(
      this.#changes.holdDuring(async () => {
        await refresh?.();
        await this.#followEnvironment();
      }),
    );
  }

  fail(reason: string): void {
    this.#controls.fail(reason);
  }

  /** Ensures the hooks and returns the configuration for `Driver.start`. Report a rejection with `failureEvent`. */
  async prepare(): Promise<TaskConfig> {
    this.#owner = undefined;
    this.#given = undefined;
    const { clock, outageMs, isStopped } = this.#options;
    const connectedMs = (): number => clock.monotonicMs() - outageMs();
    const untilMs = connectedMs() + STOPPED_WAIT_MS;
    const failure = await this.#hooks.ensureInOrder(() => !isStopped() || connectedMs() < untilMs);
    this.#failureEvent = failure?.hook.failureEvent ?? events.setupFailure;
    if (failure) throw failure.error;
    this.#changes.onStarting();
    this.#recordGiven();
    await this.#options.record.save();
    this.#failureEvent = events.driverFailure;
    const config = await this.driverConfig();
    return Object.assign(config, { mounts: this.#hooks.all.flatMap((hook) => hook.mounts ?? []) });
  }

  /** The task event for an error of the last `prepare`, or of the driver's start that followed it. */
  failureEvent(message: string): events.EventDraft {
    return this.#failureEvent(this.redact(message));
  }

  /** The values of `secret` blocks can be in any field that an error quotes. */
  redact(message: string): string {
    const redactor = new Redactor();
    redactor.add(this.#hooks.all.map((hook) => hook.attributes));
    const prefix = `secret.${COMMAND_SECRET}.`;
    const typed = this.#hooks.all
      .flatMap((hook) => Object.entries(hook.attributes ?? {}))
      .filter(([key]) => key.startsWith(prefix));
    return redactor.redact(message, new Map(typed.map(([key, value]) => [value, key.slice(prefix.length)])));
  }

  /** @throws if only a start of the replacement can tell its values */
  preview(providers: readonly HookProvider[], next: PreviewedTask): Promise<TaskPreview> {
    const { directories, isolated } = this;
    const { region, networkStatus } = this.#options;
    const given = this.#gather(this.#hooks.all.filter((hook) => !hook.hasPreview));
    return previewTask(providers, this, next, { ...given, region, network: networkStatus(), directories, isolated });
  }

  /** Call this when the task has got a process. */
  onRunning(): void {
    this.#changes.onRunning();
  }

  /** Ensures the hooks of a task that an earlier agent started. Resolves when its environment is known. */
  async resume(): Promise<void> {
    await this.#hooks.ensureEach();
    if (this.environmentKnown) return;
    this.#recordGiven();
    inBackground(this.#followEnvironment());
    // The next step of a hook saves the record again, and reports a failure.
    await this.#options.record.save().catch(() => undefined);
  }

  update(task: Task): void {
    this.#task = task;
    this.#hooks.update({ kind: "job" });
  }

  beforeKill(isFinal: boolean): Promise<unknown> {
    return Promise.all(this.#hooks.all.flatMap((hook) => hook.beforeKill?.(isFinal) ?? []));
  }

  /** Brings to the disk what the task may have written for others: for its group, a replacement, or in a volume. */
  async syncOutput(): Promise<void> {
    if (!this.needsDirectory) return;
    if (this.group.Tasks.length > 1 || keepsDisk(this.group)) await this.directory.sync();
    for (const { hostPath, readOnly } of this.#knownMounts()) if (!readOnly) await this.directory.sync(hostPath);
  }

  /** A volume that the node's configuration no longer has must not fail work that has finished. */
  #knownMounts(): TaskConfig["mounts"] {
    return this.#hooks.all.flatMap((hook) => {
      try {
        return hook.mounts ?? [];
      } catch {
        return [];
      }
    });
  }

  /** Cancels a start that is in progress. */
  abort(): void {
    this.#abort.abort();
  }

  /** Only the first call counts. */
  async stop(reason: StopReason): Promise<void> {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#abort.abort();
    this.#changes.stop();
    await this.#hooks.stop(reason);
    // A service of the group is interpolated with a task's environment, also after that task has ended.
    if (reason === "finished" && !this.group.Services?.length) await this.removeRecord();
  }

  async removeRecord(): Promise<void> {
    await this.#options.record.remove().catch((error: unknown) => {
      const fields = { allocation: this.allocation.ID, task: this.#task.Name, error: errorMessage(error) };
      this.#options.logger.warn("cannot remove a task's record", fields);
    });
  }

  /** Without the mounts, which only a start needs: a volume that the node has lost must not hinder a recovery. */
  async driverConfig(): Promise<TaskConfig> {
    const { allocation, node, directory, directories, environment } = this;
    const task = this.#task;
    const logs = !task.LogConfig.Disabled && this.needsDirectory ? await this.#logFiles() : undefined;
    return {
      allocationId: allocation.ID,
      taskName: task.Name,
      config: (environment.interpolateValue(task.Config ?? {}) ?? {}) as Record<string, unknown>,
      get env() {
        return environment.variables;
      },
      user: environment.interpolate(task.User),
      taskDirectory: directories.task,
      stateDirectory: directory.stateDirectory(task.Name),
      logs,
      directories,
      resources: taskLimits(allocation, task, node),
      ports: taskPorts(allocation, task),
      network: this.#hooks.all.find((hook) => hook.network)?.network,
      resolverFile: this.#hooks.all.find((hook) => hook.resolverFile)?.resolverFile,
      gpus: this.#hooks.all.find((hook) => hook.gpus)?.gpus,
      registryLogin: this.#hooks.all.find((hook) => hook.registryLogin)?.registryLogin,
      dns: taskDns(this.group, task, (text) => environment.interpolate(text)),
      mounts: [],
      ...namespaceOf(allocation),
      jobID: allocation.JobID,
      jobName: allocation.Job.Name,
      groupName: allocation.TaskGroup,
      nodeID: node.ID,
      nodeName: node.Name,
      killSignal: task.KillSignal,
      killTimeoutMs: Math.min(task.KillTimeout / NS_PER_MS, ENGINE_WAIT_MAX_MS),
      notify: (message) => this.emit(events.driverMessage(message)),
      beforeLaunch: async (location) =>
        await this.#options.beforeLaunch?.({
          allocationId: allocation.ID,
          taskName: task.Name,
          location,
          signal: this.signal,
        }),
      abort: this.signal,
    };
  }

  #gather(hooks = this.#hooks.all): Given {
    const hostVariables = this.driver?.inheritsHostVariables ? this.#options.hostVariables : {};
    const added = Object.assign({}, ...hooks.map((hook) => hook.variables)) as Given["added"];
    return { node: this.node, hostVariables, added };
  }

  /** A task without files and tokens, such as a simulated one, needs no record. */
  #recordGiven(): void {
    const given = (this.#given = this.#gather());
    if (!this.needsDirectory && !this.needsCredentials) return;
    const { ID, Name, Datacenter, NodeClass, NodePool, Attributes, Meta } = given.node;
    this.record<Given>("given").set({
      ...given,
      node: { ID, Name, Datacenter, NodeClass, NodePool, Attributes, Meta },
    });
  }

  #environment(given: Given): TaskEnvironment {
    let attributes: Record<string, string> | undefined;
    for (const hook of this.#hooks.all) if (hook.attributes) attributes = { ...attributes, ...hook.attributes };
    const { allocation, group, task, directories, isolated } = this;
    const { region, networkStatus } = this.#options;
    const network = networkStatus();
    return taskEnvironment({ ...given, allocation, group, task, region, network, directories, isolated, attributes });
  }

  #followEnvironment(): Promise<void> {
    const followers = this.#hooks.all.filter((hook) => hook.onEnvironmentChange !== undefined);
    for (const hook of followers) hook.onEnvironmentChange?.();
    return this.#hooks.ensureEach(followers);
  }

  async #logFiles(): Promise<TaskConfig["logs"]> {
    const [stdoutPath, stderrPath] = await Promise.all([
      currentLogFile(this.directory.logs, this.#task.Name, "stdout"),
      currentLogFile(this.directory.logs, this.#task.Name, "stderr"),
    ]);
    const { MaxFiles: maxFiles, MaxFileSizeMB: megabytes } = this.#task.LogConfig;
    const timesDirectory = this.directory.logTimesDirectory(this.#task.Name);
    return { stdoutPath, stderrPath, timesDirectory, rotation: { maxFiles, maxBytes: megabytes * 1024 * 1024 } };
  }
}
