import type { Static } from "@sinclair/typebox";
import { bool, int, list, map, str, struct } from "../schema/builders.js";

/** Body of PUT /v1/search: ids that begin with `Prefix`. */
export const SearchRequestSchema = struct("SearchRequest", {
  Prefix: str(),
  Context: str(),
  Namespace: str(),
});

/** Body of PUT /v1/search/fuzzy: names that contain `Text`. */
export const FuzzySearchRequestSchema = struct("FuzzySearchRequest", {
  Text: str(),
  Context: str(),
  Namespace: str(),
});

/** Something that was found: its name, and where it is (namespace, job, group, task; or namespace and id). */
export const FuzzyMatchSchema = struct("FuzzyMatch", { ID: str(), Scope: list(str()) });
export interface FuzzyMatch extends Static<typeof FuzzyMatchSchema> {}

const meta = { Index: int(), LastContact: int(), KnownLeader: bool(), NextToken: str() };

/** Ids by context; `Truncations` says where there are more. */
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

/** Body of DELETE /v1/evaluations: one of the two. */
export const EvalDeleteRequestSchema = struct("EvalDeleteRequest", { EvalIDs: list(str()), Filter: str() });

/** Body of POST /v1/jobs/statuses; no jobs are all of them. */
export const JobStatusesRequestSchema = struct("JobStatusesRequest", {
  Jobs: list(struct("NamespacedID", { ID: str(), Namespace: str() })),
  IncludeChildren: bool(),
});
