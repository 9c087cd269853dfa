import { createHash, createHmac } from "node:crypto";

import { bytesOf } from "./bytes.js";
import type { TemplateFunction } from "./evaluator.js";
import { parseJson, parseYaml, writeJson, writeToml } from "./formats.js";
import { GO_FUNCTIONS } from "./go-functions.js";
import { GROUPING_FUNCTIONS } from "./groupings.js";
import { floatOf, type GoNumber, integerOf, asNumber, wrapInt64 } from "./numbers.js";
import { printf } from "./printf.js";
import { spewDump } from "./spew.js";
import { SPRIG_FUNCTIONS } from "./sprig/index.js";
import * as texts from "./texts.js";
import { isNil, isTrue, mapEntries, Mapping, numericValue, Stringer, requireString, textOf, typeOf } from "./values.js";
import { writeYaml } from "./yaml-writer.js";

const LOOPS_MAX = 100_000;

const listOf = (value: unknown): unknown[] => {
  if (!Array.isArray(value)) throw new Error(`${textOf(value)} is not a list`);
  return value;
};
/** Like `listOf`, but nil counts as an empty list, as it does in Go. */
const listOrEmpty = (value: unknown): unknown[] => (isNil(value) ? [] : listOf(value));
const digest = (type: string) => (value: unknown) =>
  createHash(type)
    .update(bytesOf(requireString(value)))
    .digest("hex");

/** Whether `item` is a substring of a string, or an element of the same type in a list. */
function isIn(list: unknown, item: unknown): boolean {
  const text = textOf(item);
  if (typeof list === "string" || list instanceof Stringer)
    return typeOf(item) === "string" && textOf(list).includes(text);
  return Array.isArray(list) && list.some((value) => typeOf(value) === typeOf(item) && textOf(value) === text);
}

function integerIn(value: unknown): bigint {
  const number = asNumber(numericValue(value));
  if (number?.kind === "int") return number.value;
  if (typeOf(value) !== "string") throw new Error(`${requireString(value)} is not an integer`);
  return parseInteger(requireString(value), -(2n ** 63n), 2n ** 63n - 1n, "ParseInt");
}

function parseInteger(text: string, least: bigint, most: bigint, name: string): bigint {
  if (text === "") return 0n;
  const fail = (reason: string): Error => new Error(`strconv.${name}: parsing ${JSON.stringify(text)}: ${reason}`);
  if (!(least < 0n ? /^[+-]?\d+$/ : /^\d+$/).test(text)) throw fail("invalid syntax");
  const value = BigInt(text.replace(/^\+/, ""));
  if (value < least || value > most) throw fail("value out of range");
  return value;
}

function parseFloatText(text: string): unknown {
  if (text === "") return floatOf(0);
  const special = /^([+-]?)(inf(inity)?|nan)$/i.exec(text);
  const isPlain = /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text);
  const fail = (reason: string): Error => new Error(`strconv.ParseFloat: parsing ${JSON.stringify(text)}: ${reason}`);
  if (!special && !isPlain) throw fail("invalid syntax");
  if (!special && !Number.isFinite(Number(text))) throw fail("value out of range");
  if (!special) return floatOf(Number(text));
  return /nan/i.test(text) ? NaN : special[1] === "-" ? -Infinity : Infinity;
}

function loop(...bounds: unknown[]): (number | bigint)[] {
  const [first, second] = bounds;
  if (bounds.length < 1 || bounds.length > 2) throw new Error(`expected 1 or 2 arguments, got ${bounds.length}`);
  const [from, to] = second === undefined ? [0n, integerIn(first)] : [integerIn(first), integerIn(second)];
  if (to - from > LOOPS_MAX) throw new Error(`loop of more than ${LOOPS_MAX} iterations`);
  return Array.from({ length: Math.max(0, Number(to - from)) }, (_, i) => integerOf(from + BigInt(i)));
}

/**
 * Builds an arithmetic function. The piped number is the left operand: `10 | subtract 3` is 7. Two integers give an
 * integer, and any other pair gives a float.
 */
function arithmetic(
  ofIntegers: (a: bigint, b: bigint) => bigint,
  ofFloats: ((a: number, b: number) => number) | undefined,
): TemplateFunction {
  const known = (value: unknown): GoNumber => {
    const number = asNumber(numericValue(value));
    if (!number) throw new Error(`unknown type for ${JSON.stringify(requireString(value))} (${typeOf(value)})`);
    return number;
  };
  return (second, first) => {
    const [a, b] = [known(first), known(second)];
    if (a.kind === "int" && b.kind === "int") return wrapInt64(ofIntegers(a.value, b.value));
    if (!ofFloats) throw new Error(`unknown type ${a.kind === "int" ? b.kind : a.kind}`);
    return floatOf(ofFloats(Number(a.value), Number(b.value)));
  };
}

const nonZero = (value: bigint): bigint => {
  if (value === 0n) throw new Error("division by zero");
  return value;
};

/** Builds `minimum` or `maximum`. The selected argument keeps its type. */
const selectNumber =
  (isFirst: (a: bigint | number, b: bigint | number) => boolean): TemplateFunction =>
  (second, first) => {
    const [a, b] = [asNumber(numericValue(first)), asNumber(numericValue(second))];
    if (!a || !b) throw new Error(`unknown type for ${JSON.stringify(requireString(a ? second : first))}`);
    return isFirst(a.value, b.value) ? first : second;
  };

/** Deep-merges two maps. Values of `from` fill missing or empty keys, and replace the others if `overrides` is set. */
export function deepMerge(into: unknown, from: unknown, overrides: boolean): Mapping {
  const [target, source] = [mapEntries(into), isNil(from) ? [] : mapEntries(from)];
  if (!target || !source) throw new Error("only maps can be merged");
  const result = new Map(target);
  for (const [key, value] of source) {
    const known = result.get(key);
    if (mapEntries(known) && mapEntries(value)) result.set(key, deepMerge(known, value, overrides));
    else if (overrides || !isTrue(known)) result.set(key, value);
  }
  return new Mapping(result);
}

function splitToMap(items: unknown, pairs: unknown, value: unknown): Mapping {
  const text = texts.trimSpace(requireString(value));
  const separator = requireString(pairs);
  const parts = text === "" ? [] : text.split(requireString(items)).filter((part) => part.includes(separator));
  const cut = (part: string): [string, string] => {
    const at = part.indexOf(separator);
    return [part.slice(0, at), part.slice(at + separator.length)];
  };
  return new Mapping(new Map(parts.map(cut)));
}

const alwaysThrows = (reason: string) => (): never => {
  throw new Error(reason);
};

/** consul-template's helpers (its documentation, "Helper Functions"). The input comes last, so that it can be piped. */
const HELPERS: Readonly<Record<string, TemplateFunction>> = {
  toLower: (value) => texts.toLower(requireString(value)),
  toUpper: (value) => texts.toUpper(requireString(value)),
  toTitle: (value) => texts.toTitle(requireString(value)),
  trimSpace: (value) => texts.trimSpace(requireString(value)),
  trim: (cut, value) => texts.trimmed(requireString(value), requireString(cut)),
  trimPrefix: (prefix, value) => {
    const text = requireString(value);
    return text.startsWith(requireString(prefix)) ? text.slice(requireString(prefix).length) : text;
  },
  trimSuffix: (suffix, value) => {
    const text = requireString(value);
    return requireString(suffix) !== "" && text.endsWith(requireString(suffix))
      ? text.slice(0, -requireString(suffix).length)
      : text;
  },
  split: (separator, value) => {
    const text = texts.trimSpace(requireString(value));
    return text === "" ? [] : text.split(requireString(separator));
  },
  splitToMap,
  join: (separator, list) => listOf(list).map(textOf).join(requireString(separator)),
  replaceAll: (from, to, value) => requireString(value).replaceAll(requireString(from), () => requireString(to)),
  regexMatch: (pattern, value) => texts.regexOf(requireString(pattern)).matcher(requireString(value)).find(),
  regexReplaceAll: (pattern, to, value) =>
    texts.replaceMatches(requireString(pattern), requireString(value), requireString(to)),
  contains: (item, list) => isIn(list, item),
  in: isIn,
  containsAll: (items, list) => listOrEmpty(items).every((item) => isIn(list, item)),
  containsAny: (items, list) => listOrEmpty(items).some((item) => isIn(list, item)),
  containsNone: (items, list) => !listOrEmpty(items).some((item) => isIn(list, item)),
  containsNotAll: (items, list) => !listOrEmpty(items).every((item) => isIn(list, item)),
  indent: (count, value) => {
    const size = asNumber(numericValue(count));
    if (!size || !Number.isInteger(Number(size.value))) throw new Error(`expected integer; found ${textOf(count)}`);
    if (size.value < 0) throw new Error("indent value must be a positive integer");
    return texts.indented(requireString(value), Number(size.value));
  },
  mergeMap: (into, from) => deepMerge(into, from, false),
  mergeMapWithOverride: (into, from) => deepMerge(into, from, true),
  toJSON: (value) => writeJson(value, { escapesHtml: true }),
  toJSONPretty: (value) => writeJson(value, { escapesHtml: true, indent: "  " }),
  toUnescapedJSON: (value) => writeJson(value, { escapesHtml: false }),
  toUnescapedJSONPretty: (value) => writeJson(value, { escapesHtml: false, indent: "  " }),
  toYAML: writeYaml,
  toTOML: writeToml,
  parseJSON: (value) => parseJson(requireString(value)),
  parseYAML: (value) => parseYaml(requireString(value)),
  parseInt: (value) => integerOf(integerIn(value)),
  parseUint: (value) => integerOf(parseInteger(requireString(value), 0n, 2n ** 64n - 1n, "ParseUint")),
  parseFloat: (value) => parseFloatText(requireString(value)),
  parseBool: (value) => {
    const text = requireString(value);
    if (/^(1|t|T|TRUE|true|True)$/.test(text)) return true;
    if (/^(|0|f|F|FALSE|false|False)$/.test(text)) return false;
    throw new Error(`strconv.ParseBool: parsing ${JSON.stringify(text)}: invalid syntax`);
  },
  base64Encode: (value) => texts.toBase64(requireString(value)),
  base64Decode: (value) => texts.fromBase64(requireString(value)),
  base64URLEncode: (value) => texts.toBase64(requireString(value), true),
  base64URLDecode: (value) => texts.fromBase64(requireString(value), true),
  sha256Hex: digest("sha256"),
  md5sum: digest("md5"),
  hmacSHA256Hex: (value, key) =>
    createHmac("sha256", bytesOf(requireString(key)))
      .update(bytesOf(requireString(value)))
      .digest("hex"),
  loop,
  spew_sdump: (...values) => values.map((value) => `${spewDump(value)}\n`).join(""),
  spew_sprintf: (format, ...values) => printf(requireString(format), values),
  // These write to consul-template's own standard output, which does not exist here.
  spew_dump: () => "",
  spew_printf: () => "",
  plugin: alwaysThrows("function is disabled"),
  writeToFile: alwaysThrows("function is disabled"),
};

const MATH: Readonly<Record<string, TemplateFunction>> = {
  add: arithmetic(
    (a, b) => a + b,
    (a, b) => a + b,
  ),
  subtract: arithmetic(
    (a, b) => a - b,
    (a, b) => a - b,
  ),
  multiply: arithmetic(
    (a, b) => a * b,
    (a, b) => a * b,
  ),
  divide: arithmetic(
    (a, b) => a / nonZero(b),
    (a, b) => a / b,
  ),
  modulo: arithmetic((a, b) => a % nonZero(b), undefined),
  minimum: selectNumber((a, b) => a < b),
  maximum: selectNumber((a, b) => a > b),
};

/**
 * The functions that need no access to the task or the cluster: Go's built-ins, consul-template's helpers and sprig.
 */
export const PURE_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  ...GO_FUNCTIONS,
  ...HELPERS,
  ...GROUPING_FUNCTIONS,
  ...MATH,
  ...Object.fromEntries(Object.entries(SPRIG_FUNCTIONS).map(([name, call]) => [`sprig_${name}`, call])),
};
