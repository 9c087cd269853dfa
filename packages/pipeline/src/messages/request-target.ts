import type { TargetSources } from "@steppe/api";

import { httpErrors } from "../errors.js";
import type { Query } from "./query.js";

/** The namespace, region and ID that a request addresses. Each is undefined if none of its sources names it. */
export interface RequestTarget {
  readonly namespace: string | undefined;
  readonly region: string | undefined;
  readonly id: string | undefined;
}

interface RequestParts {
  readonly query: Query;
  readonly params: Readonly<Record<string, string>>;
  readonly body: unknown;
}

/**
 * Decides which namespace, region and ID count if a request names them in several places. The pipeline calls it before
 * it forwards and authorizes, so the token is checked for the namespace that the handler then uses.
 * @throws 400 if the namespace, region or ID in the body is not a string
 */
export function resolveTarget(sources: TargetSources, request: RequestParts): RequestTarget {
  const first = (places: readonly string[] = []): string | undefined =>
    places.map((place) => valueAt(place, request)).find((value) => value !== "");
  return { namespace: first(sources.namespace), region: first(sources.region), id: first(sources.id) };
}

function valueAt(place: string, { query, params, body }: RequestParts): string {
  if (place.startsWith("?")) return query.get(place.slice(1)) ?? "";
  if (place.startsWith(":")) return params[place.slice(1)] ?? "";
  const value = fieldAt(body, place) ?? "";
  if (typeof value !== "string") throw httpErrors.invalidBody({ reason: `${place} must be a string` });
  // Parsing a job file fills in "global" if the file names no region, so that value does not select one.
  return place === "Job.Region" && value === "global" ? "" : value;
}

/** The value at a path such as `Job.Namespace`. */
export const fieldAt = (body: unknown, place: string): unknown => place.split(".").reduce(fieldOf, body);

/** Matches keys as Go's JSON decoder does: in any case, and the last match wins. */
function fieldOf(object: unknown, name: string): unknown {
  if (typeof object !== "object" || object === null) return undefined;
  if (Array.isArray(object)) return object[Number(name)];
  const wanted = name.toLowerCase();
  let found: unknown;
  for (const key in object)
    if (key.length === wanted.length && key.toLowerCase() === wanted)
      found = (object as Record<string, unknown>)[key] ?? found;
  return found;
}
