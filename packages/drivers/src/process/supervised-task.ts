import * as os from "node:os";

import { isAlive, type ProcessIdentity } from "@steppe/linux";
import { type Clock, type Logger, sleep, type Timer } from "@steppe/shared";

import type { ExecProcess, ExecRequest, ExitResult, HandleState, TaskHandle, TaskUsage } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { processUsage } from "./process-usage.js";
import { isSupervising, readSupervisor, startSupervisor, type SupervisedCommand } from "./supervisor.js";

/** How often a task without a child-exit event (a recovered one) is looked at. */
const POLL_INTERVAL_MS = 250;
/** Slow look at tasks whose supervisor is this process's child: only its violent end goes unnoticed otherwise. */
const BACKUP_POLL_INTERVAL_MS = 5_000;
/** How long a supervisor that was begun by a dead agent may take to show its task. */
const RECOVER_GRACE_MS = 2_000;

/** What drivers of processes differ in once a task runs. */
export interface SupervisedOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs a command where the task runs; `pid` is the task's on this machine. */
  readonly exec: (request: ExecRequest, pid: number) => Promise<ExecProcess>;
  /** Says whether the kernel ended the task for its use of memory. */
  readonly oomKilled?: () => Promise<boolean>;
  readonly dispose?: () => Promise<void>;
}

/** Starts a command under a supervisor, which outlives the agent. */
export async function startSupervised(command: SupervisedCommand, options: SupervisedOptions): Promise<TaskHandle> {
  const { clock, logger } = options;
  const watcher = new ExitWatcher(command.directory, clock, logger);
  const identity = await startSupervisor(command, clock, (exitCode) => watcher.supervisorExited(exitCode));
  watcher.start(BACKUP_POLL_INTERVAL_MS);
  return new SupervisedHandle(identity, watcher, options);
}

/** Finds the task of an earlier agent by what its supervisor has written; undefined where none was started. */
export async function recoverSupervised(
  directory: string,
  options: SupervisedOptions,
): Promise<TaskHandle | undefined> {
  const { clock, logger } = options;
  let found = await readSupervisor(directory);
  const deadlineMs = clock.monotonicMs() + RECOVER_GRACE_MS;
  while (found.begun && !found.task && found.exitCode === undefined && clock.monotonicMs() < deadlineMs) {
    await sleep(clock, 50);
    found = await readSupervisor(directory);
  }
  if (!found.task) return undefined;
  const watcher = new ExitWatcher(directory, clock, logger);
  watcher.start(POLL_INTERVAL_MS);
  watcher.look();
  return new SupervisedHandle(found.task, watcher, options);
}

/** Learns of a task's end from its supervisor's directory. */
class ExitWatcher {
  readonly exited: Promise<ExitResult>;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #resolve: (result: ExitResult) => void = () => undefined;
  #timer: Timer | undefined;
  /** As it was found at the last look: while it lives there is nothing else to read. */
  #supervisor: ProcessIdentity | undefined;
  /** Known only where the supervisor is a child of this process, and was not killed. */
  #supervisorCode: number | undefined;
  #looking = false;
  #lookAgain = false;
  #done = false;

  constructor(directory: string, clock: Clock, logger: Logger) {
    this.#directory = directory;
    this.#clock = clock;
    this.#logger = logger;
    this.exited = new Promise((resolve) => (this.#resolve = resolve));
  }

  start(intervalMs: number): void {
    if (!this.#done) this.#timer = this.#clock.every(intervalMs, () => this.look(), true);
  }

  stop(): void {
    this.#done = true;
    this.#timer?.clear();
  }

  supervisorExited(exitCode: number | null): void {
    this.#supervisorCode = exitCode ?? undefined;
    this.look();
  }

  look(): void {
    if (this.#done) return;
    if (this.#looking) {
      this.#lookAgain = true;
      return;
    }
    this.#looking = true;
    this.#check()
      .catch((error: unknown) => this.#logger.warn("cannot look after a task", { directory: this.#directory, error }))
      .finally(() => {
        this.#looking = false;
        if (this.#lookAgain) {
          this.#lookAgain = false;
          this.look();
        }
      });
  }

  async #check(): Promise<void> {
    if (this.#supervisor && (await isAlive(this.#supervisor))) return;
    const found = await readSupervisor(this.#directory);
    const running = await isSupervising(found);
    this.#supervisor = found.begun ? found.supervisor : undefined;
    // Read again: the exit code may have been written between the first reading and the supervisor's end.
    const { exitCode = this.#supervisorCode } = await readSupervisor(this.#directory);
    if (exitCode !== undefined) return this.#finish(exitResult(exitCode));
    if (running) return;
    // The machine was rebooted, or somebody killed the supervisor: only SIGKILL takes it.
    this.#finish({ exitCode: 137, signal: 9, oomKilled: false, message: "the task's supervisor was killed" });
  }

  #finish(result: ExitResult): void {
    if (this.#done) return;
    this.stop();
    this.#resolve(result);
  }
}

/** A shell reports a signal as 128 + its number; a command that exits so by itself cannot be told apart. */
function exitResult(exitCode: number): ExitResult {
  const signal = exitCode > 128 && exitCode <= 128 + 64 ? exitCode - 128 : 0;
  return { exitCode, signal, oomKilled: false };
}

class SupervisedHandle implements TaskHandle {
  readonly state: HandleState;
  readonly #identity: ProcessIdentity;
  readonly #watcher: ExitWatcher;
  readonly #options: SupervisedOptions;

  constructor(identity: ProcessIdentity, watcher: ExitWatcher, options: SupervisedOptions) {
    this.state = { ...identity };
    this.#identity = identity;
    this.#watcher = watcher;
    this.#options = options;
  }

  async wait(): Promise<ExitResult> {
    const result = await this.#watcher.exited;
    const oomKilled = (await this.#options.oomKilled?.().catch(() => false)) ?? false;
    return oomKilled ? { ...result, oomKilled, message: "OOM Killed" } : result;
  }

  dispose(): Promise<void> {
    return this.#options.dispose?.() ?? Promise.resolve();
  }

  async kill(signal: string, timeoutMs: number): Promise<void> {
    await this.#send(signal);
    const timer = this.#options.clock.after(timeoutMs, () => {
      // Left to the next poll if it fails: there is nobody to tell but the log, which the watcher keeps.
      this.#send("SIGKILL").then(
        () => this.#watcher.look(),
        () => undefined,
      );
    });
    await this.#watcher.exited;
    timer.clear();
  }

  async signal(signal: string): Promise<void> {
    if (!(await this.#send(signal))) throw errors.taskNotRunning();
  }

  /** Signals the whole process group; false when the task is no more. The start time guards against a reused number. */
  async #send(signal: string): Promise<boolean> {
    const name = signal.toUpperCase();
    if (!(name in os.constants.signals)) throw errors.unknownSignal({ signal });
    const { pid } = this.#identity;
    if (!(await isAlive(this.#identity))) return false;
    // Between its birth and setsid's call the task has no group of its own yet.
    return sendSignal(-pid, name) || sendSignal(pid, name);
  }

  async usage(): Promise<TaskUsage | undefined> {
    return (await isAlive(this.#identity)) ? await processUsage(this.#identity.pid) : undefined;
  }

  exec(request: ExecRequest): Promise<ExecProcess> {
    return this.#options.exec(request, this.#identity.pid);
  }

  detach(): void {
    this.#watcher.stop();
  }
}

function sendSignal(pid: number, signal: string): boolean {
  try {
    return process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ESRCH") return false;
    throw error;
  }
}
