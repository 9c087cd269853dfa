import {
  ImportListSchema,
  ImportRequestSchema,
  ImportResponseSchema,
  IndexResponseSchema,
  MirroredServicesSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

/** The servers' side of `steppe migrate`. */
export const importEndpoints = defineEndpoints({
  listImports: {
    method: "GET",
    path: "/v1/imports",
    kind: "read",
    capability: "management",
    responseSchema: ImportListSchema,
    summary:
      "Lists the objects that were copied from another cluster, by `kind` and a `prefix` of their keys. `from` selects a page.",
  },
  importObjects: {
    method: "PUT",
    path: "/v1/imports",
    kind: "write",
    capability: "management",
    body: "required",
    bodySchema: ImportRequestSchema,
    responseSchema: ImportResponseSchema,
    summary: "Copies objects from another cluster, with their IDs. It starts nothing.",
  },
  forgetImports: {
    method: "DELETE",
    path: "/v1/imports",
    kind: "write",
    capability: "management",
    responseSchema: IndexResponseSchema,
    summary: "Forgets which objects are copies. The objects stay.",
  },
  setMirroredServices: {
    method: "PUT",
    path: "/v1/imports/services",
    kind: "write",
    capability: "management",
    body: "required",
    bodySchema: MirroredServicesSchema,
    responseSchema: IndexResponseSchema,
    summary: "Replaces the service instances that run in another cluster.",
  },
});
