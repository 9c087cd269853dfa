import { constants } from "node:os";

import { openLog } from "@steppe/linux";
import { BACKGROUND, type Clock, type Logger, type SteppeError, type Timer } from "@steppe/shared";

import { ConfigReader } from "../config/config-reader.js";
import { assertFields } from "../config/fields.js";
import type {
  Driver,
  DriverFingerprint,
  ExitResult,
  HandleState,
  TaskConfig,
  TaskHandle,
  TaskUsage,
} from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { MOCK_TASK_FIELDS } from "../process/process-fields.js";

interface MockOptions {
  startError: string;
  startErrorRecoverable: boolean;
  startBlockForMs: number;
  runForMs: number;
  killAfterMs: number;
  exitCode: number;
  exitSignal: number;
  exitErrorMessage: string;
  signalError: string;
  stdout: MockOutput;
  stderr: MockOutput;
}

interface MockOutput {
  text: string;
  /** How many times the text is written in total. */
  times: number;
  intervalMs: number;
}

function readOptions(config: Readonly<Record<string, unknown>>): MockOptions {
  const reader = new ConfigReader(config);
  const output = (stream: string): MockOutput => ({
    text: reader.string(`${stream}_string`),
    times: 1 + reader.number(`${stream}_repeat`),
    intervalMs: reader.durationMs(`${stream}_repeat_duration`) ?? 0,
  });
  return {
    startError: reader.string("start_error"),
    startErrorRecoverable: reader.boolean("start_error_recoverable"),
    startBlockForMs: reader.durationMs("start_block_for") ?? 0,
    runForMs: reader.durationMs("run_for") ?? 0,
    killAfterMs: reader.durationMs("kill_after") ?? 0,
    exitCode: reader.number("exit_code"),
    exitSignal: reader.number("exit_signal"),
    exitErrorMessage: reader.string("exit_err_msg"),
    signalError: reader.string("signal_error"),
    stdout: output("stdout"),
    stderr: output("stderr"),
  };
}

/**
 * Simulates tasks with timers, for tests, benchmarks and demonstrations with thousands of tasks. After a restart of the
 * agent a task resumes as if it had kept running.
 */
export class MockDriver implements Driver {
  readonly name = "mock_driver";
  readonly defaultKillSignal = "SIGINT";
  readonly inheritsHostVariables = false;
  readonly #enabled: boolean;
  readonly #reason: string;
  readonly #clock: Clock;
  readonly #logger: Logger;

  /** `reason`: why the driver is disabled. */
  constructor(options: { enabled: boolean; reason?: string; clock: Clock; logger: Logger }) {
    this.#enabled = options.enabled;
    this.#reason = options.reason ?? "disabled";
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  fingerprint(): Promise<DriverFingerprint> {
    return Promise.resolve({
      detected: this.#enabled,
      healthy: this.#enabled,
      description: this.#enabled ? "Healthy" : this.#reason,
      attributes: this.#enabled ? { "driver.mock_driver": "true" } : {},
    });
  }

  needsDirectories(config: Readonly<Record<string, unknown>>, logsEnabled: boolean): boolean {
    return logsEnabled && (Boolean(config["stdout_string"]) || Boolean(config["stderr_string"]));
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    assertFields(this.name, task.config, MOCK_TASK_FIELDS);
    const options = readOptions(task.config);
    if (options.startBlockForMs > 0) {
      await new Promise<void>((resolve) => this.#clock.after(options.startBlockForMs, resolve));
    }
    if (options.startError !== "") {
      const error: SteppeError = errors.mockStartError({ text: options.startError });
      throw Object.assign(error, { recoverable: options.startErrorRecoverable });
    }
    const handle = new MockHandle(options, this.#clock, this.#clock.nowMs());
    if (task.logs) {
      this.#write(task.logs.stdoutPath, options.stdout, handle);
      this.#write(task.logs.stderrPath, options.stderr, handle);
    }
    return handle;
  }

  recover(state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    const startedAtMs = state?.["startedAtMs"];
    if (typeof startedAtMs !== "number") return Promise.resolve(undefined);
    return Promise.resolve(new MockHandle(readOptions(task.config), this.#clock, startedAtMs));
  }

  #write(file: string, output: MockOutput, handle: MockHandle): void {
    if (output.text === "") return;
    const writeOnce = (remaining: number): void => {
      if (handle.ended) return;
      append(file, output.text).then(
        () => {
          if (remaining > 1) this.#clock.after(output.intervalMs, () => writeOnce(remaining - 1), BACKGROUND);
        },
        (error: unknown) => this.#logger.warn("mock_driver cannot write a task's output", { file, error }),
      );
    };
    writeOnce(output.times);
  }
}

async function append(file: string, text: string): Promise<void> {
  const log = await openLog(file);
  await log.appendFile(text).finally(() => log.close());
}

/** A simulated task has no measurable usage. */
const NO_USAGE: TaskUsage = {
  cpu: { userSeconds: 0, systemSeconds: 0, throttledPeriods: 0, throttledNs: 0 },
  memory: { rssBytes: 0, cacheBytes: 0, swapBytes: 0, mappedFileBytes: 0, usageBytes: 0, maxUsageBytes: 0 },
  measured: { cpu: [], memory: [] },
};

class MockHandle implements TaskHandle {
  readonly needsLogRotation = true;
  readonly state: HandleState;
  ended = false;
  readonly #options: MockOptions;
  readonly #clock: Clock;
  readonly #exit = Promise.withResolvers<ExitResult>();
  #timer: Timer;

  constructor(options: MockOptions, clock: Clock, startedAtMs: number) {
    this.state = { startedAtMs };
    this.#options = options;
    this.#clock = clock;
    const remainingMs = Math.max(0, startedAtMs + options.runForMs - clock.nowMs());
    this.#timer = this.#runFor(remainingMs);
  }

  /** Timers hold at most 2^31 - 1 ms. */
  #runFor(remainingMs: number): Timer {
    const stepMs = Math.min(remainingMs, 2 ** 31 - 1);
    return this.#clock.after(
      stepMs,
      () => {
        if (stepMs < remainingMs) this.#timer = this.#runFor(remainingMs - stepMs);
        else this.#end(this.#ownExit());
      },
      BACKGROUND,
    );
  }

  #ownExit(): ExitResult {
    const { exitCode, exitSignal, exitErrorMessage } = this.#options;
    return {
      exitCode,
      signal: exitSignal,
      oomKilled: false,
      ...(exitErrorMessage !== "" && { message: exitErrorMessage }),
    };
  }

  #end(result: ExitResult): void {
    if (this.ended) return;
    this.ended = true;
    this.#timer.clear();
    this.#exit.resolve(result);
  }

  wait(): Promise<ExitResult> {
    return this.#exit.promise;
  }

  async kill(_signal: string, timeoutMs: number): Promise<void> {
    const delayMs = Math.min(this.#options.killAfterMs, timeoutMs);
    const result = { exitCode: 0, signal: 0, oomKilled: false };
    if (delayMs > 0) this.#clock.after(delayMs, () => this.#end(result), BACKGROUND);
    else this.#end(result);
    await this.#exit.promise;
  }

  signal(signal: string): Promise<void> {
    if (!(signal.toUpperCase() in constants.signals)) return Promise.reject(errors.unknownSignal({ signal }));
    if (this.ended) return Promise.reject(errors.taskNotRunning());
    if (this.#options.signalError !== "")
      return Promise.reject(errors.mockStartError({ text: this.#options.signalError }));
    return Promise.resolve();
  }

  usage(): Promise<TaskUsage | undefined> {
    return Promise.resolve(this.ended ? undefined : NO_USAGE);
  }

  detach(): void {
    this.#timer.clear();
    this.ended = true;
  }
}
