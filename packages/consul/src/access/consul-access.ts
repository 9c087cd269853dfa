import type { Endpoint } from "@steppe/api";
import {
  type AccessControl,
  type ApiRequest,
  DNS_HEADER,
  type Identity,
  makeRequest,
  openAccess,
} from "@steppe/pipeline";
import { withToken } from "@steppe/access";
import { must, SteppeError } from "@steppe/shared";
import type { Change, StateStore } from "@steppe/state";
import { type AclPolicy, type ConsulRole, taskRoleName } from "@steppe/structs";

import { errors } from "../errors.js";
import { roleOf } from "./admission.js";
import { type ServerTokens, tokenOf } from "./agent-tokens.js";
import {
  ANONYMOUS_ACCESSOR,
  builtInPolicy,
  GLOBAL_MANAGEMENT_ID,
  type GrantingPolicy,
  directPolicies,
  nativeServicePolicy,
  policiesOf,
  rulesOf,
  sharedPolicies,
} from "./grants.js";
import { agentIdentity, type ConsulIdentity, consulIdentity, isAuthenticated, assertAllowed } from "./identity.js";
import { nativeServicesOf } from "./mesh.js";
import { isForNodes, nodeIdentity, nodeOfToken } from "./node-tokens.js";
import { ALL_PERMISSIONS, RulePermissions } from "./permissions.js";
import type { Access, Resource } from "./rules.js";

export interface ConsulAccessOptions {
  /** The token store that all APIs share. */
  readonly access: AccessControl;
  readonly state: StateStore;
  readonly region: string;
  /** The agent's node name, against which `agent` rules are matched. */
  readonly nodeName: string;
  readonly tokens: ServerTokens;
}

/** The permission that a request needs, parsed from its endpoint's `capability` by `requirementOf`. */
interface Requirement {
  readonly resource: Resource;
  readonly access: Access;
  /**
   * Where the resource name comes from: a path parameter, `agent`, `rows` or `body` (checked by the handler), or "".
   */
  readonly where: string;
}

/** The policy that says what DNS may look up at agents that have no token for it. */
const DNS_POLICY = "steppe-dns";
/** The reads of the DNS interface. That policy gives an agent no others, whatever its rules. */
const DNS_PATHS = /^\/v1\/(catalog\/|health\/|connect\/virtual-addresses$|query\/[^/]+\/execute$)/;

const TABLES: ReadonlySet<string> = new Set(["consulPolicies", "consulRoles", "consulTokenGrants", "meta"]);

/**
 * Authenticates and authorizes Consul API requests against the shared token store. The order of precedence is
 * `?token=`, `X-Consul-Token`, `Authorization: Bearer`, and the agent's default token. A token's permissions are cached
 * until a policy, role, grant or the region's datacenter name changes.
 */
export class ConsulAccess implements AccessControl {
  readonly #options: ConsulAccessOptions;
  #cache = new WeakMap<Identity | AclPolicy, ConsulIdentity>();
  #generation = 0;

  constructor(options: ConsulAccessOptions) {
    this.#options = options;
    const clearCache = (): void => {
      this.#cache = new WeakMap();
      this.#generation++;
    };
    options.state.subscribe((changes: readonly Change[]) => {
      if (changes.some((change) => TABLES.has(change.table))) clearCache();
    });
    options.state.onRestore(clearCache);
  }

  authenticate(request: ApiRequest): Identity | Promise<Identity> {
    const { access, tokens } = this.#options;
    const given = tokenOf(request);
    if (given !== "" && tokens.isServersToken(given)) return tokens.serversIdentity;
    const node = nodeOfToken(this.#options.state, given);
    if (node !== undefined) return nodeIdentity(node);
    const dns = given === "" ? this.#dnsIdentity(request) : undefined;
    if (dns !== undefined) return dns;
    try {
      const identity = access.authenticate(withToken(request, given));
      if (!(identity instanceof Promise)) return this.#withPermissions(identity);
      return identity.then((resolved) => this.#withPermissions(resolved)).catch(unknownToken);
    } catch (error) {
      return unknownToken(error);
    }
  }

  /** The identity of a token secret, for a prepared query that runs with its own token. @throws `tokenUnknown` */
  identityOf(secret: string): ConsulIdentity {
    const request = makeRequest({ url: "/", headers: { "x-consul-token": secret } });
    const identity = this.authenticate(request);
    // Only workload identities are verified asynchronously, and prepared queries cannot use them.
    if (!(identity instanceof Promise)) return identity as ConsulIdentity;
    identity.catch(() => undefined);
    throw errors.tokenUnknown();
  }

  readonly authorize: AccessControl["authorize"] = (identity, endpoint, _namespace, params) => {
    const { workload, nodeID } = identity as ConsulIdentity;
    if (nodeID !== undefined && !isForNodes(endpoint)) throw errors.notForNodes();
    // Without this error a task would get empty lists, and would render its templates from them with no hint why.
    const hasNoRights = workload !== undefined && (identity as ConsulIdentity).grantingPolicies.length === 0;
    if (endpoint.capability !== "none" && hasNoRights && this.#taskRole(workload.namespace) === undefined)
      throw errors.taskRoleMissing({ namespace: workload.namespace, role: taskRoleName(workload.namespace) });
    authorizeEndpoint(identity, endpoint, params, this.#options.nodeName);
  };

  /** Undefined unless the request is an agent's DNS lookup and the policy exists. The caller is then anonymous. */
  #dnsIdentity(request: ApiRequest): ConsulIdentity | undefined {
    const { access, state, tokens } = this.#options;
    const proof = request.header(DNS_HEADER);
    if (!proof || request.method !== "GET" || !DNS_PATHS.test(request.path) || access === openAccess) return undefined;
    const policy = state.get("aclPolicies", DNS_POLICY);
    if (policy === undefined || !(tokens.isServersToken(proof) || nodeOfToken(state, proof))) return undefined;
    let known = this.#cache.get(policy);
    if (known === undefined) {
      const permissions = new RulePermissions(rulesOf(sharedPolicies(state, [DNS_POLICY])));
      this.#cache.set(policy, (known = agentIdentity(`dns ${policy.ModifyIndex}`, permissions)));
    }
    return known;
  }

  #withPermissions(identity: Identity): ConsulIdentity {
    // A task has the rights of its native services only while its allocation runs, so those are never cached.
    const own = identity.workload && nativeServicesOf(this.#options.state, identity.workload);
    if (own?.length) return this.#grant(identity, [...this.#policiesOf(identity), ...own.map(nativeServicePolicy)]);
    let known = this.#cache.get(identity);
    if (known === undefined) this.#cache.set(identity, (known = this.#grant(identity, this.#policiesOf(identity))));
    return known;
  }

  #grant(identity: Identity, granting: readonly GrantingPolicy[]): ConsulIdentity {
    const permissions = identity.management ? ALL_PERMISSIONS : new RulePermissions(rulesOf(granting));
    const key = `${identity.key}\0consul ${this.#generation} ${granting.length}`;
    return consulIdentity(identity, permissions, key, granting);
  }

  /** All tasks of a namespace get this role, beside their native services and the policies of their job. */
  #taskRole(namespace: string): ConsulRole | undefined {
    return roleOf(this.#options.state, taskRoleName(namespace));
  }

  #policiesOf(identity: Identity): readonly GrantingPolicy[] {
    if (identity.management) return [must(builtInPolicy(GLOBAL_MANAGEMENT_ID), "it is built in")];
    // The token store makes a new identity when one of its policies or roles changes, so the cache misses then.
    return [...this.#consulPoliciesOf(identity), ...sharedPolicies(this.#options.state, identity.policies)];
  }

  #consulPoliciesOf(identity: Identity): readonly GrantingPolicy[] {
    const { state, region } = this.#options;
    if (identity.workload !== undefined) {
      const role = this.#taskRole(identity.workload.namespace);
      return role === undefined ? [] : directPolicies(state, role, region);
    }
    const accessor = isAuthenticated(identity) ? identity.token?.AccessorID : ANONYMOUS_ACCESSOR;
    const grants = accessor === undefined ? undefined : state.get("consulTokenGrants", accessor);
    return grants === undefined ? [] : policiesOf(state, grants, region);
  }
}

/** Checks that the identity may call the endpoint. `nodeName` is that of the receiving agent. @throws 403 */
export function authorizeEndpoint(
  identity: Identity,
  { capability }: Endpoint,
  params: Readonly<Record<string, string>>,
  nodeName: string,
): void {
  if (capability === "none" || identity.management) return;
  if (capability === "management") throw errors.managementNeeded();
  const { resource, access, where } = requirementOf(capability);
  if (where === "rows" || where === "body") return;
  const name = where === "agent" ? nodeName : where === "" ? "" : (params[where] ?? "");
  assertAllowed(identity as ConsulIdentity, resource, access, name);
}

/** The token store reports an unknown token as "Permission denied", but Consul clients match "ACL not found". */
function unknownToken(error: unknown): never {
  if (error instanceof SteppeError && error.status === 403) throw errors.tokenUnknown({}, error);
  throw error;
}

const requirements = new Map<string, Requirement>();

/**
 * Parses `RESOURCE:ACCESS[@WHERE]`. Examples:
 * - `key:write@key`: the resource name is the path parameter `key`.
 * - `agent:read@agent`: the name is that of the receiving agent.
 * - `service:read@rows`: the handler omits rows that the caller may not read.
 * - `service:write@body`: the name is in the body or the state, so the handler checks it.
 * - `operator:read`: the resource has no names.
 */
export function requirementOf(capability: string): Requirement {
  let known = requirements.get(capability);
  if (known === undefined) {
    const [permission = "", where = ""] = capability.split("@");
    const [resource = "", access = ""] = permission.split(":");
    known = { resource: resource as Resource, access: access as Access, where };
    requirements.set(capability, known);
  }
  return known;
}
