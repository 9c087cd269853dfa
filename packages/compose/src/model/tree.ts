// The loader keeps each value with its origin, from the YAML text to the finished model.
import type { Budget } from "./limits.js";
import { type Location, quoted } from "./problems.js";

export type Scalar = string | number | boolean | null;
export type Entries = Map<string, Node>;

/** The line of a map's entry is that of its key. Aliases share nodes, so a step copies what it changes. */
export interface Node extends Location {
  readonly value: Scalar | Node[] | Entries;
  /** A scalar as the file has it, before YAML made it a number and before interpolation. */
  readonly written?: string | undefined;
  /** How Compose prints a number, a boolean or a date where it needs a text. */
  readonly printed?: string | undefined;
  readonly isInterpolated?: boolean | undefined;
  /** The value was refused, and the problem is reported. */
  readonly isInvalid?: boolean;
  /** The model leaves it out, because it is empty or was refused. It still overrides in a merge. */
  readonly isOmitted?: boolean;
  /** In a merge, it replaces the earlier value instead of adding to it. */
  readonly isReplacement?: boolean | undefined;
  /** Compose holds this map as a list of `NAME=VALUE`: it is written as one, or is the result of a merge. */
  readonly isPairList?: boolean;
  /** Corrects the result of a merge over `base`, for a key with a rule of its own. */
  readonly afterMerge?: (merged: Node, base: Node) => Node;
  /** The items of a list for which this gives the same text are one item. */
  readonly identify?: (item: Node) => string;
}

/** Keys and indexes in the model, such as `["services", "web", "ports", 0]`. */
export type KeyPath = readonly (string | number)[];

export const entriesOf = (node: Node | undefined): Entries =>
  node?.value instanceof Map ? node.value : new Map<string, Node>();
export const itemsOf = (node: Node | undefined): Node[] => (Array.isArray(node?.value) ? node.value : []);
export const textOf = (node: Node | undefined): string => (typeof node?.value === "string" ? node.value : "");
export const childOf = (node: Node | undefined, key: string): Node | undefined =>
  node?.value instanceof Map ? node.value.get(key) : undefined;

/** A value that has the origin of another. */
export function derive({ file, line, written, isInterpolated }: Node, value: Node["value"]): Node {
  return { file, line, written, isInterpolated, value };
}

/** A map of the defined values, all with the origin of one node: the long form of a short one. */
export function deriveMap(origin: Node, values: Record<string, Scalar | Node | undefined>): Node {
  const entries: Entries = new Map();
  for (const [key, value] of Object.entries(values)) {
    if (value === undefined) continue;
    entries.set(key, typeof value === "object" && value !== null ? value : derive(origin, value));
  }
  return derive(origin, entries);
}

export const withEntry = (node: Node, key: string, value: Node): Node => ({
  ...node,
  value: new Map(entriesOf(node)).set(key, value),
});

export const present = (node: Node | undefined): Node | undefined => (node?.isOmitted === true ? undefined : node);

export function withDefaults(node: Node, defaults: Parameters<typeof deriveMap>[1]): Node {
  const entries = new Map(entriesOf(node));
  for (const [key, value] of entriesOf(deriveMap(node, defaults))) entries.set(key, present(entries.get(key)) ?? value);
  return derive(node, entries);
}

/** Quotes a text for a message. If a variable is part of it, the message gets what the file says instead. */
export const shown = (node: Node, text = textOf(node)): string =>
  quoted(node.isInterpolated === true ? (node.written ?? "") : text);

/** The node at a path, or else the last one on the way. */
export function descend(root: Node, path: KeyPath): { node: Node; isExact: boolean } {
  let node = root;
  for (const key of path) {
    const child = Array.isArray(node.value) ? node.value[Number(key)] : childOf(node, String(key));
    if (child === undefined) return { node, isExact: false };
    node = child;
  }
  return { node, isExact: true };
}

export function holdsInterpolation(node: Node): boolean {
  if (node.isInterpolated === true) return true;
  return (node.value instanceof Map ? [...node.value.values()] : itemsOf(node)).some(holdsInterpolation);
}

/** Drops the origins. Maps become objects without a prototype. */
export function toPlain(node: Node, budget: Budget): unknown {
  const { value } = node;
  budget.spend(node, 1, textOf(node).length);
  if (Array.isArray(value)) return value.map((item) => toPlain(item, budget));
  if (!(value instanceof Map)) return value;
  const plain = Object.create(null) as Record<string, unknown>;
  for (const [key, child] of value) {
    budget.spend(child, 0, key.length);
    if (child.isOmitted !== true) plain[key] = toPlain(child, budget);
  }
  return plain;
}
