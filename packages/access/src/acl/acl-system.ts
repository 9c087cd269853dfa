import type { Endpoint } from "@steppe/api";
import { type Clock, sleep } from "@steppe/shared";
import type { Change, StateStore } from "@steppe/state";
import { type AclToken, isHashedSecret, TokenType } from "@steppe/structs";

import type { Raft } from "@steppe/peers";
import {
  type AccessControl,
  type ApiRequest,
  type Identity,
  type IdentityVerifier,
  unrestricted,
  withChanges,
  type WorkloadClaims,
  webSocketSecret,
} from "@steppe/pipeline";
import { tokenWithSecret } from "../keyring/snapshot-secrets.js";
import { REGION_CREDENTIAL_PREFIX, verifyRegionCredential } from "../machines/region-credential.js";
import { AccessList } from "./access-list.js";
import { aclErrors } from "./errors.js";
import {
  ANONYMOUS_TOKEN,
  type CompiledPolicies,
  PolicyIdentity,
  RegionIdentity,
  WorkloadIdentity,
} from "./identities.js";

export interface AclSystemOptions {
  readonly state: StateStore;
  readonly clock: Clock;
  readonly raft: Pick<Raft, "isLeader" | "readIndex">;
  readonly verifier: IdentityVerifier;
  /** This server's region, which the credentials of other regions must name. */
  readonly region: string;
}

interface CachedIdentity {
  readonly identity: Identity;
  readonly expiresAtMs: number;
  /** The allocation that the identity is bound to. */
  readonly allocationID?: string;
}

/** The size limit of the caches of identities and access lists. A full cache is cleared. */
const CACHE_SIZE_MAX = 10_000;
/** How long a follower tries to catch up with the leader before it rejects an unknown token. */
const CATCH_UP_MS = 500;
const ANONYMOUS_POLICY = "anonymous";
const NEVER = Infinity;

/**
 * Access control by tokens, roles and policies. A token's permissions are cached until the token, a role or a policy
 * changes, so a request costs one lookup by its secret. The cache has no TTL: every server invalidates it when it
 * applies the change, so a revoked token stops working on the leader at once.
 */
export class AclSystem implements AccessControl {
  readonly #options: AclSystemOptions;
  readonly #cache = new Map<string, CachedIdentity>();
  readonly #lists = new Map<string, CompiledPolicies>();
  #anonymous: Identity | undefined;
  #listCount = 0;

  constructor(options: AclSystemOptions) {
    this.#options = options;
    options.state.subscribe((changes) => this.#observe(changes));
    options.state.onRestore(() => this.#clearCaches());
  }

  authenticate(request: ApiRequest): Identity | Promise<Identity> {
    const secret = secretOf(request);
    if (secret === "") return this.#anonymousIdentity();
    return this.#resolve(secret) ?? this.#resolveSlowly(secret);
  }

  authorize(identity: Identity, endpoint: Endpoint, namespace: string): void {
    if (identity.management) return;
    if (endpoint.regions === true && identity instanceof RegionIdentity) return;
    if (endpoint.tasks === true && identity.workload?.namespace === namespace) return;
    // Accept the capability in any namespace here. Lists of `*` are filtered by row, and a handler checks an object's
    // own namespace.
    const anywhere = endpoint.namespaceOf === "object" || namespace === "*";
    if (!identity.allows(endpoint.capability, anywhere ? undefined : namespace)) throw aclErrors.permissionDenied();
  }

  /** Resolves a secret from the cache or the local state. Undefined if neither has it. @throws 403 */
  #resolve(secret: string): Identity | undefined {
    const cached = this.#cache.get(secret);
    if (cached !== undefined) {
      this.#check(cached);
      return cached.identity;
    }
    if (secret.startsWith(REGION_CREDENTIAL_PREFIX)) return this.#resolveRegion(secret);
    const token = tokenWithSecret(this.#options.state, secret);
    return token === undefined ? undefined : this.#addToCache(secret, this.#tokenIdentity(token));
  }

  #resolveRegion(credential: string): Identity {
    const claims = verifyRegionCredential(this.#options.state, this.#options.region, credential);
    if (claims === undefined) throw aclErrors.permissionDenied();
    const identity = new RegionIdentity(claims.Region);
    return this.#addToCache(credential, { identity, expiresAtMs: claims.ExpiryTimeMs });
  }

  /** Resolves a workload identity, or a token that this follower has not replicated yet. */
  async #resolveSlowly(secret: string): Promise<Identity> {
    if (isJwt(secret)) return this.#resolveWorkload(secret);
    const { raft, clock } = this.#options;
    if (!raft.isLeader()) {
      const caughtUp = raft.readIndex().catch(() => undefined);
      await Promise.race([caughtUp, sleep(clock, CATCH_UP_MS)]);
      const identity = this.#resolve(secret);
      if (identity !== undefined) return identity;
    }
    throw aclErrors.permissionDenied();
  }

  async #resolveWorkload(jwt: string): Promise<Identity> {
    let verified;
    try {
      verified = await this.#options.verifier.verify(jwt);
    } catch (error) {
      throw aclErrors.permissionDenied({}, error);
    }
    const { workload, expiresAtMs } = verified;
    const granted = this.#accessList(this.#workloadPolicies(workload));
    const identity = new WorkloadIdentity(granted, workload);
    return this.#addToCache(jwt, { identity, expiresAtMs, allocationID: workload.allocationID });
  }

  #addToCache(secret: string, cached: CachedIdentity): Identity {
    this.#check(cached);
    if (this.#cache.size >= CACHE_SIZE_MAX) this.#cache.clear();
    this.#cache.set(secret, cached);
    return cached.identity;
  }

  /** @throws 403 if the token has expired, or the workload's allocation is terminal */
  #check({ expiresAtMs, allocationID }: CachedIdentity): void {
    if (expiresAtMs !== NEVER && expiresAtMs <= this.#options.clock.nowMs()) throw aclErrors.tokenExpired();
    if (allocationID === undefined) return;
    const alloc = this.#options.state.get("allocations", allocationID);
    // A finished allocation loses access even if its identity has not expired.
    if (alloc === undefined || TERMINAL_STATUSES.has(alloc.ClientStatus)) throw aclErrors.permissionDenied();
  }

  #anonymousIdentity(): Identity {
    return (this.#anonymous ??= new PolicyIdentity(this.#accessList([ANONYMOUS_POLICY]), ANONYMOUS_TOKEN, "anonymous"));
  }

  #tokenIdentity(token: AclToken): CachedIdentity {
    const expiresAtMs = token.ExpirationTime === null ? NEVER : Date.parse(token.ExpirationTime);
    if (token.Type === TokenType.management) return { identity: unrestricted("management", token), expiresAtMs };
    const granted = this.#accessList(this.#tokenPolicies(token));
    return { identity: new PolicyIdentity(granted, token, token.AccessorID), expiresAtMs };
  }

  #tokenPolicies(token: AclToken): string[] {
    const names = new Set(token.Policies ?? []);
    for (const { ID } of token.Roles ?? []) {
      const role = this.#options.state.get("aclRoles", ID);
      for (const { Name } of role?.Policies ?? []) names.add(Name);
    }
    return [...names];
  }

  #workloadPolicies({ namespace, jobID, group, task }: WorkloadClaims): string[] {
    // A policy without a job ID is for all workloads of its namespace.
    return ["", jobID]
      .flatMap((id) => this.#options.state.byIndex("aclPolicies", "byJob", `${namespace}\0${id}`))
      .filter(({ JobACL: job }) => (!job?.Group || job.Group === group) && (!job?.Task || job.Task === task))
      .map((policy) => policy.Name);
  }

  /** The compiled permissions of the named policies. Policies that do not exist grant nothing. */
  #accessList(names: readonly string[]): CompiledPolicies {
    const sorted = [...names].sort();
    const id = sorted.join("\0");
    let granted = this.#lists.get(id);
    if (granted === undefined) {
      const { state } = this.#options;
      const rules = sorted.flatMap((name) => state.get("aclPolicies", name)?.RulesJSON ?? []);
      granted = { key: `policies ${++this.#listCount}`, list: new AccessList(rules), policies: sorted };
      if (this.#lists.size >= CACHE_SIZE_MAX) this.#lists.clear();
      this.#lists.set(id, granted);
    }
    return granted;
  }

  #observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === "aclTokens" && change.before !== undefined) {
        // The cache has such a token under the secret that its holder sends, which the row lacks.
        if (isHashedSecret(change.before.SecretID)) return this.#clearCaches();
        this.#cache.delete(change.before.SecretID);
      }
      if (PERMISSION_TABLES.has(change.table)) return this.#clearCaches();
    }
  }

  #clearCaches(): void {
    this.#cache.clear();
    this.#lists.clear();
    this.#anonymous = undefined;
  }
}

const PERMISSION_TABLES: ReadonlySet<string> = new Set(["aclPolicies", "aclRoles", "rootKeys", "regions"]);
const TERMINAL_STATUSES: ReadonlySet<string> = new Set(["complete", "failed", "lost"]);

/**
 * The request's token secret, or "" if it has none. It comes from `X-Nomad-Token`, a bearer token, or the WebSocket
 * subprotocols (browsers cannot set other headers on a WebSocket).
 */
export function secretOf(request: Pick<ApiRequest, "header">): string {
  const token = request.header("x-nomad-token");
  if (token) return token;
  const authorization = request.header("authorization");
  if (authorization === undefined) return webSocketSecret(request.header("sec-websocket-protocol"));
  if (!/^bearer /i.test(authorization)) return "";
  return authorization.slice(7).trim();
}

/** The token in `Authorization: Bearer`, or undefined. */
export function bearerOf(request: Pick<ApiRequest, "header">): string | undefined {
  return /^Bearer\s+(\S+)\s*$/i.exec(request.header("authorization") ?? "")?.[1];
}

/** Puts a token into the header that `secretOf` reads first, for APIs that use other headers. */
export function withToken(request: ApiRequest, token: string): ApiRequest {
  return withChanges(request, { headers: { "x-nomad-token": token, authorization: undefined } });
}

/** A JWT has three parts separated by dots, which a token's secret never has. */
function isJwt(secret: string): boolean {
  return secret.length > 100 && secret.split(".").length === 3;
}
