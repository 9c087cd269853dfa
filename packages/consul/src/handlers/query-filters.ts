import { compileFilter, filterProblem, type RowSchema } from "@steppe/api";
import type { Query } from "@steppe/pipeline";
import type { CatalogNode } from "@steppe/structs";

import { errors } from "../errors.js";

/** The query parameters that filter catalog lists. */

/** A map with user-defined keys. A filter on a missing key does not match, and is not an error. */
const MAP: RowSchema = {};

/** The filter schema for nodes, services and checks, including nested ones. */
const CATALOG_SCHEMA: RowSchema = {
  loose: true,
  properties: {
    Meta: MAP,
    NodeMeta: MAP,
    ServiceMeta: MAP,
    TaggedAddresses: MAP,
    ServiceTaggedAddresses: MAP,
    Kind: { type: "string", default: "" },
  },
};

export const compileCatalogFilter = (text: string): ReturnType<typeof compileFilter> =>
  compileFilter(text, CATALOG_SCHEMA);

/** Applies `?filter=` to the client's view of each row. @throws `invalidFilter` */
export function applyQueryFilter<T extends object>(
  query: Query,
  rows: T[],
  viewOf: (row: T) => object = (row) => row,
): T[] {
  const text = query.get("filter");
  if (text === undefined || text === "") return rows;
  try {
    const filter = compileCatalogFilter(text);
    return rows.filter((row) => filter.matches(viewOf(row)));
  } catch (error) {
    throw errors.invalidFilter({ reason: filterProblem(error) }, error);
  }
}

/** Matches rows that have every `?tag=`, ignoring case. */
export function tagFilter(query: Query): (tags: readonly string[]) => boolean {
  const wanted = query
    .getAll("tag")
    .filter((tag) => tag !== "")
    .map((tag) => tag.toLowerCase());
  if (wanted.length === 0) return () => true;
  return (tags) => {
    const has = new Set(tags.map((tag) => tag.toLowerCase()));
    return wanted.every((tag) => has.has(tag));
  };
}

/** Matches rows whose node has every `?node-meta=key:value`. */
export function nodeFilter<T>(query: Query, nodeOf: (row: T) => CatalogNode | undefined): (row: T) => boolean {
  const wanted = query.getAll("node-meta").map((pair): [string, string] => {
    const colon = pair.indexOf(":");
    return colon < 0 ? [pair, ""] : [pair.slice(0, colon), pair.slice(colon + 1)];
  });
  if (wanted.length === 0) return () => true;
  return (row) => {
    const meta = nodeOf(row)?.Meta ?? {};
    return wanted.every(([key, value]) => meta[key] === value);
  };
}
