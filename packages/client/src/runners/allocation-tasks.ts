import { must } from "@steppe/shared";
import {
  isMeshSidecar,
  type Task,
  type TaskGroup,
  type TaskState,
  TaskStateName,
  USER_RESTART_ALL_REASON,
  wasCutShort,
} from "@steppe/structs";

import { errors } from "../errors/index.js";
import type { StoredProgress, StoredTask } from "../state/state-store.js";
import * as events from "../tasks/task-events.js";
import { type StopCause, taskOrder, type TaskPhase, taskPhase } from "../tasks/task-order.js";
import { isLongRunning } from "./allocation-health.js";
import type { TaskRunnerOptions } from "./task-runner-options.js";
import { shutdownDelayNs } from "./shutdown-delay.js";
import type { TaskRunner } from "./task-runner.js";

export interface AllocationTasksOptions {
  /** The current version. Undefined if the allocation's job lacks its group. */
  readonly group: () => TaskGroup | undefined;
  readonly createTask: (options: Pick<TaskRunnerOptions, "task" | "stored" | "isRestored" | "mayStart">) => TaskRunner;
  readonly onChange: () => void;
  readonly now: () => string;
  /** What an earlier agent stored. */
  readonly stored: StoredProgress | undefined;
}

/** The state of a task that has no events yet. */
export const NEW_TASK_STATE: TaskState = {
  State: TaskStateName.pending,
  Failed: false,
  Restarts: 0,
  LastRestart: null,
  StartedAt: null,
  FinishedAt: null,
  Events: [],
  Paused: "",
};

const NEW_TASK: StoredTask = { state: NEW_TASK_STATE, handle: null, ended: false };

/** The tasks of one allocation. Starts and stops them in the order of their lifecycle. */
export class AllocationTasks {
  readonly runners = new Map<string, TaskRunner>();
  readonly #options: AllocationTasksOptions;
  readonly #gates = new Map<TaskPhase, PromiseWithResolvers<void>>();
  #intention: StoredProgress["intention"];
  /** A task has ended in a way that ends the others. */
  #isEnding = false;
  #mayStart = false;
  #detached = false;
  #shutdown: "halted" | "stopping" | undefined;

  constructor(options: AllocationTasksOptions) {
    this.#options = options;
    this.#intention = options.stored?.intention;
  }

  /** Creates the runners. This is no part of the constructor, because their hooks look at this object. */
  create(): void {
    const { stored } = this.#options;
    const after = stored?.doubt === "reboot" ? afterReboot : (task: StoredTask) => task;
    // The earlier agent may have started a task and died before recording it, so every task counts as restored.
    this.#create((name) => after(stored?.tasks[name] ?? NEW_TASK), stored !== undefined);
  }

  get intention(): StoredProgress["intention"] {
    return this.#intention;
  }

  /** No task is running, and none will start. */
  get ended(): boolean {
    return this.#intention !== "restart" && this.all.every((task) => task.dead);
  }

  /** The tasks are being stopped for good, or have ended. */
  get ending(): boolean {
    return this.#intention === "stop" || (this.#isEnding && this.#intention === undefined);
  }

  get halted(): boolean {
    return this.#shutdown !== undefined;
  }

  get all(): TaskRunner[] {
    return [...this.runners.values()];
  }

  states(): Map<string, TaskState> {
    return new Map([...this.runners].map(([name, task]) => [name, task.state]));
  }

  /** A task that has ended for a restart of all tasks has not died. */
  statesForHealth(): Map<string, TaskState> {
    return this.#intention === "restart" ? new Map(this.all.map(({ name }) => [name, NEW_TASK_STATE])) : this.states();
  }

  confirmRunning(): Promise<boolean>[] {
    const longRunning = this.all.filter(({ name }) => isLongRunning(this.definitionOf(name)));
    return longRunning.flatMap(({ handle }) => handle?.isRunning?.() ?? []);
  }

  shutdownDelayNsOf(name: string): number {
    const [group, definition] = [this.#options.group(), this.definitionOf(name)];
    if (!group || !definition) return 0;
    const hasExited = (task: TaskRunner | undefined): boolean => (this.halted ? !task?.running : task?.dead === true);
    return shutdownDelayNs(group, definition, {
      isAllocationStopped: this.halted || this.#intention === "stop",
      haveMainTasksExited: group.Tasks.every(({ Name, Lifecycle }) => Lifecycle || hasExited(this.runners.get(Name))),
    });
  }

  definitionOf(name: string): Task | undefined {
    return this.#options.group()?.Tasks.find((task) => task.Name === name);
  }

  /** Resolves when all tasks have ended for good, or the agent has detached from them. */
  async run(): Promise<void> {
    for (;;) {
      this.coordinate();
      await Promise.all(this.all.map((task) => task.run()));
      if (!this.#detached) await Promise.all(this.all.map((task) => task.removeRecord()));
      if (this.#intention !== "restart" || this.#detached) return;
      this.#intention = undefined;
      this.#create((name) => this.#restarted(must(this.runners.get(name), "every task has a runner").stored), false);
      this.#options.onChange();
    }
  }

  /** No task starts before this is called. */
  allowStarts(): void {
    this.#mayStart = true;
    this.coordinate();
  }

  /** Stops the leader task, the other main tasks, and the sidecars, then runs the poststop tasks. */
  stop(): void {
    this.#intend("stop");
  }

  /** Stops all tasks, and runs the whole lifecycle again, including tasks that had ended. @throws `taskNotRunning` */
  restart(): void {
    if (this.ended || this.#intention === "stop") throw errors.taskNotRunning();
    this.#intend("restart");
  }

  /** The steps of the machine's shutdown. No task ends for good by them, and so no poststop task runs. */
  shutDown(step: "halted" | "stopping"): void {
    this.#shutdown = step;
    this.#options.onChange();
  }

  detach(): void {
    this.#detached = true;
    for (const task of this.all) task.detach();
  }

  /** Lets the phases start whose time has come, and kills the tasks that must end. Call this after every change. */
  coordinate(): void {
    const { all } = this;
    if (this.halted) for (const task of all) task.halt();
    // A lost task counts as not started, so that its phase runs again.
    const states = new Map(all.map(({ name, state, stored }) => [name, stored.lost ? NEW_TASK_STATE : state]));
    const { open, end } = taskOrder(this.#options.group()?.Tasks ?? [], states);
    this.#isEnding = end !== undefined;
    if (this.#intention === "restart") {
      const reason = events.restartSignaled(USER_RESTART_ALL_REASON);
      for (const task of all) if (!this.#isStillNeeded(task)) task.kill(task.hasRun ? reason : undefined);
    } else if (this.#intention === "stop") {
      const leader = all.find((task) => this.definitionOf(task.name)?.Leader && !task.dead);
      if (leader && !end) leader.kill();
      else this.#killAll();
      if (end) this.#recordFinishedWork(end);
    } else if (end) this.#killAll(end);
    if (this.#shutdown === "stopping") this.#stopForShutdown();
    if (this.#mayStart) for (const phase of open) this.#gates.get(phase)?.resolve();
  }

  /**
   * A stop can reach the tasks that only serve others before the agent knows that those have finished, as when no agent
   * ran. They get the event of an ordinary end afterwards, without which the servers would run the work again.
   */
  #recordFinishedWork(end: StopCause): void {
    if (end.kind === "siblingFailed") return;
    const onlyServes = ({ name }: TaskRunner): boolean => {
      const task = this.definitionOf(name);
      if (!task || taskPhase(task) === "poststop") return false;
      return end.kind === "leaderDead" ? !task.Leader : task.Lifecycle?.Sidecar === true;
    };
    const stopped = this.all.filter((task) => task.dead && wasCutShort(task.state));
    // Each event leads here again, for the next task.
    if (stopped.every(onlyServes)) stopped[0]?.emit(events.siblingExited(end));
  }

  #stopForShutdown(): void {
    const ready = this.all.filter((task) => task.running && !this.#isStillNeeded(task));
    const leader = ready.find((task) => this.definitionOf(task.name)?.Leader);
    for (const task of leader ? [leader] : ready) task.stopForShutdown();
  }

  #intend(intention: "stop" | "restart"): void {
    this.#intention = intention;
    this.#options.onChange();
  }

  #create(storedOf: (name: string) => StoredTask, isRestored: boolean): void {
    this.#gates.clear();
    for (const task of this.#options.group()?.Tasks ?? []) {
      const gate = this.#gates.get(taskPhase(task)) ?? Promise.withResolvers<void>();
      this.#gates.set(taskPhase(task), gate);
      const options = { task, stored: storedOf(task.Name), isRestored, mayStart: gate.promise };
      this.runners.set(task.Name, this.#options.createTask(options));
    }
  }

  /** A task keeps only its events and its restart count. One that has not run yet is not counted as restarted. */
  #restarted({ state: { Events, Restarts, LastRestart, StartedAt }, handle }: StoredTask): StoredTask {
    const counted =
      StartedAt === null ? { Restarts, LastRestart } : { Restarts: Restarts + 1, LastRestart: this.#options.now() };
    return { state: { ...NEW_TASK_STATE, Events, ...counted }, handle, ended: true };
  }

  /** Kills all tasks except poststop ones. Called again after each exit, because sidecars wait for the main tasks. */
  #killAll(reason?: StopCause): void {
    for (const task of this.all) {
      const definition = this.definitionOf(task.name);
      if (definition && taskPhase(definition) === "poststop") continue;
      // A poststart task that is not a sidecar may start and finish after the main tasks.
      if (reason?.kind === "mainDead" && definition?.Lifecycle && !definition.Lifecycle.Sidecar) continue;
      if (!this.#isStillNeeded(task)) task.kill(reason && events.siblingExited(reason));
    }
  }

  /** Main tasks need their sidecars, such as log shippers, until they have exited. All tasks need mesh proxies. */
  #isStillNeeded({ name }: TaskRunner): boolean {
    const task = this.definitionOf(name);
    if (!task?.Lifecycle?.Sidecar) return false;
    const needsIt = (other: Task): boolean => (isMeshSidecar(task) ? !isMeshSidecar(other) : !other.Lifecycle);
    const isLive = (other: TaskRunner | undefined): boolean => (this.halted ? other?.running === true : !other?.dead);
    return (this.#options.group()?.Tasks ?? []).some((other) => needsIt(other) && isLive(this.runners.get(other.Name)));
  }
}

/** No task runs, or needs to wait for its restart delay. One that had ended stays so. */
function afterReboot(task: StoredTask): StoredTask {
  const { state } = task;
  if (state.State === TaskStateName.dead) return task;
  return { ...task, state: { ...state, State: TaskStateName.pending }, lost: true, restartAt: undefined };
}
