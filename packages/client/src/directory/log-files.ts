import {
  constants,
  createReadStream,
  createWriteStream,
  fstatSync,
  ftruncateSync,
  linkSync,
  readSync,
  renameSync,
  writeSync,
} from "node:fs";
import { copyFile, type FileHandle, lstat, readdir, rm } from "node:fs/promises";
import * as path from "node:path";
import { pipeline } from "node:stream/promises";

import { openDirectory, openFileNoFollow, openLog, descriptorPath } from "@steppe/linux";
import { BACKGROUND, type Clock, errorMessage, type Logger, type Timer } from "@steppe/shared";

export type LogStream = "stdout" | "stderr";

/**
 * The indexes of a task's log files (`TASK.stdout.0`, `.1` ...) in ascending order. The task writes to the last one.
 */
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

/** The file that a starting task appends to, which is the one with the highest index. */
export async function currentLogFile(directory: string, task: string, stream: LogStream): Promise<string> {
  const indexes = await logFileIndexes(directory, task, stream);
  return logFile(directory, task, stream, indexes.at(-1) ?? 0);
}

/** Adds to a task's log, beside its own output. @throws `replacedByTask` */
export async function appendToLog(directory: string, task: string, stream: LogStream, data: Buffer): Promise<void> {
  const log = await openLog(await currentLogFile(directory, task, stream));
  await log.appendFile(data).finally(() => log.close());
}

interface RotatedTask {
  directory: string;
  task: string;
  maxFiles: number;
  maxBytes: number;
}

interface WatchedTask extends RotatedTask {
  /** The name of each stream's current file, if it was below the size limit at the last check. */
  readonly newest: Map<LogStream, string>;
}

const ROTATION_INTERVAL_MS = 1_000;
/** The check interval for a task that has recently filled a file. */
const FAST_INTERVAL_MS = 20;
/** How often the copy tries to catch up with the task's writes before the files are switched. */
const CATCH_UP_ROUNDS = 4;
/** The most that is copied while the event loop waits. A task that is still further ahead loses the rest. */
const SYNCHRONOUS_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Rotates the logs of tasks that write directly to their files: those that an earlier release has started, and mock
 * tasks. The agent cannot switch such a task to a new file. Instead it copies the content to another file and truncates
 * the task's, which is open for appending and always has the highest index. Output written between the last read and
 * the truncation is lost. Nothing is rotated while no agent runs.
 *
 * A file can exceed its limit until the next check: after one second, or 20 ms if the task has just filled a file.
 */
export class LogRotator {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tasks = new Map<string, WatchedTask>();
  #timer: Timer | undefined;
  /** The tasks that have filled a file since the last full round. The next full round moves them to `#fast`. */
  readonly #filled = new Set<string>();
  #fast: readonly string[] = [];
  #fastTimer: Timer | undefined;
  /** The tasks whose rotation has failed, so that each is logged only once. */
  readonly #failing = new Set<string>();
  #busy = false;
  /** A full round became due while another round was in progress. */
  #overdue = false;

  constructor(options: { clock: Clock; logger: Logger }) {
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** This timer keeps the process alive until `stop`. The node agent's other timers do not. */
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

  /** Checks all tasks, or only the fast ones. Rounds never overlap, because two would rotate the same file twice. */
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
          this.#fastTimer = this.#clock.after(FAST_INTERVAL_MS, () => this.#tick(false), BACKGROUND);
      });
  }

  /** Runs one full round. */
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

  /** Catches errors, so that a task that has damaged its log directory does not block the rotation of others. */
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

/** Returns true if the file was full. */
async function rotate(task: WatchedTask, stream: LogStream): Promise<boolean> {
  // Fast path: one `lstat` is enough while the current file is below the limit.
  const known = task.newest.get(stream);
  if (known !== undefined && (await sizeOf(path.join(task.directory, known))) < task.maxBytes) return false;
  task.newest.delete(stream);
  const directory = await openDirectory(task.directory).catch((error: NodeJS.ErrnoException) => {
    // A task that has written nothing yet may have no log directory.
    if (error.code !== "ENOENT") throw error;
  });
  if (directory === undefined) return false;
  try {
    return await rotateIn({ ...task, directory: descriptorPath(directory) }, stream);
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
  const source = await openFileNoFollow(current, constants.O_RDWR);
  try {
    if (maxFiles > 1) await copyAndTruncate(source, current, logFile(directory, task, stream, index + 1));
    else await source.truncate();
  } finally {
    await source.close();
  }
  for (const old of indexes) {
    if (old <= index + 1 - maxFiles && maxFiles > 1) await rm(logFile(directory, task, stream, old), { force: true });
  }
  return true;
}

/** Copies most of the content asynchronously, and the rest synchronously in `switchFiles`. */
async function copyAndTruncate(source: FileHandle, current: string, next: string): Promise<void> {
  const copy = path.join(path.dirname(current), `.${path.basename(current)}.copy`);
  await rm(copy, { force: true });
  const target = await openFileNoFollow(copy, constants.O_RDWR | constants.O_CREAT | constants.O_EXCL);
  try {
    await copyFile(descriptorPath(source), descriptorPath(target));
    for (let round = 0; round < CATCH_UP_ROUNDS; round++) {
      const [{ size: end }, { size: start }] = await Promise.all([source.stat(), target.stat()]);
      if (end - start < SYNCHRONOUS_BYTES_MAX / 4) break;
      const written = createWriteStream(descriptorPath(target), { flags: "a" });
      await pipeline(createReadStream(descriptorPath(source), { start, end: end - 1 }), written);
    }
    switchFiles(source.fd, target.fd, () => {
      linkSync(current, next);
      renameSync(copy, current);
    });
  } finally {
    await target.close();
  }
}

/**
 * Completes the copy, truncates the task's file, and renames both: the copy gets the current index, and the task's file
 * the next. This is synchronous to minimize lost output. If the agent is killed between the two renames, both names
 * refer to the task's file, so the highest index is still the one that it writes to.
 */
function switchFiles(source: number, target: number, rename: () => void): void {
  const chunk = Buffer.alloc(64 * 1024);
  let position = fstatSync(target).size;
  const end = position + SYNCHRONOUS_BYTES_MAX;
  for (let read = 1; read > 0 && position < end; position += read) {
    read = readSync(source, chunk, 0, chunk.length, position);
    writeSync(target, chunk, 0, read, position);
  }
  ftruncateSync(source, 0);
  rename();
}
