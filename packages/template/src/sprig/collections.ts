import type { TemplateFunction } from "../evaluator.js";
import { parseJson, writeJson } from "../formats.js";
import { isNil, isText, isTrue, mapEntries, MISSING, formatGoValue, typeOf } from "../values.js";
import { dictOf, entriesFrom, identityOf, listFrom, sizeFrom } from "./conversions.js";

const text = formatGoValue;

function mergeInto(target: unknown, sources: readonly unknown[], overrides: boolean): unknown {
  const entries = entriesFrom(target);
  for (const source of sources) {
    for (const [key, value] of entriesFrom(source)) {
      const known = entries.get(key);
      if (mapEntries(known) && mapEntries(value)) mergeInto(known, [value], overrides);
      else if (overrides ? isTrue(value) || !entries.has(key) : !isTrue(known)) entries.set(key, value);
    }
  }
  return target;
}

function copyOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(copyOf);
  const entries = mapEntries(value);
  return entries ? dictOf(entries.map(([key, item]) => [key, copyOf(item)] as const)) : value;
}

/** `dig "a" "b" DEFAULT DICT` */
function dig(...args: unknown[]): unknown {
  if (args.length < 3) throw new Error("dig needs at least three arguments");
  let value = args.at(-1);
  for (const key of args.slice(0, -2)) {
    const entries = entriesFrom(value);
    if (!entries.has(text(key))) return args.at(-2);
    value = entries.get(text(key));
  }
  return value;
}

function unique(list: unknown): unknown[] {
  const seen = new Set<string>();
  return listFrom(list).filter((item) => !seen.has(identityOf(item)) && seen.add(identityOf(item)));
}

function chunk(size: unknown, list: unknown): unknown[][] {
  const [items, length] = [listFrom(list), Math.max(1, sizeFrom(size))];
  return Array.from({ length: Math.ceil(items.length / length) }, (_, i) => items.slice(i * length, (i + 1) * length));
}

const isSame = (a: unknown, b: unknown): boolean => identityOf(a) === identityOf(b);
const without = (list: unknown, ...items: unknown[]): unknown[] =>
  listFrom(list).filter((item) => !items.some((other) => isSame(item, other)));

/** Each of these also has a `must` variant. In sprig that variant fails where the plain one returns nil. */
const WITH_MUST_VARIANT: Readonly<Record<string, TemplateFunction>> = {
  append: (list, item) => [...listFrom(list), item],
  push: (list, item) => [...listFrom(list), item],
  prepend: (list, item) => [item, ...listFrom(list)],
  first: (list) => listFrom(list)[0] ?? null,
  rest: (list) => listFrom(list).slice(1),
  last: (list) => listFrom(list).at(-1) ?? null,
  initial: (list) => listFrom(list).slice(0, -1),
  reverse: (list) => [...listFrom(list)].reverse(),
  uniq: unique,
  without,
  has: (item, list) => !isNil(list) && listFrom(list).some((other) => isSame(item, other)),
  slice: (list, from = 0, to = undefined) =>
    listFrom(list).slice(sizeFrom(from), to === undefined ? undefined : sizeFrom(to)),
  chunk,
  compact: (list) => listFrom(list).filter(isTrue),
  deepCopy: copyOf,
  merge: (target, ...sources) => mergeInto(target, sources, false),
  mergeOverwrite: (target, ...sources) => mergeInto(target, sources, true),
  toJson: (value) => writeJson(value, { escapesHtml: true }),
  toPrettyJson: (value) => writeJson(value, { escapesHtml: true, indent: "  " }),
  toRawJson: (value) => writeJson(value, { escapesHtml: false }),
  fromJson: (value) => parseJson(text(value)),
};

function kindOf(value: unknown): string {
  if (isNil(value)) return "invalid";
  if (Array.isArray(value)) return "slice";
  if (isText(value)) return "string";
  return mapEntries(value) ? "map" : typeOf(value);
}

/** sprig's functions for lists, dicts, defaults and types. */
export const COLLECTION_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  ...WITH_MUST_VARIANT,
  ...Object.fromEntries(
    Object.entries(WITH_MUST_VARIANT).map(([name, call]) => [`must${name[0]?.toUpperCase()}${name.slice(1)}`, call]),
  ),
  fromJson: (value) => {
    try {
      return parseJson(text(value));
    } catch {
      return null;
    }
  },
  list: (...items) => items,
  tuple: (...items) => items,
  concat: (...lists) => lists.flatMap(listFrom),
  dict: (...items) =>
    dictOf(
      Array.from({ length: Math.ceil(items.length / 2) }, (_, i) => [
        text(items[2 * i]),
        2 * i + 1 < items.length ? items[2 * i + 1] : "",
      ]),
    ),
  get: (dict, key) => entriesFrom(dict).get(text(key)) ?? "",
  set: (dict, key, value) => {
    entriesFrom(dict).set(text(key), value);
    return dict;
  },
  unset: (dict, key) => {
    entriesFrom(dict).delete(text(key));
    return dict;
  },
  hasKey: (dict, key) => entriesFrom(dict).has(text(key)),
  pluck: (key, ...dicts) =>
    dicts.filter((dict) => entriesFrom(dict).has(text(key))).map((dict) => entriesFrom(dict).get(text(key))),
  // Go returns keys in random order. Sorting them keeps the output stable.
  keys: (...dicts) => dicts.flatMap((dict) => [...entriesFrom(dict).keys()].sort()),
  values: (dict) => (mapEntries(dict) ?? []).map(([, value]) => value),
  pick: (dict, ...keys) => dictOf([...entriesFrom(dict)].filter(([key]) => keys.some((name) => text(name) === key))),
  omit: (dict, ...keys) => dictOf([...entriesFrom(dict)].filter(([key]) => !keys.some((name) => text(name) === key))),
  dig,
  default: (fallback, value = MISSING) => (isTrue(value) ? value : fallback),
  empty: (value) => !isTrue(value),
  coalesce: (...values) => values.find(isTrue) ?? null,
  all: (...values) => values.every(isTrue),
  any: (...values) => values.some(isTrue),
  ternary: (yes, no, condition) => (isTrue(condition) ? yes : no),
  typeOf: (value) => typeOf(value),
  typeIs: (type, value) => typeOf(value) === text(type),
  typeIsLike: (type, value) => typeOf(value) === text(type) || `*${typeOf(value)}` === text(type),
  kindOf,
  kindIs: (kind, value) => kindOf(value) === text(kind),
  deepEqual: isSame,
};
