import { timingSafeEqual } from "node:crypto";

import type { Endpoint } from "@steppe/api";
import type { AclToken } from "@steppe/structs";

import type { ApiRequest } from "./api-message.js";

/** The header in which a node agent proves which node it is. */
export const NODE_SECRET_HEADER = "x-steppe-node-secret";

/** Compares secrets in constant time; an empty one matches nothing. */
export function sameSecret(expected: string, given: string | undefined): boolean {
  if (!expected || !given || expected.length !== given.length) return false;
  const [left, right] = [Buffer.from(expected), Buffer.from(given)];
  return left.length === right.length && timingSafeEqual(left, right);
}

/** The workload that a signed identity speaks for. */
export interface WorkloadClaims {
  readonly namespace: string;
  readonly jobID: string;
  readonly allocationID: string;
  readonly group: string;
  readonly task: string;
}

/** Says whose a workload's signed identity is; rejects for one that is none. */
export interface IdentityVerifier {
  verify(jwt: string): Promise<{ readonly workload: WorkloadClaims; readonly expiresAtMs: number }>;
}

/** Who asks, and what that one may do. */
export interface Identity {
  /** Equal for those who may do the same: part of the key of whatever is kept per answer. */
  readonly key: string;
  /** Equal for the same caller only: part of the key of what depends on who asks. */
  readonly caller: string;
  /** May do everything. */
  readonly management: boolean;
  /** The token that was shown, or that which stands for nobody; undefined for workloads. */
  readonly token: AclToken | undefined;
  readonly workload?: WorkloadClaims | undefined;
  /** The policies that grant the rights; of a management token none. */
  readonly policies: readonly string[];
  /**
   * May use the capability, in the namespace where it is one of a namespace (without one: in any). In an endpoint's spelling:
   * alternatives are separated by `|`, capabilities that are needed together by `+`.
   */
  allows(capability: string, namespace?: string): boolean;
  /** May read every namespace with this capability: no row needs to be looked at. */
  allowsEverywhere(capability: string): boolean;
  /** `list`, `read`, `write` or `destroy` a variable; without a path: some variable of the namespace, or of any (`*`). */
  allowsVariable(operation: string, namespace: string, path?: string): boolean;
  /** `read`, `write` or `delete` a node pool. */
  allowsPool(operation: string, pool: string): boolean;
  /** `mount-readonly` or `mount-readwrite` a host volume. */
  allowsHostVolume(capability: string, volume: string): boolean;
  /** Has some right in the namespace, so that it may know of it. */
  knowsNamespace(namespace: string): boolean;
}

/** The pipeline's two questions about access. */
export interface AccessControl {
  /** Finds out who asks; throws 403 for an unknown or expired token. */
  authenticate(request: ApiRequest): Identity | Promise<Identity>;
  /** Throws 403 unless the endpoint's capability is granted in the namespace; `params` are those of the path. */
  authorize(identity: Identity, endpoint: Endpoint, namespace: string, params: Readonly<Record<string, string>>): void;
}

const yes = (): boolean => true;

/** A token that nobody made: it stands for those who show none. */
export function standInToken(given: Pick<AclToken, "AccessorID" | "SecretID" | "Name" | "Policies">): AclToken {
  const { AccessorID, SecretID, Name, Policies } = given;
  // In the order of fields that stored tokens have.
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

/** What those show who have no token, while ACLs are off. */
export const DISABLED_TOKEN = standInToken({
  AccessorID: "acls-disabled",
  SecretID: "",
  Name: "ACLs disabled token",
  Policies: null,
});

/** May do everything. */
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

const EVERYBODY = unrestricted("", DISABLED_TOKEN);

/** ACLs are off: everybody may do everything. */
export const openAccess: AccessControl = {
  authenticate: () => EVERYBODY,
  authorize: () => undefined,
};
