import { errorMessage, inBackground, must, nowNs } from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  type AllocClientUpdate,
  type AllocNetworkStatus,
  type AssignedWait,
  type ClientStopTimes,
  clientStopTimes,
  clientTerminal,
  findGroup,
  keepsDisk,
  PresentHealth,
  type TaskGroup,
  TaskStateName,
  wasEvicted,
  USER_RESTART_REASON,
} from "@steppe/structs";

import { AllocationDirectory } from "../directory/allocation-directory.js";
import { removeEvictedFiles } from "../directory/evicted-files.js";
import { errors } from "../errors/index.js";
import type { AllocationContext } from "../hooks/hook.js";
import type { StoredProgress } from "../state/state-store.js";
import type { CheckResult } from "../tasks/check-result.js";
import * as events from "../tasks/task-events.js";
import { AllocationHooks } from "./allocation-hooks.js";
import { AllocationTasks, type AllocationTasksOptions } from "./allocation-tasks.js";
import { type ClientStatus, clientStatus } from "./client-status.js";
import { isLongRunning } from "./allocation-health.js";
import { DeploymentHealth } from "./deployment-health.js";
import { HealthMonitor } from "./health-monitor.js";
import type { NodeFacilities } from "./node-facilities.js";
import { RollingRestarts } from "./rolling-restart.js";
import { RunLimit } from "./run-limit.js";
import { TaskRunner } from "./task-runner.js";
import type { TaskSetupOptions } from "./task-setup.js";

/** What all allocation runners of a node share. */
export interface RunnerContext extends NodeFacilities, Pick<TaskSetupOptions, "beforeLaunch"> {
  /** Called when the allocation's state has changed and must be reported to the servers. */
  onChange: (runner: AllocationRunner) => void;
  /** The runner of another allocation on this node, if there is one. */
  runnerOf: (id: string) => AllocationRunner | undefined;
  runners: () => Iterable<AllocationRunner>;
}

/** One allocation on this node. Connects its hooks, its tasks and its health, and stores and reports their state. */
export class AllocationRunner implements AllocationContext {
  readonly id: string;
  readonly directory: AllocationDirectory;
  readonly isRestored: boolean;
  /** Resolves when all tasks have exited and the hooks have stopped, or when the agent has detached from the tasks. */
  readonly done: Promise<void>;
  /** Resolves when the agent knows which tasks of an earlier agent still run. */
  readonly recovered: Promise<void>;
  readonly #context: RunnerContext;
  readonly #tasks: AllocationTasks;
  readonly #hooks: AllocationHooks;
  readonly #health: DeploymentHealth;
  readonly #monitor: HealthMonitor;
  readonly #runLimit: RunLimit;
  readonly #rolling: RollingRestarts;
  readonly #abort = new AbortController();
  #allocation: Allocation;
  #group: TaskGroup | undefined;
  #doubt: StoredProgress["doubt"];
  /** The servers have told this agent what they want of the allocation. */
  #confirmed: boolean;
  /** The allocation's hooks are being ensured, or have been. */
  #begun = false;
  #healthAfterStop: PresentHealth | undefined;
  #detached = false;
  #isDone = false;
  readonly #recovery = Promise.withResolvers<void>();
  readonly #done = Promise.withResolvers<void>();

  constructor(context: RunnerContext, allocation: Allocation, stored?: StoredProgress) {
    const { clock, ordersRestarts } = context;
    this.id = allocation.ID;
    this.#context = context;
    this.#allocation = allocation;
    this.#group = findGroup(allocation.Job, allocation.TaskGroup);
    this.#doubt = stored?.doubt;
    this.isRestored = stored !== undefined;
    this.#confirmed = !this.isRestored;
    this.directory = context.directoryOf?.(this.id) ?? new AllocationDirectory({ ...context, allocationId: this.id });
    this.done = this.#done.promise;
    this.recovered = this.#recovery.promise;
    this.#tasks = new AllocationTasks({
      group: () => this.#group,
      createTask: (options) => this.#createTask(options),
      onChange: () => this.#tasksChanged(),
      now: () => new Date(clock.nowMs()).toISOString(),
      stored,
    });
    const checksHealthy = (): boolean => this.#hooks.healthy;
    const confirmRunning = (): Promise<boolean>[] => this.#tasks.confirmRunning();
    const watched = { owner: this, states: () => this.#tasks.statesForHealth(), checksHealthy, confirmRunning, clock };
    this.#health = new DeploymentHealth(stored?.deploymentStatus ?? allocation.DeploymentStatus ?? null, {
      ...watched,
      onVerdict: () => this.#onVerdict(),
      outageMs: () => context.outageMs() + this.#hooks.waitedMs,
    });
    this.#monitor = new HealthMonitor({
      ...watched,
      checkResults: () => this.checkResults(),
      failedStarts: stored?.failedStarts,
      onChange: () => this.#save(),
    });
    this.#runLimit = new RunLimit(clock, stored?.startedAtMs, (limitNs) => this.#timeOut(limitNs));
    this.#rolling = new RollingRestarts({ ...watched, ordersRestarts, health: () => this.#monitor.health });
    this.signal.addEventListener("abort", () => this.#stopWatching());
    // An allocation whose job lacks its group fails at once, and needs no hooks.
    this.#hooks = new AllocationHooks(this.#group ? context.hooks : [], this, context);
    this.#tasks.create();
    if (this.#group && this.#health.status?.Healthy) this.#monitor.trustRunningTasks();
  }

  get allocation(): Allocation {
    return this.#allocation;
  }

  /** Only for hooks: an allocation that has hooks has a group. */
  get group(): TaskGroup {
    return must(this.#group, "the allocation's job has its group");
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get networkStatus(): AllocNetworkStatus {
    return this.#hooks.networkStatus;
  }

  get started(): boolean {
    return this.#tasks.all.some((task) => task.hasRun || task.dead || task.state.Restarts > 0);
  }

  get tasks(): ReadonlyMap<string, TaskRunner> {
    return this.#tasks.runners;
  }

  get status(): ClientStatus {
    if (this.tasks.size === 0)
      return {
        status: AllocClientStatus.failed,
        description: `Task group "${this.#allocation.TaskGroup}" has no tasks`,
      };
    if (this.#tasks.intention === "restart")
      return { status: AllocClientStatus.running, description: "Tasks are being restarted" };
    const found = clientStatus(this.#tasks.all.map((task) => task.state));
    // The servers apply the `disconnect` block only to a running allocation, and would replace a pending one.
    if (this.#tasks.halted && this.started && !clientTerminal({ ClientStatus: found.status }))
      return { status: AllocClientStatus.running, description: "Interrupted by a shutdown of the node" };
    return found;
  }

  /**
   * No task is running, and none will start. A failed allocation is not terminal while its other tasks are stopping.
   */
  get terminal(): boolean {
    return this.#tasks.ended;
  }

  /** The agent has stopped the allocation, or is stopping it, because it fills the disk. */
  get evicted(): boolean {
    return wasEvicted(this.#tasks.all.map((task) => task.state));
  }

  /** The directories that a replacement takes over, relative to the allocation's. */
  get stickyPaths(): string[] {
    if (!this.#group || !keepsDisk(this.#group)) return [];
    return ["alloc/data", ...this.#group.Tasks.map(({ Name }) => `${Name}/local`)];
  }

  get stopping(): boolean {
    // A group without main tasks is ending from its first moment, but holds nothing until a task starts.
    return !this.#isDone && this.#tasks.ending && (this.started || this.#tasks.intention === "stop");
  }

  /**
   * The allocation may have been stopped or replaced while nothing of it ran. It then starts no task, and reports
   * nothing, because a report could overwrite a newer status.
   */
  get awaitsServers(): boolean {
    if (this.#confirmed || this.terminal) return false;
    return (
      this.#doubt !== undefined || !this.started || this.#tasks.all.some((task) => task.stored.lost && task.hasRun)
    );
  }

  /** How long the allocation may run without contact to a server. Undefined means forever. */
  get stopTimes(): ClientStopTimes | undefined {
    return clientStopTimes(this.#group);
  }

  /** Call once. The allocation continues from what is stored, which for a new one is nothing. */
  start(): void {
    if (this.#tasks.intention === "stop") this.#beginStop();
    if (this.evicted) inBackground(this.abandon());
    this.#limitRun();
    inBackground(this.#run());
    this.#begin();
  }

  /** Lets tasks start. Call this after the servers' version of the allocation has been applied. */
  confirm(): void {
    if (this.#confirmed) return;
    const hasWaited = this.awaitsServers;
    this.#confirmed = true;
    this.#doubt = undefined;
    if (hasWaited) this.#tasksChanged();
  }

  /** Applies a new version of the allocation, such as an in-place update or a new desired status. */
  update(allocation: Allocation): void {
    const previous = this.#allocation;
    this.#allocation = allocation;
    this.#context.store.putAllocation(allocation);
    this.#group = findGroup(allocation.Job, allocation.TaskGroup) ?? this.#group;
    for (const task of this.#group?.Tasks ?? []) this.tasks.get(task.Name)?.update(task);
    if (allocation.DesiredTransition?.NoShutdownDelay) for (const task of this.#tasks.all) task.skipShutdownDelay();
    if (this.#group && allocation.Job !== previous.Job) {
      this.#limitRun();
      this.#hooks.update({ kind: "job" });
    }
    if ((allocation as AssignedWait).AwaitedAllocation !== (previous as AssignedWait).AwaitedAllocation)
      this.#hooks.update({ kind: "awaited" });
    if ((allocation.DeploymentID ?? "") !== (previous.DeploymentID ?? "")) {
      // A new deployment tracks the health again, although the tasks keep running.
      this.#health.stop();
      this.#health.status = allocation.DeploymentStatus ?? null;
      this.#store();
      for (const task of this.#tasks.all) task.runAgain();
      if (this.#begun) this.#watchHealth();
    }
    this.onHealthChange();
  }

  /** Stops the tasks in their order, and runs the poststop tasks. Resolves when all have exited. */
  async stop(): Promise<void> {
    if (this.#tasks.intention !== "stop" && !this.terminal) {
      this.#beginStop();
      this.#tasks.stop();
    }
    await this.done;
  }

  /** Like `stop`, without the poststop tasks. A task that is not running takes its final state from `states`. */
  abandon(states?: Allocation["TaskStates"], reason?: events.EventDraft): Promise<void> {
    for (const task of this.#tasks.all) task.kill(reason, states?.[task.name]);
    return this.stop();
  }

  /** Kills all tasks at once, fails the allocation, and deletes its ephemeral files. Resolves when that is done. */
  evict(reason: events.EventDraft): Promise<void> {
    for (const task of this.#tasks.all) task.evict(reason);
    return this.stop();
  }

  /**
   * Restarts one running task, all running tasks, or with `allTasks` the whole lifecycle. Resolves when that is
   * recorded. With `rolling`, a service's restart waits for the leader's grant. @throws `taskNotRunning`
   */
  restart(name: string | undefined, { allTasks = false, rolling = false } = {}): Promise<void> {
    const finished = this.#tasks.all.filter((task) => (name ?? task.name) === task.name && task.runAgain());
    const running = this.#tasks.all.filter((task) => task.state.State === TaskStateName.running);
    const chosen = running.filter((task) => name === undefined || task.name === name);
    const waits = rolling && !this.#allocation.Job.Type.endsWith("batch") && !this.signal.aborted;
    // A task between two starts, as during somebody else's restart, meets the request with its next start.
    const isBetweenStarts = ({ state }: TaskRunner): boolean =>
      !allTasks && state.State === TaskStateName.pending && state.StartedAt !== null;
    const returning = this.#tasks.all.filter((task) => isBetweenStarts(task) && (name ?? task.name) === task.name);
    const asked = waits ? [...chosen, ...returning] : [];
    const serving = asked.filter((task) => isLongRunning(this.#tasks.definitionOf(task.name)));
    if (serving.length > 0) for (const task of serving) this.#rolling.request(task, USER_RESTART_REASON, { allTasks });
    else if (allTasks) this.restartAll();
    else if (chosen.length + finished.length === 0) throw errors.taskNotRunning();
    else for (const task of chosen) task.restart();
    return this.#saved();
  }

  restartAll(): void {
    this.#tasks.restart();
  }

  followNodeAddress(): void {
    if (!this.terminal) this.#hooks.update({ kind: "nodeAddress" });
  }

  /** The machine shuts down: withdraws the services, and starts no further task. The next agent continues. */
  halt(): void {
    this.#stopWatching();
    this.#hooks.update({ kind: "stopping" });
    this.#tasks.shutDown("halted");
  }

  /** After `halt`: stops the tasks in their order. */
  stopForShutdown(): void {
    this.#tasks.shutDown("stopping");
  }

  /** Stops supervising the tasks and leaves them running. Called when the agent exits. */
  detach(): void {
    this.#detached = true;
    this.#runLimit.stop();
    this.#abort.abort();
    inBackground(this.#hooks.stop("detached"));
    this.#tasks.detach();
  }

  /** The latest results of the service checks, by check ID. Null if no check is running. */
  checkResults(): Record<string, CheckResult> | null {
    return this.#hooks.checkResults;
  }

  emit(draft: events.EventDraft): void {
    for (const task of this.#tasks.all) task.emit(draft);
  }

  onHealthChange(): void {
    if (this.#group) this.#monitor.observe();
    this.#health.observe();
    this.#rolling.observe();
  }

  localAllocation(id: string): AllocationRunner | undefined {
    return this.#context.runnerOf(id);
  }

  localAllocations(): Iterable<AllocationRunner> {
    return this.#context.runners();
  }

  /** The update that reports the allocation's state to the servers. */
  clientUpdate(): AllocClientUpdate {
    const { status, description } = this.status;
    const health = this.#tasks.halted ? PresentHealth.unhealthy : this.#monitor.health;
    // A revert needs to know whether the copies that a release has replaced were still working.
    if (!this.signal.aborted && health === PresentHealth.unhealthy) this.#healthAfterStop = health;
    if (!this.signal.aborted && health === PresentHealth.healthy) this.#healthAfterStop = undefined;
    const Health = this.signal.aborted ? this.#healthAfterStop : health;
    const states = [...this.#tasks.states()].map(([name, state]) => [name, { ...state, Health }] as const);
    return {
      ID: this.id,
      ClientStatus: status,
      ClientDescription: description,
      TaskStates: Object.fromEntries(states),
      ...(this.#health.status && { DeploymentStatus: this.#health.status }),
      NetworkStatus: this.networkStatus,
      ModifyTime: nowNs(this.#context.clock),
    };
  }

  async #run(): Promise<void> {
    await this.#tasks.run();
    this.#runLimit.stop();
    this.#abort.abort();
    if (!this.#detached) {
      this.#context.onChange(this);
      if (this.evicted) await this.#removeEvictedFiles();
      await this.#hooks.stop("finished");
    }
    this.#isDone = true;
    this.#done.resolve();
  }

  #removeEvictedFiles(): Promise<void> {
    return removeEvictedFiles(this.directory, [...this.tasks.keys()], this.stickyPaths).catch((error: unknown) =>
      this.#context.logger.warn("cannot remove an allocation's files", { allocation: this.id, error }),
    );
  }

  /** Ensures the hooks and then lets tasks start, once it is known which tasks run and that the others are wanted. */
  #begin(): void {
    const { all } = this.#tasks;
    if (all.some((task) => task.recovering)) return;
    this.#recovery.resolve();
    if (this.#begun || this.terminal || this.awaitsServers || this.#tasks.halted) return;
    this.#begun = true;
    this.#watchHealth();
    if (all.some((task) => task.running)) {
      inBackground(this.#hooks.ensureEach());
      return this.#tasks.allowStarts();
    }
    inBackground(
      this.#hooks.ensureInOrder().then((failure) => {
        if (this.#tasks.halted) return;
        const event = failure && !this.signal.aborted && events.setupFailure(errorMessage(failure.error));
        if (event) for (const task of this.#tasks.all) task.kill(event, { Failed: true });
        // Poststop tasks would run without the disk and the volumes, beside a predecessor that is still stopping.
        const wasInterrupted = this.signal.aborted && !this.#detached && !all.some((task) => task.hasRun);
        if (wasInterrupted) for (const task of all) task.kill();
        this.#tasks.allowStarts();
      }),
    );
  }

  #stopWatching(): void {
    this.#rolling.stop();
    this.#health.stop();
    this.#monitor.stop();
  }

  #beginStop(): void {
    this.#abort.abort();
    this.#hooks.update({ kind: "stopping" });
  }

  #createTask(options: Parameters<AllocationTasksOptions["createTask"]>[0]): TaskRunner {
    const { drivers, records } = this.#context;
    const runner: TaskRunner = new TaskRunner({
      ...this.#context,
      ...options,
      allocation: this.#allocation,
      group: this.group,
      driver: drivers.get(options.task.Driver),
      directory: this.directory,
      record: records.of(this.id, options.task.Name),
      networkStatus: () => this.networkStatus,
      createHooks: (context) => this.#hooks.forTask(context),
      isStopped: () => this.#tasks.intention === "stop",
      onStopping: () => this.#beforeTaskStops(runner),
      requestRestart: (change) => this.#rolling.requestFor(runner, change),
      onChange: () => this.#tasksChanged(),
      saved: () => this.#saved(),
    });
    return runner;
  }

  #tasksChanged(): void {
    if (this.#detached) return;
    this.#hooks.update({ kind: "taskState" });
    if (this.#runLimit.startedAtMs === undefined) this.#limitRun();
    this.#tasks.coordinate();
    this.#begin();
    this.onHealthChange();
    this.#save();
  }

  /** One report must have both, because a promotion can follow the verdict at once. */
  #onVerdict(): void {
    if (this.#health.status?.Healthy) this.#monitor.trustRunningTasks();
    this.#monitor.observe();
    this.#save();
  }

  #save(): void {
    this.#store();
    this.#context.onChange(this);
  }

  #store(): void {
    this.#context.store.putProgress(this.id, {
      tasks: Object.fromEntries(this.#tasks.all.map((task) => [task.name, task.stored])),
      deploymentStatus: this.#health.status,
      startedAtMs: this.#runLimit.startedAtMs,
      failedStarts: this.#monitor.failedStarts,
      intention: this.#tasks.intention,
      doubt: this.#doubt,
    });
  }

  /** A full disk must not keep a task from stopping or restarting. `AllocationSet` reports it, and writes again. */
  #saved(): Promise<void> {
    return this.#context.store.flush().catch(() => undefined);
  }

  #limitRun(): void {
    if (!this.#group?.MaxRunDuration) return this.#runLimit.stop();
    if (this.#tasks.all.some((task) => task.hasRun) && !this.terminal)
      this.#runLimit.arm(this.#allocation.Job, this.#group);
  }

  /** The limit applies to the whole allocation, so poststop tasks are killed too, or never start. */
  #timeOut(limitNs: number): void {
    inBackground(this.abandon(undefined, events.runLimitExceeded(limitNs)));
  }

  /** Notifies the hooks that a task is about to be killed, and returns its shutdown delay in nanoseconds. */
  #beforeTaskStops(task: TaskRunner): number {
    this.#hooks.update({ kind: "taskStopping", task: task.name });
    return this.#allocation.DesiredTransition?.NoShutdownDelay === true ? 0 : this.#tasks.shutdownDelayNsOf(task.name);
  }

  #watchHealth(): void {
    if (!this.signal.aborted && !clientTerminal({ ClientStatus: this.status.status })) this.#health.start();
  }
}
