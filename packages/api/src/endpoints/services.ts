import { Type } from "@sinclair/typebox";
import {
  IndexResponseSchema,
  ServiceInstanceSchema,
  ServiceListSchema,
  ServiceUpdateRequestSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

/** Services that jobs register. Consul's catalog is another API. */
export const serviceEndpoints = defineEndpoints({
  listServices: {
    method: "GET",
    path: "/v1/services",
    kind: "read",
    blocking: true,
    capability: "read-job",
    tasks: true,
    responseSchema: Type.Array(ServiceListSchema),
    summary: "Services with their tags, by namespace.",
  },
  getService: {
    method: "GET",
    path: "/v1/service/:name",
    kind: "read",
    blocking: true,
    capability: "read-job",
    tasks: true,
    responseSchema: Type.Array(ServiceInstanceSchema),
    summary:
      "A service's instances. `choose=N|KEY` picks the same N for the same key. `health=passing` lists those that serve, and `health=any` also those on unreachable nodes.",
  },
  deleteService: {
    method: "DELETE",
    path: "/v1/service/:name/:id",
    kind: "write",
    capability: "delete-service-registration|submit-job",
    responseTypes: [],
    summary: "Deletes a leftover service instance.",
  },
  listJobServices: {
    method: "GET",
    path: "/v1/job/:id+/services",
    kind: "read",
    blocking: true,
    capability: "read-job",
    responseSchema: Type.Array(ServiceInstanceSchema),
    summary: "The job's service instances.",
  },
  listAllocationServices: {
    method: "GET",
    path: "/v1/allocation/:id/services",
    kind: "read",
    blocking: true,
    capability: "read-job",
    namespaceOf: "object",
    responseSchema: Type.Array(ServiceInstanceSchema),
    summary: "The allocation's service instances.",
  },
  /** Called by node agents, and authorized by the node's secret. */
  updateNodeServices: {
    method: "PUT",
    path: "/v1/node/:id/services",
    kind: "write",
    priority: "bulk",
    capability: "none",
    body: "required",
    bodySchema: ServiceUpdateRequestSchema,
    responseSchema: IndexResponseSchema,
    summary: "A node agent registers and removes service instances.",
  },
});
