import { asNumber } from "../numbers.js";
import { isNil, mapEntries, Mapping, formatGoValue, textOf, typeOf } from "../values.js";

/** Coerces a value to an integer. As in sprig, a value that cannot be converted becomes 0. */
export function integerFrom(value: unknown): bigint {
  const number = asNumber(value);
  if (number?.kind === "int") return number.value;
  if (number) return Number.isFinite(number.value) ? BigInt(Math.trunc(number.value)) : 0n;
  if (typeof value === "boolean") return value ? 1n : 0n;
  const [, sign = "", digits = ""] = /^([+-]?)(\d\w*)(?:\.0*)?$/.exec(formatGoValue(value)) ?? [];
  try {
    const size = BigInt(/^0\d/.test(digits) ? `0o${digits.slice(1)}` : digits);
    const integer = sign === "-" ? -size : size;
    return BigInt.asIntN(64, integer) === integer ? integer : 0n;
  } catch {
    return 0n;
  }
}

export function floatFrom(value: unknown): number {
  const number = asNumber(value);
  if (number) return Number(number.value);
  if (typeof value === "boolean") return value ? 1 : 0;
  const text = formatGoValue(value);
  return /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text) ? Number(text) : 0;
}

export const sizeFrom = (value: unknown): number => Number(integerFrom(value));

export function listFrom(value: unknown): unknown[] {
  if (!Array.isArray(value)) throw new Error(`cannot use type ${typeOf(value)} as a list`);
  return value;
}

/** Converts a list to strings, without its nil items. A scalar gives one string, and nil gives none. */
export function textsFrom(value: unknown): string[] {
  if (isNil(value)) return [];
  return Array.isArray(value) ? value.filter((item) => !isNil(item)).map(formatGoValue) : [formatGoValue(value)];
}

/** Returns a map's entries. Those of a `Mapping` are not copied, because sprig changes dicts in place. */
export function entriesFrom(value: unknown): Map<string, unknown> {
  if (value instanceof Mapping) return value.entries as Map<string, unknown>;
  const entries = mapEntries(value);
  if (!entries) throw new Error(`${textOf(value)} is not a dict`);
  return new Map(entries);
}

export const dictOf = (entries: Iterable<readonly [string, unknown]>): Mapping => new Mapping(new Map(entries));

/** Returns a key that is equal for two values if they are deeply equal. */
export const identityOf = (value: unknown): string =>
  Array.isArray(value)
    ? `[${value.map(identityOf).join()}]`
    : `${typeOf(value)}:${
        mapEntries(value)
          ?.map(([key, item]) => `${JSON.stringify(key)}${identityOf(item)}`)
          .join() ?? JSON.stringify(formatGoValue(value))
      }`;
