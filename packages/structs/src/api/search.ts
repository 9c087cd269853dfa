import type { Static } from "@sinclair/typebox";
import { bool, int, list, map, str, struct } from "../schema/builders.js";

/** Body of PUT /v1/search, which finds IDs that begin with `Prefix`. */
export const SearchRequestSchema = struct("SearchRequest", {
  Prefix: str(),
  Context: str(),
  Namespace: str(),
});

/** Body of PUT /v1/search/fuzzy, which finds names that contain `Text`. */
export const FuzzySearchRequestSchema = struct("FuzzySearchRequest", {
  Text: str(),
  Context: str(),
  Namespace: str(),
});

/** A match: its name, and its scope (namespace, job, group and task, or namespace and ID). */
export const FuzzyMatchSchema = struct("FuzzyMatch", { ID: str(), Scope: list(str()) });
export interface FuzzyMatch extends Static<typeof FuzzyMatchSchema> {}

const meta = { Index: int(), LastContact: int(), KnownLeader: bool(), NextToken: str() };

/** Matching IDs by context. `Truncations` marks the contexts that have more matches. */
export const SearchResponseSchema = struct("SearchResponse", {
  Matches: map(list(str())),
  Truncations: map(bool()),
  ...meta,
});

export const FuzzySearchResponseSchema = struct("FuzzySearchResponse", {
  Matches: map(list(FuzzyMatchSchema)),
  Truncations: map(bool()),
  ...meta,
});

/** Body of DELETE /v1/evaluations. Set either `EvalIDs` or `Filter`. */
export const EvalDeleteRequestSchema = struct("EvalDeleteRequest", { EvalIDs: list(str()), Filter: str() });

/** Body of POST /v1/jobs/statuses. An empty `Jobs` selects all jobs. */
export const JobStatusesRequestSchema = struct("JobStatusesRequest", {
  Jobs: list(struct("NamespacedID", { ID: str(), Namespace: str() })),
  IncludeChildren: bool(),
});
