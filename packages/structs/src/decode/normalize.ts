import { isRecord, parseDuration } from "@steppe/shared";
import type { TSchema } from "@sinclair/typebox";
import { isEmpty, type Shape, shapeOf, type StructShape } from "../schema/shape.js";

/**
 * Corrects the case of keys, drops unknown keys and nulls, and converts duration strings to nanoseconds. Values of the
 * wrong type are left for the validator to report. Free-form values are passed through by reference.
 */
export function normalize(schema: TSchema, value: unknown): unknown {
  return normalizeShape(shapeOf(schema), value);
}

function normalizeShape(shape: Shape, value: unknown): unknown {
  switch (shape.kind) {
    case "scalar":
      return shape.duration && typeof value === "string" ? (parseDuration(value) ?? value) : value;
    case "struct":
      return isRecord(value) ? normalizeStruct(shape, value) : value;
    case "list": {
      if (!Array.isArray(value) || isFlat(shape.items, value)) return value;
      return mapPacked(value, (item) =>
        item === null || item === undefined ? zeroOf(shape.items) : normalizeShape(shape.items, item),
      );
    }
    case "map": {
      if (!isRecord(value) || isFlat(shape.values, Object.values(value))) return value;
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [
          key,
          item === null || item === undefined ? zeroOf(shape.values) : normalizeShape(shape.values, item),
        ]),
      );
    }
  }
}

function normalizeStruct(shape: StructShape, value: Record<string, unknown>): Record<string, unknown> {
  const out: Record<string, unknown> = {};
  for (const key in value) {
    const item = value[key];
    if (item === null || item === undefined) continue;
    const field = shape.byName.get(key) ?? shape.byName.get(key.toLowerCase());
    if (!field || (item === "" && field.shape.kind === "scalar" && field.shape.duration)) continue;
    out[field.name] = field.shape.kind === "scalar" && !field.shape.duration ? item : normalizeShape(field.shape, item);
  }
  return out;
}

/**
 * Gives a normalized value all keys of its schema, in order. Missing values become zero values, empty lists and maps
 * become null, and empty `omit` keys are left out. The result shares only free-form values with the input.
 */
export function fill(schema: TSchema, value: unknown): unknown {
  return fillShape(shapeOf(schema), value);
}

function fillShape(shape: Shape, value: unknown): unknown {
  switch (shape.kind) {
    case "scalar":
      return value;
    case "struct":
      return fillStruct(shape, value as Record<string, unknown>);
    case "list": {
      const items = value as unknown[];
      if (items.length === 0) return shape.zero === null || shape.zero === undefined ? null : [];
      return shape.items.kind === "scalar" ? items.slice() : mapPacked(items, (item) => fillShape(shape.items, item));
    }
    case "map": {
      if (isEmpty(value)) return shape.zero === null || shape.zero === undefined ? null : {};
      if (shape.values.kind === "scalar") return { ...(value as Record<string, unknown>) };
      return Object.fromEntries(
        Object.entries(value as Record<string, unknown>).map(([key, item]) => [
          key,
          item === null ? null : fillShape(shape.values, item),
        ]),
      );
    }
  }
}

function fillStruct(shape: StructShape, value: Record<string, unknown>): Record<string, unknown> {
  const out = { ...shape.template };
  for (const key in value) {
    const item = value[key];
    if (item === null || item === undefined) continue;
    const field = shape.byName.get(key);
    if (!field || (field.optional && isEmpty(item))) continue;
    // An empty string counts as unset, so that a default such as `restart`, `consul` or `default` applies.
    if (item === "" && field.shape.zero !== null) continue;
    out[key] = field.shape.kind === "scalar" ? item : fillShape(field.shape, item);
  }
  for (const field of shape.nested) if (out[field.name] === null) out[field.name] = fillShape(field.shape, {});
  return out;
}

/**
 * Once V8 has optimized a caller, `map` returns another kind of array. V8 then discards the code of every function that
 * reads a job, and compiles it again.
 */
function mapPacked(items: readonly unknown[], convert: (item: unknown) => unknown): unknown[] {
  const converted: unknown[] = [];
  for (const item of items) converted.push(convert(item));
  return converted;
}

/** Whether the items are all non-null scalars, which need no normalization. */
function isFlat(items: Shape, values: unknown[]): boolean {
  return items.kind === "scalar" && !values.includes(null);
}

/** The value that Go's decoder substitutes for a null item. */
function zeroOf(shape: Shape): unknown {
  return shape.kind === "struct" ? {} : shape.zero;
}
