import {
  FuzzySearchRequestSchema,
  FuzzySearchResponseSchema,
  SearchRequestSchema,
  SearchResponseSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";
import { QUERY_THEN_BODY } from "./targets.js";

export const searchEndpoints = defineEndpoints({
  search: {
    method: "PUT",
    path: "/v1/search",
    kind: "read",
    blocking: true,
    // The handler checks a capability for each context.
    capability: "none",
    body: "required",
    bodySchema: SearchRequestSchema,
    responseSchema: SearchResponseSchema,
    target: QUERY_THEN_BODY,
    summary: "IDs with a prefix, at most 20 for each context (`jobs`, `allocs`, ..., or `all`).",
  },
  fuzzySearch: {
    method: "PUT",
    path: "/v1/search/fuzzy",
    kind: "read",
    blocking: true,
    capability: "none",
    body: "required",
    bodySchema: FuzzySearchRequestSchema,
    responseSchema: FuzzySearchResponseSchema,
    target: QUERY_THEN_BODY,
    summary: "Jobs, groups, tasks, services, images, nodes and others whose name contains a text.",
  },
});
