import { defineEndpoints, type Endpoint } from "@steppe/api";

/** An endpoint that responds with 501: the service mesh and Enterprise features. */
const unsupported = <const Path extends string>(method: Endpoint["method"], path: Path) =>
  ({
    method,
    path,
    kind: "local",
    capability: "none",
    body: "raw",
    summary: "Not supported: Steppe has no service mesh and no Enterprise partitions.",
  }) as const;

export const unsupportedEndpoints = defineEndpoints({
  readConnect: unsupported("GET", "/v1/connect/:rest+"),
  writeConnect: unsupported("PUT", "/v1/connect/:rest+"),
  deleteConnect: unsupported("DELETE", "/v1/connect/:rest+"),
  readAgentConnect: unsupported("GET", "/v1/agent/connect/:rest+"),
  writeAgentConnect: unsupported("PUT", "/v1/agent/connect/:rest+"),
  listConnectNodes: unsupported("GET", "/v1/catalog/connect/:rest+"),
  readConnectHealth: unsupported("GET", "/v1/health/connect/:rest+"),
  readIngressHealth: unsupported("GET", "/v1/health/ingress/:rest+"),
  listGatewayServices: unsupported("GET", "/v1/catalog/gateway-services/:rest+"),
  readPeering: unsupported("GET", "/v1/peering/:rest+"),
  writePeering: unsupported("PUT", "/v1/peering/:rest+"),
  deletePeering: unsupported("DELETE", "/v1/peering/:rest+"),
  listPeerings: unsupported("GET", "/v1/peerings"),
  readInternal: unsupported("GET", "/v1/internal/:rest+"),
  listExportedServices: unsupported("GET", "/v1/exported-services"),
  listConsulNamespaces: unsupported("GET", "/v1/namespaces"),
  readConsulNamespace: unsupported("GET", "/v1/namespace/:rest+"),
  writeConsulNamespace: unsupported("PUT", "/v1/namespace/:rest+"),
  listPartitions: unsupported("GET", "/v1/partitions"),
  readPartition: unsupported("GET", "/v1/partition/:rest+"),
  writePartition: unsupported("PUT", "/v1/partition/:rest+"),
});
