import { type FileBlock, type MatchLines, selectLines } from "./line-selection.js";
import { lineEnd, lineStarts, NEWLINE } from "./lines.js";
import { EXACT_WITHIN_MS, type LogFile, type LogSource, type TimeMark } from "./log-source.js";
import type { LogQuery } from "./query.js";

/** Reads start small, because a job can have thousands of outputs, and grow while they are consumed. */
const BLOCK_BYTES_MIN = 8 * 1024;
/** A longer line is divided. */
const BLOCK_BYTES_MAX = 128 * 1024;
/** A last line without a newline is sent after so many looks that have found nothing new: about two seconds. */
const QUIET_LOOKS = 8;

export interface ReadLine {
  readonly data: Buffer;
  readonly file: number;
  /** The offset after the line. */
  readonly offset: number;
  readonly timeMs: number;
  readonly isEstimated: boolean;
}

interface Block extends FileBlock {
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
  /** Set by `open` if rotation has removed wanted lines: the time of the oldest line that is left. */
  rotatedThroughMs: number | undefined;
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
  #quietLooks = 0;
  #mayList = false;
  #hasEnded = false;

  constructor(source: LogSource, query: LogQuery, match: MatchLines | undefined) {
    this.source = source;
    this.#query = query;
    this.#match = match;
  }

  /** Moves to the first wanted line. With `lines`, returns how many lines follow, which is at most that many. */
  async open(): Promise<number> {
    const { sinceMs, untilMs, lines, tailBytes } = this.#query;
    await this.#list();
    const [oldest] = this.#files;
    if (untilMs !== undefined) await this.#cutAfter(untilMs);
    if (sinceMs !== undefined) await this.#seekTime(sinceMs);
    if (tailBytes !== undefined) await this.#seekTail(tailBytes);
    const count = lines === undefined ? 0 : await this.#seekLastLines(lines);
    if (oldest && oldest.index > 0 && tailBytes === undefined && count < (lines ?? Infinity)) {
      const [first] = await this.source.marks(oldest.index, () => true);
      const timeMs = first?.timeMs ?? oldest.modifiedMs;
      if (timeMs > (sinceMs ?? 0)) this.rotatedThroughMs = timeMs;
    }
    return count;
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
    const isOpen = this.#query.follow && this.#query.tailBytes === undefined && source.isRunning();
    this.#mayList = false;
    const files = await source.files(current?.index);
    const [last, lastBefore] = [files.at(-1), this.#files.at(-1)];
    this.#quietLooks = last?.index === lastBefore?.index && last?.size === lastBefore?.size ? this.#quietLooks + 1 : 0;
    this.#awaitsNewline = isOpen && this.#quietLooks < QUIET_LOOKS;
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
        return (this.#block = { file, offset, data, starts: await this.#select({ file, offset, data }), next: 0 });
      }
      if (this.#files.length > 1) this.#nextFile();
      else if (this.#mayList) await this.#list();
      else return undefined;
    }
  }

  #select(block: FileBlock): Promise<Uint32Array> | undefined {
    return this.#match && selectLines(this.source, block, this.#match, this.#query);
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

  /** Treats the output as if it ended with the last line of that time. */
  async #cutAfter(untilMs: number): Promise<void> {
    for (const [at, file] of this.#files.entries()) {
      const page = await this.source.marks(file.index, (mark) => mark.timeMs > untilMs);
      const reached = page.findIndex((mark) => mark.timeMs > untilMs);
      const olderBytes = Math.min(file.size, (reached < 0 ? page.at(-1) : page[reached - 1])?.offset ?? 0);
      if (olderBytes === file.size || (reached < 0 && file.modifiedMs <= untilMs)) continue;
      this.#files = [...this.#files.slice(0, at), { ...file, size: await this.#lineStart(file, olderBytes) }];
      return;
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
        const block = { file, offset: start + skip, data: data.subarray(skip) };
        const starts = (await this.#select(block)) ?? lineStarts(block.data);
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

/** The last character may be incomplete. In UTF-8 it has up to three continuation bytes. */
function withoutLastCharacter(data: Buffer): Buffer {
  let end = data.length - 1;
  while (end > data.length - 4 && ((data[end] ?? 0) & 0xc0) === 0x80) end--;
  return data.subarray(0, end);
}
