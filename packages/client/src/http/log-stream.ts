import { type FileHandle, lstat } from "node:fs/promises";

import { type Clock, pause, SteppeError } from "@steppe/shared";

import { logFile, logFileIndexes, type LogStream } from "../directory/log-files.js";
import { type StreamItem, POLL_MS, readToEnd } from "./file-stream.js";

export interface LogStreamOptions {
  /** The allocation's log directory. */
  readonly directory: string;
  /** Opens a path in the allocation's directory safely: a task may have replaced a log file with a symlink. */
  readonly open: (relative: string) => Promise<FileHandle>;
  readonly task: string;
  readonly type: LogStream;
  /** The number of bytes after the start, or before the end, at which to begin. */
  readonly offset: number;
  readonly origin: "start" | "end";
  readonly follow: boolean;
  /** Whether the task is dead. A following stream then closes once it has sent everything. */
  readonly ended: () => boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface Cursor {
  index: number;
  position: number;
}

/**
 * Streams a task's output across its rotated files. Every poll opens the files by name, because rotation moves the
 * content to a new file under the old name, and the task's open file to the next index.
 */
export async function* followLogs(options: LogStreamOptions): AsyncGenerator<StreamItem> {
  const { directory, task, type, follow, ended, clock, signal } = options;
  let cursor: Cursor | undefined;
  while (!signal.aborted) {
    // Check this before reading, so that the read includes everything that the task wrote before it exited.
    const hasExited = ended();
    const indexes = await logFileIndexes(directory, task, type);
    cursor = indexes.length === 0 ? cursor : (cursor ?? (await startingCursor(options, indexes)));
    if (cursor !== undefined) yield* readFrom(options, cursor);
    if (!follow || hasExited) return;
    yield {};
    await pause(clock, POLL_MS, signal);
  }
}

/** Yields everything from the cursor on, and advances the cursor. */
async function* readFrom(options: LogStreamOptions, cursor: Cursor): AsyncGenerator<StreamItem> {
  const { directory, task, type, signal } = options;
  for (;;) {
    const indexes = await logFileIndexes(directory, task, type);
    const next = indexes.find((index) => index > cursor.index);
    // Rotation may have deleted the oldest files before a slow client has read them.
    if (!indexes.includes(cursor.index)) {
      if (next === undefined) return;
      Object.assign(cursor, { index: next, position: 0 });
      continue;
    }
    const name = logFile(directory, task, type, cursor.index);
    const file = `alloc/logs/${task}.${type}.${cursor.index}`;
    const handle = await openIfExists(options, file);
    if (handle !== undefined) {
      try {
        // With `max_files = 1` the file is truncated instead of rotated.
        if ((await handle.stat()).size < cursor.position) cursor.position = 0;
        for await (const data of readToEnd(handle, cursor.position)) {
          // If the file was rotated after it was opened, this data may already belong to the next index.
          if (signal.aborted || !(await isSameFile(handle, name))) break;
          cursor.position += data.length;
          yield { data, file, offset: cursor.position };
        }
        if (!(await isSameFile(handle, name))) continue;
      } finally {
        await handle.close();
      }
    }
    if (next === undefined || signal.aborted) return;
    Object.assign(cursor, { index: next, position: 0 });
  }
}

/** Converts the offset to a cursor across all files. */
async function startingCursor(options: LogStreamOptions, indexes: readonly number[]): Promise<Cursor> {
  const { directory, task, type, offset, origin } = options;
  const sizes = await Promise.all(
    indexes.map(async (index) => {
      const found = await lstat(logFile(directory, task, type, index)).catch(() => undefined);
      return { index, size: found?.size ?? 0 };
    }),
  );
  const last = sizes[sizes.length - 1];
  // Offset 0 from the end means the whole newest file, as in Nomad, whose CLI follows logs that way.
  if (origin === "end" && offset === 0) return { index: last?.index ?? 0, position: 0 };
  const total = sizes.reduce((sum, { size }) => sum + size, 0);
  let remaining = origin === "start" ? offset : Math.max(0, total - offset);
  for (const { index, size } of sizes) {
    if (remaining <= size) return { index, position: remaining };
    remaining -= size;
  }
  return { index: last?.index ?? 0, position: last?.size ?? 0 };
}

async function openIfExists(options: LogStreamOptions, file: string): Promise<FileHandle | undefined> {
  try {
    return await options.open(file);
  } catch (error) {
    if (error instanceof SteppeError && error.code === "noSuchFile") return undefined;
    throw error;
  }
}

async function isSameFile(handle: FileHandle, name: string): Promise<boolean> {
  const [opened, named] = await Promise.all([handle.stat(), lstat(name).catch(() => undefined)]);
  return named !== undefined && opened.ino === named.ino;
}
