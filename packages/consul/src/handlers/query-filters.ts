import { compileFilter, filterProblem, type RowSchema } from "@steppe/api";
import type { Query } from "@steppe/pipeline";
import type { CatalogNode } from "@steppe/structs";

import { errors } from "../errors.js";

/** The parameters by which lists of the catalog are narrowed down. */

/** A map of anything. Its keys are the users' own: one that a row does not have is no match, and no error. */
const MAP: RowSchema = {};

/** What clients see of nodes, services and checks, one within the other. */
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

/** `?filter=`, over what clients see of each row. @throws `invalidFilter` */
export function filtered<T extends object>(query: Query, rows: T[], seen: (row: T) => object = (row) => row): T[] {
  const text = query.get("filter");
  if (text === undefined || text === "") return rows;
  try {
    const filter = compileFilter(text, CATALOG_SCHEMA);
    return rows.filter((row) => filter.matches(seen(row)));
  } catch (error) {
    throw errors.invalidFilter({ reason: filterProblem(error) }, error);
  }
}

/** `?tag=`, given any number of times: all of them, in any case. */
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

/** `?node-meta=key:value`, given any number of times: all of them. */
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
