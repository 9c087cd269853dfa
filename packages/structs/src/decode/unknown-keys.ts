import type { TSchema } from "@sinclair/typebox";

import { nodeOf, type SchemaNode } from "../schema/schema-node.js";

export interface UnknownKey {
  /** The key's path, such as `TaskGroups[0].Cuont`. */
  readonly path: string;
  readonly key: string;
  /** The valid keys at that path. */
  readonly known: readonly string[];
}

/** Finds the keys that the schema lacks, which the API would silently ignore. Like the API, it ignores case. */
export function unknownKeys(schema: TSchema, value: unknown): UnknownKey[] {
  const found: UnknownKey[] = [];
  walk(nodeOf(schema), value, "", found);
  return found;
}

function walk(
  { properties, items, additionalProperties }: SchemaNode,
  value: unknown,
  path: string,
  found: UnknownKey[],
) {
  if (typeof value !== "object" || value === null) return;
  if (items && Array.isArray(value)) value.forEach((item, index) => walk(items, item, `${path}[${index}]`, found));
  if (Array.isArray(value)) return;
  const known = Object.keys(properties ?? {});
  for (const [key, child] of Object.entries(value)) {
    const at = path === "" ? key : `${path}.${key}`;
    const name = properties && known.find((each) => each.toLowerCase() === key.toLowerCase());
    const node = name === undefined ? additionalProperties : properties?.[name];
    if (node) walk(node, child, at, found);
    else if (properties) found.push({ path: at, key, known });
  }
}
