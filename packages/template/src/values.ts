import { Float, floatOf, formatFloat, asNumber, integerOf } from "./numbers.js";

/** A value that prints as a string and also has fields, like a Go fmt.Stringer. An item of a Nomad variable is one. */
export class Stringer {
  readonly fields: Readonly<Record<string, unknown>>;
  /** The value that the JSON, YAML and TOML encoders see. It defaults to the text. */
  readonly data: unknown;
  readonly #text: string;

  constructor(text: string, fields: Readonly<Record<string, unknown>>, data: unknown = text) {
    this.#text = text;
    this.fields = fields;
    this.data = data;
  }

  toString(): string {
    return this.#text;
  }
}

/**
 * Go's json.Number, as Vault's client decodes numbers: a kind of string with the digits of the JSON text. Where Go
 * would fail for want of a number, as in `add`, it counts as one, because earlier releases accept such templates.
 */
export class JsonNumber extends Stringer {
  readonly number: unknown;

  constructor(digits: string) {
    const float = floatOf(Number(digits));
    const fits = /^-?\d+$/.test(digits) && BigInt.asIntN(64, BigInt(digits)) === BigInt(digits);
    const number = fits ? integerOf(BigInt(digits)) : float;
    super(digits, { String: digits, Float64: float, ...(fits && { Int64: number }) });
    this.number = number;
  }
}

/** The number that a `JsonNumber` stands for. Any other value is returned as it is. */
export const numericValue = (value: unknown): unknown => (value instanceof JsonNumber ? value.number : value);

/** A Go map with methods, which are stored apart from its keys: `.Keys` works unless a key has that name. */
export class Mapping {
  readonly entries: ReadonlyMap<string, unknown>;
  readonly methods: Readonly<Record<string, unknown>>;

  constructor(entries: ReadonlyMap<string, unknown>, methods: Readonly<Record<string, unknown>> = {}) {
    this.entries = entries;
    this.methods = methods;
  }
}

export const MISSING = Symbol("no value");

export const isNil = (value: unknown): boolean => value === null || value === undefined || value === MISSING;

/** Returns a field, `MISSING` if a map lacks the key, or undefined if the value cannot have that field. */
export function fieldOf(value: unknown, name: string): unknown {
  if (value instanceof Stringer) return name in value.fields ? value.fields[name] : undefined;
  if (value instanceof Mapping) {
    if (value.entries.has(name)) return value.entries.get(name);
    return Object.hasOwn(value.methods, name) ? value.methods[name] : MISSING;
  }
  if (!isPlainObject(value)) return undefined;
  return Object.hasOwn(value, name) ? value[name] : MISSING;
}

export function isPlainObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

/** Ranging over a larger integer would exceed the evaluator's step limit anyway. */
const RANGE_MAX = 1_000_001;

/** Returns keys and values in Go's range order, which is sorted by key. Undefined if the value is not iterable. */
export function entriesOf(value: unknown): [unknown, unknown][] | undefined {
  if (Array.isArray(value)) return value.map((item, i) => [i, item as unknown]);
  const number = asNumber(numericValue(value));
  if (number?.kind === "int")
    return Array.from({ length: Math.min(RANGE_MAX, Math.max(0, Number(number.value))) }, (_, i) => [i, i]);
  return mapEntries(value);
}

/** Returns a map's entries sorted by key, or undefined if the value is not a map. */
export function mapEntries(value: unknown): [string, unknown][] | undefined {
  const pairs =
    value instanceof Mapping ? [...value.entries] : isPlainObject(value) ? Object.entries(value) : undefined;
  return pairs?.sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Plain objects, such as the cluster's data, represent Go structs with ordered fields. Maps are `Mapping`s. */
export const isStruct = (value: unknown): boolean => isPlainObject(value instanceof Stringer ? value.data : value);

/** The entries of a map or struct, as the JSON, YAML and TOML encoders see them. */
export function dataEntries(value: unknown): [string, unknown][] | undefined {
  const data = value instanceof Stringer ? value.data : value;
  return isPlainObject(data) ? Object.entries(data) : mapEntries(data);
}

/** The text of a scalar, as those encoders see it. */
export const plainText = (value: unknown): string => textOf(value instanceof Stringer ? value.data : value);

/** Go's template truth: false, 0, nil and empty values are false. */
export function isTrue(value: unknown): boolean {
  if (isNil(value)) return false;
  if (typeof value === "string" || Array.isArray(value)) return value.length > 0;
  if (value instanceof Float) return value.value !== 0;
  if (value instanceof Mapping) return value.entries.size > 0;
  if (isPlainObject(value)) return Object.keys(value).length > 0;
  return Boolean(value);
}

/** Formats a value as an action prints it. */
export const textOf = (value: unknown): string => (isNil(value) ? "<no value>" : formatGoValue(value));

export const isText = (value: unknown): boolean => typeof value === "string" || value instanceof Stringer;

/** Returns an argument that must be a string, or throws Go's type error. */
export function requireString(value: unknown): string {
  if (!isText(value)) throw new Error(`wrong type for value; expected string; got ${typeOf(value)}`);
  return textOf(value);
}

/** Formats a value as Go's `%v` does. */
export function formatGoValue(value: unknown): string {
  if (isNil(value)) return "<nil>";
  if (typeof value === "string") return value;
  if (value instanceof Stringer) return value.toString();
  const number = asNumber(value);
  if (number) return number.kind === "int" ? String(number.value) : formatFloat(number.value, "g");
  if (Array.isArray(value)) return `[${value.map(formatGoValue).join(" ")}]`;
  const entries = mapEntries(value);
  if (entries) return `map[${entries.map(([key, item]) => `${key}:${formatGoValue(item)}`).join(" ")}]`;
  return JSON.stringify(value);
}

/** Returns Go's name for the value's type. */
export function typeOf(value: unknown): string {
  if (isNil(value)) return "<nil>";
  if (value instanceof JsonNumber) return "json.Number";
  if (isText(value)) return "string";
  if (typeof value === "boolean") return "bool";
  const number = asNumber(value);
  if (number) return number.kind;
  return Array.isArray(value) ? "[]interface {}" : "map[string]interface {}";
}
