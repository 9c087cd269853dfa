import { type ExitResult, isRecoverable, type TaskHandle } from "@steppe/drivers";
import { type Clock, errorMessage, inBackground, type Random } from "@steppe/shared";
import { type RollingRestart, type Task, type TaskState, TaskStateName } from "@steppe/structs";

import type { LogRotator } from "../directory/log-files.js";
import { errors } from "../errors/index.js";
import type { StoredTask } from "../state/state-store.js";
import { execInTask } from "../tasks/exec-in-task.js";
import type { TaskChange } from "../tasks/task-change.js";
import type { TaskEnvironment } from "../tasks/task-environment.js";
import * as events from "../tasks/task-events.js";
import { type PreStopOptions, runPreStop } from "./pre-stop.js";
import { type RestartDecision, RestartTracker } from "./restart-tracker.js";
import { logTaskEvent } from "./task-log.js";
import { TaskSetup, type TaskSetupOptions } from "./task-setup.js";

export interface TaskRunnerOptions extends TaskSetupOptions {
  clock: Clock;
  random: Random;
  maxKillTimeoutMs: number;
  rotator: LogRotator;
  /** Resolves when the task's lifecycle phase may start. */
  phaseOpened: Promise<void>;
  /** Called before the running task is killed or restarted. Returns its shutdown delay in nanoseconds. */
  onStopping: (runner: TaskRunner) => number;
  /** Called when a change with `change_mode = "rolling"` asks for a restart. */
  onRollingChange: (runner: TaskRunner, reason: string) => void;
  servicesSent: PreStopOptions["servicesSent"];
  /** Called after each change of `state` and of what `stored` returns. */
  onChange: () => void;
  /** What an earlier agent stored about this task. */
  stored: StoredTask | undefined;
}

/** A request that wakes the runner. `kill` and `detach` are permanent, while `restart` and `fail` are consumed. */
type Interrupt = "kill" | "restart" | "fail" | "detach";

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

/**
 * Runs one task from its first start to its last exit. Only `run` drives it: `kill` and `restart` set an interrupt.
 *
 *     pending ──start──▶ running ──exit, kill──▶ dead
 *        │  ▲               │                     ▲
 *        │  └─── delay ◀────┤ exit, fail, restart │
 *        └──────────────────┴─ no restart is left ┘
 *
 * `detach` leaves a running task alone. The next agent recovers it and continues from `running`.
 */
export class TaskRunner {
  readonly name: string;
  readonly #options: TaskRunnerOptions;
  readonly #restarts: RestartTracker;
  #task: Task;
  #state: TaskState;
  #handle: TaskHandle | undefined;
  #stored: Pick<StoredTask, "handle" | "ended">;
  #interrupt: Interrupt | undefined;
  #wake: (() => void) | undefined;
  #killDraft: events.EventDraft | undefined;
  #setupFailed = false;
  #skipsShutdownDelay = false;
  #endDelay: () => void = () => undefined;
  #onDetach: () => void = () => undefined;
  readonly #setup: TaskSetup;

  constructor(options: TaskRunnerOptions) {
    this.#options = options;
    this.#task = options.task;
    this.name = options.task.Name;
    this.#state = options.stored?.state ?? NEW_TASK_STATE;
    this.#setup = new TaskSetup(options, {
      emit: (draft) => this.emit(draft),
      applyChangeMode: (change) => inBackground(this.#applyChangeMode(change)),
      fail: (reason) => this.fail(reason),
    });
    this.#stored = { handle: options.stored?.handle ?? null, ended: options.stored?.ended ?? false };
    const lifecycle = options.task.Lifecycle;
    this.#restarts = new RestartTracker({
      policy: options.task.RestartPolicy,
      jobType: options.allocation.Job.Type,
      // A poststop task always runs once, even as a sidecar, which would otherwise be restarted forever.
      ephemeral: lifecycle !== null && (!lifecycle.Sidecar || lifecycle.Hook === "poststop"),
      sidecar: lifecycle?.Sidecar === true,
      clock: options.clock,
      random: options.random,
    });
  }

  /** An immutable snapshot, which every change replaces. */
  get state(): TaskState {
    return this.#state;
  }

  get dead(): boolean {
    return this.#state.State === TaskStateName.dead;
  }

  get environment(): TaskEnvironment {
    return this.#setup.environment;
  }

  get stored(): StoredTask {
    return { state: this.#state, ...this.#stored };
  }

  /** The running task, for signals and usage. */
  get handle(): TaskHandle | undefined {
    return this.#handle;
  }

  /** Applies an in-place update, which takes effect with the next start or kill. */
  update(task: Task): void {
    this.#task = task;
    this.#setup.update(task);
    this.#restarts.setPolicy(task.RestartPolicy);
  }

  /** Records a task event. */
  emit(draft: events.EventDraft): void {
    this.#change({}, draft);
  }

  setRollingRestart(RollingRestart: RollingRestart, ...drafts: events.EventDraft[]): void {
    this.#change({ RollingRestart }, ...drafts);
  }

  /** Kills the task without a restart. Only the first call's reason is recorded. `run` resolves when it has exited. */
  kill(reason?: events.EventDraft): void {
    if (this.dead || this.#interrupt === "kill" || this.#interrupt === "detach") return;
    this.#killDraft = reason;
    this.#setup.abort();
    this.#setInterrupt("kill");
  }

  /** Fails a task that has not started, because a hook of its allocation could not be prepared. */
  failSetup(message: string): void {
    if (this.#interrupt === undefined) this.#setupFailed = true;
    this.kill(events.setupFailure(message));
  }

  /** Skips the shutdown delay, as `-no-shutdown-delay` requests. */
  skipShutdownDelay(): void {
    this.#skipsShutdownDelay = true;
    this.#endDelay();
  }

  /** Restarts a running task now, regardless of its restart policy. @throws `taskNotRunning` */
  restart(reason = "User requested task to restart"): void {
    if (this.#state.State !== TaskStateName.running) throw errors.taskNotRunning();
    this.emit(events.restartSignaled(reason));
    if (this.#interrupt === undefined) this.#setInterrupt("restart");
  }

  /** Kills a running task and applies its restart policy, as if it had failed. */
  fail(reason: string): void {
    if (this.#state.State !== TaskStateName.running || this.#interrupt !== undefined) return;
    this.emit(events.restartSignaled(reason));
    this.#setInterrupt("fail");
  }

  /** Sends a signal on a user's behalf; throws `taskNotRunning`, `unknownSignal`. */
  async signal(signal: string): Promise<void> {
    if (!this.#handle) throw errors.taskNotRunning();
    this.emit(events.signaling(signal, "User requested"));
    await this.#handle.signal(signal);
  }

  /** Applies the `change_mode` of a template or identity that has changed. */
  async #applyChangeMode({ mode, signal, script, reason }: TaskChange): Promise<void> {
    if (mode === "rolling") return this.#options.onRollingChange(this, reason);
    const handle = this.#handle;
    if (!handle || this.#state.State !== TaskStateName.running) return;
    try {
      if (mode === "restart") return this.restart(reason);
      if (mode === "signal") {
        this.emit(events.signaling(signal, reason));
        return await handle.signal(signal);
      }
      if (mode !== "script" || !script) return;
      const { Command: command, Args: args, Timeout: timeoutNs, FailOnError: failing } = script;
      const { output, code } = await execInTask(handle, [command, ...(args ?? [])], timeoutNs / 1e6);
      const text = code === 0 ? `Script ${command} ran: ${reason}` : `Script ${command} failed: ${output}`;
      this.emit(events.templateMessage(text));
      if (code !== 0 && failing) this.fail(text);
    } catch (error) {
      this.emit(events.templateMessage(`${reason}, but: ${errorMessage(error)}`));
    }
  }

  /** Stops supervising the task and leaves it running. Called when the agent exits. */
  detach(): void {
    this.#setup.abort();
    this.#setInterrupt("detach");
    this.#onDetach();
    this.#endDelay();
  }

  async run(): Promise<void> {
    if (this.dead) return;
    if ((this.#state.Events ?? []).length === 0) this.#change({}, events.received());
    try {
      this.#handle = await this.#recover();
      if (this.#handle) inBackground(this.#setup.restore());
      else await this.#until(this.#options.phaseOpened);
      while (!(await this.#runOnce()));
    } catch (error) {
      this.#options.logger.error("a task runner failed", this.#fields({ error }));
      this.#die(true, events.setupFailure(errorMessage(error)));
    } finally {
      this.#options.rotator.remove(this.#key);
      await this.#setup.stop(this.#state.State === TaskStateName.dead ? "finished" : "detached");
    }
  }

  /** Starts and supervises the task once. Returns true if this agent will not start it again. */
  async #runOnce(): Promise<boolean> {
    if (this.#interrupt === "detach") return true;
    if (this.#interrupt === "kill" && !this.#handle) return this.#dieUnstarted();
    let decision: RestartDecision | undefined;
    if (!this.#handle) decision = await this.#start();
    // A cancelled start is not a failure.
    if (decision && this.#isCancelled) return this.#interrupt === "kill" ? this.#dieUnstarted() : true;
    decision ??= await this.#supervise();
    if (decision === undefined) return true;
    switch (decision.kind) {
      case "done":
        this.#die(false);
        return true;
      case "fail":
        this.#die(true, events.notRestarting(decision.reason));
        return true;
      case "restart":
        this.#markRestart(events.restarting(decision.reason, Math.round(decision.delayMs * 1e6)));
        await this.#delay(decision.delayMs);
        return false;
    }
  }

  /** Starts the task. Returns undefined on success, and otherwise the restart policy's decision. */
  async #start(): Promise<RestartDecision | undefined> {
    const { driver } = this.#options;
    try {
      if (!driver) throw errors.unknownDriver({ driver: this.#task.Driver });
      if (this.#isFirstStart()) this.emit(events.taskSetup("Building Task Directory"));
      const task = await this.#setup.prepare();
      this.#handle = await driver.start(task);
      this.#setRotation(this.#handle);
    } catch (error) {
      if (!this.#isCancelled) this.emit(this.#setup.failureEvent(errorMessage(error)));
      return this.#restarts.next({ startFailed: true, recoverable: isRecoverable(error) });
    }
    this.#stored = { handle: this.#handle.state, ended: false };
    this.#change({ State: TaskStateName.running, StartedAt: this.#now(), FinishedAt: null }, events.started());
    return undefined;
  }

  /** Waits for the task's exit and returns the restart decision. Returns undefined if it was killed or detached. */
  async #supervise(): Promise<RestartDecision | undefined> {
    const handle = this.#handle;
    if (!handle) return undefined;
    let exit: ExitResult | undefined;
    const exited = handle.wait().then((result) => (exit = result));
    await this.#until(exited);
    const interrupt = exit ? undefined : this.#interrupt;
    if (interrupt === "detach") {
      await handle.detach();
      return undefined;
    }
    if (this.#interrupt === "restart" || this.#interrupt === "fail") this.#interrupt = undefined;
    if (interrupt) {
      if (interrupt === "kill" && this.#killDraft) this.emit(this.#killDraft);
      await this.#awaitShutdownDelay(exited);
      if (!exit && !this.#isDetached) await this.#runPreStop(handle, exited);
      if (!exit && !this.#isDetached && interrupt === "kill") await this.#awaitHooks(exited);
      // The agent is exiting. The next agent kills the task if the servers still want it stopped.
      if (this.#isDetached) {
        await handle.detach();
        return undefined;
      }
      await this.#killHandle(handle, interrupt);
    }
    exit ??= await exited;
    this.#handle = undefined;
    this.#stored = { ...this.#stored, ended: true };
    this.emit(events.terminated(exit));
    await this.#dispose(handle);
    if (interrupt === "kill") {
      this.#die(false, events.killed());
      return undefined;
    }
    if (interrupt === "restart") return { kind: "restart", delayMs: 0, reason: "" };
    const { exitCode, signal, message } = exit;
    return this.#restarts.next({ success: interrupt !== "fail" && exitCode === 0 && signal === 0 && !message });
  }

  /** Keeps the task running so that in-flight requests can finish. Returns early if the task exits. */
  async #awaitShutdownDelay(exited: Promise<unknown>): Promise<void> {
    const delayNs = this.#options.onStopping(this);
    if (delayNs <= 0 || this.#skipsShutdownDelay) return;
    this.emit(events.waitingForShutdownDelay(delayNs));
    const ended = new Promise<void>((resolve) => (this.#endDelay = resolve));
    const timer = this.#options.clock.after(delayNs / 1e6, this.#endDelay, true);
    await Promise.race([ended, exited]);
    timer.clear();
  }

  async #runPreStop(handle: TaskHandle, exited: Promise<unknown>): Promise<void> {
    if (!this.#task.PreStop) return;
    const { maxKillTimeoutMs: timeoutMaxMs, servicesSent } = this.#options;
    const emit = (draft: events.EventDraft): void => void (this.#handle === handle && this.emit(draft));
    const options = { handle, environment: this.environment, timeoutMaxMs, servicesSent, emit };
    const detached = new Promise<void>((resolve) => (this.#onDetach = resolve));
    await Promise.race([runPreStop(this.#task.PreStop, options), exited, detached]);
  }

  async #awaitHooks(exited: Promise<unknown>): Promise<void> {
    const delay = this.#setup.beforeKill();
    if (delay) await Promise.race([delay, exited, new Promise<void>((resolve) => (this.#onDetach = resolve))]);
  }

  async #killHandle(handle: TaskHandle, interrupt: Interrupt): Promise<void> {
    const { maxKillTimeoutMs, driver } = this.#options;
    const timeoutMs = Math.min(this.#task.KillTimeout / 1e6, maxKillTimeoutMs);
    if (interrupt === "kill") this.emit(events.killing(timeoutMs * 1e6));
    const signal = this.#task.KillSignal || driver?.defaultKillSignal || "SIGINT";
    try {
      await handle.kill(signal, timeoutMs);
    } catch (error) {
      // A signal that this system does not know must not keep a task alive.
      this.#options.logger.warn("cannot send a task its kill signal", this.#fields({ signal, error }));
      await handle.kill("SIGKILL", timeoutMs);
    }
  }

  /** Recovers the task of an earlier agent. An exit that this earlier agent already recorded is not reported again. */
  async #recover(): Promise<TaskHandle | undefined> {
    const { stored, driver } = this.#options;
    if (!stored || !driver) return undefined;
    const config = await this.#setup.driverConfig(!this.#task.LogConfig.Disabled);
    const handle = await driver.recover(stored.handle ?? undefined, config);
    if (!handle) return undefined;
    if (stored.ended && JSON.stringify(handle.state) === JSON.stringify(stored.handle)) {
      await handle.detach();
      await this.#dispose(handle);
      return undefined;
    }
    this.#handle = handle;
    this.#setRotation(handle);
    this.#stored = { handle: handle.state, ended: false };
    // The earlier agent may have died between starting the task and recording that.
    const startedAt = this.#state.StartedAt ?? this.#now();
    if (this.#state.State === TaskStateName.running) this.#options.onChange();
    else this.#change({ State: TaskStateName.running, StartedAt: startedAt }, events.started());
    return handle;
  }

  /** Removes what remains of an exited task. If that fails, the driver's next sweep removes it. */
  async #dispose(handle: TaskHandle): Promise<void> {
    await handle.dispose?.().catch((error: unknown) => {
      this.#options.logger.warn("cannot remove what is left of a task", this.#fields({ error: errorMessage(error) }));
    });
  }

  /** The task was killed or detached. This is a getter so that TypeScript does not narrow it across an await. */
  get #isCancelled(): boolean {
    return this.#interrupt === "kill" || this.#interrupt === "detach";
  }

  /** A getter for the same reason. */
  get #isDetached(): boolean {
    return this.#interrupt === "detach";
  }

  #isFirstStart(): boolean {
    return this.#state.Restarts === 0 && !this.#state.Events?.some((event) => event.Type === "Task Setup");
  }

  #setRotation({ needsLogRotation }: TaskHandle): void {
    const { LogConfig: log } = this.#task;
    if (log.Disabled || !needsLogRotation) return this.#options.rotator.remove(this.#key);
    this.#options.rotator.add(this.#key, {
      directory: this.#options.directory.logs,
      task: this.name,
      maxFiles: log.MaxFiles,
      maxBytes: log.MaxFileSizeMB * 1024 * 1024,
    });
  }

  get #key(): string {
    return `${this.#options.allocation.ID}/${this.name}`;
  }

  #markRestart(draft: events.EventDraft): void {
    this.#change({ State: TaskStateName.pending, Restarts: this.#state.Restarts + 1, LastRestart: this.#now() }, draft);
  }

  #dieUnstarted(): true {
    this.#die(this.#setupFailed, ...(this.#killDraft ? [this.#killDraft] : []));
    return true;
  }

  #die(failed: boolean, ...drafts: events.EventDraft[]): void {
    const finished = this.#now();
    this.#change({ State: TaskStateName.dead, Failed: failed, FinishedAt: finished }, ...drafts);
  }

  #change(patch: Partial<TaskState>, ...drafts: events.EventDraft[]): void {
    const { clock, logger, allocation } = this.#options;
    const recorded = drafts.map((draft) => events.taskEvent(draft, clock));
    for (const draft of drafts) logTaskEvent(logger, allocation, this.name, draft, this.#interrupt === "kill");
    const all = [...(this.#state.Events ?? []), ...recorded].slice(-events.MAX_TASK_EVENTS);
    this.#state = { ...this.#state, ...patch, Events: all };
    this.#options.onChange();
  }

  #now(): string {
    return new Date(this.#options.clock.nowMs()).toISOString();
  }

  #fields(more: object): Record<string, unknown> {
    return { allocation: this.#options.allocation.ID, task: this.name, ...more };
  }

  #setInterrupt(interrupt: Interrupt): void {
    this.#interrupt = interrupt;
    this.#wake?.();
  }

  /** Waits for the promise or for an interrupt, whichever comes first. */
  async #until(promise: Promise<unknown>): Promise<void> {
    if (this.#interrupt !== undefined) return;
    const woken = new Promise<void>((resolve) => (this.#wake = resolve));
    await Promise.race([promise, woken]);
    this.#wake = undefined;
  }

  async #delay(delayMs: number): Promise<void> {
    let fire: () => void = () => undefined;
    const passed = new Promise<void>((resolve) => (fire = resolve));
    const timer = this.#options.clock.after(delayMs, fire, true);
    await this.#until(passed);
    timer.clear();
  }
}
