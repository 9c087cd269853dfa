import { bytesOf, textOfBytes } from "./bytes.js";
import { templateErrors } from "./errors.js";

export type TokenKind = "string" | "number" | "identifier" | "field" | "variable" | "dot" | "symbol";

/** A token inside an action. */
export interface Token {
  readonly kind: TokenKind;
  /** A string's value, a field's or variable's name without `.` or `$`, or else the source text. */
  readonly text: string;
  readonly line: number;
  /** Whether whitespace precedes the token: `.a .b` is two operands, and `.a.b` is one. */
  readonly spaced: boolean;
}

export type Part =
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "action"; readonly tokens: readonly Token[]; readonly line: number };

const TOKENS =
  /(\s+)|"((?:[^"\\\n]|\\.)*)"|`([^`]*)`|'((?:[^'\\]|\\.)+)'|([+-]?(?:0[xX][\da-fA-F_]*\.?[\da-fA-F_]*[pP][+-]?[\d_]+|0[xX][\da-fA-F_]+|0[bB][01_]+|0[oO][0-7_]+|(?:\d[\d_]*\.?[\d_]*|\.\d[\d_]*)(?:[eE][+-]?[\d_]+)?)(?!\w))|\$([A-Za-z0-9_]*)|\.([A-Za-z_][A-Za-z0-9_]*)|([A-Za-z_][A-Za-z0-9_]*)|(:=|[=|(),.])/y;
const SPACE = " \t\r\n";

/**
 * Splits a template into text and actions (pkg.go.dev/text/template, "Text and spaces" and "Actions"). @throws `syntax`
 */
export function lex(source: string, left: string, right: string): Part[] {
  const parts: Part[] = [];
  let at = 0;
  let line = 1;
  let trimStart = false;
  for (;;) {
    const open = source.indexOf(left, at);
    const raw = source.slice(at, open < 0 ? undefined : open);
    const begin = open + left.length;
    const trimEnd = open >= 0 && source[begin] === "-" && SPACE.includes(source[begin + 1] ?? "");
    let text = trimStart ? raw.replace(/^[ \t\r\n]+/, "") : raw;
    if (trimEnd) text = text.replace(/[ \t\r\n]+$/, "");
    if (text !== "") parts.push({ kind: "text", text });
    line += raw.split("\n").length - 1;
    if (open < 0) return parts;
    const action = lexAction(source, begin + (trimEnd ? 1 : 0), right, line);
    if (action.tokens) parts.push({ kind: "action", tokens: action.tokens, line });
    line = action.line;
    at = action.end;
    trimStart = action.trim;
  }
}

interface LexedAction {
  /** Undefined for a comment. */
  readonly tokens: Token[] | undefined;
  readonly end: number;
  readonly line: number;
  readonly trim: boolean;
}

function lexAction(source: string, begin: number, right: string, firstLine: number): LexedAction {
  let line = firstLine;
  let at = begin;
  const comment = /\s*\/\*[\s\S]*?\*\/\s*/y;
  comment.lastIndex = at;
  const found = comment.exec(source);
  if (found) {
    const trim = source.startsWith(`-${right}`, comment.lastIndex);
    const end = comment.lastIndex + (trim ? 1 : 0);
    if (!source.startsWith(right, end))
      throw templateErrors.syntax({ line, reason: "a comment must be alone in its action" });
    return { tokens: undefined, end: end + right.length, line: line + found[0].split("\n").length - 1, trim };
  }
  const tokens: Token[] = [];
  let spaced = false;
  for (;;) {
    if (source.startsWith(right, at)) return { tokens, end: at + right.length, line, trim: false };
    if (spaced && source.startsWith(`-${right}`, at)) return { tokens, end: at + 1 + right.length, line, trim: true };
    TOKENS.lastIndex = at;
    const match = TOKENS.exec(source);
    if (!match) {
      const reason = at >= source.length ? "unclosed action" : `unexpected ${JSON.stringify(source[at])} in action`;
      throw templateErrors.syntax({ line, reason });
    }
    at = TOKENS.lastIndex;
    const [whole, space] = match;
    if (space === undefined) tokens.push(tokenOf(match, line, spaced));
    spaced = space !== undefined;
    line += whole.split("\n").length - 1;
  }
}

function tokenOf(match: RegExpExecArray, line: number, spaced: boolean): Token {
  const [whole, , string, raw, char, number, variable, field, identifier] = match;
  const token = (kind: TokenKind, text: string): Token => ({ kind, text, line, spaced });
  // Consecutive byte escapes may form a UTF-8 character, so decode the string again.
  if (string !== undefined) return token("string", textOfBytes(bytesOf(unescape(string, line))));
  if (raw !== undefined) return token("string", raw);
  if (char !== undefined) return token("number", String(unescape(char, line).codePointAt(0)));
  if (number !== undefined) return token("number", number.replaceAll("_", ""));
  if (variable !== undefined) return token("variable", variable);
  if (field !== undefined) return token("field", field);
  if (identifier !== undefined) return token("identifier", identifier);
  return token(whole === "." ? "dot" : "symbol", whole);
}

const ESCAPES: Readonly<Record<string, string>> = { a: "\x07", b: "\b", f: "\f", n: "\n", r: "\r", t: "\t", v: "\v" };

/** Returns the code unit that represents a byte (see `bytes.ts`). */
function byteCode(digits: string, base: number): number {
  const code = Number.parseInt(digits, base) & 0xff;
  return code < 0x80 ? code : 0xdc00 + code;
}

/** Resolves the escapes of a Go interpreted string literal. */
function unescape(text: string, line: number): string {
  const pattern = /\\(?:x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([0-7]{3})|(.))/gs;
  return text.replace(pattern, (_, byte?: string, short?: string, long?: string, octal?: string, letter?: string) => {
    const hex = short ?? long;
    // `\x` and octal escapes denote bytes. The others denote characters.
    if (byte !== undefined || octal !== undefined)
      return String.fromCharCode(byteCode(byte ?? octal ?? "", byte ? 16 : 8));
    if (hex !== undefined) return String.fromCodePoint(Number.parseInt(hex, 16));
    const plain = ESCAPES[letter ?? ""] ?? (`"'\\`.includes(letter ?? " ") ? letter : undefined);
    if (plain === undefined) throw templateErrors.syntax({ line, reason: `unknown escape \\${letter}` });
    return plain;
  });
}
