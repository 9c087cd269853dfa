import { type Identity, openAccess, type ParsedRequest } from "@steppe/pipeline";

import { errors } from "../errors.js";
import { type GrantingPolicy, taskRoleName } from "./grants.js";
import type { Rights } from "./rights.js";
import type { Access, Resource } from "./rules.js";

/** Who asks, with the rights that Consul's rules give. */
export interface ConsulIdentity extends Identity {
  readonly rights: Rights;
  /** Somebody's own token was shown. */
  readonly authenticated: boolean;
  /** Where the rights come from. */
  readonly granting: readonly GrantingPolicy[];
}

/** An identity with rights; `inner` may be an instance with a state of its own, so that its methods are called on it. */
export function consulIdentity(
  inner: Identity,
  rights: Rights,
  key: string,
  granting: readonly GrantingPolicy[] = [],
): ConsulIdentity {
  const { caller, management, token, workload, policies } = inner;
  return {
    // What is kept per set of rights is kept per token here: grants belong to tokens.
    key: management ? inner.key : `${key}\0${caller}`,
    caller,
    management,
    token,
    policies,
    rights,
    granting,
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

/** An agent that speaks for itself, with no rights but these; `key` names it. */
export function agentIdentity(key: string, rights: Rights): ConsulIdentity {
  const everybody = openAccess.authenticate({} as never) as Identity;
  return { ...consulIdentity(everybody, rights, key), management: false, key };
}

export const isAuthenticated = (identity: Identity): boolean =>
  identity.workload !== undefined || (identity.token !== undefined && identity.token.SecretID !== "");

export const rightsOf = (request: ParsedRequest): Rights => (request.identity as ConsulIdentity).rights;

/** @throws `permissionDenied` */
export function requireRight(identity: ConsulIdentity, resource: Resource, access: Access, name: string): void {
  if (!identity.rights.allows(resource, access, name)) throw deniedRight(identity, resource, access, name);
}

/** What is said to somebody who may not: which right of which name is missing. */
export function deniedRight(identity: ConsulIdentity, resource: Resource, access: Access, name: string) {
  const who = holderOf(identity);
  const on = name === "" ? "" : ` on ${JSON.stringify(name)}`;
  const hint = identity.authenticated
    ? ""
    : ". The anonymous token is used implicitly when a request does not specify a token.";
  return errors.permissionDenied({ who, right: `${resource}:${access}`, on, hint });
}

/** What would have to have the right. */
function holderOf({ authenticated, token, workload }: ConsulIdentity): string {
  if (workload !== undefined) return `role '${taskRoleName(workload.namespace)}' of the task`;
  return authenticated ? `token with AccessorID '${token?.AccessorID ?? "unknown"}'` : "anonymous token";
}

/** The same for a handler. @throws `permissionDenied` */
export const demand = (request: ParsedRequest, resource: Resource, access: Access, name: string): void =>
  requireRight(request.identity as ConsulIdentity, resource, access, name);

export interface Visible<T> {
  readonly rows: T[];
  readonly headers: Readonly<Record<string, string>>;
}

const FILTERED = { "X-Consul-Results-Filtered-By-Acls": "true" };
const COMPLETE = {};

/** The rows that the caller may see. Who showed a token is told that there are others. */
export function visible<T>(request: ParsedRequest, all: T[], sees: (rights: Rights, row: T) => boolean): Visible<T> {
  const { rights, authenticated } = request.identity as ConsulIdentity;
  if (rights.everything) return { rows: all, headers: COMPLETE };
  const rows = all.filter((row) => sees(rights, row));
  return { rows, headers: authenticated && rows.length < all.length ? FILTERED : COMPLETE };
}
