import { VaultError } from "@steppe/api/vault";
import { Backoff, errorMessage, pause } from "@steppe/shared";

import { reportDeniedRenewal, RETRY_MS, SHORTEST_RENEWAL_SHARE, type VaultSession } from "./session.js";

/** A policy can deny a read again and again, so denials trigger a renewal at most this often. */
const CHECK_INTERVAL_MS = 10_000;
/** A token that Vault does not renew is replaced after this share of its lifetime, and up to a tenth later. */
const REPLACEMENT_SHARE = 0.7;

/** The `auth` object in Vault's responses. */
export interface VaultAuth {
  readonly client_token: string;
  /** In seconds. 0 means that the token never expires. */
  readonly lease_duration: number;
  readonly renewable: boolean;
}

/** Logs in with a workload identity. @throws VaultError */
export async function logIn(session: VaultSession, path: string, role: string, jwt: string): Promise<VaultAuth> {
  const login = { method: "PUT", path: `auth/${path}/login`, body: { jwt, role } } as const;
  const { auth } = await session.request<{ auth?: VaultAuth }>(login);
  if (!auth?.client_token) throw new VaultError(400, "Vault's response has no token");
  return auth;
}

/** Vault also responds 400 while it cannot fetch this cluster's public keys, which can pass. */
export function isRefusal(error: unknown): boolean {
  return error instanceof VaultError && !error.isTemporary && !/fetching keys|keyset/i.test(error.message);
}

/** Keeps one Vault token alive for as long as Vault allows. */
export class TokenRenewal {
  /** Resolves when the token is revoked or about to expire, or the session ends. */
  readonly spent: Promise<void>;
  /** By the wall clock. */
  expiryMs: number;
  readonly #session: VaultSession;
  #renewNow: () => void = () => undefined;
  #checkedAtMs: number;

  /** `ageMs`: the time since the login. The token of an earlier agent is renewed at once. */
  constructor(session: VaultSession, auth: VaultAuth, ageMs: number) {
    const { clock, random, signal } = session;
    this.#session = session;
    this.#checkedAtMs = clock.monotonicMs();
    this.expiryMs = clock.nowMs() - ageMs + auth.lease_duration * 1000;
    const usableMs = auth.lease_duration * 1000 * (REPLACEMENT_SHARE + 0.1 * random.next());
    this.spent = auth.renewable
      ? this.#renewWhilePossible(auth, ageMs > 0)
      : pause(clock, Math.max(0, usableMs - ageMs), signal);
  }

  /** Call this when Vault denies a request, which may mean that the token was revoked. */
  check(): void {
    if (this.#session.clock.monotonicMs() - this.#checkedAtMs >= CHECK_INTERVAL_MS) this.#renewNow();
  }

  async #renewWhilePossible(
    { client_token: token, lease_duration: increment }: VaultAuth,
    atOnce: boolean,
  ): Promise<void> {
    const { request, notify, signal, clock, random } = this.#session;
    const retry = new Backoff({ ...RETRY_MS, random });
    let delayMs = atOnce ? 0 : increment * 500;
    for (;;) {
      await pause(clock, delayMs, signal, new Promise((resolve) => (this.#renewNow = resolve)));
      if (signal.aborted) return;
      this.#checkedAtMs = clock.monotonicMs();
      try {
        const renewal = { method: "PUT", path: "auth/token/renew-self", token, body: { increment } } as const;
        const { lease_duration: seconds } = (await request<{ auth: VaultAuth }>(renewal)).auth;
        retry.reset();
        this.expiryMs = clock.nowMs() + seconds * 1000;
        delayMs = seconds * 500;
        if (!(seconds >= increment * SHORTEST_RENEWAL_SHARE)) return await pause(clock, delayMs, signal);
      } catch (error) {
        reportDeniedRenewal(this.#session, error, "the Vault token", "auth/token/renew-self");
        if (signal.aborted || (error instanceof VaultError && !error.isTemporary)) {
          this.expiryMs = clock.nowMs();
          return;
        }
        const reason = errorMessage(error);
        if (retry.isNewReason(reason)) notify(`Cannot renew the Vault token, retrying: ${reason}`);
        delayMs = retry.nextMs();
      }
    }
  }
}
