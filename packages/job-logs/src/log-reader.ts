import { EXACT_WITHIN_MS, type LogFile, type LogSource, type TimeMark } from "./log-source.js";
import type { LogQuery } from "./query.js";

const NEWLINE = 0x0a;
/** Reads start small, because a job can have thousands of outputs, and grow while they are consumed. */
const BLOCK_BYTES_MIN = 8 * 1024;
/** A longer line is divided. */
const BLOCK_BYTES_MAX = 128 * 1024;

/** Returns the offsets of the lines of a block that match the query's pattern. */
export type MatchLines = (data: Buffer) => Promise<Uint32Array>;

export interface ReadLine {
  readonly data: Buffer;
  readonly file: number;
  /** The offset after the line. */
  readonly offset: number;
  readonly timeMs: number;
  readonly isEstimated: boolean;
}

/** Whole lines of one file. */
interface Block {
  readonly file: LogFile;
  readonly offset: number;
  readonly data: Buffer;
  /** Where the wanted lines start. Undefined if all are wanted. */
  readonly starts: Uint32Array | undefined;
  /** The next line: an index into `starts`, or else an offset. */
  next: number;
}

/**
 * Reads the lines of one output with their times, across its rotated files. It reads up to the sizes that it has last
 * listed, so a request without `follow` ends even if the task writes faster than the client reads.
 */
export class LogReader {
  readonly source: LogSource;
  /** Set when files were removed before they were read. The caller resets it. */
  hasSkipped = false;
  readonly #query: LogQuery;
  readonly #match: MatchLines | undefined;
  /** The file that is being read, and those after it. */
  #files: LogFile[] = [];
  #position = 0;
  #block: Block | undefined;
  #blockBytes = BLOCK_BYTES_MIN;
  #marks: { readonly index: number; readonly page: TimeMark[]; at: number } | undefined;
  /** A lookup has found no mark for the end of the current file. */
  #isUnmarked = false;
  /** The last line of the last file is sent only when it has its newline. */
  #awaitsNewline = false;
  #mayList = false;
  #hasEnded = false;

  constructor(source: LogSource, query: LogQuery, match: MatchLines | undefined) {
    this.source = source;
    this.#query = query;
    this.#match = match;
  }

  /** Moves to the first wanted line. With `lines`, returns how many lines follow, which is at most that many. */
  async open(): Promise<number> {
    const { sinceMs, lines, tailBytes } = this.#query;
    await this.#list();
    if (sinceMs !== undefined) await this.#seekTime(sinceMs);
    if (tailBytes !== undefined) await this.#seekTail(tailBytes);
    return lines === undefined ? 0 : await this.#seekLastLines(lines);
  }

  /** Lets the reader look once more for new output and new marks. */
  refresh(): void {
    this.#mayList = !this.#hasEnded;
    this.#isUnmarked = false;
  }

  /** The next line, which stays the next until `advance`. Undefined if there is none at present. */
  async peek(): Promise<ReadLine | undefined> {
    for (;;) {
      const block = this.#block ?? (await this.#readBlock());
      if (block === undefined) return undefined;
      const start = block.starts ? block.starts[block.next] : block.next;
      if (start === undefined || start >= block.data.length) {
        this.#block = undefined;
        continue;
      }
      const end = lineEnd(block.data, start);
      const offset = block.offset + end;
      const { timeMs, isEstimated } =
        this.#loadedMark(block.file, offset) ?? (await this.#loadMark(block.file, offset));
      return { data: block.data.subarray(start, end), file: block.file.index, offset, timeMs, isEstimated };
    }
  }

  advance({ data }: ReadLine): void {
    if (this.#block) this.#block.next += this.#block.starts ? 1 : data.length;
  }

  async #list(): Promise<void> {
    const { source } = this;
    const current = this.#files[0];
    // Check these first, so that the sizes include everything that the task wrote before it exited.
    this.#hasEnded = source.hasEnded();
    this.#awaitsNewline = this.#query.follow && this.#query.tailBytes === undefined && source.isRunning();
    this.#mayList = false;
    const files = await source.files(current?.index);
    const first = files[0];
    if (first === undefined) return;
    this.#files = files;
    this.#isUnmarked = false;
    if (current === undefined || (first.index === current.index && first.size >= this.#position)) return;
    // The file has been truncated, or rotation has removed it.
    this.hasSkipped ||= first.index > current.index + 1;
    this.#position = 0;
    this.#marks = undefined;
  }

  #nextFile(): void {
    this.#files.shift();
    this.#position = 0;
    this.#isUnmarked = false;
  }

  async #readBlock(): Promise<Block | undefined> {
    for (;;) {
      const file = this.#files[0];
      const data = file && this.#position < file.size ? await this.#readLines(file) : undefined;
      if (file && data) {
        const offset = this.#position;
        this.#position += data.length;
        return (this.#block = { file, offset, data, starts: await this.#match?.(data), next: 0 });
      }
      if (this.#files.length > 1) this.#nextFile();
      else if (this.#mayList) await this.#list();
      else return undefined;
    }
  }

  /** The next whole lines of a file, or a part of a very long one. */
  async #readLines(file: LogFile): Promise<Buffer | undefined> {
    for (;;) {
      const length = Math.min(this.#blockBytes, file.size - this.#position);
      const data = await this.source.read(file.index, this.#position, length);
      if (data.length < length) {
        this.hasSkipped = true;
        this.#position = file.size;
        return undefined;
      }
      const isAtEnd = this.#position + length === file.size;
      if (isAtEnd && !(this.#awaitsNewline && this.#files.length === 1)) return data;
      if (!isAtEnd) this.#blockBytes = Math.min(BLOCK_BYTES_MAX, 2 * this.#blockBytes);
      const end = data.lastIndexOf(NEWLINE) + 1;
      if (end > 0) return data.subarray(0, end);
      if (length === BLOCK_BYTES_MAX) return withoutLastCharacter(data);
      if (isAtEnd) return undefined;
    }
  }

  #loadedMark(file: LogFile, offset: number): TimeMark | undefined {
    const marks = this.#marks;
    if (marks?.index !== file.index) return undefined;
    while ((marks.page[marks.at]?.offset ?? Infinity) < offset) marks.at++;
    return marks.page[marks.at] ?? (this.#isUnmarked ? endMark(file, marks.page.at(-1)) : undefined);
  }

  async #loadMark(file: LogFile, offset: number): Promise<TimeMark> {
    const page = await this.source.marks(file.index, (mark) => mark.offset >= offset);
    const found = page.find((mark) => mark.offset >= offset);
    this.#marks = { index: file.index, page, at: 0 };
    this.#isUnmarked = found === undefined;
    return found ?? endMark(file, page.at(-1));
  }

  async #seekTime(sinceMs: number): Promise<void> {
    for (let file = this.#files[0]; file !== undefined; file = this.#files[0]) {
      const page = await this.source.marks(file.index, (mark) => mark.timeMs >= sinceMs);
      const reached = page.findIndex((mark) => mark.timeMs >= sinceMs);
      const olderBytes = Math.min(file.size, (reached < 0 ? page.at(-1) : page[reached - 1])?.offset ?? 0);
      const hasNewer = olderBytes < file.size && (reached >= 0 || file.modifiedMs >= sinceMs);
      if (hasNewer || this.#files.length === 1) {
        this.#position = await this.#lineStart(file, hasNewer ? olderBytes : file.size);
        return;
      }
      this.#nextFile();
    }
  }

  /** The start of the line that has the byte at `offset`. */
  async #lineStart(file: LogFile, offset: number): Promise<number> {
    for (const length of [BLOCK_BYTES_MIN, BLOCK_BYTES_MAX]) {
      const start = Math.max(0, offset - length);
      const end = (await this.source.read(file.index, start, offset - start)).lastIndexOf(NEWLINE) + 1;
      if (end > 0 || start === 0) return start + end;
    }
    return offset;
  }

  /** Moves to the first line that starts in the last `bytes`. */
  async #seekTail(bytes: number): Promise<void> {
    let skipped = this.#files.reduce((sum, { size }) => sum + size, 0) - bytes;
    for (let file = this.#files[0]; file !== undefined && skipped > 0; file = this.#files[0]) {
      if (skipped <= file.size) {
        const data = await this.source.read(file.index, skipped - 1, Math.min(BLOCK_BYTES_MIN, bytes + 1));
        this.#position = Math.min(file.size, skipped + Math.max(0, data.indexOf(NEWLINE)));
        return;
      }
      skipped -= file.size;
      this.#nextFile();
    }
  }

  /** Reads backwards until it has passed `wanted` lines, or reaches the present position. Returns their number. */
  async #seekLastLines(wanted: number): Promise<number> {
    let count = 0;
    let blockBytes = BLOCK_BYTES_MIN;
    for (const [at, file] of [...this.#files.entries()].reverse()) {
      const floor = at === 0 ? this.#position : 0;
      const isOpen = this.#awaitsNewline && at === this.#files.length - 1;
      let end = isOpen ? Math.max(floor, await this.#lineStart(file, file.size)) : file.size;
      while (end > floor && count < wanted) {
        const start = Math.max(floor, end - blockBytes);
        const data = await this.source.read(file.index, start, end - start);
        if (data.length < end - start) break;
        // Unless the block begins at the floor, its first line is incomplete.
        const whole = start === floor ? 0 : lineEnd(data, 0);
        const mayGrow = blockBytes < BLOCK_BYTES_MAX;
        blockBytes = Math.min(BLOCK_BYTES_MAX, 2 * blockBytes);
        if (whole === data.length && mayGrow) continue;
        const skip = whole === data.length ? 0 : whole;
        const starts = (await this.#match?.(data.subarray(skip))) ?? lineStarts(data.subarray(skip));
        const taken = Math.min(starts.length, wanted - count);
        count += taken;
        end = start + skip + (count < wanted ? 0 : (starts[starts.length - taken] ?? 0));
      }
      if (count < wanted) continue;
      this.#files = this.#files.slice(at);
      this.#position = end;
      break;
    }
    return count;
  }
}

/** The time of the bytes after the last mark. They were written between that mark and the file's last change. */
function endMark({ size, modifiedMs, createdMs }: LogFile, last: TimeMark | undefined): TimeMark {
  const earliestMs = last?.timeMs ?? createdMs;
  const isEstimated = Math.abs(modifiedMs - earliestMs) > EXACT_WITHIN_MS;
  return { offset: size, timeMs: Math.max(modifiedMs, last?.timeMs ?? 0), isEstimated };
}

const lineEnd = (data: Buffer, start: number): number => data.indexOf(NEWLINE, start) + 1 || data.length;

function lineStarts(data: Buffer): number[] {
  const starts: number[] = [];
  for (let start = 0; start < data.length; start = lineEnd(data, start)) starts.push(start);
  return starts;
}

/** The last character may be incomplete. In UTF-8 it has up to three continuation bytes. */
function withoutLastCharacter(data: Buffer): Buffer {
  let end = data.length - 1;
  while (end > data.length - 4 && ((data[end] ?? 0) & 0xc0) === 0x80) end--;
  return data.subarray(0, end);
}
