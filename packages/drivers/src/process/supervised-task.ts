import * as os from "node:os";

import { type Cgroup, isAlive, isAliveSync, type ProcessIdentity } from "@steppe/linux";
import { BACKGROUND, type Clock, inBackground, type Logger, type Timer } from "@steppe/shared";

import type {
  ExecProcess,
  ExecRequest,
  ExitResult,
  HandleState,
  TaskHandle,
  TaskLocation,
  TaskStorage,
  TaskUsage,
} from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { findSupervised } from "./find-supervised.js";
import { processUsage } from "./process-usage.js";
import { signalTask } from "./signals.js";
import {
  hasPipes,
  isSupervising,
  readSupervisor,
  recordedAtMs,
  startSupervisor,
  type SupervisedCommand,
} from "./supervisor.js";

/** The poll interval for a recovered task, whose supervisor is not a child process and so raises no exit event. */
const POLL_INTERVAL_MS = 250;
/**
 * The poll interval if the supervisor is a child process. It is only needed if the supervisor is killed before its
 * task.
 */
const BACKUP_POLL_INTERVAL_MS = 5_000;

/** What the process drivers do differently once a task is running. */
export interface SupervisedOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs a command in the task's context. `pid` is the task's PID on the host. */
  readonly exec: (request: ExecRequest, pid: number) => Promise<ExecProcess>;
  readonly cgroup?: Pick<Cgroup, "oomKilled" | "usage"> | undefined;
  readonly dispose?: () => Promise<void>;
}

/** Starts a command under a supervisor, which outlives the agent. */
export async function startSupervised(command: SupervisedCommand, options: SupervisedOptions): Promise<TaskHandle> {
  const { clock, logger } = options;
  const watcher = new ExitWatcher(command.directory, clock, logger);
  const onExit = (exitCode: number | null): void => watcher.supervisorExited(exitCode);
  const identity = await startSupervisor(command, clock, onExit).catch(async (error: unknown) => {
    // The caller gets no handle with which to remove the cgroup. The error of the start is the one to report.
    await command.cgroup?.remove().catch(() => undefined);
    throw error;
  });
  watcher.start(BACKUP_POLL_INTERVAL_MS);
  return new SupervisedHandle(identity, watcher, options, { needsLogRotation: false, hadExited: false });
}

/** Recovers an earlier agent's task from its supervisor's files. See `Driver.recover`. */
export async function recoverSupervised(
  directory: string,
  options: SupervisedOptions,
): Promise<TaskHandle | undefined> {
  const { clock, logger } = options;
  const found = await findSupervised(directory, clock, logger);
  const hadExited = found.exitCode !== undefined || !(await isSupervising(found));
  // A supervisor that was alive a moment ago has written the exit code since.
  if (!found.task || (hadExited && (await readSupervisor(directory)).exitCode === undefined)) {
    await options.dispose?.();
    return undefined;
  }
  const watcher = new ExitWatcher(directory, clock, logger);
  watcher.start(POLL_INTERVAL_MS, hadExited ? undefined : found.supervisor);
  watcher.poll();
  const needsLogRotation = !(await hasPipes(directory));
  const startedAtMs = await recordedAtMs(directory, "task");
  const exitedAtMs = hadExited ? await recordedAtMs(directory, "exit") : undefined;
  return new SupervisedHandle(found.task, watcher, options, { needsLogRotation, hadExited, startedAtMs, exitedAtMs });
}

/** Detects a task's exit from the files in its supervisor's directory. */
class ExitWatcher {
  readonly exited: Promise<ExitResult>;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #exit = Promise.withResolvers<ExitResult>();
  #timer: Timer | undefined;
  /** The supervisor as of the last poll. While it is alive, the files need not be read again. */
  #supervisor: ProcessIdentity | undefined;
  /** Known only if the supervisor is a child of this process and was not killed. */
  #supervisorCode: number | undefined;
  #polling = false;
  #pollAgain = false;
  #done = false;

  constructor(directory: string, clock: Clock, logger: Logger) {
    this.#directory = directory;
    this.#clock = clock;
    this.#logger = logger;
    this.exited = this.#exit.promise;
  }

  start(intervalMs: number, supervisor?: ProcessIdentity): void {
    this.#supervisor ??= supervisor;
    if (!this.#done) this.#timer = this.#clock.every(intervalMs, () => this.poll(), BACKGROUND);
  }

  stop(): void {
    this.#done = true;
    this.#timer?.clear();
  }

  supervisorExited(exitCode: number | null): void {
    this.#supervisorCode = exitCode ?? undefined;
    this.poll();
  }

  poll(): void {
    if (this.#done) return;
    if (this.#polling) {
      this.#pollAgain = true;
      return;
    }
    this.#polling = true;
    this.#check()
      .catch((error: unknown) => this.#logger.warn("cannot look after a task", { directory: this.#directory, error }))
      .finally(() => {
        this.#polling = false;
        if (this.#pollAgain) {
          this.#pollAgain = false;
          this.poll();
        }
      });
  }

  async #check(): Promise<void> {
    if (this.#supervisor && isAliveSync(this.#supervisor)) return;
    const found = await readSupervisor(this.#directory);
    if (found.exitCode !== undefined) return this.#finish(exitResult(found.exitCode));
    const running = await isSupervising(found);
    this.#supervisor = found.attempted ? found.supervisor : undefined;
    // Read again: the exit code may have been written between the first read and the supervisor's exit.
    const { exitCode = this.#supervisorCode } = await readSupervisor(this.#directory);
    if (exitCode !== undefined) return this.#finish(exitResult(exitCode));
    if (running) return;
    this.#finish({ exitCode: 137, signal: 9, oomKilled: false, message: "the task's supervisor was killed" });
  }

  #finish(result: ExitResult): void {
    if (this.#done) return;
    this.stop();
    this.#exit.resolve(result);
  }
}

/** A shell reports a signal as 128 + its number. A command that exits with such a code looks the same. */
function exitResult(exitCode: number): ExitResult {
  const signal = exitCode > 128 && exitCode <= 128 + 64 ? exitCode - 128 : 0;
  return { exitCode, signal, oomKilled: false };
}

/** What the supervisor's files have said when the handle was made. */
interface FoundTask {
  readonly needsLogRotation: boolean;
  readonly hadExited: boolean;
  readonly startedAtMs?: number | undefined;
  readonly exitedAtMs?: number | undefined;
}

class SupervisedHandle implements TaskHandle {
  readonly state: HandleState;
  readonly location: TaskLocation;
  readonly needsLogRotation: boolean;
  readonly hadExited: boolean;
  readonly startedAtMs: number | undefined;
  readonly #exitedAtMs: number | undefined;
  readonly #identity: ProcessIdentity;
  readonly #watcher: ExitWatcher;
  readonly #options: SupervisedOptions;
  /** The running commands of `exec`. They end with the task, also if it has no cgroup. */
  readonly #commands = new Set<ExecProcess>();
  #sentSigkill = false;

  constructor(identity: ProcessIdentity, watcher: ExitWatcher, options: SupervisedOptions, found: FoundTask) {
    this.needsLogRotation = found.needsLogRotation;
    this.hadExited = found.hadExited;
    this.startedAtMs = found.startedAtMs;
    this.#exitedAtMs = found.exitedAtMs;
    this.state = { ...identity };
    this.location = { process: identity };
    this.#identity = identity;
    this.#watcher = watcher;
    this.#options = options;
  }

  async wait(): Promise<ExitResult> {
    const result = { ...(await this.#watcher.exited), ...(this.hadExited && { exitedAtMs: this.#exitedAtMs }) };
    for (const command of this.#commands) command.kill();
    // The kernel counts every process of the cgroup, also a child whose death the task has survived.
    if (result.signal !== os.constants.signals.SIGKILL || this.#sentSigkill) return result;
    const oomKilled = (await this.#options.cgroup?.oomKilled().catch(() => false)) ?? false;
    return oomKilled ? { ...result, oomKilled, message: "OOM Killed" } : result;
  }

  dispose(): Promise<void> {
    return this.#options.dispose?.() ?? Promise.resolve();
  }

  async kill(signal: string, timeoutMs: number): Promise<void> {
    await this.#send(signal);
    const timer = this.#options.clock.after(timeoutMs, () => {
      // A failure is ignored here. The watcher keeps polling, and logs its own errors.
      this.#send("SIGKILL").then(
        () => this.#watcher.poll(),
        () => undefined,
      );
    });
    await this.#watcher.exited;
    timer.clear();
  }

  async signal(signal: string): Promise<void> {
    if (!(await this.#send(signal))) throw errors.taskNotRunning();
  }

  /** Returns false if the task has exited. The start time guards against PID reuse. */
  async #send(signal: string): Promise<boolean> {
    const name = signal.toUpperCase();
    if (!(name in os.constants.signals)) throw errors.unknownSignal({ signal });
    if (!(await isAlive(this.#identity))) return false;
    if (name === "SIGKILL") this.#sentSigkill = true;
    return signalTask(this.#identity.pid, name);
  }

  async usage(): Promise<TaskUsage | undefined> {
    if (!(await isAlive(this.#identity))) return undefined;
    return await processUsage(this.#identity.pid, await this.#options.cgroup?.usage());
  }

  async storage(): Promise<TaskStorage> {
    return (await isAlive(this.#identity)) ? { pid: this.#identity.pid } : {};
  }

  async exec(request: ExecRequest): Promise<ExecProcess> {
    const command = await this.#options.exec(request, this.#identity.pid);
    this.#commands.add(command);
    inBackground(command.exited.then(() => this.#commands.delete(command)));
    return command;
  }

  detach(): void {
    this.#watcher.stop();
  }
}
