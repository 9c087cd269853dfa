import type { Static } from "@sinclair/typebox";
import { bool, int, list, map, omit, ptr, str, struct, uint } from "../schema/builders.js";

/** What a check of a service has found: `Status` is `passing`, `warning`, `critical` or `pending`. */
export const RegisteredCheckSchema = struct("RegisteredCheck", {
  ID: str(),
  Name: str(),
  Type: str(),
  Status: str(),
  Output: str(),
  Notes: omit(str()),
});
export interface RegisteredCheck extends Static<typeof RegisteredCheckSchema> {}

/** An instance of a service: of one allocation, at one address. */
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
  /** Which catalog shows it: `nomad` or `consul`. Not answered by Nomad's API, like what follows. */
  Provider: omit(str()),
  Meta: omit(map(str())),
  Weights: omit(ptr(struct("ServiceWeights", { Passing: int(1), Warning: int(1) }))),
  /** `HOST` or `HOST:PORT`, by tag. */
  TaggedAddresses: omit(map(str())),
  EnableTagOverride: omit(bool()),
  Checks: omit(list(RegisteredCheckSchema)),
});
export interface ServiceRegistration extends Static<typeof ServiceRegistrationSchema> {}

const ServiceKeySchema = struct("ServiceKey", { Namespace: str(), ServiceName: str(), ID: str() });
export interface ServiceKey extends Static<typeof ServiceKeySchema> {}

/** Body of PUT /v1/node/:id/services, from a node agent: what of its allocations is registered now, and what no longer. */
export const ServiceUpdateRequestSchema = struct("ServiceUpdateRequest", {
  Upserts: list(ServiceRegistrationSchema),
  Deletes: list(ServiceKeySchema),
});

/** An instance as Nomad's API shows it: Consul's catalog has the rest. */
export function shownService(row: ServiceRegistration): ServiceRegistration {
  const { Provider: _, Meta: _meta, Checks: _checks, Weights: _weights, ...own } = row;
  const { TaggedAddresses: _addresses, EnableTagOverride: _override, ...rest } = own;
  return rest;
}

/** Services of Consul's are not in Nomad's API. */
export const isNomadService = (row: ServiceRegistration): boolean => row.Provider !== "consul";
