import { ByteReader } from "./byte-reader.js";

const MAX_BYTES = 64 * 1024 * 1024;

/** Decompresses a Snappy block (format_description.txt of Snappy). Throws RangeError for invalid input. */
export function decompressSnappy(source: Buffer): Buffer {
  const reader = new ByteReader(source);
  const size = reader.number();
  if (size > MAX_BYTES) throw new RangeError("it would be too large");
  const target = Buffer.alloc(size);
  let at = 0;
  while (!reader.done) {
    const tag = reader.take(1)[0] as number;
    if ((tag & 3) === 0) {
      const literal = reader.take(literalLength(reader, tag >> 2));
      if (at + literal.byteLength > size) throw new RangeError("the data is longer than its declared length");
      target.set(literal, at);
      at += literal.byteLength;
      continue;
    }
    const { length, offset } = copyOf(reader, tag);
    if (offset === 0 || offset > at || at + length > size) throw new RangeError("a back-reference is out of range");
    // Byte by byte: a copy may overlap with itself.
    for (let i = 0; i < length; i++, at++) target[at] = target[at - offset] as number;
  }
  if (at !== size) throw new RangeError("the data is shorter than its declared length");
  return target;
}

function literalLength(reader: ByteReader, code: number): number {
  return code < 60 ? code + 1 : reader.take(code - 59).readUIntLE(0, code - 59) + 1;
}

function copyOf(reader: ByteReader, tag: number): { length: number; offset: number } {
  if ((tag & 3) === 1) return { length: ((tag >> 2) & 7) + 4, offset: ((tag >> 5) << 8) | reader.take(1).readUInt8() };
  const bytes = (tag & 3) === 2 ? 2 : 4;
  return { length: (tag >> 2) + 1, offset: reader.take(bytes).readUIntLE(0, bytes) };
}
