import { defineEndpoints, type Endpoint } from "@steppe/api";

const NO_ROUTING = "Steppe's sidecars read resolvers and splitters themselves: see /v1/config";
export const NO_PEERING = "Steppe has no cluster peering. Join regions instead";
const ENTERPRISE = "it is a feature of Consul Enterprise";
const KEYRING = "the gossip key is the setting server.encrypt";
const LEGACY_ACL = "Steppe has no legacy ACLs. Use policies and tokens";
const TEMPLATES = "the templates are builtin/service and builtin/node, and cannot be listed or previewed";
const USAGE = "count the services in /v1/catalog/services instead";
const INTERNAL = "it is internal to Consul's own web interface";

/** An endpoint that responds with 501 and the reason. */
const unsupported = <const Path extends string>(method: Endpoint["method"], path: Path, reason: string) =>
  ({
    method,
    path,
    kind: "local",
    capability: "none",
    body: "raw",
    summary: `Not supported: ${reason}.`,
    reason,
  }) as const;

export const unsupportedEndpoints = defineEndpoints({
  readDiscoveryChain: unsupported("GET", "/v1/discovery-chain/:rest+", NO_ROUTING),
  compileDiscoveryChain: unsupported("PUT", "/v1/discovery-chain/:rest+", NO_ROUTING),
  readPeering: unsupported("GET", "/v1/peering/:rest+", NO_PEERING),
  writePeering: unsupported("PUT", "/v1/peering/:rest+", NO_PEERING),
  deletePeering: unsupported("DELETE", "/v1/peering/:rest+", NO_PEERING),
  listPeerings: unsupported("GET", "/v1/peerings", NO_PEERING),
  listExportedServices: unsupported("GET", "/v1/exported-services", NO_PEERING),
  readInternal: unsupported("GET", "/v1/internal/:rest+", INTERNAL),
  listConsulNamespaces: unsupported("GET", "/v1/namespaces", ENTERPRISE),
  createConsulNamespace: unsupported("PUT", "/v1/namespace", ENTERPRISE),
  readConsulNamespace: unsupported("GET", "/v1/namespace/:rest+", ENTERPRISE),
  writeConsulNamespace: unsupported("PUT", "/v1/namespace/:rest+", ENTERPRISE),
  deleteConsulNamespace: unsupported("DELETE", "/v1/namespace/:rest+", ENTERPRISE),
  listPartitions: unsupported("GET", "/v1/partitions", ENTERPRISE),
  createPartition: unsupported("PUT", "/v1/partition", ENTERPRISE),
  readPartition: unsupported("GET", "/v1/partition/:rest+", ENTERPRISE),
  writePartition: unsupported("PUT", "/v1/partition/:rest+", ENTERPRISE),
  deletePartition: unsupported("DELETE", "/v1/partition/:rest+", ENTERPRISE),
  readConsulUsage: unsupported("GET", "/v1/operator/usage", USAGE),
  readConsulLicense: unsupported("GET", "/v1/operator/license", ENTERPRISE),
  writeConsulLicense: unsupported("PUT", "/v1/operator/license", ENTERPRISE),
  listAreas: unsupported("GET", "/v1/operator/area", ENTERPRISE),
  createArea: unsupported("PUT", "/v1/operator/area", ENTERPRISE),
  readArea: unsupported("GET", "/v1/operator/area/:rest+", ENTERPRISE),
  listSegments: unsupported("GET", "/v1/operator/segment", ENTERPRISE),
  listGossipKeys: unsupported("GET", "/v1/operator/keyring", KEYRING),
  writeGossipKey: unsupported("PUT", "/v1/operator/keyring", KEYRING),
  deleteGossipKey: unsupported("DELETE", "/v1/operator/keyring", KEYRING),
  listTemplatedPolicies: unsupported("GET", "/v1/acl/templated-policies", TEMPLATES),
  readTemplatedPolicy: unsupported("GET", "/v1/acl/templated-policy/:rest+", TEMPLATES),
  previewTemplatedPolicy: unsupported("PUT", "/v1/acl/templated-policy/:rest+", TEMPLATES),
  translateRules: unsupported("PUT", "/v1/acl/rules/translate", LEGACY_ACL),
  translateTokenRules: unsupported("GET", "/v1/acl/rules/translate/:rest+", LEGACY_ACL),
  createLegacyToken: unsupported("PUT", "/v1/acl/create", LEGACY_ACL),
  listLegacyTokens: unsupported("GET", "/v1/acl/list", LEGACY_ACL),
});
