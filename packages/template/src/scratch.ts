import type { TemplateFunction } from "./evaluator.js";
import { Mapping, textOf } from "./values.js";

/** consul-template's `scratch` functions, a key-value store for one render. Each render needs a new set. */
export function scratchFunctions(): Record<string, TemplateFunction> {
  const values = new Map<string, unknown>();
  const mapAt = (name: unknown): Map<string, unknown> => {
    const key = textOf(name);
    const found = values.get(key) ?? new Mapping(new Map());
    if (!(found instanceof Mapping)) throw new Error(`${JSON.stringify(key)} is not a map`);
    values.set(key, found);
    return found.entries as Map<string, unknown>;
  };
  const put = (map: Map<string, unknown>, key: unknown, value: unknown, replaces: boolean): string => {
    if (replaces || !map.has(textOf(key))) map.set(textOf(key), value);
    return "";
  };
  return {
    "scratch.Key": (key) => values.has(textOf(key)),
    "scratch.Get": (key) => values.get(textOf(key)) ?? null,
    "scratch.Set": (key, value) => put(values, key, value, true),
    "scratch.SetX": (key, value) => put(values, key, value, false),
    "scratch.MapSet": (name, key, value) => put(mapAt(name), key, value, true),
    "scratch.MapSetX": (name, key, value) => put(mapAt(name), key, value, false),
    "scratch.MapValues": (name) => [...mapAt(name)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, value]) => value),
  };
}
