import { type FSWatcher, watch } from "node:fs";
import * as path from "node:path";

import { type LogRotation, LogTimes } from "@steppe/drivers";
import { EXACT_WITHIN_MS, LOG_TYPES, type LogFile, type LogType } from "@steppe/job-logs";
import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, Mutex, type Timer } from "@steppe/shared";

import type { AllocationDirectory } from "./allocation-directory.js";
import { LogDirectory } from "./log-directory.js";

/** The lines of a task that writes more often than this share their times. */
const SAMPLE_MS = 200;

export interface RecordedTask {
  readonly directory: Pick<AllocationDirectory, "root" | "logs" | "logTimesDirectory">;
  readonly task: string;
  readonly rotation: LogRotation;
}

/**
 * Records when tasks write to their logs, for the drivers whose output does not pass through the agent. It never reads
 * the output: a file's size and modification time say when the bytes up to that size were written. So the cost does not
 * depend on how much a task writes, and the supervisor of any release will do.
 *
 * A task that is writing is sampled at an interval. A quiet task costs nothing: its directory is watched until the
 * first change, because a permanent watch would report every write.
 */
export class LogTimeRecorder {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tasks = new Map<string, TaskRecorder>();
  #timer: Timer | undefined;

  constructor(options: { clock: Clock; logger: Logger }) {
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** Call this before each start of a task. Resolves when all earlier output has its time. Never rejects. */
  async add(key: string, task: RecordedTask): Promise<void> {
    // The task's limits may have changed, and its directory may have been built again.
    if (this.#tasks.has(key)) await this.remove(key);
    const recorder = new TaskRecorder(task, this.#clock, this.#logger);
    this.#tasks.set(key, recorder);
    const tick = (): void => this.#tasks.forEach((each) => each.tick());
    this.#timer ??= this.#clock.every(SAMPLE_MS, tick, BACKGROUND);
    await recorder.start();
  }

  /** Records the last output. Never rejects. */
  async remove(key: string): Promise<void> {
    const recorder = this.#tasks.get(key);
    this.#tasks.delete(key);
    if (this.#tasks.size === 0) {
      this.#timer?.clear();
      this.#timer = undefined;
    }
    await recorder?.stop();
  }
}

interface Output {
  readonly type: LogType;
  readonly times: LogTimes;
  /** The newest file at the last sample. */
  seen?: LogFile;
}

class TaskRecorder {
  readonly #task: RecordedTask;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #outputs: readonly Output[];
  readonly #mutex = new Mutex();
  #directory: LogDirectory | undefined;
  #watcher: FSWatcher | undefined;
  /** Everything that was written before this time has a mark. 0 until the first sample. */
  #observedMs = 0;
  #pendingSteps = 0;
  #isFailing = false;

  constructor(task: RecordedTask, clock: Clock, logger: Logger) {
    this.#task = task;
    this.#clock = clock;
    this.#logger = logger;
    const timesOf = (type: LogType): string => path.join(task.directory.logTimesDirectory(task.task), type);
    this.#outputs = LOG_TYPES.map((type) => ({ type, times: new LogTimes(timesOf(type), task.rotation) }));
  }

  start(): Promise<void> {
    return this.#run(async () => {
      this.#directory = await LogDirectory.open(this.#task.directory);
      await this.#sampleOrWatch();
    });
  }

  stop(): Promise<void> {
    return this.#run(async () => {
      this.#unwatch();
      try {
        await this.#sample();
      } finally {
        const directory = this.#directory;
        this.#directory = undefined;
        await Promise.all([directory?.close(), ...this.#outputs.map(({ times }) => times.close())]);
      }
    });
  }

  tick(): void {
    if (this.#pendingSteps > 0 || this.#directory === undefined) return;
    const nowMs = this.#clock.nowMs();
    // After the agent has stood still, a change may be waiting to be reported.
    if (this.#watcher && nowMs - this.#observedMs < EXACT_WITHIN_MS) this.#observedMs = nowMs;
    else inBackground(this.#run(() => this.#sampleOrWatch()));
  }

  /** Output without a mark still has the time of its file, so a failure, such as a full disk, is only logged. */
  async #run(step: () => Promise<void>): Promise<void> {
    this.#pendingSteps++;
    try {
      await this.#mutex.run(step);
    } catch (error) {
      const fields = { directory: this.#task.directory.logs, task: this.#task.task, error: errorMessage(error) };
      if (!this.#isFailing) this.#logger.warn("cannot record the times of a log", fields);
      this.#isFailing = true;
    } finally {
      this.#pendingSteps--;
    }
  }

  async #sampleOrWatch(): Promise<void> {
    if ((await this.#sample()) || this.#watcher || !this.#directory) return;
    const onChange = (): void => {
      this.#unwatch();
      inBackground(this.#run(async () => void (await this.#sample())));
    };
    try {
      this.#watcher = watch(this.#directory.path, { persistent: false }, onChange).on("error", onChange);
    } catch {
      // The kernel has no watch left. The task is then sampled at the interval.
      return;
    }
    // The task may have written just before the watch began.
    await this.#sample();
  }

  #unwatch(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
  }

  /** Returns whether the task has written anything. */
  async #sample(): Promise<boolean> {
    const directory = this.#directory;
    if (directory === undefined) return false;
    const { task, rotation } = this.#task;
    const nowMs = this.#clock.nowMs();
    // Look at both outputs before anything is written, so that their times can be compared.
    const found = await Promise.all(
      this.#outputs.map(({ type, seen }) => directory.files(task, type, seen?.index, this.#clock)),
    );
    let hasChanged = false;
    for (const [at, output] of this.#outputs.entries()) {
      const files = found[at] ?? [];
      // Selecting a file removes the times of later ones, so the first sample continues with the last that has any.
      const lastIndex = output.seen?.index ?? (await output.times.lastIndex());
      const fromIndex = Math.min(lastIndex, files.at(-1)?.index ?? 0);
      for (const file of files.filter(({ index }) => index >= fromIndex).slice(-rotation.maxFiles)) {
        if (file.index === output.seen?.index && file.size === output.seen.size) continue;
        // An output that stays empty needs no file of times.
        if ((file.size > 0 || lastIndex >= 0) && (await this.#mark(output.times, file))) hasChanged = true;
        output.seen = file;
      }
    }
    this.#observedMs = nowMs;
    return hasChanged;
  }

  async #mark(times: LogTimes, { index, size, modifiedMs, createdMs }: LogFile): Promise<boolean> {
    const markedBytes = await times.markedBytes(index);
    if (size === markedBytes) return false;
    if (size < markedBytes) await times.truncate(index, 0);
    // The kernel's time of a write can be a few milliseconds before the last sample, and a task can set any time.
    const timeMs = Math.max(modifiedMs, this.#observedMs - SAMPLE_MS);
    const isEstimated = Math.abs(timeMs - Math.max(this.#observedMs, createdMs)) > EXACT_WITHIN_MS;
    if (size > 0) await times.append(index, [{ offset: size, timeMs, isEstimated }]);
    return true;
  }
}
