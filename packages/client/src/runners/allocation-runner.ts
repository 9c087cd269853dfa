import type { Driver } from "@steppe/drivers";
import { type Clock, errorMessage, inBackground, type Logger, must, nowNs, type Random } from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  type AllocClientUpdate,
  type AllocDeploymentStatus,
  type AllocNetworkStatus,
  clientTerminal,
  type Node,
  type Task,
  type TaskGroup,
  type TaskState,
  TaskStateName,
} from "@steppe/structs";

import { AllocationDirectory } from "../directory/allocation-directory.js";
import type { LogRotator } from "../directory/log-files.js";
import { errors } from "../errors/index.js";
import type { AllocationContext, HookProvider } from "../hooks/hook.js";
import type { StateStore, StoredAllocation, StoredTask } from "../state/state-store.js";
import type { CheckResult } from "../tasks/check-result.js";
import * as events from "../tasks/task-events.js";
import { type StopCause, newGate, type PhaseGate, taskOrder, type TaskPhase, taskPhase } from "../tasks/task-order.js";
import { AllocationHealth, healthRules, type HealthVerdict } from "./allocation-health.js";
import { AllocationHooks } from "./allocation-hooks.js";
import { type ClientStatus, clientStatus } from "./client-status.js";
import { RollingRestarts } from "./rolling-restart.js";
import { RunLimit } from "./run-limit.js";
import { NEW_TASK_STATE, TaskRunner } from "./task-runner.js";

/** What all allocation runners of a node share. */
export interface RunnerContext {
  /** The node as it was last registered. */
  node: () => Node;
  region: string;
  drivers: ReadonlyMap<string, Driver>;
  hooks: readonly HookProvider[];
  allocationsDirectory: string;
  driversDirectory: string;
  maxKillTimeoutMs: number;
  hostVariables: Readonly<Record<string, string | undefined>>;
  /** Resolves when the servers have the node's current services, or after a few seconds. */
  servicesSent: () => Promise<void>;
  rotator: LogRotator;
  store: StateStore;
  clock: Clock;
  random: Random;
  logger: Logger;
  /** Called when the allocation's state has changed and must be reported to the servers. */
  onChange: (runner: AllocationRunner) => void;
  /** The runner of another allocation on this node, if there is one. */
  runnerOf: (id: string) => AllocationRunner | undefined;
  runners: () => Iterable<AllocationRunner>;
}

/** Runs the hooks and tasks of one allocation in their order, derives its status and tracks its deployment health. */
export class AllocationRunner implements AllocationContext {
  readonly id: string;
  readonly directory: AllocationDirectory;
  /** Resolves when all tasks have exited and the hooks have stopped, or when the agent has detached from the tasks. */
  readonly done: Promise<void>;
  readonly #context: RunnerContext;
  readonly #tasks = new Map<string, TaskRunner>();
  readonly #gates = new Map<TaskPhase, PhaseGate>();
  #allocation: Allocation;
  #group: TaskGroup | undefined;
  #deploymentStatus: AllocDeploymentStatus | null;
  #health: AllocationHealth | undefined;
  readonly #hooks: AllocationHooks;
  readonly #runLimit: RunLimit;
  readonly #rolling: RollingRestarts;
  readonly #abort = new AbortController();
  #ready = false;
  #stopping = false;
  #detached = false;
  /** All tasks are to be started again once all have exited. */
  #restartingAll = false;
  #markDone: () => void = () => undefined;

  constructor(context: RunnerContext, allocation: Allocation, stored?: StoredAllocation) {
    this.id = allocation.ID;
    this.#context = context;
    this.#allocation = allocation;
    this.#group = allocation.Job.TaskGroups?.find((group) => group.Name === allocation.TaskGroup);
    this.#deploymentStatus = stored?.deploymentStatus ?? allocation.DeploymentStatus ?? null;
    this.directory = new AllocationDirectory({ ...context, allocationId: allocation.ID });
    this.done = new Promise((resolve) => (this.#markDone = resolve));
    this.#runLimit = new RunLimit(context.clock, stored?.startedAtMs, (limitNs) => this.#timeOut(limitNs));
    this.#rolling = new RollingRestarts(this, context.clock, () => this.#hooks.healthy);
    this.signal.addEventListener("abort", () => this.#rolling.stop());
    // An allocation whose job lacks its group fails at once, and needs no hooks.
    this.#hooks = new AllocationHooks(this.#group ? context.hooks : [], this, context.logger);
    for (const phase of ["prestart", "main", "poststart", "poststop"] as const) this.#gates.set(phase, newGate());
    for (const task of this.#group?.Tasks ?? []) {
      // The earlier agent may have started a task and died before recording it, so every task gets a stored entry.
      const known = stored && (stored.tasks[task.Name] ?? { state: NEW_TASK_STATE, handle: null, ended: false });
      this.#tasks.set(task.Name, this.#newTask(task, known));
    }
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
    return [...this.#tasks.values()].some((task) => task.state.StartedAt !== null || task.dead);
  }

  get tasks(): ReadonlyMap<string, TaskRunner> {
    return this.#tasks;
  }

  get status(): ClientStatus {
    if (this.#tasks.size === 0) {
      return {
        status: AllocClientStatus.failed,
        description: `Task group "${this.#allocation.TaskGroup}" has no tasks`,
      };
    }
    if (this.#restartingAll) return { status: AllocClientStatus.running, description: "Tasks are being restarted" };
    return clientStatus([...this.#tasks.values()].map((task) => task.state));
  }

  /**
   * No task is running, and none will start. A failed allocation is not terminal while its other tasks are stopping.
   */
  get terminal(): boolean {
    return !this.#restartingAll && [...this.#tasks.values()].every((task) => task.dead);
  }

  /** How long the allocation may run without contact to a server. Undefined means forever. */
  get stopAfterDisconnectMs(): number | undefined {
    const ns = this.#group?.Disconnect?.StopOnClientAfter ?? this.#group?.StopAfterClientDisconnect;
    return ns === undefined || ns === null || ns <= 0 ? undefined : ns / 1e6;
  }

  /** Starts the allocation. Call once. A restored allocation first recovers the tasks of the earlier agent. */
  start(): void {
    this.#watchHealth();
    this.#limitRun();
    inBackground(this.#runTasks());
    inBackground(this.#prepare());
    if (this.#tasks.size === 0) this.#context.onChange(this);
  }

  /** Applies a new version of the allocation, such as an in-place update or a new desired status. */
  update(allocation: Allocation): void {
    const previous = this.#allocation;
    this.#allocation = allocation;
    this.#context.store.putAllocation(allocation);
    this.#group = allocation.Job.TaskGroups?.find((group) => group.Name === allocation.TaskGroup) ?? this.#group;
    for (const task of this.#group?.Tasks ?? []) this.#tasks.get(task.Name)?.update(task);
    if (allocation.DesiredTransition?.NoShutdownDelay)
      for (const task of this.#tasks.values()) task.skipShutdownDelay();
    if (this.#group && allocation.Job !== previous.Job) {
      this.#limitRun();
      this.#hooks.update({ kind: "job" });
    }
    if ((allocation.DeploymentID ?? "") !== (previous.DeploymentID ?? "")) {
      // A new deployment tracks the health again, although the tasks keep running.
      this.#deploymentStatus = allocation.DeploymentStatus ?? null;
      this.#health?.stop();
      this.#health = undefined;
      this.#watchHealth();
    }
    this.#rolling.observe();
  }

  /**
   * Stops the leader task, the other main tasks, and the sidecars, then runs the poststop tasks. Resolves when all have
   * exited.
   */
  async stop(): Promise<void> {
    if (!this.#stopping) {
      this.#stopping = true;
      this.#abort.abort();
      this.#health?.stop();
      this.#hooks.update({ kind: "stopping" });
      const leader = [...this.#tasks.values()].find((task) => this.#taskOf(task.name)?.Leader);
      if (leader && !leader.dead) leader.kill();
      else this.#killAll();
      this.#coordinate();
    }
    await this.done;
  }

  /** Restarts one running task, or all running tasks. @throws `taskNotRunning` */
  restart(name: string | undefined): void {
    const running = [...this.#tasks.values()].filter((task) => task.state.State === TaskStateName.running);
    const chosen = running.filter((task) => name === undefined || task.name === name);
    if (chosen.length === 0) throw errors.taskNotRunning();
    for (const task of chosen) task.restart();
  }

  /**
   * Stops all tasks and runs the whole lifecycle again, including tasks that had already exited. @throws
   * `taskNotRunning`
   */
  restartAll(): void {
    if (this.terminal || this.#stopping) throw errors.taskNotRunning();
    this.#restartingAll = true;
    const reason = events.restartSignaled("User requested all tasks to restart");
    for (const task of this.#tasks.values())
      if (!this.#mustOutliveMainTasks(task)) task.kill(task.state.StartedAt === null ? undefined : reason);
    this.#coordinate();
  }

  /** Stops supervising the tasks and leaves them running. Called when the agent exits. */
  detach(): void {
    this.#detached = true;
    this.#runLimit.stop();
    this.#abort.abort();
    this.#health?.stop();
    inBackground(this.#hooks.stop("detached"));
    for (const task of this.#tasks.values()) task.detach();
  }

  /** The latest results of the service checks, by check ID. Null if no check is running. */
  checkResults(): Record<string, CheckResult> | null {
    return this.#hooks.checkResults;
  }

  /** The command of a task's action, interpolated with its environment. @throws `unknownAction` */
  actionCommand(name: string, action: string): string[] {
    const found = this.#taskOf(name)?.Actions?.find((other) => other.Name === action);
    if (!found) throw errors.unknownAction({ task: name, action });
    const environment = must(this.#tasks.get(name), "every task has a runner").environment;
    return [found.Command, ...(found.Args ?? [])].map((word) => environment.interpolate(word));
  }

  emit(draft: events.EventDraft): void {
    for (const task of this.#tasks.values()) task.emit(draft);
  }

  onHealthChange(): void {
    this.#health?.observe(this.#states());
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
    return {
      ID: this.id,
      ClientStatus: status,
      ClientDescription: description,
      TaskStates: Object.fromEntries(this.#states()),
      ...(this.#deploymentStatus && { DeploymentStatus: this.#deploymentStatus }),
      NetworkStatus: this.networkStatus,
      ModifyTime: nowNs(this.#context.clock),
    };
  }

  async #runTasks(): Promise<void> {
    for (;;) {
      await Promise.all([...this.#tasks.values()].map((task) => task.run()));
      if (!this.#restartingAll) break;
      this.#restartingAll = false;
      if (this.#stopping || this.#detached) break;
      this.#recreateTasks();
    }
    this.#health?.stop();
    this.#runLimit.stop();
    if (!this.#detached) {
      this.#context.onChange(this);
      await this.#hooks.stop("finished");
    }
    this.#markDone();
  }

  /** Replaces all task runners. The new ones keep only the events and the restart count. */
  #recreateTasks(): void {
    for (const phase of this.#gates.keys()) this.#gates.set(phase, newGate());
    for (const { name, stored } of [...this.#tasks.values()]) {
      const task = this.#taskOf(name);
      const { Events, Restarts, LastRestart, StartedAt } = stored.state;
      // A task that has not run yet, such as a poststop task, is not restarted.
      const counted =
        StartedAt === null ? { Restarts, LastRestart } : { Restarts: Restarts + 1, LastRestart: this.#now() };
      const state = { ...NEW_TASK_STATE, Events, ...counted };
      if (task) this.#tasks.set(name, this.#newTask(task, { ...stored, state }));
    }
    this.#coordinate();
  }

  /** Prepares or restores the allocation's hooks, then lets the tasks start. */
  async #prepare(): Promise<void> {
    if (!this.started) {
      const failure = await this.#hooks.prepare();
      if (failure && !this.signal.aborted)
        for (const task of this.#tasks.values()) task.failSetup(errorMessage(failure.error));
    } else if (!this.terminal) await this.#hooks.restore();
    if (this.#detached) return;
    this.#ready = true;
    this.#coordinate();
  }

  #newTask(task: Task, stored: StoredTask | undefined): TaskRunner {
    const { drivers, node } = this.#context;
    return new TaskRunner({
      ...this.#context,
      allocation: this.#allocation,
      group: this.group,
      task,
      driver: drivers.get(task.Driver),
      directory: this.directory,
      networkStatus: () => this.networkStatus,
      createHooks: (context) => this.#hooks.forTask(context),
      node: node(),
      phaseOpened: this.#gate(taskPhase(task)).opened,
      onStopping: (runner) => this.#beforeTaskStops(runner),
      onRollingChange: (runner, reason) => this.#rolling.request(runner, reason),
      onChange: () => this.#taskChanged(),
      stored,
    });
  }

  #taskChanged(): void {
    if (this.#detached) return;
    const states = this.#states();
    this.#hooks.update({ kind: "taskState" });
    this.#health?.observe(states);
    if (this.#runLimit.startedAtMs === undefined) this.#limitRun();
    this.#coordinate();
    this.#rolling.observe();
    this.#saveProgress();
    this.#context.onChange(this);
  }

  #saveProgress(): void {
    const tasks = Object.fromEntries([...this.#tasks].map(([name, task]) => [name, task.stored]));
    const { startedAtMs } = this.#runLimit;
    this.#context.store.putProgress(this.id, { tasks, deploymentStatus: this.#deploymentStatus, startedAtMs });
  }

  #limitRun(): void {
    if (!this.#group?.MaxRunDuration) return this.#runLimit.stop();
    if (this.started && !this.terminal) this.#runLimit.arm(this.#allocation.Job, this.#group);
  }

  /** The limit applies to the whole allocation, so poststop tasks are killed too, or never start. */
  #timeOut(limitNs: number): void {
    for (const task of this.#tasks.values()) task.kill(events.runLimitExceeded(limitNs));
    inBackground(this.stop());
  }

  /** Opens the gates of the phases that may start, and kills tasks if the exit of a sibling requires it. */
  #coordinate(): void {
    const order = taskOrder(this.#group?.Tasks ?? [], this.#states());
    if (this.#ready || this.#stopping) for (const phase of order.open) this.#gate(phase).open();
    const leaderDead = order.end?.kind === "leaderDead";
    if (this.#stopping && (leaderDead || order.end)) this.#killAll();
    else if (order.end) this.#killAll(order.end);
  }

  /** Kills all tasks except poststop ones. Called again after each exit, because sidecars wait for the main tasks. */
  #killAll(reason?: StopCause): void {
    for (const task of this.#tasks.values()) {
      const definition = this.#taskOf(task.name);
      if (definition && taskPhase(definition) === "poststop") continue;
      // A poststart task that is not a sidecar may start and finish after the main tasks.
      if (reason?.kind === "mainDead" && definition?.Lifecycle && !definition.Lifecycle.Sidecar) continue;
      if (!this.#mustOutliveMainTasks(task)) task.kill(reason && events.siblingExited(reason));
    }
  }

  /** Main tasks need their sidecars, such as proxies and log shippers, until they have exited. */
  #mustOutliveMainTasks(task: TaskRunner): boolean {
    const isMain = ({ name }: TaskRunner): boolean => !this.#taskOf(name)?.Lifecycle;
    return (
      this.#taskOf(task.name)?.Lifecycle?.Sidecar === true &&
      [...this.#tasks.values()].some((other) => isMain(other) && !other.dead)
    );
  }

  /** Notifies the hooks that a task is about to be killed, and returns its shutdown delay in nanoseconds. */
  #beforeTaskStops(task: TaskRunner): number {
    this.#hooks.update({ kind: "taskStopping", task: task.name });
    if (this.#allocation.DesiredTransition?.NoShutdownDelay === true) return 0;
    const definition = this.#taskOf(task.name);
    // The group's delay has already passed if a sidecar is stopped after the main tasks.
    const ofGroup = definition?.Lifecycle && this.#stopping ? 0 : (this.#group?.ShutdownDelay ?? 0);
    return (definition?.ShutdownDelay ?? 0) || ofGroup;
  }

  #watchHealth(): void {
    const group = this.#group;
    if (!group || this.#health || clientTerminal({ ClientStatus: this.status.status })) return;
    if (typeof this.#deploymentStatus?.Healthy === "boolean") return;
    const rules = healthRules(this.#allocation, group);
    if (!rules) return;
    const { clock } = this.#context;
    this.#health = new AllocationHealth({
      rules,
      tasks: group.Tasks,
      clock,
      checksHealthy: () => this.#hooks.healthy,
      onVerdict: (verdict) => this.#recordHealth(verdict),
    });
    this.#health.observe(this.#states());
  }

  #recordHealth({ healthy, reason }: HealthVerdict): void {
    const known = this.#allocation.DeploymentStatus;
    this.#deploymentStatus = {
      Healthy: healthy,
      Timestamp: this.#now(),
      Canary: known?.Canary ?? false,
      ModifyIndex: known?.ModifyIndex ?? 0,
    };
    if (!healthy) this.emit(events.unhealthy(reason));
    this.#saveProgress();
    this.#context.onChange(this);
  }

  #now(): string {
    return new Date(this.#context.clock.nowMs()).toISOString();
  }

  #states(): Map<string, TaskState> {
    return new Map([...this.#tasks].map(([name, task]) => [name, task.state]));
  }

  #taskOf(name: string): Task | undefined {
    return this.#group?.Tasks.find((task) => task.Name === name);
  }

  #gate(phase: TaskPhase): PhaseGate {
    return this.#gates.get(phase) as PhaseGate;
  }
}
