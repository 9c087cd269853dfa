import { maskedChecksum } from "./crc32c.js";

// LevelDB's write-ahead files and manifests (doc/log_format.md of LevelDB) are blocks of 32 KB, filled with records:
//
// record: checksum u32 (CRC-32C of type and data, masked), length u16, type u8, data; little-endian
//
// A batch is one FULL record, or FIRST, MIDDLE..., LAST if it crosses blocks. If fewer than 7 bytes are left in a
// block, they are zero.

const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;
const FULL = 1;
const FIRST = 2;
const LAST = 4;

/** A corrupt record. `end` follows from its length field, and is past the end of a truncated file. */
export interface BrokenRecord {
  readonly at: number;
  readonly end: number;
}

/** The first broken record of a file. */
export function firstBroken(bytes: Buffer): BrokenRecord | undefined {
  return walk(bytes, () => undefined);
}

/** The batches of a file, up to the first broken record. */
export function readBatches(bytes: Buffer): Buffer[] {
  const batches: Buffer[] = [];
  let pieces: Buffer[] = [];
  walk(bytes, (type, data) => {
    if (type === FULL || type === FIRST) pieces = [];
    pieces.push(data);
    if (type === FULL || type === LAST) batches.push(Buffer.concat(pieces));
  });
  return batches;
}

/** The offset of the batch that the record at `at` belongs to. */
export function batchStart(bytes: Buffer, at: number): number {
  let start = 0;
  walk(bytes.subarray(0, at), (type, _data, from) => {
    if (type === FULL || type === FIRST) start = from;
    if (type === FULL || type === LAST) start = -1;
  });
  return start < 0 ? at : start;
}

/** The offset of the first batch at or after `from`. A broken record has no reliable length, so every byte is tried. */
export function nextBatch(bytes: Buffer, from: number): number | undefined {
  for (let at = from; at + HEADER_BYTES <= bytes.byteLength; at++) {
    const type = bytes[at + 6];
    if ((type === FULL || type === FIRST) && recordEnd(bytes, at) !== undefined) return at;
  }
  return undefined;
}

function walk(bytes: Buffer, onRecord: (type: number, data: Buffer, at: number) => void): BrokenRecord | undefined {
  let at = 0;
  for (;;) {
    const left = BLOCK_BYTES - (at % BLOCK_BYTES);
    if (left < HEADER_BYTES) at += left;
    if (at >= bytes.byteLength) return undefined;
    const end = recordEnd(bytes, at);
    if (end === undefined) return { at, end: claimedEnd(bytes, at) };
    onRecord(bytes[at + 6] as number, bytes.subarray(at + HEADER_BYTES, end), at);
    at = end;
  }
}

/** The end of the whole record that begins at `at`; undefined if there is none. */
function recordEnd(bytes: Buffer, at: number): number | undefined {
  const dataAt = at + HEADER_BYTES;
  if (dataAt > bytes.byteLength) return undefined;
  const type = bytes[at + 6] as number;
  const end = dataAt + bytes.readUInt16LE(at + 4);
  if (type === 0 || type > LAST || end > bytes.byteLength || end - at > BLOCK_BYTES - (at % BLOCK_BYTES))
    return undefined;
  return maskedChecksum(bytes, at + 6, end) === bytes.readUInt32LE(at) ? end : undefined;
}

/** The end of a broken record according to its length field, at most the end of its block. */
function claimedEnd(bytes: Buffer, at: number): number {
  if (at + HEADER_BYTES > bytes.byteLength) return bytes.byteLength + 1;
  const blockEnd = at - (at % BLOCK_BYTES) + BLOCK_BYTES;
  const end = at + HEADER_BYTES + bytes.readUInt16LE(at + 4);
  return end > blockEnd ? Math.min(blockEnd, bytes.byteLength) : end;
}
