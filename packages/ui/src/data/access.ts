import type { AclRole, AclToken } from "@steppe/structs";

import type { LiveSpec } from "./live-messages.js";

/** A token in a list, which never includes its secret. */
export type TokenRow = Omit<AclToken, "SecretID" | "ExpirationTTL">;

export interface PolicyRow {
  readonly Name: string;
  readonly Description: string;
  readonly JobACL: { readonly Namespace: string; readonly JobID: string } | null;
}

export type RoleRow = AclRole;

/** The live queries of the ACL objects. */
export const accessSpecs = {
  tokens: { path: "/v1/acl/tokens", topics: ["ACLToken"] },
  roles: { path: "/v1/acl/roles", topics: ["ACLRole"] },
  policies: { path: "/v1/acl/policies", topics: ["ACLPolicy"] },
} as const satisfies Record<string, LiveSpec>;
