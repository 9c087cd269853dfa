import { constants, lstatSync } from "node:fs";
import type { FileHandle } from "node:fs/promises";

import type { LogFile } from "@steppe/job-logs";
import { descriptorPath, openDirectoryInside, openFileNoFollow } from "@steppe/linux";
import { type Clock, SteppeError } from "@steppe/shared";

import type { AllocationDirectory } from "./allocation-directory.js";
import { logFile, logFileIndexes, type LogStream } from "./log-files.js";

/** More files than this are not a rotation's: the task has created them itself. */
const FILES_MAX = 1000;
/** The largest offset that a time mark can hold. Only a sparse file is larger. */
const SIZE_MAX = 2 ** 40 - 1;

/**
 * An allocation's open log directory. Tasks can replace it, or any file in it, with a symlink or a pipe. So it is
 * checked after it is opened, files are reached through its descriptor, and only regular files count.
 */
export class LogDirectory {
  readonly #handle: FileHandle;
  readonly path: string;

  private constructor(handle: FileHandle) {
    this.#handle = handle;
    this.path = descriptorPath(handle);
  }

  /** Undefined if the directory does not exist yet, or a task has removed or replaced it. */
  static async open({ root, logs }: Pick<AllocationDirectory, "root" | "logs">): Promise<LogDirectory | undefined> {
    const handle = await openDirectoryInside(root, logs).catch(undefinedIfMissing);
    return handle && new LogDirectory(handle);
  }

  /** The files of one output from an index on, oldest first. */
  async files(task: string, stream: LogStream, fromIndex: number | undefined, clock: Clock): Promise<LogFile[]> {
    const files: LogFile[] = [];
    // Rotation counts upwards, so the directory is listed only if the known file is gone.
    for (let index = fromIndex; index !== undefined && files.length < FILES_MAX; index++) {
      const file = this.#stat(task, stream, index, clock);
      if (file === undefined) break;
      files.push(file);
    }
    // The size of a file is final only if it was read after the next file was seen.
    const indexes = files.length > 0 ? files.map(({ index }) => index) : await logFileIndexes(this.path, task, stream);
    if (files.length === 1) return files;
    return indexes
      .filter((index) => index >= (fromIndex ?? 0) && Number.isSafeInteger(index + FILES_MAX))
      .slice(-FILES_MAX)
      .flatMap((index) => this.#stat(task, stream, index, clock) ?? []);
  }

  /** Returns fewer bytes, or none, if the file has been truncated, removed or replaced. */
  async read(task: string, stream: LogStream, index: number, start: number, length: number): Promise<Buffer> {
    const name = logFile(this.path, task, stream, index);
    const file = await openFileNoFollow(name, constants.O_RDONLY).catch(undefinedIfMissing);
    if (file === undefined) return Buffer.alloc(0);
    try {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, start);
      return buffer.subarray(0, bytesRead);
    } finally {
      await file.close();
    }
  }

  close(): Promise<void> {
    return this.#handle.close();
  }

  /** Synchronous, because the inode of a file in use is cached, and the thread pool would cost more than the call. */
  #stat(task: string, stream: LogStream, index: number, clock: Clock): LogFile | undefined {
    const stats = lstatSync(logFile(this.path, task, stream, index), { throwIfNoEntry: false });
    if (!stats?.isFile()) return undefined;
    // A task can set any modification time.
    const modifiedMs = Math.floor(Math.max(0, Math.min(stats.mtimeMs, clock.nowMs())));
    return { index, size: Math.min(stats.size, SIZE_MAX), modifiedMs, createdMs: stats.birthtimeMs };
  }
}

function undefinedIfMissing(error: unknown): undefined {
  const { code = "" } = error as NodeJS.ErrnoException;
  if (error instanceof SteppeError || ["ENOENT", "ENOTDIR", "ELOOP", "EACCES"].includes(code)) return undefined;
  throw error;
}
