import { Type } from "@sinclair/typebox";
import {
  FederateRequestSchema,
  FederateResultSchema,
  IndexResponseSchema,
  RegionAdmissionRequestSchema,
  RegionAdmissionSchema,
  RegionSchema,
  ReplicationStatusSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

const CHANGE = { method: "PUT", kind: "write", capability: "management", responseSchema: IndexResponseSchema } as const;

export const regionEndpoints = defineEndpoints({
  listClusterRegions: {
    method: "GET",
    path: "/v1/cluster/regions",
    kind: "read",
    blocking: true,
    capability: "none",
    responseSchema: Type.Array(RegionSchema),
    summary: "Lists the regions with their servers and roots. Empty for a single region.",
  },
  federateCluster: {
    ...CHANGE,
    path: "/v1/cluster/federate",
    body: "required",
    bodySchema: FederateRequestSchema,
    responseSchema: FederateResultSchema,
    summary: "Makes this cluster a region beside the one that made the token.",
  },
  admitRegion: {
    method: "PUT",
    path: "/v1/cluster/federate/admit",
    kind: "write",
    capability: "none",
    anonymous: true,
    public: true,
    regional: false,
    body: "required",
    bodySchema: RegionAdmissionRequestSchema,
    responseSchema: RegionAdmissionSchema,
    summary: "Adds a region with a join token.",
  },
  removeRegion: {
    ...CHANGE,
    method: "DELETE",
    path: "/v1/cluster/region/:name",
    summary: "Retires a region, with `force` even if it responds.",
  },
  promoteRegion: {
    ...CHANGE,
    path: "/v1/cluster/promote",
    summary: "Makes this region the authoritative one, with `force` even if the present one responds.",
  },
  getReplicationStatus: {
    method: "GET",
    path: "/v1/cluster/replication",
    kind: "read",
    capability: "operator:read",
    responseSchema: ReplicationStatusSchema,
    summary: "The state of this region's copy of tokens, policies and namespaces.",
  },
  acceptReplication: {
    ...CHANGE,
    path: "/v1/cluster/replication/accept",
    summary: "Lets the authoritative region's objects replace those that this region has kept.",
  },
  blockAclToken: {
    ...CHANGE,
    path: "/v1/acl/token/:accessor/block",
    summary: "Deletes a global token in this region at once, and in each other region when it is reachable.",
  },
});
