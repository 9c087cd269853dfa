import { type Identity, openAccess, type ParsedRequest } from "@steppe/pipeline";
import { taskRoleName } from "@steppe/structs";

import { errors } from "../errors.js";
import { type GrantingPolicy, nativeServicePolicy } from "./grants.js";
import type { Permissions } from "./permissions.js";
import type { Access, Resource } from "./rules.js";

/** A caller, with the permissions that Consul's ACL rules give it. */
export interface ConsulIdentity extends Identity {
  readonly permissions: Permissions;
  /** False for the anonymous token. */
  readonly authenticated: boolean;
  /** The policies from which the permissions were computed. */
  readonly grantingPolicies: readonly GrantingPolicy[];
  /** Set if the caller is a node agent. */
  readonly nodeID?: string;
  /** No server has responded about the token, so its permissions are those of an earlier response. */
  readonly isCached?: boolean;
  /** That response is more than an hour old. */
  readonly isOverdue?: boolean;
}

/** Adds permissions to an identity. `inner` may be a class instance, so its methods are wrapped rather than copied. */
export function consulIdentity(
  inner: Identity,
  permissions: Permissions,
  key: string,
  grantingPolicies: readonly GrantingPolicy[] = [],
): ConsulIdentity {
  const { caller, management, token, workload, policies } = inner;
  return {
    // Responses are cached by this key. Consul grants belong to single tokens, so the key includes the token.
    key: management ? inner.key : `${key}\0${caller}`,
    caller,
    management,
    token,
    policies,
    permissions,
    grantingPolicies,
    ...(workload === undefined ? {} : { workload }),
    authenticated: isAuthenticated(inner),
    allows: (capability, namespace) => inner.allows(capability, namespace),
    allowsEverywhere: (capability) => inner.allowsEverywhere(capability),
    allowsVariable: (operation, namespace, path) => inner.allowsVariable(operation, namespace, path),
    allowsPool: (operation, pool) => inner.allowsPool(operation, pool),
    allowsHostVolume: (capability, volume) => inner.allowsHostVolume(capability, volume),
    knowsNamespace: (namespace) => inner.knowsNamespace(namespace),
  };
}

/** The identity of an agent's own requests, with exactly these permissions. `key` is its cache key. */
export function agentIdentity(key: string, permissions: Permissions): ConsulIdentity {
  const unrestricted = openAccess.authenticate({} as never) as Identity;
  return { ...consulIdentity(unrestricted, permissions, key), management: false, key };
}

export const isAuthenticated = (identity: Identity): boolean =>
  identity.workload !== undefined || (identity.token !== undefined && identity.token.SecretID !== "");

export const permissionsOf = (request: ParsedRequest): Permissions => (request.identity as ConsulIdentity).permissions;

/** @throws `permissionDenied` */
export function assertAllowed(identity: ConsulIdentity, resource: Resource, access: Access, name: string): void {
  if (!identity.permissions.allows(resource, access, name)) throw permissionDenied(identity, resource, access, name);
}

/** Checks that the caller may get a service's certificate, and authorize its callers. @throws `permissionDenied` */
export function assertSpeaksFor(identity: ConsulIdentity, service: string): void {
  const native = nativeServicePolicy(service);
  const isNative = identity.grantingPolicies.some(({ ID }) => ID === native.ID);
  // A role that denies the service wins.
  assertAllowed(identity, "service", isNative ? "read" : "write", service);
}

/** The "permission denied" error, which names the missing permission and the resource. */
export function permissionDenied(identity: ConsulIdentity, resource: Resource, access: Access, name: string) {
  const who = describeCaller(identity);
  const on = name === "" ? "" : ` on ${JSON.stringify(name)}`;
  const hint = identity.authenticated
    ? ""
    : ". The anonymous token is used implicitly when a request does not specify a token.";
  return errors.permissionDenied({ who, right: `${resource}:${access}`, on, hint });
}

/** Describes the token or role that lacks a permission. */
function describeCaller({ authenticated, caller, workload }: ConsulIdentity): string {
  if (workload !== undefined) return `role '${taskRoleName(workload.namespace)}' of the task`;
  return authenticated ? `token with AccessorID '${caller}'` : "anonymous token";
}

/** Checks a permission of a request's caller. @throws `permissionDenied` */
export const requirePermission = (request: ParsedRequest, resource: Resource, access: Access, name: string): void =>
  assertAllowed(request.identity as ConsulIdentity, resource, access, name);

/** Intentions to `*` apply to every service, so writing them needs the permission on all. */
export const canWriteIntentions = (permissions: Permissions, destination: string): boolean =>
  destination === "*"
    ? permissions.allowsPrefix("intention", "write", "")
    : permissions.allows("intention", "write", destination);

/** @throws `permissionDenied` */
export function requireIntentions(request: ParsedRequest, access: Access, destination: string): void {
  if (access !== "write") return requirePermission(request, "intention", access, destination);
  if (!canWriteIntentions(permissionsOf(request), destination))
    throw permissionDenied(request.identity as ConsulIdentity, "intention", access, destination);
}

export interface AclFiltered<T> {
  readonly rows: T[];
  readonly headers: Readonly<Record<string, string>>;
}

const FILTERED = { "X-Consul-Results-Filtered-By-Acls": "true" };
const COMPLETE = {};

/** Filters rows by the caller's permissions. An authenticated caller gets a header if any row was omitted. */
export function filterByAcl<T>(
  request: ParsedRequest,
  all: T[],
  canRead: (permissions: Permissions, row: T) => boolean,
): AclFiltered<T> {
  const { permissions, authenticated } = request.identity as ConsulIdentity;
  if (permissions.allowsAll) return { rows: all, headers: COMPLETE };
  const rows = all.filter((row) => canRead(permissions, row));
  return { rows, headers: authenticated && rows.length < all.length ? FILTERED : COMPLETE };
}
