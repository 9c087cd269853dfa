// How much of a zstd layer Docker's classic image store can unpack after an abort. It finishes the 32 KB in its buffer,
// and zstd stores 128 KB of one repeated byte in four. The headers of the blocks give the sizes (RFC 8878, section 3).
const BLOCK_BYTES_MAX = 128 * 1024;
/** Any 32 KB of the stream lie within five consecutive parts. */
const PART_BYTES = 8 * 1024;
const PARTS = 5;
export const EXPANSION_BYTES_MAX = ((PARTS * PART_BYTES) / 4) * BLOCK_BYTES_MAX;

const FRAME_MAGIC = 0xfd2fb528;
/** Without its last four bits, which are free. */
const SKIPPABLE_MAGIC = 0x184d2a5;
/** No frame is shorter, and these bytes give the length of its header. */
const FRAME_START_BYTES = 8;
const BLOCK_HEADER_BYTES = 3;
const CHECKSUM_BYTES = 4;
const BLOCK_TYPES = { repeated: 1, compressed: 2 };

interface Block {
  readonly offset: number;
  /** For a compressed block, the most that it can be. */
  readonly unpackedBytes: number;
}

/** The most that one buffer of the layer expands to. Of another format, it reads only the start, and returns 0. */
export async function largestExpansion(chunks: AsyncIterable<Buffer>): Promise<number> {
  let parts: { readonly index: number; bytes: number }[] = [];
  let largest = 0;
  for await (const { offset, unpackedBytes } of blocksOf(chunks)) {
    const index = Math.floor(offset / PART_BYTES);
    const last = parts.at(-1);
    if (last?.index === index) last.bytes += unpackedBytes;
    else parts = [...parts.filter((part) => part.index > index - PARTS), { index, bytes: unpackedBytes }];
    const windowBytes = parts.reduce((sum, { bytes }) => sum + bytes, 0);
    largest = Math.max(largest, windowBytes);
  }
  return largest;
}

/** Ends at the first bytes that are no frame, as the engine does. */
async function* blocksOf(chunks: AsyncIterable<Buffer>): AsyncGenerator<Block> {
  let data = Buffer.alloc(0);
  /** The offsets in the stream of `data`, and of the next header. */
  let [start, next] = [0, 0];
  let frame: { readonly trailerBytes: number } | undefined;
  for await (const chunk of chunks) {
    const usedBytes = Math.min(next - start, data.length);
    data = Buffer.concat([data.subarray(usedBytes), chunk]);
    start += usedBytes;
    while (next + (frame ? BLOCK_HEADER_BYTES : FRAME_START_BYTES) <= start + data.length) {
      const at = next - start;
      if (frame) {
        const header = data.readUIntLE(at, BLOCK_HEADER_BYTES);
        const [isLast, type, size] = [(header & 1) === 1, (header >> 1) & 3, header >> 3];
        const unpackedBytes = type === BLOCK_TYPES.compressed && size > 0 ? BLOCK_BYTES_MAX : size;
        yield { offset: next, unpackedBytes: Math.min(unpackedBytes, BLOCK_BYTES_MAX) };
        next += BLOCK_HEADER_BYTES + (type === BLOCK_TYPES.repeated ? 1 : size) + (isLast ? frame.trailerBytes : 0);
        if (isLast) frame = undefined;
      } else if (data.readUInt32LE(at) === FRAME_MAGIC) {
        const descriptor = data.readUInt8(at + 4);
        frame = { trailerBytes: descriptor & 0b100 ? CHECKSUM_BYTES : 0 };
        next += frameHeaderBytes(descriptor);
      } else if (data.readUInt32LE(at) >>> 4 === SKIPPABLE_MAGIC) {
        next += FRAME_START_BYTES + data.readUInt32LE(at + 4);
      } else return;
    }
  }
}

/** Includes the magic number and the descriptor. */
function frameHeaderBytes(descriptor: number): number {
  const isSingleSegment = (descriptor & 0b10_0000) !== 0;
  const windowBytes = isSingleSegment ? 0 : 1;
  const dictionaryBytes = [0, 1, 2, 4][descriptor & 0b11] ?? 0;
  const contentSizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][descriptor >> 6] ?? 0;
  return 5 + windowBytes + dictionaryBytes + contentSizeBytes;
}
