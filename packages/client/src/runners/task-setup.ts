import type { Driver, TaskConfig, TaskDirectories } from "@steppe/drivers";
import type { TaskOwner } from "@steppe/linux";
import type { Logger } from "@steppe/shared";
import type { Allocation, AllocNetworkStatus, Node, Task, TaskGroup } from "@steppe/structs";

import type { AllocationDirectory } from "../directory/allocation-directory.js";
import { currentLogFile } from "../directory/log-files.js";
import { taskOwner } from "../directory/task-owner.js";
import type { StopReason, TaskContext, TaskCredentials, TaskHook } from "../hooks/hook.js";
import type { SecretSource } from "../tasks/secret-source.js";
import type { TaskChange } from "../tasks/task-change.js";
import { type TaskEnvironment, taskEnvironment } from "../tasks/task-environment.js";
import * as events from "../tasks/task-events.js";
import { taskDns, taskLimits, taskPorts } from "../tasks/task-resources.js";
import { HookSequence } from "./hook-sequence.js";

export interface TaskSetupOptions {
  allocation: Allocation;
  group: TaskGroup;
  task: Task;
  driver: Driver | undefined;
  directory: AllocationDirectory;
  node: Node;
  region: string;
  networkStatus: () => AllocNetworkStatus;
  /** The agent's environment, for drivers that pass it on to tasks. */
  hostVariables: Readonly<Record<string, string | undefined>>;
  createHooks: (context: TaskContext) => TaskHook[];
  logger: Logger;
}

/** What hooks can ask of the task's runner. */
export type TaskControls = Pick<TaskContext, "emit" | "applyChangeMode" | "fail">;

const ANONYMOUS: TaskCredentials = { token: "", renewRevoked: () => Promise.resolve() };

/**
 * Runs the hooks of one task, and merges what they add into the task's environment and the driver's configuration. It
 * is also the context that those hooks see.
 */
export class TaskSetup implements TaskContext {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly node: Node;
  readonly directory: AllocationDirectory;
  readonly directories: TaskDirectories;
  readonly isolated: boolean;
  readonly #options: TaskSetupOptions;
  readonly #controls: TaskControls;
  readonly #abort = new AbortController();
  readonly #hooks: HookSequence<TaskHook>;
  #task: Task;
  /** Looked up once for each start. */
  #owner: Promise<TaskOwner | undefined> | undefined;
  #failureEvent = events.setupFailure;

  constructor(options: TaskSetupOptions, controls: TaskControls) {
    const { allocation, task, directory, logger } = options;
    this.#options = options;
    this.#controls = controls;
    this.#task = task;
    this.allocation = allocation;
    this.group = options.group;
    this.node = options.node;
    this.directory = directory;
    this.directories = directory.task(task.Name);
    this.isolated = options.driver?.isolated ?? false;
    this.#hooks = new HookSequence(options.createHooks(this), logger, { allocation: allocation.ID, task: task.Name });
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
    return this.#options.driver?.needsDirectories(config ?? {}, !log.Disabled) ?? false;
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
    const { region, hostVariables, driver, networkStatus } = this.#options;
    const added: Record<string, string> = {};
    let attributes: Record<string, string> | undefined;
    for (const hook of this.#hooks.all) {
      Object.assign(added, hook.variables);
      if (hook.attributes) attributes = { ...attributes, ...hook.attributes };
    }
    return taskEnvironment({
      allocation: this.allocation,
      group: this.group,
      task: this.#task,
      node: this.node,
      region,
      network: networkStatus(),
      directories: this.directories,
      isolated: this.isolated,
      hostVariables: driver?.inheritsHostVariables ? hostVariables : {},
      added,
      attributes,
    });
  }

  owner(): Promise<TaskOwner | undefined> {
    return (this.#owner ??= taskOwner(this.#task.Driver, this.environment.interpolate(this.#task.User)));
  }

  emit(draft: events.EventDraft): void {
    this.#controls.emit(draft);
  }

  applyChangeMode(change: TaskChange): void {
    this.#controls.applyChangeMode(change);
  }

  fail(reason: string): void {
    this.#controls.fail(reason);
  }

  /** Prepares the hooks and returns the configuration for `Driver.start`. Report a rejection with `failureEvent`. */
  async prepare(): Promise<TaskConfig> {
    this.#owner = undefined;
    const failure = await this.#hooks.prepare();
    this.#failureEvent = failure ? (failure.hook.failureEvent ?? events.setupFailure) : events.driverFailure;
    if (failure) throw failure.error;
    return await this.driverConfig(!this.#task.LogConfig.Disabled && this.needsDirectory);
  }

  /** The task event for an error of the last `prepare`, or of the driver's start that followed it. */
  failureEvent(message: string): events.EventDraft {
    return this.#failureEvent(message);
  }

  /** Resumes the hooks of a task that an earlier agent started. Never rejects. */
  restore(): Promise<void> {
    return this.#hooks.restore();
  }

  update(task: Task): void {
    this.#task = task;
    this.#hooks.update({ kind: "job" });
  }

  /** Undefined if no hook delays a kill. */
  beforeKill(): Promise<unknown> | undefined {
    const delays = this.#hooks.all.flatMap((hook) => hook.beforeKill?.() ?? []);
    return delays.length === 0 ? undefined : Promise.all(delays);
  }

  /** Cancels a start that is in progress. */
  abort(): void {
    this.#abort.abort();
  }

  stop(reason: StopReason): Promise<void> {
    return this.#hooks.stop(reason);
  }

  async driverConfig(withLogs: boolean): Promise<TaskConfig> {
    const { allocation, node, directory, directories, environment } = this;
    const logs = withLogs ? await this.#logFiles() : undefined;
    const task = this.#task;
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
      dns: taskDns(this.group, task, (text) => environment.interpolate(text)),
      mounts: this.#hooks.all.flatMap((hook) => hook.mounts ?? []),
      namespace: allocation.Namespace,
      jobID: allocation.JobID,
      jobName: allocation.Job.Name,
      groupName: allocation.TaskGroup,
      nodeID: node.ID,
      nodeName: node.Name,
      killSignal: task.KillSignal,
      notify: (message) => this.emit(events.driverMessage(message)),
      abort: this.signal,
    };
  }

  async #logFiles(): Promise<TaskConfig["logs"]> {
    const [stdoutPath, stderrPath] = await Promise.all([
      currentLogFile(this.directory.logs, this.#task.Name, "stdout"),
      currentLogFile(this.directory.logs, this.#task.Name, "stderr"),
    ]);
    const { MaxFiles: maxFiles, MaxFileSizeMB: megabytes } = this.#task.LogConfig;
    return { stdoutPath, stderrPath, rotation: { maxFiles, maxBytes: megabytes * 1024 * 1024 } };
  }
}
