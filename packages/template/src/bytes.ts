/**
 * A Go string can hold any bytes, but a JavaScript string cannot. Each byte that is not valid UTF-8 is therefore stored
 * as a lone surrogate, U+DC80 to U+DCFF, which valid UTF-8 never decodes to. Binary data such as a key store thus
 * passes through all functions unchanged.
 */
const LONE = /[\uDC80-\uDCFF]/u;
const LONE_RUNS = /[\uDC80-\uDCFF]+/gu;

const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Decodes arbitrary bytes without loss. `bytesOf` is the inverse. */
export function textOfBytes(bytes: Uint8Array): string {
  try {
    return strict.decode(bytes);
  } catch {
    return decodeMixed(bytes);
  }
}

export function bytesOf(text: string): Buffer {
  if (!LONE.test(text)) return Buffer.from(text);
  const parts: Buffer[] = [];
  let at = 0;
  for (const { index, 0: run } of text.matchAll(LONE_RUNS)) {
    parts.push(Buffer.from(text.slice(at, index)), Buffer.from([...run].map((char) => char.charCodeAt(0) - 0xdc00)));
    at = index + run.length;
  }
  return Buffer.concat([...parts, Buffer.from(text.slice(at))]);
}

/** Whether the character represents a byte that is not valid UTF-8. */
export const isRawByte = (char: string): boolean => LONE.test(char);

function decodeMixed(bytes: Uint8Array): string {
  const parts: string[] = [];
  let from = 0;
  for (let at = 0; at < bytes.length;) {
    const length = sequenceLength(bytes, at);
    if (length > 0) {
      at += length;
      continue;
    }
    parts.push(strict.decode(bytes.subarray(from, at)), String.fromCharCode(0xdc00 + (bytes[at] as number)));
    from = ++at;
  }
  return parts.join("") + strict.decode(bytes.subarray(from));
}

/** The length of the UTF-8 sequence at `at`, or 0 if it is invalid (The Unicode Standard, table 3-7). */
function sequenceLength(bytes: Uint8Array, at: number): number {
  const first = bytes[at] as number;
  if (first < 0x80) return 1;
  const length =
    first >= 0xc2 && first < 0xe0 ? 2 : first >= 0xe0 && first < 0xf0 ? 3 : first >= 0xf0 && first < 0xf5 ? 4 : 0;
  if (length === 0 || at + length > bytes.length) return 0;
  for (let i = 1; i < length; i++) if (((bytes[at + i] as number) & 0xc0) !== 0x80) return 0;
  const second = bytes[at + 1] as number;
  const overlong = (first === 0xe0 && second < 0xa0) || (first === 0xf0 && second < 0x90);
  const beyond = (first === 0xed && second >= 0xa0) || (first === 0xf4 && second >= 0x90);
  return overlong || beyond ? 0 : length;
}
