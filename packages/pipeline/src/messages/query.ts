import { parseBool } from "@steppe/shared";

import { httpErrors } from "../errors.js";

const NO_VALUES: readonly string[] = [];

/**
 * The parameters of a query string. Most requests have none, and few read more than two, so the text is parsed lazily,
 * and decoded only if it contains `%` or `+`.
 */
export class Query {
  readonly text: string;
  #values: Map<string, string | string[]> | undefined;

  /** `text` is what follows the question mark, without it. */
  constructor(text: string) {
    this.text = text;
  }

  get(name: string): string | undefined {
    if (this.text === "") return undefined;
    const value = this.#parsed().get(name);
    return typeof value === "object" ? value[0] : value;
  }

  getAll(name: string): readonly string[] {
    const value = this.text === "" ? undefined : this.#parsed().get(name);
    return value === undefined ? NO_VALUES : typeof value === "string" ? [value] : value;
  }

  has(name: string): boolean {
    return this.text !== "" && this.#parsed().has(name);
  }

  /** A flag: `name` and `name=` are true, and Go's booleans are accepted (python-nomad sends `False`). @throws 400 */
  flag(name: string): boolean {
    const value = this.get(name);
    if (value === undefined) return false;
    const parsed = value === "" || parseBool(value);
    if (parsed === undefined) throw httpErrors.invalidFlag({ name });
    return parsed;
  }

  /** A Go boolean (1, t, T, TRUE, true, True, 0, ...), or undefined if it is absent or empty. */
  bool(name: string): boolean | undefined {
    const value = this.get(name);
    if (value === undefined || value === "") return undefined;
    const parsed = parseBool(value);
    if (parsed === undefined) throw httpErrors.invalidBool({ name, value });
    return parsed;
  }

  /** The value of `per_page`, or Infinity if it is absent or 0. */
  pageSize(): number {
    const text = this.get("per_page");
    if (text === undefined || text === "") return Infinity;
    if (!/^[+-]?\d+$/.test(text)) throw httpErrors.invalidPage();
    const size = Number(text);
    if (size < 0) throw httpErrors.negativePage();
    return size === 0 ? Infinity : size;
  }

  /** A decimal integer; undefined where it is absent or empty. */
  integer(name: string): number | undefined {
    const value = this.get(name);
    if (value === undefined || value === "") return undefined;
    const parsed = Number(value);
    if (!/^[+-]?\d+$/.test(value) || !Number.isSafeInteger(parsed)) throw httpErrors.invalidInteger({ name, value });
    return parsed;
  }

  #parsed(): Map<string, string | string[]> {
    return (this.#values ??= parse(this.text));
  }
}

export const EMPTY_QUERY = new Query("");

/** The text of a query without these parameters. */
export function withoutParameters(text: string, names: readonly string[]): string {
  if (text === "") return text;
  const pairs = text.split("&");
  return pairs.filter((pair) => !names.some((name) => pair.startsWith(`${name}=`))).join("&");
}

function parse(text: string): Map<string, string | string[]> {
  const values = new Map<string, string | string[]>();
  let start = 0;
  while (start <= text.length) {
    let end = text.indexOf("&", start);
    if (end < 0) end = text.length;
    if (end > start) addPair(values, text.slice(start, end));
    start = end + 1;
  }
  return values;
}

function addPair(values: Map<string, string | string[]>, pair: string): void {
  const equals = pair.indexOf("=");
  const name = decode(equals < 0 ? pair : pair.slice(0, equals));
  const value = equals < 0 ? "" : decode(pair.slice(equals + 1));
  const before = values.get(name);
  if (before === undefined) values.set(name, value);
  else if (typeof before === "string") values.set(name, [before, value]);
  else before.push(value);
}

function decode(text: string): string {
  if (!text.includes("%") && !text.includes("+")) return text;
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    // Go drops a pair that it cannot decode. An error is safer than acting on half of a query.
    throw httpErrors.invalidQuery({ reason: `invalid URL escape in ${JSON.stringify(text)}` });
  }
}
