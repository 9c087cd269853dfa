import type { Clock } from "@steppe/shared";

/** A pending OIDC login, against which the callback is checked. */
export interface OidcRequest {
  readonly methodName: string;
  readonly nonce: string;
  readonly redirectUri: string;
  /** The PKCE code verifier, or "" without PKCE. */
  readonly codeVerifier: string;
}

const LIFETIME_MS = 10 * 60_000;
const REQUESTS_MAX = 4096;

/**
 * Pending OIDC logins, in the leader's memory. After a change of leader, the user must start again. Each login can be
 * completed only once.
 */
export class OidcRequests {
  readonly #clock: Clock;
  readonly #requests = new Map<string, OidcRequest & { readonly untilMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starting a login needs no token, so the number is bounded: the oldest one is dropped. */
  begin(state: string, request: OidcRequest): void {
    const [oldest] = this.#requests.keys();
    if (oldest !== undefined && this.#requests.size >= REQUESTS_MAX) this.#requests.delete(oldest);
    this.#requests.set(state, { ...request, untilMs: this.#clock.monotonicMs() + LIFETIME_MS });
  }

  /** Removes and returns the login with this `state`. Undefined if it is unknown or has expired. */
  end(state: string): OidcRequest | undefined {
    const request = this.#requests.get(state);
    this.#requests.delete(state);
    return request !== undefined && request.untilMs > this.#clock.monotonicMs() ? request : undefined;
  }
}
