import { bytesOf, textOfBytes } from "./bytes.js";
import type { TemplateFunction } from "./evaluator.js";
import { asNumber } from "./numbers.js";
import { print, printf } from "./printf.js";
import {
  entriesOf,
  fieldOf,
  isNil,
  isTrue,
  mapEntries,
  MISSING,
  numericValue,
  Stringer,
  formatGoValue,
  textOf,
  typeOf,
} from "./values.js";

/** A value that Go can compare. Its kind is part of the comparison, so a string never equals a number. */
type Basic = {
  readonly kind: "int" | "float64" | "string" | "bool";
  readonly value: bigint | number | string | boolean;
};

function basicOf(value: unknown): Basic | undefined {
  if (typeof value === "string" || value instanceof Stringer) return { kind: "string", value: textOf(value) };
  if (typeof value === "boolean") return { kind: "bool", value };
  return asNumber(value);
}

/** A number of Vault is compared as a string, unless the other operand is a number. */
const operandsOf = (first: unknown, second: unknown): (Basic | undefined)[] =>
  [first, second].map((value) => basicOf(asNumber(first) || asNumber(second) ? numericValue(value) : value));

function equal(first: unknown, others: readonly unknown[]): boolean {
  if (others.length === 0) throw new Error("missing argument for comparison");
  return others.some((other) => {
    if (isNil(first) || isNil(other)) return isNil(first) && isNil(other);
    const [a, b] = operandsOf(first, other);
    if (a?.kind !== b?.kind) throw incompatible(first, other);
    if (!a || !b) throw new Error(`non-comparable type ${formatGoValue(first)}: ${typeOf(first)}`);
    return a.value === b.value;
  });
}

const incompatible = (a: unknown, b: unknown): Error =>
  new Error(`incompatible types for comparison: ${typeOf(a)} and ${typeOf(b)}`);

function compare(first: unknown, second: unknown): number {
  const [a, b] = operandsOf(first, second);
  if (!a || !b || a.kind === "bool") throw new Error("invalid type for comparison");
  if (a.kind !== b.kind) throw incompatible(first, second);
  if (a.kind === "string") return Buffer.compare(bytesOf(String(a.value)), bytesOf(String(b.value)));
  return a.value < b.value ? -1 : a.value > b.value ? 1 : 0;
}

/** Validates an index against a length. A slice bound (`isEnd`) may equal the length. */
function checkIndex(key: unknown, length: number, isEnd = false): number {
  const number = asNumber(numericValue(key));
  if (number?.kind !== "int") throw new Error(`cannot index slice/array with type ${typeOf(key)}`);
  const at = Number(number.value);
  if (at < 0 || at > length || (at === length && !isEnd)) throw new Error(`index out of range: ${at}`);
  return at;
}

function index(value: unknown, ...keys: unknown[]): unknown {
  return keys.reduce<unknown>((current, key) => {
    if (isNil(current)) throw new Error("index of untyped nil");
    if (Array.isArray(current)) return current[checkIndex(key, current.length)] as unknown;
    if (typeof current === "string") {
      const bytes = bytesOf(current);
      return bytes[checkIndex(key, bytes.length)];
    }
    const isKey = typeof key === "string" || key instanceof Stringer;
    const found = isKey || !mapEntries(current) ? fieldOf(current, textOf(key)) : undefined;
    if (found !== undefined) return found;
    // A map with numeric keys, such as the result of `byPort`.
    const numbered = asNumber(key) && mapEntries(current) ? fieldOf(current, textOf(key)) : MISSING;
    if (numbered !== MISSING) return numbered;
    throw new Error(
      mapEntries(current)
        ? `value has type ${typeOf(key)}; should be string`
        : `can't index item of type ${typeOf(current)}`,
    );
  }, value);
}

function slice(value: unknown, ...bounds: unknown[]): unknown {
  if (isNil(value)) throw new Error("slice of untyped nil");
  if (bounds.length > 3) throw new Error(`too many slice indexes: ${bounds.length}`);
  const isText = typeof value === "string" || value instanceof Stringer;
  if (isText && bounds.length === 3) throw new Error("cannot 3-index slice a string");
  const whole = isText ? bytesOf(textOf(value)) : value;
  if (!Array.isArray(whole) && !Buffer.isBuffer(whole)) throw new Error(`can't slice item of type ${typeOf(value)}`);
  const [from = 0, to = whole.length, limit = to] = bounds.map((bound) => checkIndex(bound, whole.length, true));
  if (from > to || to > limit)
    throw new Error(`invalid slice index: ${from > to ? `${from} > ${to}` : `${to} > ${limit}`}`);
  return Buffer.isBuffer(whole) ? textOfBytes(whole.subarray(from, to)) : whole.slice(from, to);
}

function length(value: unknown): number {
  if (typeof value === "string" || value instanceof Stringer) return bytesOf(textOf(value)).length;
  const entries = asNumber(value) ? undefined : entriesOf(value);
  if (entries === undefined) throw new Error(isNil(value) ? "len of nil pointer" : `len of type ${typeOf(value)}`);
  return entries.length;
}

const HTML: Readonly<Record<string, string>> = {
  '"': "&#34;",
  "'": "&#39;",
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  "\0": "\uFFFD",
};
const SCRIPT: Readonly<Record<string, string>> = {
  "\\": "\\\\",
  "'": "\\'",
  '"': '\\"',
  "<": "\\u003C",
  ">": "\\u003E",
  "&": "\\u0026",
  "=": "\\u003D",
};

/** Joins several arguments into one string, as `print` does. */
const joinArguments = (values: readonly unknown[]): string =>
  print(values.map((value) => (isNil(value) ? textOf(value) : value)));

const escapedForScript = (text: string): string =>
  [...text]
    .map((char) => {
      const code = char.codePointAt(0) ?? 0;
      if (SCRIPT[char] !== undefined) return SCRIPT[char];
      const isShown = code < 0x80 ? code >= 0x20 : /[\p{L}\p{M}\p{N}\p{P}\p{S}]/u.test(char);
      return isShown ? char : `\\u${code.toString(16).toUpperCase().padStart(4, "0")}`;
    })
    .join("");

export function escapedForQuery(text: string): string {
  const shown = [...bytesOf(text)].map((byte) => {
    const char = String.fromCharCode(byte);
    return /[A-Za-z0-9_.~-]/.test(char) ? char : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  });
  return shown.join("").replaceAll("%20", "+");
}

/**
 * Go's built-in functions (pkg.go.dev/text/template, "Functions"). The evaluator implements `and` and `or`, because
 * they short-circuit.
 */
export const GO_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  not: (value) => !isTrue(value),
  eq: (first, ...others) => equal(first, others),
  ne: (a, b) => !equal(a, [b]),
  lt: (a, b) => compare(a, b) < 0,
  le: (a, b) => compare(a, b) <= 0,
  gt: (a, b) => compare(a, b) > 0,
  ge: (a, b) => compare(a, b) >= 0,
  index,
  slice,
  len: length,
  print: (...values) => print(values),
  println: (...values) => `${values.map(formatGoValue).join(" ")}\n`,
  printf: (format, ...values) => {
    if (typeOf(format) !== "string") throw new Error(`wrong type for value; expected string; got ${typeOf(format)}`);
    return printf(textOf(format), values);
  },
  html: (...values) => joinArguments(values).replace(/["'&<>\0]/g, (char) => HTML[char] ?? char),
  js: (...values) => escapedForScript(joinArguments(values)),
  urlquery: (...values) => escapedForQuery(joinArguments(values)),
  // `call` always fails, because templates cannot obtain function values.
  call: (value) => {
    throw new Error(isNil(value) || value === MISSING ? "call of nil" : `non-function of type ${typeOf(value)}`);
  },
};
