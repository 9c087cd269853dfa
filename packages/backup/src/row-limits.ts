import { FRAME_BYTES_MAX } from "@steppe/peers";

import { archiveErrors } from "./errors.js";

const [NEWLINE, QUOTE, BACKSLASH, COMMA, BRACE, BRACKET] = Buffer.from('\n"\\,{[');
/** A row goes to the followers in one frame, together with the rest of its part and of Raft's message. */
const ROW_BYTES_MAX = FRAME_BYTES_MAX - 2 * 1024 * 1024;
/** The heap for a `{`, `[` or `,` outside of strings. `{},` becomes an object of 56 bytes and a pointer to it. */
const TOKEN_HEAP_BYTES = 32;

/**
 * Passes the chunks of a state through, and refuses a line before it is complete if it could not be replicated, or if
 * parsing it could take more than `heapBytesMax`. Only lines that span chunks are measured: the others are short.
 */
export async function* withRowLimits(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  heapBytesMax: number,
): AsyncGenerator<Uint8Array> {
  let line = new LineSize();
  for await (const chunk of chunks) {
    const end = chunk.indexOf(NEWLINE as number);
    line.add(end < 0 ? chunk : chunk.subarray(0, end));
    if (line.bytes > ROW_BYTES_MAX || line.heapBytes > heapBytesMax)
      throw archiveErrors.archiveInvalid({ reason: `a row of at least ${line.bytes} bytes is too large` });
    if (end >= 0) {
      line = new LineSize();
      line.add(chunk.subarray(chunk.lastIndexOf(NEWLINE as number) + 1));
    }
    yield chunk;
  }
}

/** Measures a line of JSON piece by piece, without parsing it. */
class LineSize {
  bytes = 0;
  #tokens = 0;
  #isInString = false;
  #isEscaped = false;

  /** The text, the strings that are copied from it, and the objects. */
  get heapBytes(): number {
    return 2 * this.bytes + TOKEN_HEAP_BYTES * this.#tokens;
  }

  add(piece: Uint8Array): void {
    this.bytes += piece.byteLength;
    for (let at = 0; at < piece.length; at++) {
      const byte = piece[at];
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) this.#isEscaped = byte === BACKSLASH;
      else if (byte === COMMA || byte === BRACE || byte === BRACKET) this.#tokens++;
    }
  }
}
