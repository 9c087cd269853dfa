import { type FileHandle, lstat } from "node:fs/promises";

import { type Clock, pause, SteppeError } from "@steppe/shared";

import { logFile, logFileIndexes, type LogStream } from "../directory/log-files.js";
import { type Piece, POLL_MS, readToEnd } from "./file-stream.js";

export interface LogStreamOptions {
  /** The allocation's log directory. */
  readonly directory: string;
  /** Opens a file by its path in the allocation: a task might have put a link in a log's place. */
  readonly open: (relative: string) => Promise<FileHandle>;
  readonly task: string;
  readonly type: LogStream;
  /** Bytes to pass over from the start, or to begin before the end. */
  readonly offset: number;
  readonly origin: "start" | "end";
  readonly follow: boolean;
  /** The task will write no more: a stream that follows ends once it has sent everything. */
  readonly ended: () => boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface Place {
  index: number;
  position: number;
}

/**
 * A task's output across its rotated files. Files are opened by name at every look: rotation gives what has been written to a file of that
 * name, and the task goes on in the one with the next number.
 */
export async function* followLogs(options: LogStreamOptions): AsyncGenerator<Piece> {
  const { directory, task, type, follow, ended, clock, signal } = options;
  let place: Place | undefined;
  while (!signal.aborted) {
    // Asked before the files are looked at: what was written until the end is in them then.
    const over = ended();
    const indexes = await logFileIndexes(directory, task, type);
    place = indexes.length === 0 ? place : (place ?? (await startingPlace(options, indexes)));
    if (place !== undefined) yield* readFrom(options, place);
    if (!follow || over) return;
    yield {};
    await pause(clock, POLL_MS, signal);
  }
}

/** Sends what there is from the place on, and moves the place. */
async function* readFrom(options: LogStreamOptions, place: Place): AsyncGenerator<Piece> {
  const { directory, task, type, signal } = options;
  for (;;) {
    const indexes = await logFileIndexes(directory, task, type);
    const next = indexes.find((index) => index > place.index);
    // The oldest files may have been deleted under a slow reader.
    if (!indexes.includes(place.index)) {
      if (next === undefined) return;
      Object.assign(place, { index: next, position: 0 });
      continue;
    }
    const name = logFile(directory, task, type, place.index);
    const file = `alloc/logs/${task}.${type}.${place.index}`;
    const handle = await openIfThere(options, file);
    if (handle !== undefined) {
      try {
        // The only file of a task is truncated where others are rotated.
        if ((await handle.stat()).size < place.position) place.position = 0;
        for await (const data of readToEnd(handle, place.position)) {
          // A file that was rotated between its opening and this reading is another one by now: what was read may be the next one's.
          if (signal.aborted || !(await isStill(handle, name))) break;
          place.position += data.length;
          yield { data, file, offset: place.position };
        }
        if (!(await isStill(handle, name))) continue;
      } finally {
        await handle.close();
      }
    }
    if (next === undefined || signal.aborted) return;
    Object.assign(place, { index: next, position: 0 });
  }
}

/** Where the offset leads, over all files. */
async function startingPlace(options: LogStreamOptions, indexes: readonly number[]): Promise<Place> {
  const { directory, task, type, offset, origin } = options;
  const sizes = await Promise.all(
    indexes.map(async (index) => {
      const found = await lstat(logFile(directory, task, type, index)).catch(() => undefined);
      return { index, size: found?.size ?? 0 };
    }),
  );
  const last = sizes[sizes.length - 1];
  // From the end without an offset: the newest file, whole. So Nomad has it, and its command line follows logs with it.
  if (origin === "end" && offset === 0) return { index: last?.index ?? 0, position: 0 };
  const total = sizes.reduce((sum, { size }) => sum + size, 0);
  let remaining = origin === "start" ? offset : Math.max(0, total - offset);
  for (const { index, size } of sizes) {
    if (remaining <= size) return { index, position: remaining };
    remaining -= size;
  }
  return { index: last?.index ?? 0, position: last?.size ?? 0 };
}

async function openIfThere(options: LogStreamOptions, file: string): Promise<FileHandle | undefined> {
  try {
    return await options.open(file);
  } catch (error) {
    if (error instanceof SteppeError && error.code === "noSuchFile") return undefined;
    throw error;
  }
}

async function isStill(handle: FileHandle, name: string): Promise<boolean> {
  const [opened, named] = await Promise.all([handle.stat(), lstat(name).catch(() => undefined)]);
  return named !== undefined && opened.ino === named.ino;
}
