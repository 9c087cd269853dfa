import { constants } from "node:fs";
import { type FileHandle, mkdir, open, readdir, rename, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { EXACT_WITHIN_MS, type TimeMark } from "@steppe/job-logs";
import { EventLoopSlices, systemClock } from "@steppe/shared";

import type { LogRotation } from "./task-logs.js";

// The times of a log file are in a file of their own, which has the log file's index as its name. It is in a directory
// of the agent, where neither tasks nor log shippers look. A mark is an offset (5 bytes), a time in milliseconds
// (6 bytes), and 1 if that time is estimated. Marks are sorted by offset, and have one size for a binary search.
const MARK_BYTES = 12;
const PAGE_MARKS = 256;
/** The marks of a file take at most a quarter of the file's own limit, within these bounds. */
const MARKS_MIN = 4096;
const MARKS_MAX = 1024 * 1024;
/** The finest interval to which marks are thinned. */
const INTERVAL_MIN_MS = 125;
/** How many marks are thinned between two looks at the time slice. */
const STEP_MARKS = 8192;

const timeAt = (bytes: Buffer, at: number): number => bytes.readUIntBE(at * MARK_BYTES + 5, 6);

function decode(bytes: Buffer): TimeMark[] {
  return Array.from({ length: Math.floor(bytes.length / MARK_BYTES) }, (_, at) => ({
    offset: bytes.readUIntBE(at * MARK_BYTES, 5),
    timeMs: timeAt(bytes, at),
    isEstimated: bytes[at * MARK_BYTES + 11] === 1,
  }));
}

function encode(marks: readonly TimeMark[]): Buffer {
  const bytes = Buffer.alloc(marks.length * MARK_BYTES);
  marks.forEach(({ offset, timeMs, isEstimated }, at) => {
    bytes.writeUIntBE(offset, at * MARK_BYTES, 5);
    bytes.writeUIntBE(Math.floor(timeMs), at * MARK_BYTES + 5, 6);
    bytes[at * MARK_BYTES + 11] = Number(isEstimated);
  });
  return bytes;
}

async function readRange(handle: FileHandle, from: number, to: number): Promise<Buffer> {
  const length = (to - from) * MARK_BYTES;
  const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(length), 0, length, from * MARK_BYTES);
  return buffer.subarray(0, bytesRead);
}

/** Finds the marks around the first that passes the test. `first` is the number of the first mark that is returned. */
async function findPage(handle: FileHandle, isReached: (mark: TimeMark) => boolean) {
  const count = Math.floor((await handle.stat()).size / MARK_BYTES);
  let [low, high] = [0, count];
  // Most readers want the end, so the first probe is there.
  for (let probe = count - PAGE_MARKS / 2; high - low > PAGE_MARKS / 2; probe = (low + high) >>> 1) {
    const [mark] = decode(await readRange(handle, probe, probe + 1));
    if (mark === undefined || isReached(mark)) high = probe;
    else low = probe;
  }
  return { first: low, page: decode(await readRange(handle, low, Math.min(count, low + PAGE_MARKS))) };
}

/** The `marks` of a `LogSource`. A file whose times were not recorded has none. */
export async function readTimeMarks(
  directory: string,
  index: number,
  isReached: (mark: TimeMark) => boolean,
): Promise<TimeMark[]> {
  const handle = await open(path.join(directory, String(index))).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
  });
  if (handle === undefined) return [];
  try {
    return (await findPage(handle, isReached)).page;
  } finally {
    await handle.close();
  }
}

interface OpenTimes {
  readonly index: number;
  readonly handle: FileHandle;
  count: number;
  /** The offset of the last mark. */
  offset: number;
}

/** Records the times of one output of a task, and removes them with its files. Await each call before the next. */
export class LogTimes {
  readonly #directory: string;
  readonly #maxFiles: number;
  readonly #marksMax: number;
  #open: OpenTimes | undefined;

  constructor(directory: string, rotation: LogRotation | undefined) {
    this.#directory = directory;
    this.#maxFiles = rotation?.maxFiles ?? Infinity;
    const share = Math.floor((rotation?.maxBytes ?? Infinity) / 4 / MARK_BYTES);
    this.#marksMax = Math.min(MARKS_MAX, Math.max(MARKS_MIN, share));
  }

  /** The index of the newest log file that has times, or -1. */
  async lastIndex(): Promise<number> {
    const names = await readdir(this.#directory).catch(() => []);
    return Math.max(-1, ...names.map(Number).filter(Number.isInteger));
  }

  /** How many bytes of a log file have a time. */
  async markedBytes(index: number): Promise<number> {
    return (await this.#select(index)).offset;
  }

  /** Adds marks after those that the file has. */
  async append(index: number, marks: readonly TimeMark[]): Promise<void> {
    const times = await this.#select(index);
    const bytes = encode(marks);
    // The position overwrites a partial mark that a crash or a full disk has left.
    const { bytesWritten } = await times.handle.write(bytes, 0, bytes.length, times.count * MARK_BYTES);
    if (bytesWritten < bytes.length) return await this.close();
    times.count += marks.length;
    times.offset = marks.at(-1)?.offset ?? times.offset;
    if (times.count > this.#marksMax) await this.#thin(times);
  }

  /** Removes the marks after `size`, because the log file does not have their bytes. */
  async truncate(index: number, size: number): Promise<void> {
    const { handle } = await this.#select(index);
    const { first, page } = await findPage(handle, ({ offset }) => offset > size);
    await handle.truncate((first + page.filter(({ offset }) => offset <= size).length) * MARK_BYTES);
    await this.close();
  }

  /** A later call opens the file again. */
  async close(): Promise<void> {
    const times = this.#open;
    this.#open = undefined;
    await times?.handle.close();
  }

  async #select(index: number): Promise<OpenTimes> {
    if (this.#open?.index === index) return this.#open;
    await this.close();
    // The users of supervisors must be able to traverse the directories above, which this may create.
    await mkdir(this.#directory, { recursive: true, mode: 0o711 });
    for (const name of await readdir(this.#directory)) {
      const isKept = Number(name) > index - this.#maxFiles && Number(name) <= index;
      if (!isKept) await rm(path.join(this.#directory, name), { force: true });
    }
    const handle = await open(path.join(this.#directory, String(index)), constants.O_RDWR | constants.O_CREAT, 0o600);
    try {
      const { first, page } = await findPage(handle, () => false);
      return (this.#open = { index, handle, count: first + page.length, offset: page.at(-1)?.offset ?? 0 });
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /** Keeps only the last mark of each interval, and doubles the interval until at most half of the limit is used. */
  async #thin({ index, handle, count }: OpenTimes): Promise<void> {
    let bytes = await readRange(handle, 0, count);
    const slices = new EventLoopSlices(systemClock);
    for (let intervalMs = INTERVAL_MIN_MS; bytes.length > (this.#marksMax / 2) * MARK_BYTES; intervalMs *= 2)
      bytes = await slices.run(keepLastOfEach(bytes, intervalMs));
    const temporary = path.join(this.#directory, "thinned");
    await writeFile(temporary, bytes, { mode: 0o600 });
    await rename(temporary, path.join(this.#directory, String(index)));
    await this.close();
  }
}

/** Works in place. The bytes of a dropped mark get the time of the next one, which may make that time an estimate. */
function* keepLastOfEach(bytes: Buffer, intervalMs: number): Generator<void, Buffer> {
  const count = Math.floor(bytes.length / MARK_BYTES);
  const intervalOf = (at: number): number => Math.floor(timeAt(bytes, at) / intervalMs);
  let kept = 0;
  let isEstimated = false;
  for (let at = 0; at < count; at++) {
    if (at % STEP_MARKS === 0) yield;
    isEstimated ||= bytes[at * MARK_BYTES + 11] === 1;
    if (at + 1 < count && intervalOf(at) === intervalOf(at + 1)) {
      isEstimated ||= intervalMs >= EXACT_WITHIN_MS;
      continue;
    }
    bytes.copyWithin(kept * MARK_BYTES, at * MARK_BYTES, (at + 1) * MARK_BYTES);
    bytes[kept++ * MARK_BYTES + 11] = Number(isEstimated);
    isEstimated = false;
  }
  return bytes.subarray(0, kept * MARK_BYTES);
}
