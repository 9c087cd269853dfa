import { constants } from "node:fs";
import { type FileHandle, readdir, rm } from "node:fs/promises";
import * as path from "node:path";

import type { TimeMark } from "@steppe/job-logs";
import { descriptorPath, openDirectory, openFileNoFollow, openLog } from "@steppe/linux";

import { LogTimes } from "./log-times.js";
import { type LogRotation, parseLogName } from "./task-logs.js";

const NEWLINE = 0x0a;

/** A piece of a task's output, and when it was written. */
export interface LogEntry {
  readonly data: Buffer;
  readonly timeMs: number;
}

/** Writes and rotates one log of a task whose output passes through the agent. Await each call before the next. */
export class LogWriter {
  readonly #directory: string;
  readonly #name: string;
  readonly #rotation: LogRotation | undefined;
  readonly #times: LogTimes | undefined;
  #index: number;
  #file: FileHandle;
  #size = 0;

  private constructor(file: string, rotation: LogRotation | undefined, handle: FileHandle, timesDirectory?: string) {
    this.#directory = path.dirname(file);
    ({ name: this.#name, index: this.#index } = parseLogName(path.basename(file)));
    this.#rotation = rotation;
    this.#file = handle;
    this.#times = timesDirectory === undefined ? undefined : new LogTimes(timesDirectory, rotation);
  }

  /** @throws `replacedByTask` */
  static async open(file: string, rotation: LogRotation | undefined, timesDirectory?: string): Promise<LogWriter> {
    return new LogWriter(file, rotation, await openLog(file), timesDirectory);
  }

  /** A file ends after the last line that fits. Only a line that is longer than a whole file is always divided. */
  async append(entries: readonly LogEntry[]): Promise<void> {
    // The agent appends the output of `pre_stop` to the same file, and the task can truncate it.
    const { size, mtimeMs } = await this.#file.stat();
    this.#size = size;
    await this.#record((times) => this.#markUpToSize(times, Math.min(mtimeMs, entries[0]?.timeMs ?? mtimeMs)));
    const all = Buffer.concat(entries.map(({ data }) => data));
    let rest = all;
    const write = async (length: number): Promise<void> => {
      const marks = marksOf(entries, all.length - rest.length, length, this.#size);
      // The marks come first, so that a reader never sees these bytes without their time.
      await this.#record((times) => times.append(this.#index, marks));
      await this.#file.appendFile(rest.subarray(0, length));
      this.#size += length;
      rest = rest.subarray(length);
    };
    while (this.#rotation && this.#size + rest.length > this.#rotation.maxBytes) {
      const fitting = rest.subarray(0, Math.max(0, this.#rotation.maxBytes - this.#size));
      await write(fitting.lastIndexOf(NEWLINE) + 1 || (this.#size === 0 ? fitting.length : 0));
      // If the task has damaged its log directory, its output continues in the current file.
      if (!(await this.#rotate(this.#rotation).catch(() => false))) break;
    }
    await write(rest.length);
  }

  async close(): Promise<void> {
    await Promise.all([this.#file.close(), this.#times?.close()]);
  }

  /** Output matters more than its time, so a failure is ignored. The next call marks the gap as estimated. */
  async #record(step: (times: LogTimes) => Promise<void>): Promise<void> {
    if (this.#times) await step(this.#times).catch(() => undefined);
  }

  /** Makes the marks end where the file ends. An earlier release, or a crash, has left too few or too many. */
  async #markUpToSize(times: LogTimes, timeMs: number): Promise<void> {
    if ((await times.markedBytes(this.#index)) > this.#size) await times.truncate(this.#index, this.#size);
    if ((await times.markedBytes(this.#index)) < this.#size)
      await times.append(this.#index, [{ offset: this.#size, timeMs, isEstimated: true }]);
  }

  async #rotate({ maxFiles }: LogRotation): Promise<true> {
    const directory = await openDirectory(this.#directory);
    const at = (name: string): string => path.join(descriptorPath(directory), name);
    try {
      const next = at(`${this.#name}.${this.#index + 1}`);
      await rm(next, { force: true });
      const full = this.#file;
      this.#file = await openFileNoFollow(next, constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT);
      this.#index++;
      this.#size = 0;
      await full.close();
      for (const file of await readdir(at(""))) {
        const { name, index } = parseLogName(file);
        if (name === this.#name && name !== file && index <= this.#index - maxFiles)
          await rm(at(file), { force: true });
      }
      return true;
    } finally {
      await directory.close();
    }
  }
}

/** The marks for `length` bytes of the entries, from their byte `start` on, which is written at `fileOffset`. */
function marksOf(entries: readonly LogEntry[], start: number, length: number, fileOffset: number): TimeMark[] {
  const marks: TimeMark[] = [];
  let end = -start;
  for (const { data, timeMs } of entries) {
    if (Math.max(0, end) >= length) break;
    end += data.length;
    if (end <= 0) continue;
    if (marks.at(-1)?.timeMs === timeMs) marks.pop();
    marks.push({ offset: fileOffset + Math.min(end, length), timeMs, isEstimated: false });
  }
  return marks;
}
