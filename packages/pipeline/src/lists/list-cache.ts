import { must } from "@steppe/shared";
import type { ReadView } from "@steppe/state";

import { type DeflatedPart, deflatePart, deflatePartAsync, joinParts, storedPart } from "./gzip-member.js";
import type { ListShape } from "./list-shape.js";
import type { AnyRow } from "./list-source.js";

/**
 * The rows per segment, which grows to twice as many before it is split. A write costs serializing and compressing one
 * segment, and a read costs joining all of them.
 */
const SEGMENT_ROWS = 128;
/** Up to this many segments are compressed synchronously, at about 0.3 ms each. More go to the thread pool. */
const DEFLATE_NOW_MAX = 8;

const OPEN = storedPart("[");
const COMMA = storedPart(",");
const CLOSE = storedPart("]");
const EMPTY_LIST: ListBytes = { pieces: [Buffer.from("[]")], lengthBytes: 2 };
const OPEN_BYTES = Buffer.from("[");
const COMMA_BYTE = 0x2c;
const CLOSE_BYTES = Buffer.from("]");
/** Lists up to this length are joined into one buffer. */
const ONE_PIECE_MAX = 64 * 1024;

/** A serialized list. A long one stays in pieces: joining megabytes after every write would dominate its cost. */
export interface ListBytes {
  readonly pieces: readonly Buffer[];
  readonly lengthBytes: number;
}

/** The rows from `startKey` up to the next segment's, with their serialized and compressed form. */
interface Segment {
  readonly startKey: string;
  /** A row of the segment has changed, so the fields below are stale. */
  dirty: boolean;
  /** The rows in key order, including those that the list leaves out. */
  rows: readonly AnyRow[];
  joined: readonly (AnyRow | undefined)[];
  /** The range [start, end) of each row's entry in `block`. It is empty for a row that is left out. */
  bounds: Uint32Array;
  /** The entries in list order, each preceded by a comma. */
  block: Buffer;
  part: DeflatedPart | undefined;
}

/**
 * Caches a whole list as bytes between requests, in segments of about 128 rows. A write marks the segment of its row as
 * dirty, and only that segment is read, serialized and compressed again. The bytes of its unchanged rows are copied.
 *
 * Invariant: a segment that is not dirty holds exactly the current rows of its key range.
 */
export class ListCache {
  readonly shape: ListShape;
  /** All changes up to this index have marked their segments as dirty. */
  knownIndex: number;
  #segments: Segment[] = [dirtySegment("")];
  #dirtyCount = 1;
  #plain: ListBytes | undefined;
  #gzip: Buffer | undefined;
  #gzipPending: Promise<Buffer> | undefined;
  #lengthBytes = 0;

  constructor(shape: ListShape, knownIndex: number) {
    this.shape = shape;
    this.knownIndex = knownIndex;
  }

  /** The total length of the segments that were up to date after the last refresh. */
  get lengthBytes(): number {
    return this.#lengthBytes;
  }

  /** The approximate memory use. */
  get sizeBytes(): number {
    return this.#lengthBytes + (this.#gzip?.length ?? 0) * 2 + this.#segments.length * 4096;
  }

  /** Marks the segment that holds this sort key for rebuilding. */
  markDirty(orderKey: string): void {
    const segment = must(this.#segments[this.#find(orderKey)], "segments cover all keys");
    if (segment.dirty) return;
    segment.dirty = true;
    this.#dirtyCount++;
  }

  /** Invalidates the whole cache, after a restore or after too many changes. */
  clear(): void {
    this.#segments = [dirtySegment("")];
    this.#dirtyCount = 1;
    this.#drop();
  }

  /**
   * Rebuilds dirty segments until about `untilMs`. Returns false if some are left.
   * @throws the error of a filter; the segment then stays dirty
   */
  refresh(view: ReadView, monotonicMs: () => number, untilMs: number): boolean {
    if (this.#dirtyCount === 0) return true;
    this.#drop();
    for (let at = 0; at < this.#segments.length; at++) {
      const segment = must(this.#segments[at], "position within segments");
      if (!segment.dirty) continue;
      const rebuilt = this.#rebuild(view, segment, this.#segments[at + 1]?.startKey, monotonicMs, untilMs);
      // Usually a segment is replaced by exactly one.
      if (rebuilt.length === 1) this.#segments[at] = must(rebuilt[0], "one was made");
      else this.#segments = [...this.#segments.slice(0, at), ...rebuilt, ...this.#segments.slice(at + 1)];
      at += rebuilt.length - 1;
      if (monotonicMs() > untilMs) break;
    }
    this.#dirtyCount = 0;
    this.#lengthBytes = 0;
    for (const { dirty, block } of this.#segments) {
      if (dirty) this.#dirtyCount++;
      this.#lengthBytes += block.length;
    }
    return this.#dirtyCount === 0;
  }

  /** The list as JSON. No segment may be dirty. */
  plain(): ListBytes {
    return (this.#plain ??= this.#join());
  }

  /** The list as one gzip member, synchronously if little has to be compressed. No segment may be dirty. */
  gzip(): Buffer | Promise<Buffer> {
    return this.#gzip ?? this.#gzipPending ?? this.#compress();
  }

  /** The bytes of the non-empty segments in list order, for callers that format the list differently. */
  parts(): readonly Buffer[] {
    return this.#inOrder().map((segment) => segment.block.subarray(1));
  }

  #drop(): void {
    this.#plain = undefined;
    this.#gzip = undefined;
    this.#gzipPending = undefined;
  }

  #inOrder(): Segment[] {
    const filled = this.#segments.filter((segment) => segment.block.length > 0);
    return this.shape.reverse ? filled.reverse() : filled;
  }

  #join(): ListBytes {
    const blocks = this.#inOrder().map(({ block }) => block);
    const first = blocks[0];
    if (first === undefined) return EMPTY_LIST;
    // The opening bracket replaces the first block's comma.
    const pieces = [OPEN_BYTES, first.subarray(1), ...blocks.slice(1), CLOSE_BYTES];
    const lengthBytes = this.#lengthBytes + 1;
    return { pieces: lengthBytes <= ONE_PIECE_MAX ? [Buffer.concat(pieces, lengthBytes)] : pieces, lengthBytes };
  }

  #compress(): Buffer | Promise<Buffer> {
    const segments = this.#inOrder();
    const missing = segments.filter(({ part }) => part === undefined);
    if (missing.length <= DEFLATE_NOW_MAX) {
      for (const segment of missing) segment.part = deflatePart(segment.block.subarray(1));
      return (this.#gzip = joinSegments(segments));
    }
    // The list may change while the thread pool works, so capture the bytes that this response is made of.
    const captured = segments.map((segment) => ({ segment, bytes: segment.block.subarray(1) }));
    const pending = Promise.all(
      captured.map(async ({ segment, bytes }) => {
        const part = segment.part ?? (await deflatePartAsync(bytes));
        if (segment.part === undefined && !segment.dirty) segment.part = part;
        return part;
      }),
    ).then((parts) => {
      const member = joinParts(withCommas(parts));
      if (this.#gzipPending === pending) this.#gzip = member;
      return member;
    });
    return (this.#gzipPending = pending);
  }

  /** The last segment whose first key is not above this one. */
  #find(orderKey: string): number {
    let low = 0;
    let high = this.#segments.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (must(this.#segments[middle], "middle within segments").startKey <= orderKey) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Reads a segment's key range again, and splits it if it has grown. Rows that do not fit the time stay dirty. */
  #rebuild(
    view: ReadView,
    old: Segment,
    endKey: string | undefined,
    monotonicMs: () => number,
    untilMs: number,
  ): Segment[] {
    const rebuilt: Segment[] = [];
    // Split only at twice the size, so that a segment is not split again after every new row.
    let rows: AnyRow[] = [];
    let startKey = old.startKey;
    for (const row of this.shape.scan(view, old.startKey)) {
      if (endKey !== undefined && this.shape.orderKey(row) >= endKey) break;
      rows.push(row);
      if (rows.length < 2 * SEGMENT_ROWS) continue;
      rebuilt.push(this.#build(view, old, startKey, rows.slice(0, SEGMENT_ROWS)));
      rows = rows.slice(SEGMENT_ROWS);
      startKey = this.shape.orderKey(must(rows[0], "half of the rows is left"));
      if (monotonicMs() > untilMs) {
        rebuilt.push(dirtySegment(startKey));
        return rebuilt;
      }
    }
    if (rows.length > 0 || startKey === "") rebuilt.push(this.#build(view, old, startKey, rows));
    return rebuilt;
  }

  #build(view: ReadView, old: Segment, startKey: string, rows: readonly AnyRow[]): Segment {
    const { shape } = this;
    // A new segment has no old rows whose bytes could be reused.
    const known = old.rows.length === 0 ? undefined : new Map(old.rows.map((row, position) => [row, position]));
    const joined: (AnyRow | undefined)[] = [];
    const bounds = new Uint32Array(rows.length * 2);
    const entries: (Buffer | string)[] = [];
    let length = 0;
    for (let step = 0; step < rows.length; step++) {
      const at = shape.reverse ? rows.length - 1 - step : step;
      const row = must(rows[at], "position within rows");
      const before = known?.get(row);
      const entry = this.#entry(view, row, old, before, joined, at);
      bounds[2 * at] = bounds[2 * at + 1] = length;
      if (entry === undefined) continue;
      entries.push(entry);
      bounds[2 * at] = length + 1;
      length += 1 + Buffer.byteLength(entry);
      bounds[2 * at + 1] = length;
    }
    return { startKey, dirty: false, rows, joined, bounds, block: joinEntries(entries, length), part: undefined };
  }

  /** A row's entry. The old bytes are reused if neither the row nor its joined row has changed. */
  #entry(
    view: ReadView,
    row: AnyRow,
    old: Segment,
    before: number | undefined,
    joined: (AnyRow | undefined)[],
    at: number,
  ): Buffer | string | undefined {
    const { shape } = this;
    if (before !== undefined) {
      const start = old.bounds[2 * before] ?? 0;
      const end = old.bounds[2 * before + 1] ?? 0;
      if (start === end) return undefined;
      joined[at] = shape.joinedRow(view, row);
      if (joined[at] === old.joined[before]) return old.block.subarray(start, end);
    } else {
      if (!shape.includes(row)) return undefined;
      joined[at] = shape.joinedRow(view, row);
    }
    return JSON.stringify(shape.source.stub(row, joined[at]));
  }
}

/**
 * Writes entries into one block, a comma before each. They get no buffers of their own: V8 collects the whole heap
 * after every 64 MB of new buffers, and the heap is large where lists are long.
 */
function joinEntries(entries: readonly (Buffer | string)[], lengthBytes: number): Buffer {
  const block = Buffer.allocUnsafe(lengthBytes);
  let end = 0;
  for (const entry of entries) {
    block[end++] = COMMA_BYTE;
    end += typeof entry === "string" ? block.write(entry, end) : entry.copy(block, end);
  }
  return block;
}

function dirtySegment(startKey: string): Segment {
  return {
    startKey,
    dirty: true,
    rows: [],
    joined: [],
    bounds: new Uint32Array(0),
    block: Buffer.alloc(0),
    part: undefined,
  };
}

function joinSegments(segments: readonly Segment[]): Buffer {
  return joinParts(withCommas(segments.map(({ part }) => must(part, "compressed above"))));
}

function withCommas(parts: readonly DeflatedPart[]): DeflatedPart[] {
  const all = [OPEN];
  for (const [position, part] of parts.entries()) {
    if (position > 0) all.push(COMMA);
    all.push(part);
  }
  all.push(CLOSE);
  return all;
}
