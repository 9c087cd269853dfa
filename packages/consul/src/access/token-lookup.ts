import { createHash } from "node:crypto";

import { type ApiRequest, type ApiResponse, bodyText, makeRequest } from "@steppe/pipeline";
import { BACKGROUND, type Clock, pause } from "@steppe/shared";

import { errors } from "../errors.js";
import { tokenOf } from "./agent-tokens.js";
import { GLOBAL_MANAGEMENT_ID, type GrantingPolicy, rulesOf } from "./grants.js";
import { ALL_PERMISSIONS, type Permissions, RulePermissions } from "./permissions.js";

interface ValidStanding {
  readonly kind: "valid";
  readonly fingerprint: string;
  readonly accessorID: string;
  readonly policies: readonly GrantingPolicy[];
  readonly expiresAtMs?: number;
}

/** What the servers say about a token. Equal `fingerprint`s mean equal permissions. */
export type TokenStanding = ValidStanding | { readonly kind: "unknown" | "aclsDisabled"; readonly fingerprint: string };

/** The last responses of the own region's servers, in a form that can be stored. It has no secrets. */
export interface KnownTokens {
  readonly aclsDisabled: boolean;
  /** By the hash of the token. */
  readonly tokens: Readonly<Record<string, ValidStanding>>;
}

interface TokenView {
  readonly AccessorID: string;
  readonly ExpandedPolicies?: readonly GrantingPolicy[];
  readonly ExpirationTime?: string;
}

const ACLS_DISABLED: TokenStanding = { kind: "aclsDisabled", fingerprint: "all" };
const UNKNOWN: TokenStanding = { kind: "unknown", fingerprint: "none" };
/** How long a caller waits for the servers if their earlier response can stand in. */
const WAIT_MS = 1000;
const REQUEST_TIMEOUT_MS = 10_000;
/** Turning ACLs on takes a restart of the servers, so this response is reused for a while. */
const DISABLED_TTL_MS = 30_000;
/** This covers an upgrade or a reboot. A node that was without servers for longer may have missed any deletion. */
export const CONFIRMATION_AGE_MAX_MS = 3_600_000;
const TOKENS_MAX = 10_000;
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;

interface Lookup {
  readonly standing: Promise<TokenStanding>;
  readonly startedMs: number;
}

/** Undefined for a token that does not exist. */
export function permissionsFrom(standing: TokenStanding): Permissions | undefined {
  if (standing.kind !== "valid") return standing.kind === "unknown" ? undefined : ALL_PERMISSIONS;
  const { policies } = standing;
  return policies.some(({ ID }) => ID === GLOBAL_MANAGEMENT_ID)
    ? ALL_PERMISSIONS
    : new RulePermissions(rulesOf(policies));
}

const keyOf = (token: string, region: string): string =>
  createHash("sha256").update(`${region}\0${token}`).digest("base64");

/**
 * Asks the servers about a token each time that it is used, so that a deleted or expired token stops working at once
 * wherever an agent responds from its own memory. While no server responds, their last response counts: local proxies
 * and services must keep working in an outage.
 */
export class TokenLookup {
  readonly #send: (request: ApiRequest) => ApiResponse | Promise<ApiResponse>;
  readonly #clock: Clock;
  readonly #onChange: () => void;
  readonly #last = new Map<string, { standing: TokenStanding; token: string; region: string; atMs: number }>();
  /** When each region last said that it has no ACLs. That holds for all tokens. */
  readonly #disabledAtMs = new Map<string, number>();
  /** What an earlier agent knew. It counts only after a lookup has failed, and until one succeeds. */
  #restored: KnownTokens | undefined;
  #restoredAtMs = -Infinity;
  #hasFailed = false;
  /** Concurrent requests with one token share a lookup. */
  readonly #pending = new Map<string, Lookup>();

  /** `send` takes a request with a path of Consul's API to a server. `onChange` is called when `known` may differ. */
  constructor(
    send: (request: ApiRequest) => ApiResponse | Promise<ApiResponse>,
    clock: Clock,
    onChange: () => void = () => undefined,
  ) {
    this.#send = send;
    this.#clock = clock;
    this.#onChange = onChange;
  }

  /**
   * `region` is "" for this agent's own. `isCached`: an earlier response stands in, because no server has responded.
   * Rejects if none has ever responded about the token.
   */
  async standingOf(token: string, region = ""): Promise<TokenStanding & { readonly isCached?: true }> {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - (this.#disabledAtMs.get(region) ?? -Infinity) < DISABLED_TTL_MS) return ACLS_DISABLED;
    const key = keyOf(token, region);
    const { standing, startedMs } = this.#pending.get(key) ?? this.#start(key, token, region);
    if (this.#lastResponse(key, region) !== undefined) {
      const waited = new AbortController();
      const timeout = pause(this.#clock, Math.max(0, startedMs + WAIT_MS - nowMs), waited.signal);
      const current = await Promise.race([standing.catch(() => undefined), timeout]);
      waited.abort();
      if (current) return current;
      const last = this.#lastResponse(key, region);
      if (last !== undefined) return { ...last, isCached: true };
    }
    try {
      return await standing;
    } catch (error) {
      const last = this.#lastResponse(key, region);
      if (last === undefined) throw error;
      return { ...last, isCached: true };
    }
  }

  /** What the own region's leader says about the token now. Rejects if it does not respond. */
  async confirm(token: string): Promise<TokenStanding> {
    return this.#remember(keyOf(token, ""), token, "", await this.#fetch(token, "", "consistent"));
  }

  /** Call this when the servers respond again. A lookup from the outage can hang, so no caller may join it. */
  forgetLookups(): void {
    this.#pending.clear();
  }

  /** See `AgentCacheOptions.permissionsOf`. The region that holds the data judges the token. */
  readonly permissionsOf = async (request: ApiRequest): Promise<string> =>
    (await this.standingOf(tokenOf(request), request.query.get("dc"))).fingerprint;

  get known(): KnownTokens {
    const tokens: Record<string, ValidStanding> = {};
    for (const [key, { standing, region }] of this.#last)
      if (region === "" && standing.kind === "valid") tokens[key] = standing;
    return { aclsDisabled: this.#disabledAtMs.has(""), tokens };
  }

  restore(known: KnownTokens, ageMs: number): void {
    this.#restored = known;
    this.#restoredAtMs = this.#clock.monotonicMs() - ageMs;
  }

  /** Whether the own region's servers have last responded about the token more than an hour ago. */
  isOverdue(token: string): boolean {
    const confirmedAtMs = this.#last.get(keyOf(token, ""))?.atMs ?? this.#restoredAtMs;
    return this.#clock.monotonicMs() - confirmedAtMs > CONFIRMATION_AGE_MAX_MS;
  }

  /**
   * Looks up the own region's valid tokens again, one at a time, so that a token which was deleted and not used since
   * does not work in the next outage. The empty token shows whether ACLs are on. Rejects if no server responds.
   */
  async refresh(signal: AbortSignal): Promise<void> {
    const valid = [...this.#last.values()].filter(({ standing, region }) => region === "" && standing.kind === "valid");
    for (const token of new Set(["", ...valid.map((entry) => entry.token)])) {
      signal.throwIfAborted();
      const key = keyOf(token, "");
      await (this.#pending.get(key) ?? this.#start(key, token, "")).standing;
    }
  }

  #lastResponse(key: string, region: string): TokenStanding | undefined {
    const restored = region === "" && this.#hasFailed ? this.#restored : undefined;
    if (this.#disabledAtMs.has(region) || restored?.aclsDisabled === true) return ACLS_DISABLED;
    const last = this.#last.get(key)?.standing ?? restored?.tokens[key];
    return last?.kind === "valid" && (last.expiresAtMs ?? Infinity) <= this.#clock.nowMs() ? UNKNOWN : last;
  }

  #start(key: string, token: string, region: string): Lookup {
    const isCurrent = (): boolean => this.#pending.get(key) === lookup;
    const standing = this.#fetch(token, region, "stale")
      .then(
        (current) => {
          if (isCurrent()) return this.#remember(key, token, region, current);
          if (current.kind !== "valid" || this.#last.has(key)) return current;
          // This response may be outdated, so it is not stored. `refresh` repeats only the lookups of known tokens.
          return (this.#pending.get(key) ?? this.#start(key, token, region)).standing.catch(() => current);
        },
        (error: unknown) => {
          if (region === "") this.#hasFailed = true;
          throw error;
        },
      )
      .finally(() => isCurrent() && this.#pending.delete(key));
    const lookup: Lookup = { standing, startedMs: this.#clock.monotonicMs() };
    this.#pending.set(key, lookup);
    return lookup;
  }

  #remember(key: string, token: string, region: string, standing: TokenStanding): TokenStanding {
    const before = this.#disabledAtMs.has(region) ? ACLS_DISABLED : (this.#last.get(key)?.standing ?? UNKNOWN);
    const endsRestored = region === "" && this.#restored !== undefined;
    if (endsRestored) this.#restored = undefined;
    if (standing.kind === "aclsDisabled") this.#disabledAtMs.set(region, this.#clock.monotonicMs());
    else this.#disabledAtMs.delete(region);
    if (this.#last.size >= TOKENS_MAX) this.#last.clear();
    if (standing.kind === "aclsDisabled") this.#last.delete(key);
    // Guessed tokens must not push the valid ones out.
    else if (standing.kind === "valid" || this.#last.has(key))
      this.#last.set(key, { standing, token, region, atMs: this.#clock.monotonicMs() });
    if (region === "" && (endsRestored || standing.fingerprint !== before.fingerprint)) this.#onChange();
    return standing;
  }

  async #fetch(token: string, region: string, mode: "stale" | "consistent"): Promise<TokenStanding> {
    const headers: Record<string, string> = token === "" ? {} : { "x-consul-token": token };
    const url = `/v1/acl/token/self?expanded=true&${mode}=${region && `&dc=${encodeURIComponent(region)}`}`;
    const timeout = new AbortController();
    const timer = this.#clock.after(REQUEST_TIMEOUT_MS, () => timeout.abort(), BACKGROUND);
    try {
      const response = await this.#send(makeRequest({ url, headers }, timeout));
      const text = await bodyText(response, RESPONSE_BYTES_MAX);
      if (response.status === 401) return ACLS_DISABLED;
      if (response.status === 403) return UNKNOWN;
      if (response.status !== 200) throw errors.catalogRefused({ path: url, status: response.status, answer: "" });
      const view = JSON.parse(text) as TokenView;
      const { AccessorID: accessorID, ExpandedPolicies: policies = [], ExpirationTime: expiration } = view;
      const fingerprint = createHash("sha256").update(JSON.stringify(policies)).digest("base64");
      return {
        kind: "valid",
        accessorID,
        policies,
        fingerprint,
        ...(expiration && { expiresAtMs: Date.parse(expiration) }),
      };
    } finally {
      timer.clear();
    }
  }
}
