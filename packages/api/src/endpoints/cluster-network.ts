import { Type } from "@sinclair/typebox";
import { any, GroupNamesSchema } from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

export const clusterNetworkEndpoints = defineEndpoints({
  listJobNames: {
    method: "GET",
    path: "/v1/job/:id+/names",
    kind: "read",
    blocking: true,
    capability: "read-job",
    responseSchema: Type.Array(GroupNamesSchema),
    summary: "The names and addresses of the job's groups in the cluster network.",
  },
  getNodeNetwork: {
    method: "GET",
    path: "/v1/node/:id/cluster-network",
    kind: "read",
    priority: "bulk",
    blocking: true,
    capability: "none",
    responseSchema: any(),
    summary: "The changes of the cluster network that a node agent needs.",
  },
});
