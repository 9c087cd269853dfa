import { Type } from "@sinclair/typebox";
import {
  IndexResponseSchema,
  KeyRotationSchema,
  OidcDiscoverySchema,
  RecoveryKeyRequestSchema,
  RecoveryKeyStatusSchema,
  RootKeyMetaSchema,
  SigningKeysSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

export const keyringEndpoints = defineEndpoints({
  listRootKeys: {
    method: "GET",
    path: "/v1/operator/keyring/keys",
    kind: "read",
    blocking: true,
    capability: "operator:keyring-read",
    responseSchema: Type.Array(RootKeyMetaSchema),
    summary: "Lists root keys, without secrets.",
  },
  rotateRootKey: {
    method: "PUT",
    path: "/v1/operator/keyring/rotate",
    kind: "write",
    capability: "operator:keyring-rotate",
    responseSchema: KeyRotationSchema,
    summary:
      "Creates a new root key. `full` encrypts all variables again, `prepublish` (a duration) or `publish_time` (Unix nanoseconds) delays its use.",
  },
  deleteRootKey: {
    method: "DELETE",
    path: "/v1/operator/keyring/key/:id",
    kind: "write",
    capability: "operator:keyring-delete",
    responseSchema: IndexResponseSchema,
    summary: "Deletes a root key that no variable or running task needs, with `force` any inactive one.",
  },
  getRecoveryKey: {
    method: "GET",
    path: "/v1/operator/keyring/recovery",
    kind: "read",
    capability: "operator:keyring-read",
    responseSchema: RecoveryKeyStatusSchema,
    summary: "The recovery key's fingerprint.",
  },
  setRecoveryKey: {
    method: "PUT",
    path: "/v1/operator/keyring/recovery",
    kind: "write",
    capability: "management",
    body: "required",
    bodySchema: RecoveryKeyRequestSchema,
    responseSchema: RecoveryKeyStatusSchema,
    summary: "Seals all root keys for this `PublicKey`. `Replace` replaces an earlier one.",
  },
  getSigningKeys: {
    method: "GET",
    path: "/.well-known/jwks.json",
    kind: "read",
    blocking: true,
    capability: "none",
    public: true,
    responseSchema: SigningKeysSchema,
    summary: "The public keys for verifying workload identities.",
  },
  getOidcConfiguration: {
    method: "GET",
    path: "/.well-known/openid-configuration",
    kind: "local",
    capability: "none",
    public: true,
    responseSchema: OidcDiscoverySchema,
    summary: "The discovery document, if `oidc_issuer` is set.",
  },
});
