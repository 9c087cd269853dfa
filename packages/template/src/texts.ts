import { RE2JS } from "re2js";

import { bytesOf, textOfBytes } from "./bytes.js";

const SPACE = "\\s\\u0085";
const SPACE_AT_ENDS = new RegExp(`^[${SPACE}]+|[${SPACE}]+$`, "g");

/** Go's strings.TrimSpace. Unlike JavaScript's `trim`, it keeps a byte order mark. */
export const trimSpace = (text: string): string =>
  text.replace(SPACE_AT_ENDS, (space) => (space.includes("\uFEFF") ? trimAroundMark(space) : ""));

const trimAroundMark = (space: string): string => space.slice(space.indexOf("\uFEFF"), space.lastIndexOf("\uFEFF") + 1);

export function trimmed(text: string, cut: string): string {
  const chars = [...text];
  let [from, to] = [0, chars.length];
  while (from < to && cut.includes(chars[from] ?? "")) from++;
  while (to > from && cut.includes(chars[to - 1] ?? "")) to--;
  return chars.slice(from, to).join("");
}

/** Converts to upper case one letter at a time, as Go does, so ß does not become SS. */
export const toUpper = (text: string): string =>
  text.replace(/\p{L}/gu, (letter) => ([...letter.toUpperCase()].length === 1 ? letter.toUpperCase() : letter));
export const toLower = (text: string): string =>
  text.replace(/\p{L}/gu, (letter) => [...letter.toLowerCase()][0] ?? letter);

/** A word includes punctuation between two letters or two digits (Unicode Standard Annex 29, "Word Boundaries"). */
const WORD = /(?:[\p{L}\p{M}\p{N}_]|(?<=\p{L}\p{M}*)[.:·'’](?=\p{L})|(?<=\p{N})[.,;'](?=\p{N}))+/gu;

/** Capitalizes the first letter of each word and leaves the other letters unchanged. */
export const toTitle = (text: string): string => text.replace(WORD, (word) => word.replace(/\p{L}/u, toUpper));

export function indented(text: string, spaces: number): string {
  return text.replace(/^(?=[^\n])/gm, " ".repeat(Math.min(1_000, spaces)));
}

/** Decodes base64 strictly, as Go does: padding is required and invalid characters are an error. */
export function fromBase64(text: string, isUrl = false): string {
  const compact = text.replace(/[\r\n]/g, "");
  const pattern = isUrl ? /^[A-Za-z0-9_-]*={0,2}$/ : /^[A-Za-z0-9+/]*={0,2}$/;
  if (!pattern.test(compact) || compact.length % 4 !== 0) throw new Error("illegal base64 data");
  return textOfBytes(Buffer.from(compact, isUrl ? "base64url" : "base64"));
}

export function toBase64(text: string, isUrl = false): string {
  const found = bytesOf(text).toString("base64");
  return isUrl ? found.replaceAll("+", "-").replaceAll("/", "_") : found;
}

const compiled = new Map<string, RE2JS>();
const COMPILED_MAX = 200;

export function regexOf(pattern: string): RE2JS {
  let regex = compiled.get(pattern);
  if (regex === undefined) {
    regex = RE2JS.compile(pattern);
    if (compiled.size >= COMPILED_MAX) compiled.clear();
    compiled.set(pattern, regex);
  }
  return regex;
}

export interface Match {
  readonly start: number;
  readonly end: number;
  /** The whole match, then its groups. A group that did not participate is undefined. */
  readonly groups: readonly (string | undefined)[];
}

/** Returns all matches from left to right. As in Go, an empty match directly after another match is skipped. */
export function matchesOf(pattern: string, text: string, limit = Infinity): Match[] {
  const matcher = regexOf(pattern).matcher(text);
  const found: Match[] = [];
  while (found.length < limit && matcher.find()) {
    const [start, end] = [matcher.start(), matcher.end()];
    if (start === end && found.at(-1)?.end === start) continue;
    const groups = Array.from({ length: matcher.groupCount() + 1 }, (_, i) => matcher.group(i) ?? undefined);
    found.push({ start, end, groups });
  }
  return found;
}

/**
 * Replaces all matches. `replacement` may refer to groups as `$1`, `${1}` or `$name`, where the longest possible name
 * is taken (pkg.go.dev/regexp, "Expand").
 */
export function replaceMatches(pattern: string, text: string, replacement: string, isLiteral = false): string {
  const names = regexOf(pattern).namedGroups();
  const expand = ({ groups }: Match): string =>
    replacement.replace(/\$(?:\$|\{(\w+)\}|(\w+))/g, (_, braced?: string, bare?: string) => {
      const name = braced ?? bare;
      if (name === undefined) return "$";
      return groups[/^\d+$/.test(name) ? Number(name) : (names[name] ?? -1)] ?? "";
    });
  let result = "";
  let at = 0;
  for (const match of matchesOf(pattern, text)) {
    result += text.slice(at, match.start) + (isLiteral ? replacement : expand(match));
    at = match.end;
  }
  return result + text.slice(at);
}
