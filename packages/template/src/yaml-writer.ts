import { bytesOf, isRawByte } from "./bytes.js";
import { formatFloat, asNumber } from "./numbers.js";
import { dataEntries, isNil, isStruct, numericValue, plainText } from "./values.js";

/** Spaces per nesting level. */
const INDENT = 2;
/** A line longer than this is folded at the next space. */
const WIDTH = 80;
const KEY_MAX = 128;
const BASE64_LINE = 70;

/** Words that YAML 1.1 would parse as something other than a string. */
const WORD =
  /^(?:|~|null|Null|NULL|[yYnN]|yes|Yes|YES|no|No|NO|true|True|TRUE|false|False|FALSE|on|On|ON|off|Off|OFF|[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN))$/;
const DATE = /^\d{4}-\d\d?-\d\d?(?:[Tt]\d\d?:\d\d?:\d\d?(?:\.\d+)?(?:Z|[-+]\d\d:\d\d)| \d\d?:\d\d?:\d\d?(?:\.\d+)?)?$/;
const NUMBER = /^[-+]?(?:0x[\da-f]+|0b[01]+|0o[0-7]+|(?:\.\d+|\d+(?:\.\d*)?)(?:e[-+]?\d+)?)$/i;
const BASE_60 = /^[-+]?\d[\d_]*(?::[0-5]?\d)+(?:\.[\d_]*)?$/;

const resolvesToNonString = (text: string): boolean =>
  WORD.test(text) || DATE.test(text) || BASE_60.test(text) || (/^[-+.\d]/.test(text) && isNumber(text));
const isNumber = (text: string): boolean => NUMBER.test(text.startsWith(".") ? text : text.replaceAll("_", ""));

/** The position at which a scalar is written. */
interface Position {
  /** The indentation of continuation lines. */
  readonly indent: number;
  /** The column in which the scalar starts. */
  readonly column: number;
  readonly isKey: boolean;
}

/**
 * Encodes YAML byte for byte as consul-template's library, go-yaml 2.4, does. That library follows libyaml's emitter
 * but has its own quoting rules.
 */
export function writeYaml(value: unknown): string {
  const whole = isBlock(value) ? block(value, 0) : scalar(value, { indent: INDENT, column: 0, isKey: false });
  return whole.trim();
}

const isBlock = (value: unknown): boolean =>
  Array.isArray(value) ? value.length > 0 : (dataEntries(value)?.length ?? 0) > 0;

/** Writes a list or map in block style. The first line is not indented, because it may follow a dash. */
function block(value: unknown, indent: number): string {
  const margin = `\n${" ".repeat(indent)}`;
  if (Array.isArray(value)) return value.map((item) => `-${afterDash(item, indent)}`).join(margin);
  const entries = dataEntries(value) ?? [];
  const pairs = isStruct(value)
    ? entries.map(([field, item]) => [field.toLowerCase(), item] as const)
    : entries.sort(([a], [b]) => compareKeys(a, b));
  return pairs
    .map(([key, item]) => {
      const name = scalar(key, { indent: indent + INDENT, column: indent, isKey: true });
      if (name.length <= KEY_MAX && !key.includes("\n")) return `${name}:${afterKey(item, indent, name.length + 1)}`;
      const long = scalar(key, { indent: indent + INDENT, column: indent + 2, isKey: false });
      return `? ${long}${margin}:${afterKey(item, indent, 1)}`;
    })
    .join(margin);
}

const LETTER = /\p{L}/u;

/** Natural order: `a2` sorts before `a10`, and non-letters sort before letters. */
function compareKeys(a: string, b: string): number {
  const [first, second] = [partsOf(a), partsOf(b)];
  const at = first.findIndex((part, i) => part !== second[i]);
  const [x, y] = [first[at], second[at]];
  if (x === undefined || y === undefined) return first.length - second.length;
  const [isLetter, isOtherLetter] = [LETTER.test(x), LETTER.test(y)];
  if (isLetter !== isOtherLetter) return isLetter ? 1 : -1;
  if (/\d/.test(x) && /\d/.test(y)) return Number(BigInt(x) - BigInt(y)) || x.length - y.length;
  // Other non-letters sort before digits, regardless of their code points.
  if (!isLetter && /\d/.test(x) !== /\d/.test(y)) return /\d/.test(x) ? 1 : -1;
  return x < y ? -1 : 1;
}

const partsOf = (key: string): string[] => key.match(/\d+|./gsu) ?? [];

function afterKey(value: unknown, indent: number, length: number): string {
  if (!isBlock(value)) return ` ${scalar(value, nestedPosition(indent, indent + length + 1))}`;
  // List items have the same indentation as their key.
  const inner = Array.isArray(value) ? indent : indent + INDENT;
  return `\n${" ".repeat(inner)}${block(value, inner)}`;
}

function afterDash(value: unknown, indent: number): string {
  return ` ${isBlock(value) ? block(value, indent + INDENT) : scalar(value, nestedPosition(indent, indent + 2))}`;
}

const nestedPosition = (indent: number, column: number): Position => ({
  indent: indent + INDENT,
  column,
  isKey: false,
});

function scalar(value: unknown, position: Position): string {
  if (isNil(value)) return "null";
  if (typeof value === "boolean") return String(value);
  const number = asNumber(numericValue(value));
  if (number?.kind === "int") return String(number.value);
  if (number) return floatText(number.value);
  if (Array.isArray(value)) return "[]";
  if (dataEntries(value)) return "{}";
  const text = plainText(value);
  if ([...text].some(isRawByte)) return `!!binary ${styled(base64Lines(text), position)}`;
  return styled(text, position);
}

function floatText(value: number): string {
  if (Number.isNaN(value)) return ".nan";
  return Number.isFinite(value) ? formatFloat(value, "g") : value > 0 ? ".inf" : "-.inf";
}

const base64Lines = (text: string): string => {
  const lines = bytesOf(text)
    .toString("base64")
    .match(new RegExp(`.{1,${BASE64_LINE}}`, "g"));
  return lines?.length === 1 ? (lines[0] ?? "") : `${(lines ?? []).join("\n")}\n`;
};

/** Characters that must be escaped: control characters, the byte order mark and surrogate pairs. */
const SPECIAL = /[^\n -~\u00A0-\uD7FF\uE000-\uFEFE\uFF00-\uFFFD]/;
const BREAK = "[\\n\\u2028\\u2029]";
const BREAKS = new RegExp(BREAK);
const AT_ENDS = new RegExp(`^(?: |${BREAK})|(?: |${BREAK})$`);
const BREAK_THEN_SPACE = new RegExp(`${BREAK} `);
const SPACE_THEN_BREAK = new RegExp(` ${BREAK}`);
/** YAML syntax that a plain scalar must not contain. */
const INDICATOR = /^(?:[#,[\]{}&*!|>'"%@`]|[-?:](?:\s|$)|---|\.\.\.)|:(?:\s|$)|\s#/;

/** Writes a string in the simplest style that parses back to the same string. */
function styled(text: string, position: Position): string {
  const isSpecial = SPECIAL.test(text) || SPACE_THEN_BREAK.test(text);
  if (text.includes("\n") && !position.isKey && !isSpecial && !text.endsWith(" ")) return literal(text, position);
  if (text.includes("\n") || isSpecial || BREAK_THEN_SPACE.test(text) || resolvesToNonString(text))
    return doubleQuoted(text, position);
  const isPlain = !AT_ENDS.test(text) && !BREAKS.test(text) && !INDICATOR.test(text);
  return isPlain ? folded(text, position) : `'${folded(text.replaceAll("'", "''"), position, 1)}'`;
}

function literal(text: string, { indent }: Position): string {
  const hint = /^[ \n\u2028\u2029]/.test(text) ? String(INDENT) : "";
  const end = !text.endsWith("\n") ? "-" : text === "\n" || text.endsWith("\n\n") ? "+" : "";
  // The final line break is left to the code that writes the next line.
  const lines = (end === "-" ? text : text.slice(0, -1)).split("\n");
  return `|${hint}${end}\n${lines.map((line) => (line === "" ? "" : " ".repeat(indent) + line)).join("\n")}`;
}

/** Folds long lines at single spaces. `quotes` is the number of quote characters at each end. */
function folded(text: string, { indent, column, isKey }: Position, quotes = 0): string {
  const chars = [...text];
  let at = column + quotes;
  return chars
    .map((char, i) => {
      const isEnd = quotes > 0 && (i === 0 || i === chars.length - 1);
      if (char === " " && chars[i - 1] !== " " && chars[i + 1] !== " " && at > WIDTH && !isEnd && !isKey) {
        at = indent;
        return `\n${" ".repeat(indent)}`;
      }
      at++;
      return char;
    })
    .join("");
}

const ESCAPES: Readonly<Record<string, string>> = {
  "\0": "\\0",
  "\x07": "\\a",
  "\b": "\\b",
  "\t": "\\t",
  "\n": "\\n",
  "\v": "\\v",
  "\f": "\\f",
  "\r": "\\r",
  "\x1b": "\\e",
  '"': '\\"',
  "\\": "\\\\",
  "\x85": "\\N",
  "\u2028": "\\L",
  "\u2029": "\\P",
};

function doubleQuoted(text: string, { indent, column, isKey }: Position): string {
  const chars = [...text];
  let at = column + 1;
  let isAfterSpace = false;
  const shown = chars.map((char, i) => {
    if (char === " " && !isAfterSpace && at > WIDTH && i > 0 && i < chars.length - 1 && !isKey) {
      isAfterSpace = true;
      at = indent;
      return `\n${" ".repeat(indent)}${chars[i + 1] === " " ? "\\" : ""}`;
    }
    isAfterSpace = char === " ";
    const written = escaped(char);
    at += written.length;
    return written;
  });
  return `"${shown.join("")}"`;
}

function escaped(char: string): string {
  const known = ESCAPES[char];
  if (known !== undefined) return known;
  if (!SPECIAL.test(char)) return char;
  const hex = (char.codePointAt(0) ?? 0).toString(16).toUpperCase();
  const [mark, digits] = hex.length <= 2 ? ["x", 2] : hex.length <= 4 ? ["u", 4] : ["U", 8];
  return `\\${mark}${hex.padStart(digits, "0")}`;
}
