import { parse, type Tags } from "yaml";

import { isRawByte } from "./bytes.js";
import { floatOf, formatFloat, integerOf, asNumber } from "./numbers.js";
import { quoted } from "./printf.js";
import { dataEntries, isNil, JsonNumber, Mapping, numericValue, plainText } from "./values.js";

/** Parses JSON as Go does: objects become `Mapping`s, and every number is a float64. */
export function parseJson(text: string): unknown {
  if (text === "") return new Mapping(new Map());
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    // The parser's message quotes a part of the text, which may be a secret.
    const position = /at position \d+/.exec(String(error))?.[0];
    throw new SyntaxError(`the text is not valid JSON${position ? ` ${position}` : ""}`, { cause: error });
  }
  return toTemplateValue(value, (number) => floatOf(Number(number)));
}

export function parseYaml(text: string): unknown {
  if (text === "") return new Mapping(new Map());
  // Keep dates as strings.
  const customTags = (tags: Tags): Tags =>
    tags.filter((tag) => typeof tag === "string" || tag.tag !== "tag:yaml.org,2002:timestamp");
  const data: unknown = parse(text, {
    version: "1.1",
    intAsBigInt: true,
    merge: true,
    customTags,
    prettyErrors: false,
  });
  return toTemplateValue(data, (number) => (typeof number === "bigint" ? integerOf(number) : floatOf(number)));
}

/** Converts parsed JSON or YAML: objects become `Mapping`s. */
function toTemplateValue(value: unknown, numberOf: (number: number | bigint) => unknown): unknown {
  if (typeof value === "number" || typeof value === "bigint") return numberOf(value);
  if (Array.isArray(value)) return value.map((item) => toTemplateValue(item, numberOf));
  if (typeof value !== "object" || value === null) return value;
  return new Mapping(new Map(Object.entries(value).map(([key, item]) => [key, toTemplateValue(item, numberOf)])));
}

export interface JsonStyle {
  /** Go escapes `<`, `>` and `&` by default, so that JSON can be embedded in HTML. */
  readonly escapesHtml: boolean;
  readonly indent?: string;
}

/** Encodes a value as Go's encoding/json does: sorted map keys and no extra whitespace. */
export function writeJson(value: unknown, style: JsonStyle, margin = ""): string {
  if (isNil(value)) return "null";
  if (typeof value === "boolean" || value instanceof JsonNumber) return String(value);
  const number = asNumber(value);
  if (number) return String(number.value);
  const list = Array.isArray(value) ? value.map((item: unknown) => ["", item] as const) : undefined;
  const items = list ?? dataEntries(value);
  if (!items) return jsonText(plainText(value), style.escapesHtml);
  const [open, close] = list ? "[]" : "{}";
  if (items.length === 0) return `${open}${close}`;
  const inner = margin + (style.indent ?? "");
  const colon = style.indent === undefined ? ":" : ": ";
  const parts = items.map(
    ([key, item]) => (list ? "" : jsonText(key, style.escapesHtml) + colon) + writeJson(item, style, inner),
  );
  if (style.indent === undefined) return `${open}${parts.join(",")}${close}`;
  return `${open}\n${parts.map((part) => inner + part).join(",\n")}\n${margin}${close}`;
}

function jsonText(text: string, escapesHtml: boolean): string {
  const shown = JSON.stringify([...text].map((char) => (isRawByte(char) ? "\ufffd" : char)).join(""));
  return shown.replace(
    escapesHtml ? /[<>&\u2028\u2029]/g : /[\u2028\u2029]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Encodes TOML as consul-template does: simple values first, then tables, indented by two spaces per level. */
export function writeToml(value: unknown): string {
  const entries = dataEntries(value);
  return entries ? tomlTable(entries, []).trim() : tomlValue(value);
}

function tomlTable(entries: readonly (readonly [string, unknown])[], path: readonly string[]): string {
  const margin = "  ".repeat(path.length);
  const known = entries.filter(([, item]) => !isNil(item));
  const isTable = (item: unknown): boolean => dataEntries(item) !== undefined;
  const isTables = (item: unknown): item is unknown[] => Array.isArray(item) && item.length > 0 && item.every(isTable);
  const simple = known.filter(([, item]) => !isTable(item) && !isTables(item));
  const lines = simple.map(([key, item]) => `${margin}${tomlKey(key)} = ${tomlValue(item)}\n`).join("");
  const tables = known.flatMap(([key, item]) => {
    const inner = [...path, key];
    const name = inner.map(tomlKey).join(".");
    const before = path.length === 0 ? "\n" : "";
    if (isTables(item))
      return item.map((table) => `${before}${margin}[[${name}]]\n${tomlTable(dataEntries(table) ?? [], inner)}`);
    const below = dataEntries(item);
    return below && isTable(item) ? [`${before}${margin}[${name}]\n${tomlTable(below, inner)}`] : [];
  });
  return lines + tables.join("");
}

const tomlKey = (key: string): string => (/^[A-Za-z0-9_-]+$/.test(key) ? key : tomlText(key));

/** TOML has no `\x` escape, so this uses `\u00` instead. */
const tomlText = (text: string): string => quoted(text).replace(/(?<!\\)((?:\\\\)*)\\x/g, "$1\\u00");

function tomlFloat(value: number): string {
  if (!Number.isFinite(value)) return Number.isNaN(value) ? "nan" : value > 0 ? "inf" : "-inf";
  return formatFloat(value, "f") + (Number.isInteger(value) ? ".0" : "");
}

function tomlValue(value: unknown): string {
  const number = asNumber(numericValue(value));
  if (number?.kind === "float64") return tomlFloat(number.value);
  if (number) return String(number.value);
  if (typeof value === "boolean") return String(value);
  if (Array.isArray(value)) return `[${value.map(tomlValue).join(", ")}]`;
  const entries = dataEntries(value);
  if (entries) return `{${entries.map(([key, item]) => `${tomlKey(key)} = ${tomlValue(item)}`).join(", ")}}`;
  return tomlText(plainText(value));
}
