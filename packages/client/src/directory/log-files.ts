import { constants, fstatSync, ftruncateSync, linkSync, readSync, renameSync, writeSync } from "node:fs";
import { copyFile, type FileHandle, lstat, readdir, rm } from "node:fs/promises";
import * as path from "node:path";

import { openDirectory, openPlainFile, pathOf } from "@steppe/linux";
import { type Clock, errorMessage, type Logger, type Timer } from "@steppe/shared";

export type LogStream = "stdout" | "stderr";

/** The log files of a task in ascending order: `TASK.stdout.0`, `.1` ...; the last is being written. */
export async function logFileIndexes(directory: string, task: string, stream: LogStream): Promise<number[]> {
  const prefix = `${task}.${stream}.`;
  const names = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return [] as string[];
    throw error;
  });
  const indexes: number[] = [];
  for (const name of names) {
    const suffix = name.startsWith(prefix) ? name.slice(prefix.length) : "";
    if (/^\d+$/.test(suffix)) indexes.push(Number(suffix));
  }
  return indexes.sort((a, b) => a - b);
}

export function logFile(directory: string, task: string, stream: LogStream, index: number): string {
  return path.join(directory, `${task}.${stream}.${index}`);
}

/** The file that a starting task appends to: the last one there is. */
export async function currentLogFile(directory: string, task: string, stream: LogStream): Promise<string> {
  const indexes = await logFileIndexes(directory, task, stream);
  return logFile(directory, task, stream, indexes.at(-1) ?? 0);
}

interface RotatedTask {
  directory: string;
  task: string;
  maxFiles: number;
  maxBytes: number;
}

interface WatchedTask extends RotatedTask {
  /** The names of the files that were written last and had room. */
  readonly newest: Map<LogStream, string>;
}

const ROTATION_INTERVAL_MS = 1_000;
/** How soon the files of a task that fills them fast are looked at again. */
const FAST_INTERVAL_MS = 20;

/**
 * Keeps tasks' logs within their LogConfig. Tasks write straight into files, so that they need no agent to write; the price
 * is that the agent cannot switch files under them. It copies what was written to a file of its own and truncates the task's
 * (which is opened for appending). The task's file always carries the highest number, and what was between the copy's last read
 * and the truncation (microseconds, without leaving the process) is lost. While no agent runs, nothing is rotated.
 *
 * A file may grow beyond its limit until it is looked at: after a second, and after 20 ms where the task has just filled another.
 */
export class LogRotator {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tasks = new Map<string, WatchedTask>();
  #timer: Timer | undefined;
  /** Keys of the tasks that have filled a file since the last round over all, and of those looked at more often for that. */
  readonly #filled = new Set<string>();
  #fast: readonly string[] = [];
  #fastTimer: Timer | undefined;
  /** Keys of the tasks whose logs cannot be rotated: the agent's log names each once. */
  readonly #failing = new Set<string>();
  #busy = false;
  /** A round over all tasks was due while another was going on. */
  #overdue = false;

  constructor(options: { clock: Clock; logger: Logger }) {
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** Keeps the process alive until `stop`, as a running agent should: its other timers do not. */
  start(): void {
    this.#timer = this.#clock.every(ROTATION_INTERVAL_MS, () => this.#tick(true));
  }

  stop(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    this.#fastTimer?.clear();
  }

  add(key: string, task: RotatedTask): void {
    this.#tasks.set(key, { ...task, newest: new Map() });
  }

  remove(key: string): void {
    this.#tasks.delete(key);
    this.#failing.delete(key);
  }

  /** Looks at all tasks, or at the fast ones; one round at a time, since two would rotate the same file twice. */
  #tick(all: boolean): void {
    this.#overdue ||= all;
    if (this.#busy) return;
    this.#busy = true;
    const round = this.#overdue ? this.rotateAll() : this.#rotate(this.#fast);
    this.#overdue = false;
    round
      .catch((error: unknown) => this.#logger.warn("cannot rotate logs", { error }))
      .finally(() => {
        this.#busy = false;
        this.#fastTimer?.clear();
        if (this.#timer && this.#fast.length > 0)
          this.#fastTimer = this.#clock.after(FAST_INTERVAL_MS, () => this.#tick(false), true);
      });
  }

  /** One round over all tasks. */
  async rotateAll(): Promise<void> {
    await this.#rotate([...this.#tasks.keys()]);
    this.#fast = [...this.#filled];
    this.#filled.clear();
  }

  async #rotate(keys: readonly string[]): Promise<void> {
    for (const key of keys) {
      for (const stream of ["stdout", "stderr"] as const) {
        const task = this.#tasks.get(key);
        if (task && (await this.#rotateOne(key, task, stream))) this.#filled.add(key);
      }
    }
  }

  /** What one task has made of its directory keeps nobody else's logs from being rotated. */
  async #rotateOne(key: string, task: WatchedTask, stream: LogStream): Promise<boolean> {
    try {
      return await rotate(task, stream);
    } catch (error) {
      if (!this.#failing.has(key)) this.#logger.warn("cannot rotate a log", { task: key, error: errorMessage(error) });
      this.#failing.add(key);
      return false;
    }
  }
}

/** True when the file was full. */
async function rotate(task: WatchedTask, stream: LogStream): Promise<boolean> {
  // As long as that one has room there is nothing to do: most looks at most tasks cost no more.
  const known = task.newest.get(stream);
  if (known !== undefined && (await sizeOf(path.join(task.directory, known))) < task.maxBytes) return false;
  task.newest.delete(stream);
  const directory = await openDirectory(task.directory).catch((error: NodeJS.ErrnoException) => {
    // A task that has written nothing yet may have none.
    if (error.code !== "ENOENT") throw error;
  });
  if (directory === undefined) return false;
  try {
    return await rotateIn({ ...task, directory: pathOf(directory) }, stream);
  } finally {
    await directory.close();
  }
}

const sizeOf = (file: string): Promise<number> =>
  lstat(file).then(
    ({ size }) => size,
    () => Infinity,
  );

async function rotateIn(watched: WatchedTask, stream: LogStream): Promise<boolean> {
  const { directory, task, maxFiles, maxBytes, newest } = watched;
  const indexes = await logFileIndexes(directory, task, stream);
  const index = indexes.at(-1);
  if (index === undefined) return false;
  const current = logFile(directory, task, stream, index);
  if ((await lstat(current)).size < maxBytes) {
    newest.set(stream, path.basename(current));
    return false;
  }
  const source = await openPlainFile(current, constants.O_RDWR);
  try {
    if (maxFiles > 1) await moveOn(source, current, logFile(directory, task, stream, index + 1));
    else await source.truncate();
  } finally {
    await source.close();
  }
  for (const old of indexes) {
    if (old <= index + 1 - maxFiles && maxFiles > 1) await rm(logFile(directory, task, stream, old), { force: true });
  }
  return true;
}

/** Most of the content is copied without haste, the rest while nothing else happens. */
async function moveOn(source: FileHandle, current: string, next: string): Promise<void> {
  const copy = path.join(path.dirname(current), `.${path.basename(current)}.copy`);
  await rm(copy, { force: true });
  const target = await openPlainFile(copy, constants.O_RDWR | constants.O_CREAT | constants.O_EXCL);
  try {
    await copyFile(pathOf(source), pathOf(target));
    switchFiles(source.fd, target.fd, () => {
      linkSync(current, next);
      renameSync(copy, current);
    });
  } finally {
    await target.close();
  }
}

/**
 * Completes the copy, gives it the current file's name, and the truncated current file the next one. Synchronous on purpose: the
 * shorter this takes, the less of the output is lost. Were the agent killed in between, both names would show the same file:
 * the higher one is still the task's.
 */
function switchFiles(source: number, target: number, rename: () => void): void {
  const chunk = Buffer.alloc(64 * 1024);
  let position = fstatSync(target).size;
  for (let read = 1; read > 0; position += read) {
    read = readSync(source, chunk, 0, chunk.length, position);
    writeSync(target, chunk, 0, read, position);
  }
  ftruncateSync(source, 0);
  rename();
}
