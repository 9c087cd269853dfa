import { describeCharacter } from "./characters.js";
import { defineErrors, errorMessage } from "./errors.js";
import { decodeText } from "./text.js";

const jsonErrors = defineErrors({
  invalid: { message: "{place}: this is not valid JSON: {reason}", status: 400 },
});

/**
 * Parses a JSON file or body in any encoding that `decodeText` accepts. `name` identifies it in errors. An error quotes
 * at most one character, because such files hold secrets.
 * @throws with line and column (status 400)
 */
export function readJson(bytes: Uint8Array, name: string): unknown {
  // Strip a trailing Ctrl-Z, the DOS end-of-file marker.
  const text = decodeText(bytes, name).replace(/\x1a\s*$/, "");
  try {
    return JSON.parse(text);
  } catch {
    const fault = findJsonFault(text);
    if (fault === undefined) throw jsonErrors.invalid({ place: name, reason: "it contains an unexpected character" });
    const before = text.slice(0, fault).split("\n");
    const place = `${name}:${before.length},${(before.at(-1) ?? "").length + 1}`;
    const character = String.fromCodePoint(text.codePointAt(fault) ?? 0);
    const reason = fault === text.length ? "it ends too early" : `${describeCharacter(character)} is not allowed here`;
    throw jsonErrors.invalid({ place, reason });
  }
}

const LOCATED_CHARACTERS_MAX = 65_536;

/**
 * Returns the offset of the first JSON syntax error, or the text's length if the text is only truncated. V8 does not
 * report the position of every error, so this does a binary search. Returns undefined if the text is so long that the
 * search would block the event loop.
 */
export function findJsonFault(text: string): number | undefined {
  if (isJsonPrefix(text)) return text.length;
  if (text.length > LOCATED_CHARACTERS_MAX) return undefined;
  let [low, high] = [0, text.length - 1];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (isJsonPrefix(text.slice(0, middle))) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** Whether the text is valid JSON or a prefix of valid JSON. */
function isJsonPrefix(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch (error) {
    const message = errorMessage(error);
    if (/Unexpected end|Unterminated/.test(message)) return true;
    return Number(/position (\d+)/.exec(message)?.[1] ?? -1) >= text.length;
  }
}
