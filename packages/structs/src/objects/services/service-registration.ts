import type { Static } from "@sinclair/typebox";
import { bool, int, list, map, omit, ptr, str, struct, uint } from "../../schema/builders.js";
import { ReportOrderSchema } from "../report-order.js";

/** The latest result of a service's check. `Status` is `passing`, `warning`, `critical` or `pending`. */
export const RegisteredCheckSchema = struct("RegisteredCheck", {
  ID: str(),
  Name: str(),
  Type: str(),
  Status: str(),
  Output: str(),
  Notes: omit(str()),
});
export interface RegisteredCheck extends Static<typeof RegisteredCheckSchema> {}

/** What a sidecar or a gateway forwards. A gateway has no destination, and one upstream for each listener. */
const RegisteredProxySchema = struct("RegisteredProxy", {
  DestinationServiceName: omit(str()),
  DestinationServiceID: omit(str()),
  LocalServiceAddress: omit(str()),
  LocalServicePort: omit(int()),
  Upstreams: omit(
    list(struct("RegisteredUpstream", { DestinationName: str(), LocalBindAddress: omit(str()), LocalBindPort: int() })),
  ),
});

/** One instance of a service, which belongs to one allocation and has one address. */
export const ServiceRegistrationSchema = struct("ServiceRegistration", {
  ID: str(),
  ServiceName: str(),
  Namespace: str(),
  NodeID: str(),
  Datacenter: str(),
  JobID: str(),
  AllocID: str(),
  Tags: list(str()),
  Address: str(),
  Port: int(),
  CreateIndex: uint(),
  ModifyIndex: uint(),
  /** The catalog that lists it: `nomad` or `consul`. The Nomad API omits this field and those below. */
  Provider: omit(str()),
  Meta: omit(map(str())),
  Weights: omit(ptr(struct("ServiceWeights", { Passing: int(1), Warning: int(1) }))),
  /** `HOST` or `HOST:PORT`, by tag. */
  TaggedAddresses: omit(map(str())),
  EnableTagOverride: omit(bool()),
  Checks: omit(list(RegisteredCheckSchema)),
  /** A `ServiceKind`, for a sidecar or a gateway. */
  Kind: omit(str()),
  /** The service itself accepts connections of the mesh. */
  Native: omit(bool()),
  Proxy: omit(ptr(RegisteredProxySchema)),
  /** The domains whose requests the ingress sends to it. */
  HTTPS: omit(list(str())),
  /** Set by the servers: another namespace owned the name in Consul's catalog when this was first registered. */
  Unlisted: omit(bool()),
});
export interface ServiceRegistration extends Static<typeof ServiceRegistrationSchema> {}

const ServiceKeySchema = struct("ServiceKey", { Namespace: str(), ServiceName: str(), ID: str() });
export interface ServiceKey extends Static<typeof ServiceKeySchema> {}

/** Body of PUT /v1/node/:id/services, from a node agent: the services of its allocations to register and deregister. */
export const ServiceUpdateRequestSchema = struct("ServiceUpdateRequest", {
  Upserts: list(ServiceRegistrationSchema),
  Deletes: list(ServiceKeySchema),
  /** If set, all of the node's registrations. The servers delete any other, such as one that a restore brought back. */
  All: ptr(struct("ServiceKeys", { Keys: list(ServiceKeySchema) })),
  Order: omit(ptr(ReportOrderSchema)),
});

/** Returns an instance for the Nomad API, without the fields that only the Consul catalog shows. */
export function toNomadService(row: ServiceRegistration): ServiceRegistration {
  const { Provider: _, Meta: _meta, Checks: _checks, Weights: _weights, HTTPS: _domains, ...own } = row;
  const { TaggedAddresses: _addresses, EnableTagOverride: _override, Unlisted: _unlisted, ...rest } = own;
  return rest;
}

/** The Nomad API does not list services whose provider is Consul. */
export const isNomadService = (row: ServiceRegistration): boolean => row.Provider !== "consul";
