// How much of a layer Docker's classic image store can unpack after an abort. It finishes what is in its buffers, and
// zstd stores 128 KB of one repeated byte in four bytes, xz 2 MB in 300, and bzip2 45 MB in 32. The headers of the
// blocks give the sizes, so nothing is unpacked here.
import { compressionOf } from "@steppe/linux";

const KIB = 1024;
/** A format's buffers span `parts` consecutive parts of the stream at most. */
const PART_BYTES = 8 * KIB;
/** What a format needs to see of a header. */
const HEADER_BYTES = 8;

/** A header, with what follows it up to the next. */
interface Section {
  readonly bytes: number;
  /** The most that it unpacks to. */
  readonly unpackedBytes?: number;
}

interface Format {
  readonly parts: number;
  /** `data` begins at `offset` of the stream, where the last section has ended. Undefined where the engine fails. */
  read(data: Buffer, offset: number): Section | undefined;
}

const ZSTD = { parts: 5, blockBytesMax: 128 * KIB, magic: 0xfd2fb528, skippableMagic: 0x184d2a5 };
const ZSTD_BLOCK_TYPES = { repeated: 1, compressed: 2 };
/** That of zstd. It is less for xz, and can be forty times as much for bzip2. */
export const EXPANSION_BYTES_MAX = ((ZSTD.parts * PART_BYTES) / 4) * ZSTD.blockBytesMax;

/** The most that the engine's buffers expand to. Of gzip or a plain tar, it reads only the start, and returns 0. */
export async function largestExpansion(chunks: AsyncIterable<Buffer>): Promise<number> {
  let parts: { readonly index: number; bytes: number }[] = [];
  let largest = 0;
  let format: Format | undefined;
  let data = Buffer.alloc(0);
  /** The offsets in the stream of `data`, and of the next header. */
  let [start, next] = [0, 0];
  for await (const chunk of chunks) {
    const usedBytes = Math.min(next - start, data.length);
    data = Buffer.concat([data.subarray(usedBytes), chunk]);
    start += usedBytes;
    while (next + HEADER_BYTES <= start + data.length) {
      format ??= formatOf(data);
      const section = format.read(data.subarray(next - start), next);
      if (!section) return largest;
      const [index, bytes, span] = [Math.floor(next / PART_BYTES), section.unpackedBytes ?? 0, format.parts];
      const last = parts.at(-1);
      if (last?.index === index) last.bytes += bytes;
      else parts = [...parts.filter((part) => part.index > index - span), { index, bytes }];
      const windowBytes = parts.reduce((sum, part) => sum + part.bytes, 0);
      largest = Math.max(largest, windowBytes);
      next += section.bytes;
    }
  }
  return largest;
}

/** The reader of zstd ends at the start of any other format. */
function formatOf(start: Buffer): Format {
  const compression = compressionOf(start);
  if (compression === "bz2") return BZIP2;
  return compression === "xz" ? xzFormat(start) : zstdFormat();
}

/** RFC 8878, section 3. The engine has a buffer of 32 KB. */
function zstdFormat(): Format {
  let frame: { readonly checksumBytes: number } | undefined;
  const read = (data: Buffer): Section | undefined => {
    if (frame) {
      const header = data.readUIntLE(0, 3);
      const [isLast, type, size] = [(header & 1) === 1, (header >> 1) & 3, header >> 3];
      const bytes = 3 + (type === ZSTD_BLOCK_TYPES.repeated ? 1 : size) + (isLast ? frame.checksumBytes : 0);
      if (isLast) frame = undefined;
      const isCompressed = type === ZSTD_BLOCK_TYPES.compressed && size > 0;
      return { bytes, unpackedBytes: Math.min(isCompressed ? Infinity : size, ZSTD.blockBytesMax) };
    }
    // The last four bits of this magic number are free.
    if (data.readUInt32LE(0) >>> 4 === ZSTD.skippableMagic) return { bytes: 8 + data.readUInt32LE(4) };
    if (data.readUInt32LE(0) !== ZSTD.magic) return undefined;
    const descriptor = data.readUInt8(4);
    frame = { checksumBytes: descriptor & 0b100 ? 4 : 0 };
    return { bytes: frameHeaderBytes(descriptor) };
  };
  return { parts: ZSTD.parts, read };
}

/** Includes the magic number and the descriptor. */
function frameHeaderBytes(descriptor: number): number {
  const isSingleSegment = (descriptor & 0b10_0000) !== 0;
  const windowBytes = isSingleSegment ? 0 : 1;
  const dictionaryBytes = [0, 1, 2, 4][descriptor & 0b11] ?? 0;
  const contentSizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][descriptor >> 6] ?? 0;
  return 5 + windowBytes + dictionaryBytes + contentSizeBytes;
}

const XZ = { parts: 21, streamHeaderBytes: 12, ratioMax: 7100 };

/** "The .xz File Format", whose blocks have LZMA2 chunks. The engine's pipe to the program `xz` adds to its buffers. */
function xzFormat(start: Buffer): Format {
  const checkType = start.readUInt8(7) & 0xf;
  const checkBytes = checkType === 0 ? 0 : 4 << Math.floor((checkType - 1) / 3);
  let place: "blocks" | "chunks" | "rest" = "blocks";
  const read = (data: Buffer, offset: number): Section => {
    const first = data.readUInt8(0);
    if (offset === 0) return { bytes: XZ.streamHeaderBytes };
    if (place === "blocks") {
      place = first === 0 ? "rest" : "chunks";
      return { bytes: 4 * (first + 1) };
    }
    // The index is short. Further streams can follow it, which count as the worst.
    if (place === "rest") {
      const bytes = Math.min(data.length, 64);
      return { bytes, unpackedBytes: bytes * XZ.ratioMax };
    }
    if (first === 0) {
      place = "blocks";
      return { bytes: 4 - (offset % 4) + checkBytes };
    }
    const size = data.readUInt16BE(1) + 1;
    if (first < 0x80) return { bytes: 3 + size, unpackedBytes: size };
    return { bytes: (first < 0xc0 ? 5 : 6) + data.readUInt16BE(3) + 1, unpackedBytes: ((first & 0x1f) << 16) + size };
  };
  return { parts: XZ.parts, read };
}

/** A block has 900,000 bytes, of which every five can stand for 259. */
const BZIP2_BLOCK_BYTES_MAX = (900_000 / 5) * 259;
/** A block begins with these 48 bits, at any bit. Each marker is the five whole bytes of one such position. */
const BZIP2_MARKERS = [0n, 1n, 2n, 3n, 4n, 5n, 6n, 7n].map((shift) =>
  Buffer.from(((0x314159265359n >> shift) & 0xff_ffff_ffffn).toString(16).padStart(10, "0"), "hex"),
);

/** Its blocks do not tell their sizes. The engine has buffers of 32 KB and 4 KB. */
const BZIP2: Format = {
  parts: 6,
  read(data) {
    const searched = data.subarray(0, PART_BYTES);
    const found = BZIP2_MARKERS.map((marker) => searched.indexOf(marker)).filter((at) => at >= 0);
    const bytes = Math.min(...found, searched.length - 4);
    return bytes > 0 ? { bytes } : { bytes: 1, unpackedBytes: BZIP2_BLOCK_BYTES_MAX };
  },
};
