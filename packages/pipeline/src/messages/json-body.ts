import { SteppeError } from "@steppe/shared";
import { findJsonFault } from "@steppe/shared/json";
import { decodeText } from "@steppe/shared/text";
import { parseUntrustedJson } from "@steppe/structs";

import { httpErrors } from "../errors.js";

/**
 * Parses the first JSON value of a body and ignores the rest, as Go's decoder does. The error texts are Go's too.
 * @throws 400
 */
export function parseJsonBody(body: Buffer): unknown {
  return parseJsonText(decodeText(body, "the body"));
}

/** Like `parseJsonBody`, for a body that is already decoded. @throws 400 */
export function parseJsonText(text: string): unknown {
  try {
    return parseUntrustedJson(text);
  } catch (error) {
    if (error instanceof SteppeError) throw error;
    return parseFirstValue(text);
  }
}

function parseFirstValue(text: string): unknown {
  const start = text.search(/[^ \t\r\n]/);
  if (start < 0) throw httpErrors.invalidBody({ reason: "EOF" });
  const end = endOfValue(text, start);
  try {
    return parseUntrustedJson(text.slice(start, end ?? text.length));
  } catch (cause) {
    if (cause instanceof SteppeError) throw cause;
    throw httpErrors.invalidBody({ reason: reasonOf(text, start, end) }, cause);
  }
}

/** The end of the value at `start`, found by counting brackets outside strings. Undefined if it is incomplete. */
function endOfValue(text: string, start: number): number | undefined {
  const first = text[start] ?? "";
  if (first === '"') return endOfString(text, start);
  if (first !== "{" && first !== "[") {
    const length = text.slice(start).search(/[ \t\r\n,\]}:"]/);
    return length < 0 ? text.length : start + Math.max(1, length);
  }
  let depth = 0;
  for (let at = start; at < text.length; at++) {
    const char = text[at];
    if (char === '"') {
      const end = endOfString(text, at);
      if (end === undefined) return undefined;
      at = end - 1;
    } else if (char === "{" || char === "[") depth++;
    else if ((char === "}" || char === "]") && --depth === 0) return at + 1;
  }
  return undefined;
}

function endOfString(text: string, start: number): number | undefined {
  for (let at = start + 1; at < text.length; at++) {
    if (text[at] === "\\") at++;
    else if (text[at] === '"') return at + 1;
  }
  return undefined;
}

/** An error message with the invalid character and its position. */
function reasonOf(text: string, start: number, end: number | undefined): string {
  const value = text.slice(start, end);
  const fault = findJsonFault(value);
  if (fault === value.length) return "unexpected EOF";
  const place = start + (fault ?? 0);
  const before = text.slice(0, place);
  const column = place - before.lastIndexOf("\n");
  const where = fault === undefined ? "" : ` (line ${before.split("\n").length}, column ${column})`;
  const char = String.fromCodePoint(text.codePointAt(place) ?? 0);
  return `invalid character ${quoteCharacter(char)} looking for beginning of value${where}`;
}

/** Quotes a character as Go does, with escapes for invisible ones. */
function quoteCharacter(char: string): string {
  if (char === "'") return `'\\''`;
  const code = (char.codePointAt(0) ?? 0).toString(16);
  if (char < " ") return `'\\x${code.padStart(2, "0")}'`;
  return /[\p{Z}\p{C}]/u.test(char) && char !== " " ? `'\\u${code.padStart(4, "0")}'` : `'${char}'`;
}
