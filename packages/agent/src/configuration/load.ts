import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

import { FormatRegistry, type TSchema } from "@sinclair/typebox";
import { Errors, type ValueError, ValueErrorType } from "@sinclair/typebox/errors";
import { decodeHcl, locateKey } from "@steppe/hcl";
import { defineErrors, errorMessage, isRecord, parseDuration } from "@steppe/shared";
import { decodeText } from "@steppe/shared/text";
import { isClusterRange } from "@steppe/structs";

import { type ConfigurationFile, SETTINGS } from "./settings.js";

const configurationErrors = defineErrors({
  unreadable: { message: "Cannot read the configuration {path}: {reason}" },
  invalid: { message: "The configuration {path} is not valid: {reason}" },
  emptyDirectory: { message: "The configuration directory {path} holds no .json and no .hcl file" },
});

const FILE_BYTES_MAX = 4 * 1024 * 1024;

/** Reads one file, or a directory's `.json` and `.hcl` files in name order. Later values win, and maps are merged. */
export function loadConfiguration(path: string): ConfigurationFile {
  const files = configurationFiles(path);
  if (files.length === 0) throw configurationErrors.emptyDirectory({ path });
  return files.map(readFile).reduce(mergeConfiguration);
}

/** The files that `loadConfiguration` reads, in its order. */
export function configurationFiles(path: string): string[] {
  try {
    return statSync(path).isDirectory()
      ? readdirSync(path, { withFileTypes: true })
          .filter((entry) => isConfiguration(entry.name) && !entry.isDirectory())
          .map((entry) => join(path, entry.name))
          .sort()
      : [path];
  } catch (error) {
    throw configurationErrors.unreadable({ path, reason: errorMessage(error) }, error);
  }
}

/** Skips the temporary files of editors and systems: `.#agent.hcl`, `._agent.hcl`, `#agent.hcl#`, `agent.hcl~`. */
const isConfiguration = (name: string): boolean => /^[^.#].*\.(json|hcl)$/i.test(name);

function readFile(path: string): ConfigurationFile {
  let bytes: Buffer;
  try {
    if (statSync(path).size > FILE_BYTES_MAX) throw new Error(`it is larger than ${FILE_BYTES_MAX} bytes`);
    bytes = readFileSync(path);
  } catch (error) {
    throw configurationErrors.unreadable({ path, reason: errorMessage(error) }, error);
  }
  return parseConfiguration(decodeText(bytes, path), path);
}

/** Reads HCL or JSON. `path` is for error messages. */
export function parseConfiguration(text: string, path: string): ConfigurationFile {
  return validateConfiguration(decodeHcl(text, path), path, (key) => locateKey(text, path, key));
}

/** Validates a configuration. The error names the first invalid key and what was expected. */
export function validateConfiguration(
  value: unknown,
  path: string,
  placeOf: (key: readonly string[]) => string = () => path,
): ConfigurationFile {
  const configuration = normalize(SETTINGS, value);
  const first = Errors(SETTINGS, configuration).First();
  if (first === undefined) return configuration as ConfigurationFile;
  throw configurationErrors.invalid({ path: placeOf(first.path.split("/").slice(1)), reason: describe(first) });
}

const BOOLEANS = new Map([
  ["true", true],
  ["1", true],
  ["false", false],
  ["0", false],
]);

const LOG_LEVELS = new Set(["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "OFF"]);

/**
 * Normalizes the variants that HCL 1, and therefore Nomad, accepts: blocks as lists of objects, quoted numbers and
 * booleans, numbers for texts, and upper-case keys. Repeated blocks are merged, and later values win.
 */
function normalize(schema: TSchema, value: unknown): unknown {
  if (schema["type"] === "integer" || schema["type"] === "number")
    return typeof value === "string" && /^-?\d+(\.\d+)?$/.test(value) ? Number(value) : value;
  if (schema["type"] === "boolean" && (typeof value === "string" || typeof value === "number"))
    return BOOLEANS.get(String(value).toLowerCase()) ?? value;
  // A number is no duration and no log level, and the error should show it as it was written.
  if (schema["type"] === "string" && typeof value === "number" && schema["format"] === undefined) return String(value);
  if (schema["type"] !== "object") return value;
  const block = Array.isArray(value) && value.length > 0 && value.every(isRecord) ? value.reduce(mergeMaps, {}) : value;
  if (!isRecord(block)) return block;
  const { properties = {}, patternProperties = {} } = schema as Record<string, Record<string, TSchema>>;
  const [named] = Object.values(patternProperties);
  return Object.fromEntries(
    Object.entries(block).map(([key, child]) => {
      const name = named === undefined && !Object.hasOwn(properties, key) ? key.toLowerCase() : key;
      const inner = named ?? (Object.hasOwn(properties, name) ? properties[name] : undefined);
      return inner === undefined ? [key, child] : [name, normalize(inner, child)];
    }),
  );
}

FormatRegistry.Set("duration", (text) => parseDuration(text) !== undefined);
FormatRegistry.Set("cluster-range", (text) => text === "" || isClusterRange(text));
FormatRegistry.Set("log-level", (text) => LOG_LEVELS.has(text.toUpperCase()));

const FORMATS: Readonly<Record<string, string>> = {
  duration: 'a duration such as "30s" or "1h30m"',
  "cluster-range": 'a private IPv4 range of at least /20, written with its first address, such as "10.232.0.0/14"',
  "log-level": `one of ${[...LOG_LEVELS].join(", ")}`,
};

/** Describes a validation error: the key, the expected value and the actual one. */
function describe({ type, path, schema, value, message }: ValueError): string {
  const key = path.slice(1).replaceAll("/", ".");
  if (type === ValueErrorType.ObjectAdditionalProperties) return `unknown key "${key}"`;
  const { format, minimum, maximum, exclusiveMinimum, pattern } = schema as Record<string, string | number | undefined>;
  const expected = new Map<ValueErrorType, string>([
    [ValueErrorType.StringFormat, FORMATS[String(format)] ?? String(format)],
    [ValueErrorType.StringPattern, `text that matches ${pattern}`],
    [ValueErrorType.IntegerMinimum, `>= ${minimum}`],
    [ValueErrorType.NumberMinimum, `>= ${minimum}`],
    [ValueErrorType.IntegerMaximum, `<= ${maximum}`],
    [ValueErrorType.NumberExclusiveMinimum, `> ${exclusiveMinimum}`],
  ]).get(type);
  const given = typeof value === "object" ? "" : `, not ${JSON.stringify(value)}`;
  return `${key === "" ? "it" : `"${key}"`} must be ${expected ?? message.replace(/^Expected (\w+)$/, "of type $1")}${given}`;
}

/** Merges a later configuration into an earlier one. Maps are merged by key, and all other values are replaced. */
export function mergeConfiguration(earlier: ConfigurationFile, later: ConfigurationFile): ConfigurationFile {
  return mergeMaps(earlier, later);
}

function mergeMaps(earlier: Record<string, unknown>, later: Record<string, unknown>): Record<string, unknown> {
  const merged = { ...earlier };
  for (const [key, value] of Object.entries(later)) {
    if (value === undefined) continue;
    const before = merged[key];
    merged[key] = isRecord(before) && isRecord(value) ? mergeMaps(before, value) : value;
  }
  return merged;
}
