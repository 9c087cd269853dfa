import { Type } from "@sinclair/typebox";
import { AllocListStubSchema, AllocStopResponseSchema, AllocationResponseSchema } from "@steppe/structs";

import { defineEndpoints, list } from "../../endpoint.js";

export const allocationEndpoints = defineEndpoints({
  listAllocations: {
    method: "GET",
    path: "/v1/allocations",
    kind: "read",
    blocking: true,
    capability: "read-job",
    list: list(),
    rowKey: ["ID"],
    responseSchema: Type.Array(AllocListStubSchema),
    summary: "Lists allocations. `resources=true` adds resources, `task_states=false` omits task states.",
  },
  getAllocation: {
    method: "GET",
    path: "/v1/allocation/:id",
    kind: "read",
    blocking: true,
    capability: "read-job",
    namespaceOf: "object",
    responseSchema: AllocationResponseSchema,
    summary: "Reads an allocation. `node_status=true` adds `NodeStatus` to a lost one, which can be `removed`.",
  },
  stopAllocation: {
    method: "PUT",
    path: "/v1/allocation/:id/stop",
    kind: "write",
    capability: "alloc-lifecycle",
    namespaceOf: "object",
    body: "optional",
    responseSchema: AllocStopResponseSchema,
    summary: "Stops an allocation and replaces it. `rolling=true` gets status 409 while the group cannot spare it.",
  },
});
