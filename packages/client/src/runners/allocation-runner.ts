import { type Clock, errorMessage, must, nowNs, type Random } from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  type AllocClientUpdate,
  type AllocDeploymentStatus,
  clientTerminal,
  keepsDisk,
  type Node,
  type ServiceRegistration,
  type Task,
  type TaskGroup,
  type TaskState,
  TaskStateName,
} from "@steppe/structs";

import { AllocationDirectory } from "../directory/allocation-directory.js";
import type { LogRotator } from "../directory/log-files.js";
import { errors } from "../errors/index.js";
import type { ArtifactSettings } from "../hooks/artifacts/settings.js";
import { AllocationNetwork, type NetworkContext, NO_ADDRESS, ownNetwork } from "../hooks/network/allocation-network.js";
import { migrateDisk } from "../hooks/previous-allocation/disk-migration.js";
import { AllocationServices } from "../hooks/services/allocation-services.js";
import type { CheckResult } from "../hooks/services/check-runner.js";
import type { TaskApiOptions } from "../hooks/task-api/task-api.js";
import type { TemplateSettings } from "../hooks/templates/template-settings.js";
import type { IdentitySigner } from "../servers/identity-signer.js";
import type { ServerPool } from "../servers/server-pool.js";
import type { StoredAllocation, StoredTask } from "../state/state-store.js";
import * as events from "../tasks/task-events.js";
import { type EndReason, newGate, type PhaseGate, taskOrder, type TaskPhase, taskPhase } from "../tasks/task-order.js";
import { earlierWriter } from "../volumes/volume-users.js";
import { AllocationHealth, healthRules, type HealthVerdict } from "./allocation-health.js";
import { type ClientStatus, clientStatus } from "./client-status.js";
import { RunLimit } from "./run-limit.js";
import { NEW_TASK_STATE, TaskRunner } from "./task-runner.js";

/** What all allocations of a node share. */
export interface RunnerContext extends NetworkContext {
  /** The node as it was last registered. */
  node: () => Node;
  allocationsDirectory: string;
  driversDirectory: string;
  providersDirectory: string;
  maxKillTimeoutMs: number;
  artifacts: ArtifactSettings;
  templates: TemplateSettings;
  hostVariables: Readonly<Record<string, string | undefined>>;
  rotator: LogRotator;
  pool: ServerPool;
  tls?: TaskApiOptions["tls"];
  signer: IdentitySigner;
  clock: Clock;
  random: Random;
  /** The allocation's state changed: the servers should hear of it. */
  onChange: (runner: AllocationRunner) => void;
  /** Tells the servers which services an allocation offers. */
  registerServices: (allocationId: string, rows: readonly ServiceRegistration[]) => void;
  /** The runner of another allocation on this node, if there is one. */
  runnerOf: (id: string) => AllocationRunner | undefined;
  runners: () => Iterable<AllocationRunner>;
}

/** Runs the tasks of one allocation in their order, derives its status and judges its health. */
export class AllocationRunner {
  readonly id: string;
  readonly directory: AllocationDirectory;
  /** Resolves when all tasks have ended (or the agent let go of them). */
  readonly done: Promise<void>;
  readonly #context: RunnerContext;
  readonly #tasks = new Map<string, TaskRunner>();
  readonly #turns = new Map<TaskPhase, PhaseGate>();
  #allocation: Allocation;
  #group: TaskGroup | undefined;
  #deploymentStatus: AllocDeploymentStatus | null;
  #health: AllocationHealth | undefined;
  readonly #services: AllocationServices | undefined;
  readonly #network: AllocationNetwork | undefined;
  readonly #runLimit: RunLimit;
  /** Ends what is done before the tasks begin; there only while something is. */
  #preparing: AbortController | undefined;
  #ready = false;
  #stopping = false;
  #detached = false;
  /** All tasks are to begin again when all have ended. */
  #startingOver = false;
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
    const network = this.#group && ownNetwork(this.#group);
    if (this.#group && network)
      this.#network = new AllocationNetwork({
        ...context,
        allocation,
        group: this.#group,
        network,
        resolverFile: this.directory.resolverFile,
      });
    for (const phase of ["prestart", "main", "poststart", "poststop"] as const) this.#turns.set(phase, newGate());
    for (const task of this.#group?.Tasks ?? []) {
      // A restored allocation may have tasks that the earlier agent started and did not live to record.
      const known = stored && (stored.tasks[task.Name] ?? { state: NEW_TASK_STATE, handle: null, ended: false });
      this.#tasks.set(task.Name, this.#newTask(task, known));
    }
    this.#services = this.#group && this.#newServices(this.#group);
  }

  get allocation(): Allocation {
    return this.#allocation;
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
    if (this.#startingOver) return { status: AllocClientStatus.running, description: "Tasks are being restarted" };
    return clientStatus([...this.#tasks.values()].map((task) => task.state));
  }

  /** No task runs and none will: a failed allocation whose other tasks are still ending is not there yet. */
  get terminal(): boolean {
    return !this.#startingOver && [...this.#tasks.values()].every((task) => task.dead);
  }

  /** How long it may run without a word from a server; undefined for ever. */
  get stopAfterDisconnectMs(): number | undefined {
    const ns = this.#group?.Disconnect?.StopOnClientAfter ?? this.#group?.StopAfterClientDisconnect;
    return ns === undefined || ns === null || ns <= 0 ? undefined : ns / 1e6;
  }

  /** Begins to run. Call once; a restored allocation looks for the tasks of the earlier agent first. */
  start(): void {
    this.#watchHealth();
    this.#limitRun();
    void this.#runTasks();
    void this.#prepare();
    if (this.#tasks.size === 0) this.#context.onChange(this);
  }

  /** Takes over a new version of the allocation: an in-place update, or a wish to stop. */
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
      this.#services?.update(this.#group);
      this.#services?.observe(this.#states());
    }
    if ((allocation.DeploymentID ?? "") !== (previous.DeploymentID ?? "")) {
      // A new deployment judges the allocation anew, though its tasks go on.
      this.#deploymentStatus = allocation.DeploymentStatus ?? null;
      this.#health?.stop();
      this.#health = undefined;
      this.#watchHealth();
    }
  }

  /** Ends all tasks: the leader, other main tasks, sidecars; then poststop tasks run. Resolves when all have ended. */
  async stop(): Promise<void> {
    if (!this.#stopping) {
      this.#stopping = true;
      this.#preparing?.abort();
      this.#health?.stop();
      // Before anything is ended, and before shutdown_delay, which gives those who looked the service up time to go elsewhere.
      this.#services?.withdraw();
      const leader = [...this.#tasks.values()].find((task) => this.#taskOf(task.name)?.Leader);
      if (leader && !leader.dead) leader.kill();
      else this.#killAll();
      this.#coordinate();
    }
    await this.done;
  }

  /** Restarts one running task, or all that run; throws `taskNotRunning`. */
  restart(name: string | undefined): void {
    const running = [...this.#tasks.values()].filter((task) => task.state.State === TaskStateName.running);
    const chosen = running.filter((task) => name === undefined || task.name === name);
    if (chosen.length === 0) throw errors.taskNotRunning();
    for (const task of chosen) task.restart();
  }

  /** Ends all tasks, then begins again with the first, those included that have ended before; throws `taskNotRunning`. */
  restartAll(): void {
    if (this.terminal || this.#stopping) throw errors.taskNotRunning();
    this.#startingOver = true;
    const reason = events.restartSignaled("User requested all tasks to restart");
    for (const task of this.#tasks.values()) if (!this.#outlastsMains(task)) task.kill(reason);
    this.#coordinate();
  }

  /** Lets go of the tasks, which run on without the agent. */
  detach(): void {
    this.#detached = true;
    this.#runLimit.stop();
    this.#preparing?.abort();
    this.#health?.stop();
    this.#services?.detach();
    for (const task of this.#tasks.values()) task.detach();
  }

  /** The latest results of the checks of its services, by the checks' ids; null where there are none. */
  checkResults(): Record<string, CheckResult> | null {
    return this.#services?.results() ?? null;
  }

  /** What an action of a task runs, in the words of its environment. @throws `unknownAction` */
  actionCommand(name: string, action: string): string[] {
    const found = this.#taskOf(name)?.Actions?.find((other) => other.Name === action);
    if (!found) throw errors.unknownAction({ task: name, action });
    const environment = must(this.#tasks.get(name), "every task has a runner").environment;
    return [found.Command, ...(found.Args ?? [])].map((word) => environment.interpolate(word));
  }

  /** What the servers are told. */
  clientUpdate(): AllocClientUpdate {
    const { status, description } = this.status;
    return {
      ID: this.id,
      ClientStatus: status,
      ClientDescription: description,
      TaskStates: Object.fromEntries(this.#states()),
      ...(this.#deploymentStatus && { DeploymentStatus: this.#deploymentStatus }),
      NetworkStatus: this.#network?.status ?? NO_ADDRESS,
      ModifyTime: nowNs(this.#context.clock),
    };
  }

  async #runTasks(): Promise<void> {
    for (;;) {
      await Promise.all([...this.#tasks.values()].map((task) => task.run()));
      if (!this.#startingOver) break;
      this.#startingOver = false;
      if (this.#stopping || this.#detached) break;
      this.#startOver();
    }
    this.#health?.stop();
    this.#runLimit.stop();
    if (!this.#detached) {
      this.#services?.withdraw();
      this.#context.onChange(this);
      await this.#network?.tearDown();
    }
    this.#markDone();
  }

  /** Fresh runners for all tasks; what they remember are their events and how often they were restarted. */
  #startOver(): void {
    for (const phase of this.#turns.keys()) this.#turns.set(phase, newGate());
    for (const { name, stored } of [...this.#tasks.values()]) {
      const task = this.#taskOf(name);
      const { Events, Restarts } = stored.state;
      const state = { ...NEW_TASK_STATE, Events, Restarts: Restarts + 1, LastRestart: this.#now() };
      if (task) this.#tasks.set(name, this.#newTask(task, { ...stored, state }));
    }
    this.#coordinate();
  }

  /**
   * Waits for the allocation that this one replaces, whose ports and sticky disk it may need, and for those that had to make room for it; then lets
   * tasks start.
   */
  async #prepare(): Promise<void> {
    if (!this.#started()) {
      for (const id of this.#allocation.PreemptedAllocations ?? []) {
        const other = this.#context.runnerOf(id);
        await other?.done;
      }
    }
    const previous = this.#allocation.PreviousAllocation ?? "";
    if (previous !== "" && !this.#started()) await this.#inherit(previous);
    if (this.#group?.Volumes) await this.#awaitVolumes();
    this.#ready = true;
    this.#coordinate();
  }

  async #awaitVolumes(): Promise<void> {
    while (!this.#started() && !this.#stopping && !this.#detached) {
      const writer = earlierWriter(this.#allocation, this.#context.node(), this.#context.runners());
      if (!writer) return;
      for (const task of this.#tasks.values())
        task.emit(events.waitingForVolume(writer.volume, writer.user.allocation.ID));
      await writer.user.done;
    }
  }

  /** Waits for the end of the allocation that this one replaces, and takes over its disk where the group wants that. */
  async #inherit(id: string): Promise<void> {
    const previous = this.#context.runnerOf(id);
    await previous?.done;
    const group = this.#group;
    if (!group || !keepsDisk(group)) return;
    const tasks = [...this.#tasks.keys()];
    if (previous) {
      await this.directory
        .adopt(previous.directory, tasks)
        .catch((error: unknown) => this.#startsEmpty(id, errorMessage(error)));
    } else if (group.EphemeralDisk.Migrate) {
      if (this.#stopping || this.#detached) return;
      const { signal } = (this.#preparing = new AbortController());
      for (const task of this.#tasks.values())
        task.emit(events.diskMigration(`Waiting for the disk of allocation ${id}`));
      const { failed } = await migrateDisk({
        ...this.#context,
        previous: id,
        nodeId: this.#allocation.NodeID,
        directory: this.directory,
        tasks,
        signal,
      });
      if (failed !== undefined && !signal.aborted) this.#startsEmpty(id, failed);
    }
  }

  #startsEmpty(previous: string, reason: string): void {
    this.#context.logger.warn("cannot take over a disk", { allocation: this.id, previous, reason });
    const text = `Starting with an empty disk: that of allocation ${previous} cannot be had: ${reason}`;
    for (const task of this.#tasks.values()) task.emit(events.diskMigration(text));
  }

  #started(): boolean {
    return [...this.#tasks.values()].some((task) => task.state.StartedAt !== null || task.dead);
  }

  #newTask(task: Task, stored: StoredTask | undefined): TaskRunner {
    const { drivers, node } = this.#context;
    return new TaskRunner({
      ...this.#context,
      allocation: this.#allocation,
      group: this.#group as TaskGroup,
      task,
      driver: drivers.get(task.Driver),
      directory: this.directory,
      network: this.#network,
      node: node(),
      turn: this.#turn(taskPhase(task)).opened,
      onEnding: (runner) => this.#leave(runner),
      onChange: () => this.#taskChanged(),
      stored,
    });
  }

  #newServices(group: TaskGroup): AllocationServices | undefined {
    const any = (group.Services ?? []).length + group.Tasks.flatMap((task) => task.Services ?? []).length > 0;
    if (!any) return undefined;
    const { node, clock, random, registerServices } = this.#context;
    return new AllocationServices({
      allocation: this.#allocation,
      group,
      node,
      network: () => this.#network?.status ?? NO_ADDRESS,
      environment: (task) => must(this.#tasks.get(task.Name), "every task has a runner").environment,
      handle: (task) => this.#tasks.get(task)?.handle,
      register: (rows) => registerServices(this.id, rows),
      onCheckChange: () => this.#health?.observe(this.#states()),
      onUnhealthy: (task, check) => this.#failUnhealthy(task, check),
      clock,
      random,
    });
  }

  /** A check that belongs to no task speaks for all that last. */
  #failUnhealthy(name: string | undefined, check: string): void {
    for (const task of this.#tasks.values()) {
      const lifecycle = this.#taskOf(task.name)?.Lifecycle;
      const lasting = !lifecycle || lifecycle.Sidecar;
      if (name === undefined ? lasting : task.name === name) task.fail(`healthcheck: check "${check}" unhealthy`);
    }
  }

  #taskChanged(): void {
    if (this.#detached) return;
    const states = this.#states();
    this.#services?.observe(states);
    this.#health?.observe(states);
    if (this.#runLimit.startedAtMs === undefined) this.#limitRun();
    this.#coordinate();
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
    if (this.#started() && !this.terminal) this.#runLimit.arm(this.#allocation.Job, this.#group);
  }

  /** The limit is for the whole allocation: poststop tasks end too, or do not start. */
  #timeOut(limitNs: number): void {
    for (const task of this.#tasks.values()) task.kill(events.runLimitExceeded(limitNs));
    void this.stop();
  }

  /** Opens the phases whose turn has come, and ends tasks whose siblings' ends demand it. */
  #coordinate(): void {
    const order = taskOrder(this.#group?.Tasks ?? [], this.#states());
    if (this.#ready || this.#stopping) for (const phase of order.open) this.#turn(phase).open();
    const leaderDead = order.end?.kind === "leaderDead";
    if (this.#stopping && (leaderDead || order.end)) this.#killAll();
    else if (order.end) this.#killAll(order.end);
  }

  /** Called again at each end of a task: those that have to wait for others go then. */
  #killAll(reason?: EndReason): void {
    for (const task of this.#tasks.values()) {
      const definition = this.#taskOf(task.name);
      if (definition && taskPhase(definition) === "poststop") continue;
      // Whatever has no end of its own coming goes; a poststart task may finish after the main tasks.
      if (reason?.kind === "mainDead" && definition?.Lifecycle && !definition.Lifecycle.Sidecar && task.handle)
        continue;
      if (!this.#outlastsMains(task)) task.kill(reason && events.endOfSibling(reason));
    }
  }

  /** Main tasks need their proxies and log shippers until they have ended. */
  #outlastsMains(task: TaskRunner): boolean {
    const isMain = ({ name }: TaskRunner): boolean => !this.#taskOf(name)?.Lifecycle;
    return (
      this.#taskOf(task.name)?.Lifecycle?.Sidecar === true &&
      [...this.#tasks.values()].some((other) => isMain(other) && !other.dead)
    );
  }

  /** Nobody is sent to a task that is about to be ended; returns how long those that are on their way have. */
  #leave(task: TaskRunner): number {
    this.#services?.leave(task.name, this.#states());
    if (this.#allocation.DesiredTransition?.NoShutdownDelay === true) return 0;
    const definition = this.#taskOf(task.name);
    // The group's delay has passed already where a sidecar is ended after the main tasks.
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
      checksHealthy: () => this.#services?.healthy ?? true,
      onVerdict: (verdict) => this.#judge(verdict),
    });
    this.#health.observe(this.#states());
  }

  #judge({ healthy, reason }: HealthVerdict): void {
    const known = this.#allocation.DeploymentStatus;
    this.#deploymentStatus = {
      Healthy: healthy,
      Timestamp: this.#now(),
      Canary: known?.Canary ?? false,
      ModifyIndex: known?.ModifyIndex ?? 0,
    };
    if (!healthy) for (const task of this.#tasks.values()) task.emit(events.unhealthy(reason));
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

  #turn(phase: TaskPhase): PhaseGate {
    return this.#turns.get(phase) as PhaseGate;
  }
}
