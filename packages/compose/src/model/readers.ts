// A reader checks one value of the file, and returns its long form. schema.ts combines them.
import { variablesHint } from "./interpolation.js";
import type { Budget } from "./limits.js";
import { hint, printable, quoted, type Report } from "./problems.js";
import { normalizeBytes, normalizeDecimal, normalizeDuration } from "./quantities.js";
import {
  derive,
  deriveMap,
  type Entries,
  entriesOf,
  type KeyPath,
  type Node,
  present,
  type Scalar,
  textOf,
} from "./tree.js";

export interface Context {
  readonly path: KeyPath;
  readonly report: Report;
  readonly budget: Budget;
  /** Makes a path of the file absolute. */
  readonly resolvePath: (path: string) => string;
}

/** Returns undefined after it has reported a problem. */
export type Reader = (node: Node, context: Context) => Node | undefined;

/** Begins a message with the service, if there is one, and then names the key. */
export function subjectOf(path: KeyPath): string {
  const keys = path.filter((key) => typeof key === "string");
  if (keys[0] !== "services" || keys.length < 2) return keys.length === 0 ? "The file" : quoted(keys.join("."));
  return `${printable(keys[1] ?? "")}: ${keys.length === 2 ? "the service" : quoted(keys.slice(2).join("."))}`;
}

export function refuse(node: Node, { report, path }: Context, predicate: string): undefined {
  report.refuse(node, `${subjectOf(path)} ${predicate}${variablesHint(node)}`);
}

export function warn(node: Node, { report, path }: Context, predicate: string): void {
  report.warn(node, `${subjectOf(path)} ${predicate}`);
}

export function readChild(reader: Reader, node: Node, context: Context, key: string | number): Node | undefined {
  if (node.isOmitted === true) return node;
  const result = node.isInvalid === true ? undefined : reader(node, { ...context, path: [...context.path, key] });
  return result !== undefined && node.isReplacement === true ? { ...result, isReplacement: true } : result;
}

const refused = (node: Node): Node => ({ ...derive(node, null), isOmitted: true, isInvalid: true });
const isScalar = (node: Node): boolean => node.value === null || typeof node.value !== "object";

export const anything: Reader = (node) => node;

/** A number or a boolean in place of a text counts as it is written. */
export const text: Reader = (node, context) => {
  if (!isScalar(node) || node.value === null) {
    const advice = node.value instanceof Map ? " Put a text that contains `: ` or ends with `:` in quotes." : "";
    return refuse(node, context, `must be a text.${advice}`);
  }
  return derive(node, node.printed === undefined ? node.value : (node.written ?? ""));
};

/** Where Compose itself takes a number for a text, it prints the number anew. */
export const printedText: Reader = (node, context) => {
  if (node.printed === undefined) return text(node, context);
  if (node.printed !== node.written?.toLowerCase())
    warn(node, context, "is read as a number or a date, which changes its text. Put it in quotes to keep it.");
  return derive(node, node.printed);
};

export function parsed(expected: string, parse: (text: string) => Scalar | undefined): Reader {
  return (node, context) => {
    const value = typeof node.value !== "object" ? parse(String(node.value)) : undefined;
    return value === undefined ? refuse(node, context, `must be ${expected}.`) : derive(node, value);
  };
}

export const boolean = parsed("`true` or `false`", (value) =>
  /^(true|y|yes|on)$/i.test(value) ? true : /^(false|n|no|off)$/i.test(value) ? false : undefined,
);
export const integer = parsed("a whole number", (value) => (/^[-+]?\d{1,19}$/.test(value) ? Number(value) : undefined));
export const count = parsed("a whole number from 0", (value) =>
  /^\+?\d{1,15}$/.test(value) ? Number(value) : undefined,
);
export const decimal = parsed("a number", normalizeDecimal);
export const bytes = parsed("a size such as `512m` or `2g`", normalizeBytes);
export const duration = parsed("a duration with a unit, such as `30s` or `1m30s`", normalizeDuration);

export const oneOf = (...choices: string[]): Reader =>
  parsed(`one of ${choices.map(quoted).join(", ")}`, (value) => (choices.includes(value) ? value : undefined));

/** Applies a second step to what a reader has accepted. */
export function refine(reader: Reader, step: Reader): Reader {
  return (node, context) => {
    const result = reader(node, context);
    return result === undefined ? undefined : step(result, context);
  };
}

export const filePath = refine(text, (node, context) => derive(node, context.resolvePath(textOf(node))));

/** For a key that Compose refuses, but that many published templates have, and that changes nothing here. */
export const ignored: Reader = (node, context) => {
  warn(node, context, "is not a key of Compose, and is ignored.");
  return { ...derive(node, null), isOmitted: true };
};

/** Marks a field whose value stays in the model even if it is empty, 0 or false. */
export const kept = (reader: Reader): Reader => refine(reader, (node) => ({ ...node, isOmitted: false }));

/** Marks a field that the model leaves out if it has this value. */
export const omitting = (value: Scalar, reader: Reader): Reader =>
  refine(reader, (node) => ({ ...node, isOmitted: node.value === value }));

/** Chooses a reader by the form of the value. */
export function either(forms: { scalar?: Reader; list?: Reader; map?: Reader }, expected: string): Reader {
  return (node, context) => {
    const reader = isScalar(node) ? forms.scalar : Array.isArray(node.value) ? forms.list : forms.map;
    return reader === undefined ? refuse(node, context, `must be ${expected}.`) : reader(node, context);
  };
}

/** Of the items with the same identity, the last one takes the place of the first. */
export function distinct(items: Node[], identify: Node["identify"]): Node[] {
  return identify === undefined ? items : [...new Map(items.map((item) => [identify(item), item])).values()];
}

/** A reader of items may return a list, for an item that stands for several. */
export function list(item: Reader, identify?: (item: Node) => string): Reader {
  return (node, context) => {
    if (!Array.isArray(node.value)) return refuse(node, context, "must be a list. Begin each item with `- `.");
    const items = node.value
      .flatMap((child, index) => readChild(item, child, context, index) ?? [])
      .flatMap((child) => (Array.isArray(child.value) ? child.value : child.isOmitted === true ? [] : [child]));
    return { ...derive(node, distinct(items, identify)), ...(identify && { identify }) };
  };
}

/** A list, or its only item. */
export function oneOrList(item: Reader, identify?: (item: Node) => string): Reader {
  const reader = list(item, identify);
  return (node, context) => reader(Array.isArray(node.value) ? node : derive(node, [node]), context);
}

/** A map whose keys the user chooses. */
export function map(value: Reader): Reader {
  return (node, context) => {
    if (!(node.value instanceof Map)) return refuse(node, context, "must be a map, with lines such as `name: value`.");
    const entries: Entries = new Map();
    for (const [key, child] of node.value) entries.set(key, readChild(value, child, context, key) ?? refused(child));
    return derive(node, entries);
  };
}

/** A map, or a list of names, each of which stands for the value `implied`. */
export function namesOrMap(value: Reader, implied: (name: Node) => Node): Reader {
  const names = refine(list(text), (node) =>
    derive(node, new Map((node.value as Node[]).map((name) => [textOf(name), implied(name)]))),
  );
  return either({ list: names, map: map(value) }, "a list of names, or a map");
}

/** A map of texts, or a list of `NAME=VALUE`. A name without a value gets `absent`. */
export function pairs(absent: "" | null): Reader {
  const fromMap = map((node, context) => (node.value === null ? derive(node, absent) : printedText(node, context)));
  const pair = either(
    { scalar: text },
    "a list of `NAME=VALUE`, or a map of `NAME: VALUE` without dashes. Put an item that contains `: ` in quotes",
  );
  const fromList = refine(list(pair), (node, context) => {
    const entries: Entries = new Map();
    for (const item of node.value as Node[]) {
      const [name = ""] = textOf(item).split("=", 1);
      if (absent === null && /\s$/.test(name)) refuse(item, context, "has a space after a name. Write `NAME=VALUE`.");
      else entries.set(name, derive(item, name === item.value ? absent : textOf(item).slice(name.length + 1)));
    }
    return { ...derive(node, entries), isPairList: true };
  });
  const forms = either({ list: fromList, map: fromMap }, "a map, or a list of `NAME=VALUE`");
  return refine(forms, (node, context) => ({
    ...node,
    afterMerge: (merged, base) => mergedPairs(merged, base, context),
  }));
}

/** Compose finds no name to reset in a list. It says nothing, although the value may be one for development. */
function mergedPairs(merged: Node, base: Node, context: Context): Node {
  const entries = new Map(entriesOf(merged));
  for (const [name, value] of base.isPairList ? entries : []) {
    const earlier = present(entriesOf(base).get(name));
    if (!earlier || !value.isOmitted || !value.isReplacement) continue;
    const reason = "as under Compose, `!reset` removes no name from a list or from a merged value";
    warn(value, context, `keeps ${quoted(name)}: ${reason}. Replace the whole value with \`!override\`.`);
    entries.set(name, earlier);
  }
  return { ...merged, value: entries, isPairList: base.value instanceof Map || merged.isPairList === true };
}

interface ObjectRules {
  readonly required?: readonly string[];
  readonly defaults?: Readonly<Record<string, Scalar>>;
  /** The fields for which an empty value means something. */
  readonly nullable?: readonly string[];
  readonly keepsExtensions?: boolean;
}

/** A map with fixed keys. It stays in the model even if it is empty, but its empty fields do not. */
export function object(fields: Readonly<Record<string, Reader>>, rules: ObjectRules = {}): Reader {
  const readers = new Map(Object.entries(fields));
  const { required = [], defaults = {}, nullable = [], keepsExtensions = false } = rules;
  return (node, context) => {
    if (!(node.value instanceof Map)) return refuse(node, context, "must be a map, with lines such as `key: value`.");
    const entries = deriveMap(node, defaults).value as Entries;
    // A default does not replace what an earlier file has written.
    for (const [key, value] of entries) entries.set(key, { ...value, afterMerge: (_, base) => base });
    let isComplete = true;
    for (const [key, child] of node.value) {
      const reader = readers.get(key);
      if (key.startsWith("x-")) {
        if (keepsExtensions) entries.set(key, child);
      } else if (reader === undefined) {
        refuseKey(key, child, readers.keys(), context);
      } else if (child.value === null && child.isOmitted !== true && ![...nullable, ...required].includes(key)) {
        warn(child, { ...context, path: [...context.path, key] }, "has no value, and is ignored.");
      } else {
        const field = readChild(reader, child, context, key);
        if (required.includes(key) && (field?.value ?? null) === null) isComplete = false;
        if (field !== undefined) entries.set(key, { isOmitted: isEmpty(field) && !required.includes(key), ...field });
        else if (!entries.has(key)) entries.set(key, refused(child));
      }
    }
    const missing = required.filter((key) => !entries.has(key));
    if (missing.length > 0) return refuse(node, context, `needs ${missing.map(quoted).join(" and ")}.`);
    return isComplete ? { ...derive(node, entries), isOmitted: false } : undefined;
  };
}

function refuseKey(key: string, node: Node, known: Iterable<string>, { path, report }: Context): void {
  const isInService = path[0] === "services" && path.length > 1;
  const name = quoted([...path.slice(isInService ? 2 : 0).filter((part) => typeof part === "string"), key].join("."));
  const advice = hint(key, known, "Check its indentation, or begin a key of your own with `x-`.");
  report.refuse(node, `${isInService ? `${printable(String(path[1]))}: unknown` : "Unknown"} key ${name}. ${advice}`);
}

function isEmpty({ value }: Node): boolean {
  if (value instanceof Map) return [...value.values()].every((child) => child.isOmitted === true);
  return Array.isArray(value) ? value.length === 0 : value === "" || value === 0 || value === false;
}
