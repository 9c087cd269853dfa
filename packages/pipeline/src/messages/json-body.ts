import { SteppeError } from "@steppe/shared";
import { findJsonFault } from "@steppe/shared/json";
import { decodeText } from "@steppe/shared/text";
import { parseUntrustedJson } from "@steppe/structs";

import { httpErrors } from "../errors.js";

/**
 * Parses the first JSON value of a body, as Go's decoder does: what comes after it is not looked at. The error texts are those that
 * clients of the API know.
 * @throws 400
 */
export function parseJsonBody(body: Buffer): unknown {
  return parseJsonText(decodeText(body, "the body"));
}

/** The same of a body that was decoded already. @throws 400 */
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

/** The end of the value that starts here, if it has one: brackets are counted, strings are skipped. */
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

/** The character that is wrong, with its place. */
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

/** As Go writes it: what nobody sees by its number. */
function quoteCharacter(char: string): string {
  if (char === "'") return `'\\''`;
  const code = (char.codePointAt(0) ?? 0).toString(16);
  if (char < " ") return `'\\x${code.padStart(2, "0")}'`;
  return /[\p{Z}\p{C}]/u.test(char) && char !== " " ? `'\\u${code.padStart(4, "0")}'` : `'${char}'`;
}
