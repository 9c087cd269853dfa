import { PART_BYTES } from "./saved-parts.js";

const NEWLINE = 10;

/** Splits the text into pieces of about `PART_BYTES` at line ends. */
export async function* wholeLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let waiting: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    const end = bytes + chunk.byteLength < PART_BYTES ? 0 : chunk.lastIndexOf(NEWLINE) + 1;
    if (end > 0) {
      yield Buffer.concat([...waiting, chunk.subarray(0, end)]).toString();
      [waiting, bytes] = [[], 0];
    }
    waiting.push(chunk.subarray(end));
    bytes += chunk.byteLength - end;
  }
  if (bytes > 0) yield Buffer.concat(waiting).toString();
}
