import { timingSafeEqual } from "node:crypto";

import type { Endpoint } from "@steppe/api";
import type { AclToken } from "@steppe/structs";

import type { ApiRequest } from "./api-message.js";

/** The header with which a node agent authenticates. */
export const NODE_SECRET_HEADER = "x-steppe-node-secret";

/** Compares secrets in constant time; an empty one matches nothing. */
export function sameSecret(expected: string, given: string | undefined): boolean {
  if (!expected || !given || expected.length !== given.length) return false;
  const [left, right] = [Buffer.from(expected), Buffer.from(given)];
  return left.length === right.length && timingSafeEqual(left, right);
}

/** The workload that a signed identity belongs to. */
export interface WorkloadClaims {
  readonly namespace: string;
  readonly jobID: string;
  readonly allocationID: string;
  readonly group: string;
  readonly task: string;
}

/** Verifies a workload identity (a JWT) and returns its claims. Rejects if it is invalid. */
export interface IdentityVerifier {
  verify(jwt: string): Promise<{ readonly workload: WorkloadClaims; readonly expiresAtMs: number }>;
}

/** A caller and its permissions. */
export interface Identity {
  /** Equal for callers with equal permissions. It is part of the key of cached responses. */
  readonly key: string;
  /** Unique to the caller. It is part of the key of responses that depend on the caller itself. */
  readonly caller: string;
  /** Whether the caller has all permissions. */
  readonly management: boolean;
  /** The caller's token, or a placeholder for an anonymous caller. Undefined for workloads. */
  readonly token: AclToken | undefined;
  readonly workload?: WorkloadClaims | undefined;
  /** The names of the caller's policies. Empty for a management token. */
  readonly policies: readonly string[];
  /**
   * Whether the caller has a capability. A namespaced one is checked in `namespace`, or in any namespace if that is
   * omitted. As in an endpoint's `capability`, `|` separates alternatives and `+` joins required capabilities.
   */
  allows(capability: string, namespace?: string): boolean;
  /** Whether the caller has the capability in every namespace, so that rows need no filtering. */
  allowsEverywhere(capability: string): boolean;
  /**
   * Whether the caller may `list`, `read`, `write` or `destroy` a variable. Without a path: whether it may for some
   * variable in the namespace, or in any namespace (`*`).
   */
  allowsVariable(operation: string, namespace: string, path?: string): boolean;
  /** Whether the caller may `read`, `write` or `delete` a node pool. */
  allowsPool(operation: string, pool: string): boolean;
  /** Whether the caller may `mount-readonly` or `mount-readwrite` a host volume. */
  allowsHostVolume(capability: string, volume: string): boolean;
  /** Whether the caller has any capability in the namespace, and so may learn that it exists. */
  knowsNamespace(namespace: string): boolean;
}

/** Authentication and authorization, as the pipeline uses them. */
export interface AccessControl {
  /** Identifies the caller. Throws 403 for an unknown or expired token. */
  authenticate(request: ApiRequest): Identity | Promise<Identity>;
  /** Throws 403 unless the caller has the endpoint's capability in the namespace. `params` are the path parameters. */
  authorize(identity: Identity, endpoint: Endpoint, namespace: string, params: Readonly<Record<string, string>>): void;
}

const yes = (): boolean => true;

/** A token that is not stored, and represents callers without a token. */
export function placeholderToken(given: Pick<AclToken, "AccessorID" | "SecretID" | "Name" | "Policies">): AclToken {
  const { AccessorID, SecretID, Name, Policies } = given;
  // The fields are in the same order as those of stored tokens.
  return Object.freeze({
    ExpirationTTL: "",
    AccessorID,
    SecretID,
    Name,
    Type: "client",
    Policies,
    Roles: null,
    Global: false,
    Hash: null,
    CreateTime: "0001-01-01T00:00:00Z",
    ExpirationTime: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  });
}

/** The accessor ID of the token that represents callers without a token while ACLs are on. */
export const ANONYMOUS_ACCESSOR_ID = "anonymous";

/** The token of every caller while ACLs are off. */
export const DISABLED_TOKEN = placeholderToken({
  AccessorID: "acls-disabled",
  SecretID: "",
  Name: "ACLs disabled token",
  Policies: null,
});

/** An identity with all permissions. */
export const unrestricted = (key: string, token: AclToken): Identity => ({
  key,
  caller: token.AccessorID,
  management: true,
  token,
  policies: [],
  allows: yes,
  allowsEverywhere: yes,
  allowsVariable: yes,
  allowsPool: yes,
  allowsHostVolume: yes,
  knowsNamespace: yes,
});

const UNRESTRICTED = unrestricted("", DISABLED_TOKEN);

/** The access control while ACLs are off: it allows everything. */
export const openAccess: AccessControl = {
  authenticate: () => UNRESTRICTED,
  authorize: () => undefined,
};
