import {
  type AccessControl,
  type ApiRequest,
  bodyText,
  type Identity,
  openAccess,
  type ApiResponse,
  makeRequest,
} from "@steppe/pipeline";
import type { Clock } from "@steppe/shared";

import { tokenOf } from "../acl/agent-tokens.js";
import { authorizeEndpoint } from "../acl/consul-access.js";
import { GLOBAL_MANAGEMENT_ID, type GrantingPolicy, rulesOf } from "../acl/grants.js";
import { consulIdentity, type ConsulIdentity } from "../acl/identity.js";
import { ALL_PERMISSIONS, RulePermissions } from "../acl/permissions.js";
import { errors } from "../errors.js";

/** How long a resolved token is cached. This is Consul's default token TTL. */
const CACHE_TTL_MS = 30_000;
const TOKENS_MAX = 10_000;
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;

export interface NodeAccessOptions {
  readonly nodeName: string;
  readonly clock: Clock;
  /** Sends a request to the servers' Consul API. */
  readonly forward: (request: ApiRequest) => Promise<ApiResponse>;
}

interface CacheEntry {
  readonly identity: ConsulIdentity;
  readonly fetchedAtMs: number;
}

/**
 * Access control on a node agent. It fetches a token's policies from the servers and caches them. While the servers are
 * unreachable, expired cache entries stay valid.
 */
export class NodeAccess implements AccessControl {
  readonly #options: NodeAccessOptions;
  readonly #cache = new Map<string, CacheEntry>();

  constructor(options: NodeAccessOptions) {
    this.#options = options;
  }

  async authenticate(request: ApiRequest): Promise<Identity> {
    const { clock } = this.#options;
    const token = tokenOf(request);
    const cached = this.#cache.get(token);
    if (cached !== undefined && clock.monotonicMs() - cached.fetchedAtMs < CACHE_TTL_MS) return cached.identity;
    const identity = await this.#resolve(token).catch((error: unknown) => {
      if (cached === undefined) throw error;
      return cached.identity;
    });
    if (identity === undefined) {
      this.#cache.delete(token);
      throw errors.tokenUnknown();
    }
    if (this.#cache.size >= TOKENS_MAX) this.#cache.clear();
    this.#cache.set(token, { identity, fetchedAtMs: clock.monotonicMs() });
    return identity;
  }

  readonly authorize: AccessControl["authorize"] = (identity, endpoint, _namespace, params) =>
    authorizeEndpoint(identity, endpoint, params, this.#options.nodeName);

  /** Resolves a token on the servers. Returns undefined for an unknown token, and rejects if the request fails. */
  async #resolve(token: string): Promise<ConsulIdentity | undefined> {
    const headers: Record<string, string> = token === "" ? {} : { "x-consul-token": token };
    const url = "/v1/acl/token/self?expanded=true&stale=";
    const response = await this.#options.forward(makeRequest({ url, headers }));
    const unrestricted = await openAccess.authenticate(makeRequest({ url }));
    if (response.status === 401) return consulIdentity(unrestricted, ALL_PERMISSIONS, "");
    if (response.status === 403) return undefined;
    if (response.status !== 200) throw errors.catalogRefused({ path: url, status: response.status, answer: "" });
    const view = JSON.parse(await bodyText(response, RESPONSE_BYTES_MAX)) as TokenView;
    const { ExpandedPolicies: policies = [], AccessorID } = view;
    const management = policies.some(({ ID }) => ID === GLOBAL_MANAGEMENT_ID);
    const permissions = management ? ALL_PERMISSIONS : new RulePermissions(rulesOf(policies));
    const inner = consulIdentity(unrestricted, permissions, AccessorID, policies);
    return { ...inner, management, key: AccessorID, caller: AccessorID, authenticated: token !== "" };
  }
}

interface TokenView {
  readonly AccessorID: string;
  readonly ExpandedPolicies?: readonly GrantingPolicy[];
}
