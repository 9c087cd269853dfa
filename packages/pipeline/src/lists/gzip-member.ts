import { promisify } from "node:util";
import zlib from "node:zlib";

import { limitCompression } from "../messages/compression-limit.js";

/**
 * Builds one gzip member from parts that were compressed separately, so that each part is compressed only once. Deflate
 * blocks can be concatenated if each part ends on a byte boundary and has no back-references into another, and a full
 * flush after each part ensures both. The CRC of the whole text is computed from the CRCs of the parts.
 */
export interface DeflatedPart {
  /** Raw deflate blocks, none of them marked as the last. */
  readonly deflated: Buffer;
  readonly crc: number;
  /** Length of the text before compression, in bytes. */
  readonly lengthBytes: number;
  /** x^(8 * lengthBytes) modulo the CRC polynomial: the factor for the running CRC when this part is appended. */
  readonly shift: number;
}

/** Magic, deflate, no flags, no time, no extra flags, unknown system. */
const HEADER = Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff]);
/** An empty block with fixed codes, marked as the last. */
const LAST_BLOCK = Buffer.from([3, 0]);
/** The fastest level is within a fifth of the default's size on JSON lists, in a third of the time. */
const LEVEL = 1;
const DEFLATE_OPTIONS = { level: LEVEL, finishFlush: zlib.constants.Z_FULL_FLUSH };
const deflateRaw = promisify(zlib.deflateRaw);

/** Compresses a part now: about 5 us per KB. */
export function deflatePart(text: Buffer): DeflatedPart {
  return describe(text, zlib.deflateRawSync(text, DEFLATE_OPTIONS));
}

/** Compresses a part on the thread pool. */
export async function deflatePartAsync(text: Buffer): Promise<DeflatedPart> {
  return describe(text, await limitCompression(() => deflateRaw(text, DEFLATE_OPTIONS)));
}

/** A few bytes as an uncompressed (stored) block, for the brackets and commas between other parts. */
export function storedPart(text: string): DeflatedPart {
  const bytes = Buffer.from(text);
  const header = Buffer.alloc(5);
  header.writeUInt16LE(bytes.length, 1);
  header.writeUInt16LE(0xffff ^ bytes.length, 3);
  return describe(bytes, Buffer.concat([header, bytes]));
}

/** Assembles the member: header, parts, an empty final block, CRC and length. */
export function joinParts(parts: readonly DeflatedPart[]): Buffer {
  return Buffer.concat([HEADER, ...parts.map(({ deflated }) => deflated), LAST_BLOCK, trailerOf(parts)]);
}

/**
 * The bytes before and after a part that is too long for memory, which make one member of the three texts. The caller
 * compresses that part as raw deflate that ends with a full flush.
 */
export function gzipAround(
  before: Buffer,
  middle: Pick<DeflatedPart, "crc" | "lengthBytes">,
  after: Buffer,
): { head: Buffer; tail: Buffer } {
  const [first, last] = [deflatePart(before), deflatePart(after)];
  const trailer = trailerOf([first, { ...middle, shift: shiftOf(middle.lengthBytes) }, last]);
  return { head: Buffer.concat([HEADER, first.deflated]), tail: Buffer.concat([last.deflated, LAST_BLOCK, trailer]) };
}

function trailerOf(parts: readonly Omit<DeflatedPart, "deflated">[]): Buffer {
  let crc = 0;
  let lengthBytes = 0;
  for (const part of parts) {
    crc = (multiply(part.shift, crc) ^ part.crc) >>> 0;
    lengthBytes += part.lengthBytes;
  }
  const trailer = Buffer.alloc(8);
  trailer.writeUInt32LE(crc, 0);
  trailer.writeUInt32LE(lengthBytes % 2 ** 32, 4);
  return trailer;
}

function describe(text: Buffer, deflated: Buffer): DeflatedPart {
  return { deflated, crc: zlib.crc32(text), lengthBytes: text.length, shift: shiftOf(text.length) };
}

/**
 * A CRC is a polynomial over GF(2) modulo P, stored with the highest power in the lowest bit. Appending n bytes
 * multiplies the running CRC by x^(8n) and adds the CRC of those bytes; the initial and final inversions cancel out.
 * x^(8n) is computed by repeated squaring. This is the method of zlib's crc32_combine.
 */
const POLYNOMIAL = 0xedb88320;
const ONE = 0x80000000;

/** The product of two polynomials modulo P. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let bit = ONE; bit !== 0; bit >>>= 1) {
    if ((a & bit) !== 0) product ^= b;
    b = (b & 1) !== 0 ? (b >>> 1) ^ POLYNOMIAL : b >>> 1;
  }
  return product >>> 0;
}

/** x^(8 * 2^k) modulo P for each bit k of a safe integer: x^8, and its squares. */
const SQUARES: readonly number[] = (() => {
  const squares = [ONE >>> 8];
  for (let k = 1; k < 53; k++) squares.push(multiply(squares[k - 1] ?? 0, squares[k - 1] ?? 0));
  return squares;
})();

function shiftOf(lengthBytes: number): number {
  let shift = ONE;
  for (let rest = lengthBytes, k = 0; rest > 0; rest = Math.floor(rest / 2), k++) {
    if (rest % 2 === 1) shift = multiply(SQUARES[k] ?? 0, shift);
  }
  return shift;
}
