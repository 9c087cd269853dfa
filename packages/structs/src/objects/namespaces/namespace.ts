import type { Static } from "@sinclair/typebox";
import { any, list, map, omit, ptr, str, struct, uint } from "../../schema/builders.js";

export const NamespaceSchema = struct("Namespace", {
  Name: str(),
  Description: str(),
  Quota: str(),
  Capabilities: ptr(
    struct("NamespaceCapabilities", {
      EnabledTaskDrivers: list(str()),
      DisabledTaskDrivers: list(str()),
      EnabledNetworkModes: list(str()),
      DisabledNetworkModes: list(str()),
      /** Patterns of the service names that are reserved for this namespace. */
      ServiceNames: omit(list(str())),
      /** The namespaces that may connect to this one in the cluster network, or "*". */
      AllowNetworkFrom: omit(list(str())),
    }),
  ),
  NodePoolConfiguration: any(),
  VaultConfiguration: any(),
  ConsulConfiguration: any(),
  Meta: map(str()),
  Hash: ptr(str()),
  CreateIndex: uint(),
  ModifyIndex: uint(),
  RequiredExtraClaims: list(str()),
  OptionalExtraClaims: list(str()),
});
export interface Namespace extends Static<typeof NamespaceSchema> {}
