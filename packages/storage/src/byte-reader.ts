/** Reads LevelDB's varints and length-prefixed strings. Throws RangeError at the end of the input. */
export class ByteReader {
  readonly #bytes: Buffer;
  at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get done(): boolean {
    return this.at >= this.#bytes.byteLength;
  }

  /** A varint: seven bits per byte, the lowest first. Exact up to 2^53. */
  number(): number {
    let value = 0;
    for (let factor = 1; factor < 2 ** 53; factor *= 128) {
      const byte = this.#bytes.readUInt8(this.at++);
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
    throw new RangeError("a number is too long");
  }

  /** The next bytes, as a view. */
  take(count: number): Buffer {
    const end = this.at + count;
    if (end > this.#bytes.byteLength) throw new RangeError("the bytes end early");
    const found = this.#bytes.subarray(this.at, end);
    this.at = end;
    return found;
  }

  /** A length-prefixed byte string. */
  text(): Buffer {
    return this.take(this.number());
  }
}
