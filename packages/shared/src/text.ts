import { isUtf8 } from "node:buffer";

import { defineErrors } from "./errors.js";

const textErrors = defineErrors({
  notUtf8: {
    message: "{name}:{line},{column}: this byte is not UTF-8: 0x{byte}{meaning}; save it as UTF-8",
    status: 400,
  },
  brokenUtf16: {
    message: "{name} has a UTF-16 byte-order mark, but is not valid UTF-16; save it as UTF-8",
    status: 400,
  },
  unmarkedUtf16: {
    message: "{name} is not UTF-8: it looks like UTF-16 without a byte-order mark; save it as UTF-8",
    status: 400,
  },
});

/** The byte order marks of UTF-16, which Windows tools write at the start of a file. */
const UTF16_MARKS = [
  { encoding: "utf-16le", first: 0xff, second: 0xfe },
  { encoding: "utf-16be", first: 0xfe, second: 0xff },
];

/**
 * Decodes a user's file or request body: UTF-8 with or without a byte order mark, or UTF-16 with one. Anything else is
 * rejected with the position, because silently replacing a character would lose data. `name` identifies the input in
 * errors.
 * @throws `notUtf8`, `brokenUtf16`, `unmarkedUtf16` (status 400)
 */
export function decodeText(bytes: Uint8Array, name: string): string {
  const [first, second] = bytes;
  const marked = UTF16_MARKS.find((mark) => mark.first === first && mark.second === second);
  if (marked !== undefined) {
    try {
      return new TextDecoder(marked.encoding, { fatal: true }).decode(bytes);
    } catch (error) {
      throw textErrors.brokenUtf16({ name }, error);
    }
  }
  // In UTF-16, one of the two bytes of a Latin character is zero.
  if (bytes.length > 1 && (first === 0) !== (second === 0)) throw textErrors.unmarkedUtf16({ name });
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (!isUtf8(bytes)) throw notUtf8(buffer, name);
  const text = buffer.toString();
  return text.startsWith("\uFEFF") ? text.slice(1) : text;
}

/** Builds the error for the first invalid byte: its position, and its meaning in Windows-1252 ("ANSI"). */
function notUtf8(bytes: Buffer, name: string): Error {
  const text = bytes.toString("utf8");
  let offset = 0;
  let known = 0;
  // The decoder substitutes U+FFFD for invalid bytes, but the text may also contain a real U+FFFD.
  for (let at = text.indexOf("\uFFFD"); at !== -1; at = text.indexOf("\uFFFD", at + 1)) {
    offset += Buffer.byteLength(text.slice(known, at));
    known = at + 1;
    if (bytes.subarray(offset, offset + 3).toString("hex") !== "efbfbd") {
      known = at;
      break;
    }
    offset += 3;
  }
  const before = text.slice(0, known);
  const line = before.split("\n").length;
  const column = [...before.slice(before.lastIndexOf("\n") + 1)].length + 1;
  const letter = new TextDecoder("windows-1252").decode(bytes.subarray(offset, offset + 1));
  const meaning = /\p{L}|\p{P}|\p{S}/u.test(letter) ? ` ("${letter}" in Windows-1252)` : "";
  const byte = (bytes[offset] ?? 0).toString(16).toUpperCase();
  return textErrors.notUtf8({ name, line, column, byte, meaning });
}
