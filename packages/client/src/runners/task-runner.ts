import { isDeepStrictEqual } from "node:util";

import type { Driver, ExitResult, TaskHandle } from "@steppe/drivers";
import { errorMessage, inBackground, NS_PER_MS, pause } from "@steppe/shared";
import {
  ENGINE_WAIT_EVENT,
  type RollingRestart,
  type Task,
  type TaskState,
  TaskStateName,
  USER_RESTART_REASON,
} from "@steppe/structs";

import { errors } from "../errors/index.js";
import type { StoredTask } from "../state/state-store.js";
import { aborted } from "../tasks/abortable-wait.js";
import { type Deadline, deadlineIn, remainingMs } from "../tasks/deadline.js";
import type { TaskChange } from "../tasks/task-change.js";
import type { TaskEnvironment } from "../tasks/task-environment.js";
import * as events from "../tasks/task-events.js";
import { applyChangeMode } from "./change-mode.js";
import { awaitEngine, findHandle } from "./engine-wait.js";
import { failedStart, type RestartDecision, restartRules, RestartTracker } from "./restart-tracker.js";
import { recordLogTimes, rotateLogs } from "./task-log-files.js";
import { isSuccess, withinRun } from "./task-exit.js";
import { logTaskEvent } from "./task-log.js";
import type { TaskRunnerOptions } from "./task-runner-options.js";
import { TaskSetup } from "./task-setup.js";
import { stopTask } from "./task-stop.js";
import { findUnseenEnd } from "./unseen-end.js";

/** How long a task that fills the disk keeps running while its eviction is being recorded. */
const EVICTION_SAVE_MS = 100;

/**
 * Runs one task from its first start to its last exit. Each step of `run` follows from what is stored and from whether
 * the task has a process, and is stored before it acts, so the next agent continues at the same step.
 *
 *     pending ──start──▶ running ──exit, kill──▶ dead
 *        │  ▲               │                     ▲
 *        │  └─── delay ◀────┤ exit, fail, restart │
 *        └──────────────────┴─ no restart is left ┘
 */
export class TaskRunner {
  readonly name: string;
  readonly preview: TaskSetup["preview"] = (providers, next) => this.#setup.preview(providers, next);
  readonly #options: TaskRunnerOptions;
  readonly #restarts: RestartTracker;
  readonly #setup: TaskSetup;
  readonly #delaySkipped = Promise.withResolvers<void>();
  #stored: StoredTask;
  #handle: TaskHandle | undefined;
  #recovering: boolean;
  #isStarting = false;
  /** Set by `kill`: the event that says why, and what differs in the final state of a task that is not running. */
  #killed: { reason: events.EventDraft | undefined; outcome: Partial<TaskState> } | undefined;
  #detached = false;
  #isHalted = false;
  /** Ends the current wait of `run`. */
  #interrupt = new AbortController();

  constructor(options: TaskRunnerOptions) {
    const { task, stored, clock, random } = options;
    this.#options = options;
    this.name = task.Name;
    this.#stored = stored;
    this.#recovering = options.isRestored && !this.dead;
    this.#setup = new TaskSetup(options, this);
    this.#restarts = new RestartTracker({ ...restartRules(options), attempts: stored.attempts, clock, random });
  }

  /** An immutable snapshot, which every change replaces. */
  get stored(): StoredTask {
    return this.#stored;
  }

  get state(): TaskState {
    return this.#stored.state;
  }

  get dead(): boolean {
    return this.state.State === TaskStateName.dead;
  }

  get running(): boolean {
    return this.#handle !== undefined;
  }

  get starting(): boolean {
    return this.#isStarting;
  }

  get hasRun(): boolean {
    return this.state.StartedAt !== null;
  }

  get recovering(): boolean {
    return this.#recovering;
  }

  get environment(): TaskEnvironment {
    return this.#setup.environment;
  }

  get environmentKnown(): boolean {
    return this.#setup.environmentKnown;
  }

  redact(message: string): string {
    return this.#setup.redact(message);
  }

  /** The running task, for signals and usage. */
  get handle(): TaskHandle | undefined {
    return this.#handle;
  }

  /** Applies an in-place update, which takes effect with the next start or kill. */
  update(task: Task): void {
    this.#setup.update(task);
    this.#restarts.setPolicy(task.RestartPolicy);
  }

  /** Records a task event. */
  emit(draft: events.EventDraft): void {
    this.#change({}, draft);
  }

  setRollingRestart(RollingRestart: RollingRestart, ...drafts: events.EventDraft[]): void {
    this.#change({ state: { RollingRestart } }, ...drafts);
  }

  setDatabaseFault(DatabaseFault: TaskState["DatabaseFault"]): void {
    this.#change({ state: { DatabaseFault } });
  }

  /** Kills the task without a restart. Only the first call counts. `run` resolves when the task has exited. */
  kill(reason?: events.EventDraft, outcome: Partial<TaskState> = {}): void {
    if (this.dead || this.#killed || this.#detached) return;
    this.#killed = { reason, outcome };
    if (this.#isStarting) this.#setup.abort();
    if (!this.#stored.stopping) this.#interrupt.abort();
  }

  /** Fails the task, and sends it SIGKILL without any delay. The next agent does the same from what is stored. */
  evict(reason: events.EventDraft): void {
    if (this.dead || this.#detached) return;
    const handle = this.#handle;
    this.kill();
    const stop = { stopping: "kill", killAt: deadlineIn(this.#options.clock, 0) } as const;
    this.#change({ ...((handle ?? this.#recovering) && stop), state: { Failed: true } }, reason);
    // The ordinary stop waits for the journal, which a busy disk delays, or for delays that have begun. It still ends
    // the task if this signal fails.
    const stored = pause(this.#options.clock, EVICTION_SAVE_MS, new AbortController().signal, this.#options.saved());
    inBackground(stored.then(() => (this.#detached ? undefined : handle?.signal("SIGKILL").catch(() => undefined))));
  }

  /** The node's watchdog has sent the kill signal. The task's exit then counts as that of a kill, whatever its code. */
  recordKill(event: events.EventDraft, killAt: Deadline): void {
    if (this.dead || this.#detached || (this.#stored.stopping === "kill" && this.#stored.killAt)) return;
    this.kill();
    this.#change({ stopping: "kill", killAt }, event);
  }

  /** Skips the shutdown delay, as `-no-shutdown-delay` requests. */
  skipShutdownDelay(): void {
    this.#delaySkipped.resolve();
  }

  /** Restarts a running task now, regardless of its restart policy. @throws `taskNotRunning` */
  restart(reason = USER_RESTART_REASON): void {
    if (this.state.State !== TaskStateName.running) throw errors.taskNotRunning();
    this.#requestStop("restart", events.restartSignaled(reason));
  }

  /** Starts a task again that has finished with `end_on_success`. Returns false for any other. */
  runAgain(): boolean {
    if (!this.#isFinished) return false;
    this.#follow({ kind: "restart", delayMs: 0, reason: "" });
    this.#interrupt.abort();
    return true;
  }

  /** See `TaskView`. */
  resetRestartPolicy(event?: events.EventDraft): void {
    if (this.dead || this.#killed || this.#detached || this.#stored.stopping) return;
    if (this.#stored.restartAt && !this.#isStarting) this.#interrupt.abort();
    this.#restarts.attempts = undefined;
    this.#change({ attempts: undefined, restartAt: undefined }, event);
  }

  /** Kills a running task and applies its restart policy, as if it had failed. */
  fail(reason: string): void {
    if (this.state.State === TaskStateName.running) this.#requestStop("fail", events.restartSignaled(reason));
  }

  /** Sends a signal on a user's behalf; throws `taskNotRunning`, `unknownSignal`. */
  async signal(signal: string): Promise<void> {
    if (!this.#handle) throw errors.taskNotRunning();
    this.emit(events.signaling(signal, "User requested"));
    await this.#handle.signal(signal);
  }

  applyChange(change: TaskChange): Promise<void> {
    return applyChangeMode(change, this, this.#options);
  }

  /** The machine shuts down. This agent starts the task no more, and takes any exit for an interruption. */
  halt(): void {
    if (this.#isHalted) return;
    this.#isHalted = true;
    if (this.#isStarting) this.#setup.abort();
    if (!this.#handle) this.#interrupt.abort();
  }

  /** Stops a halted task in the ordinary way. */
  stopForShutdown(): void {
    if (this.#handle) this.#requestStop("shutdown", events.shuttingDown());
  }

  /** Stops supervising the task and leaves it running. Called when the agent exits. */
  detach(): void {
    this.#detached = true;
    this.#interrupt.abort();
    inBackground(this.#setup.stop("detached"));
  }

  removeRecord(): Promise<void> {
    return this.#setup.removeRecord();
  }

  async run(): Promise<void> {
    const { rotator, logTimes, driver, logger } = this.#options;
    try {
      if (!this.state.Events?.length) this.emit(events.received());
      if (this.#recovering) await this.#recover(driver);
      // A task that still runs needs no permission for its later starts.
      const mayStart = this.#handle ? undefined : this.#options.mayStart;
      while (!this.dead && !this.#detached) {
        if (this.#handle) await this.#supervise(this.#handle);
        else if (this.#isFinished) await this.#rest();
        else if (this.#stored.exit) this.#conclude(this.#stored.exit);
        else if (this.#killed) this.#dieUnstarted(this.#killed.outcome, this.#killed.reason);
        else if (this.#isHalted) await aborted(this.#nextWait());
        else await this.#start(mayStart);
      }
    } catch (error) {
      logger.error("a task runner failed", this.#fields({ error }));
      this.#recovering = false;
      this.#die({ Failed: true }, events.setupFailure(errorMessage(error)));
    }
    rotator.remove(this.#key);
    if (this.#detached) await this.#handle?.detach();
    await logTimes.remove(this.#key);
    await this.#setup.stop("finished");
  }

  /** Finds out what has become of the process of an earlier agent. */
  async #recover(driver: Driver | undefined): Promise<void> {
    const handle = driver && (await this.#findHandle(driver));
    if (this.#detached) return await handle?.detach();
    const { handle: known, ended, stopping, lost } = this.#stored;
    const isKnown = !handle || isDeepStrictEqual(handle.state, known);
    // The earlier agent may have died between starting the task and recording that.
    const kept = { lost: lost === true && handle?.hadExited, ...(stopping === "kill" && { stopping }) };
    if (handle && !isKnown) this.#recordStart(handle, kept, handle.startedAtMs);
    if (known && isKnown && ended) {
      await handle?.detach();
      await this.#dispose(handle);
    } else if (handle && !handle.hadExited) {
      if (lost && isKnown) this.#recordStart(handle, { stopping });
      this.#adopt(handle);
      inBackground(recordLogTimes(this.#options, this.#key, this.#setup.task));
      inBackground(this.#setup.resume().then(() => this.#options.onChange()));
    } else if (handle ?? known) {
      const { exit, mayHaveFinished } = await findUnseenEnd(this.#options, this.#stored, handle, this.#setup);
      if (mayHaveFinished) this.#change({ mayHaveFinished });
      if (exit) await this.#recordExit(handle, exit);
      else await this.#recordLoss(handle, lost ? events.rebooted() : events.lost());
    }
    this.#recovering = false;
    this.#options.onChange();
  }

  #findHandle(driver: Driver): Promise<TaskHandle | undefined> {
    const isAway = driver.refreshes && this.#options.node().Drivers?.[driver.name]?.Healthy === false;
    if (isAway && this.#stored.lost) this.#recordEngineWait();
    return findHandle(driver, {
      ...this.#options,
      known: this.#stored.handle ?? undefined,
      config: () => this.#setup.driverConfig(),
      givesUp: () => this.#stored.lost === true || this.#detached,
      isKilled: () => this.#killed !== undefined,
      isHalted: () => this.#isHalted,
      onWaiting: () => this.#recordEngineWait(),
      emit: (event) => this.emit(event),
      nextWait: () => this.#nextWait(),
    });
  }

  #recordEngineWait(): void {
    if (this.#detached || this.dead || this.state.Events?.at(-1)?.Type === ENGINE_WAIT_EVENT) return;
    this.#change({ state: { State: TaskStateName.pending } }, events.waitingForEngine());
  }

  async #start(mayStart: Promise<void> | undefined): Promise<void> {
    const { driver, clock, saved } = this.#options;
    const { restartAt, handle: earlier } = this.#stored;
    const signal = this.#nextWait();
    // The exit of the earlier start must not be mistaken for that of the next.
    if (earlier) await saved();
    if (restartAt) await pause(clock, remainingMs(clock, restartAt), signal);
    if (mayStart) await Promise.race([mayStart, aborted(signal)]);
    if (signal.aborted) return;
    // This waits for `mayStart`, because the servers may know an outcome that a power cut has taken from the journal.
    if (this.#stored.mayHaveFinished) return this.#die({ Failed: true }, events.unknownOutcome());
    this.#isStarting = true;
    const attempt = { clock, signal, beganAtMs: clock.nowMs() };
    try {
      if (!driver) throw errors.unknownDriver({ driver: this.#setup.task.Driver });
      if (!this.hasRun && this.state.Restarts === 0 && !this.state.Events?.some(({ Type }) => Type === "Task Setup"))
        this.emit(events.taskSetup("Building Task Directory"));
      const config = await this.#setup.prepare();
      await recordLogTimes(this.#options, this.#key, this.#setup.task);
      const handle = await driver.start(config);
      this.#adopt(handle);
      this.#recordStart(handle);
    } catch (error) {
      const wait = { ...attempt, givesUp: this.#options.isStopped, onWaiting: () => this.#recordEngineWait() };
      // A cancelled start is not a failure.
      if (signal.aborted || (await awaitEngine(driver, error, wait)) || signal.aborted) return;
      const decision = this.#restarts.next(failedStart(error, this.#options.allocation));
      this.#follow(decision, this.#setup.failureEvent(errorMessage(error)));
    } finally {
      this.#isStarting = false;
    }
  }

  /** Waits for the task's exit, and brings that about if the task is to stop. */
  async #supervise(handle: TaskHandle): Promise<void> {
    let exit: ExitResult | undefined;
    if (handle.endedWithoutEngine) inBackground(handle.endedWithoutEngine.then(() => this.#recordEngineWait()));
    const exited = handle.wait().then((result) => {
      exit = result;
      this.#interrupt.abort();
    });
    if (!this.#killed && !this.#stored.stopping) await aborted(this.#nextWait());
    if (!exit && !this.#detached) {
      if (!this.#stored.stopping) this.#change({ stopping: "kill" }, this.#killed?.reason);
      const signal = this.#nextWait();
      const shutdownDelayNs = this.#options.onStopping();
      await this.#options.saved();
      await stopTask({
        ...this.#options,
        handle,
        setup: this.#setup,
        isFinal: this.#stored.stopping === "kill",
        isHalted: () => this.#isHalted,
        shutdownDelayNs,
        delaySkipped: this.#delaySkipped.promise,
        killAt: this.#stored.killAt,
        onSignalled: (killAt) => this.#change({ killAt }),
        signal,
      }).catch(async (error: unknown) => {
        if (!this.#isHalted) throw error;
        // A broken engine, which may be the reason for the reboot, must neither fail the task nor delay the shutdown.
        await handle.detach();
        this.#handle = undefined;
        this.emit(events.driverMessage(`Cannot stop the task: ${errorMessage(error)}`));
      });
      if (this.#handle && !this.#detached) await exited;
    }
    if (exit && !this.#detached) await this.#recordExit(handle, exit);
  }

  #requestStop(stopping: "restart" | "fail" | "shutdown", reason: events.EventDraft): void {
    if (this.#killed || this.#stored.stopping || this.#stored.exit) return;
    this.#change({ stopping }, reason);
    this.#interrupt.abort();
  }

  #adopt(handle: TaskHandle): void {
    this.#handle = handle;
    this.#setup.onRunning();
    rotateLogs(this.#options, this.#key, this.#setup.task, handle);
  }

  #recordStart({ state: handle }: TaskHandle, kept: Pick<StoredTask, "stopping" | "lost"> = {}, atMs?: number): void {
    const startedAtMs = atMs && Math.min(atMs, this.#options.clock.nowMs());
    const state = { State: TaskStateName.running, StartedAt: this.#timestamp(startedAtMs), FinishedAt: null };
    const cleared = { stopping: undefined, killAt: undefined, exit: undefined, lost: undefined, restartAt: undefined };
    this.#change({ ...cleared, ...kept, state, handle, ended: false }, events.started(startedAtMs));
  }

  async #recordExit(handle: TaskHandle | undefined, reported: ExitResult): Promise<void> {
    const { stopping } = this.#stored;
    let exit = withinRun(reported, this.state, this.#options.clock.nowMs());
    if (stopping === "shutdown" || (this.#isHalted && stopping !== "kill"))
      return await this.#recordLoss(handle, events.terminated(exit));
    if (exit.isInterrupted) return await this.#recordLoss(handle, events.engineStopped());
    // Finished work does not run again after a power cut.
    if (isSuccess(exit) && !stopping && (exit.isFinal || !this.#restarts.restartsOnSuccess))
      await this.#setup.syncOutput().catch((error: unknown) => {
        exit = { ...exit, isFinal: false, message: `cannot write its files to the disk: ${errorMessage(error)}` };
      });
    if (this.#detached) return;
    this.#handle = undefined;
    this.#change({ ended: true, exit }, events.terminated(exit));
    await this.#dispose(handle);
  }

  async #recordLoss(handle: TaskHandle | undefined, event: events.EventDraft): Promise<void> {
    this.#handle = undefined;
    if (this.#stored.stopping === "kill") this.kill();
    this.#change({ state: { State: TaskStateName.pending }, ended: true, lost: true, stopping: undefined }, event);
    await this.#dispose(handle);
  }

  /** Removes what remains of an exited task, once the journal has its exit. After a failure the driver's sweep does. */
  async #dispose(handle: TaskHandle | undefined): Promise<void> {
    if (!handle?.dispose) return;
    await this.#options.saved();
    await handle.dispose().catch((error: unknown) => {
      this.#options.logger.warn("cannot remove what is left of a task", this.#fields({ error: errorMessage(error) }));
    });
  }

  get #isFinished(): boolean {
    return (
      this.#stored.exit?.isFinal === true && !this.#stored.stopping && !this.#killed && this.#restarts.restartsOnSuccess
    );
  }

  /** The task stays pending, because the servers would replace an allocation that has ended. */
  async #rest(): Promise<void> {
    const signal = this.#nextWait();
    if (this.state.State !== TaskStateName.pending)
      this.#change({ state: { State: TaskStateName.pending } }, events.finished());
    await aborted(signal);
  }

  #conclude(exit: ExitResult): void {
    const { stopping } = this.#stored;
    if (stopping === "kill" || (exit.isFinal && this.#killed)) this.#die({}, events.killed());
    else if (stopping === "restart") this.#follow({ kind: "restart", delayMs: 0, reason: "" });
    else this.#follow(this.#restarts.next({ success: stopping !== "fail" && isSuccess(exit) }));
  }

  #follow(decision: RestartDecision, cause?: events.EventDraft): void {
    if (decision.kind === "done") return this.#die({}, cause);
    if (decision.kind === "fail") return this.#die({ Failed: true }, cause, events.notRestarting(decision.reason));
    const { delayMs, reason } = decision;
    const state = { State: TaskStateName.pending, Restarts: this.state.Restarts + 1, LastRestart: this.#timestamp() };
    const restartAt = deadlineIn(this.#options.clock, delayMs);
    const next = { state, restartAt, attempts: this.#restarts.attempts, stopping: undefined, exit: undefined };
    this.#change(next, cause, events.restarting(reason, Math.round(delayMs * NS_PER_MS)));
  }

  /** The last event of an interrupted task must not be its exit, which the servers would take for finished work. */
  #dieUnstarted(outcome: Partial<TaskState>, reason: events.EventDraft | undefined): void {
    const wasInterrupted = this.#stored.lost === true && this.hasRun && outcome.State === undefined;
    this.#die(outcome, reason ?? (wasInterrupted ? events.killed() : undefined));
  }

  #die(outcome: Partial<TaskState>, ...drafts: (events.EventDraft | undefined)[]): void {
    const state = { FinishedAt: this.#timestamp(this.#stored.exit?.exitedAtMs), ...outcome, State: TaskStateName.dead };
    this.#change({ state, exit: undefined, lost: undefined }, ...drafts);
  }

  #change(
    patch: Partial<Omit<StoredTask, "state">> & { state?: Partial<TaskState> },
    ...given: (events.EventDraft | undefined)[]
  ): void {
    const { clock, logger, allocation } = this.#options;
    const drafts = given.filter((draft) => draft !== undefined);
    for (const draft of drafts) logTaskEvent(logger, allocation, this.name, draft, this.#killed !== undefined);
    const state = events.withEvents({ ...this.state, ...patch.state }, drafts, clock);
    this.#stored = { ...this.#stored, ...patch, state };
    this.#options.onChange();
  }

  /** The signal for a new wait. */
  #nextWait(): AbortSignal {
    return (this.#interrupt = new AbortController()).signal;
  }

  get #key(): string {
    return `${this.#options.allocation.ID}/${this.name}`;
  }

  #timestamp(timeMs = this.#options.clock.nowMs()): string {
    return new Date(timeMs).toISOString();
  }

  #fields(more: object): Record<string, unknown> {
    return { allocation: this.#options.allocation.ID, task: this.name, ...more };
  }
}
