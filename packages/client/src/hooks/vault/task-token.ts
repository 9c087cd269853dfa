import { VaultError } from "@steppe/api/vault";
import { Backoff, errorMessage, inBackground, pause } from "@steppe/shared";

import { errors } from "../../errors/index.js";
import { RETRY_MS, SHORTEST_RENEWAL_SHARE, type VaultSession } from "./session.js";

/** A policy can deny a read again and again, so denials trigger a renewal at most this often. */
const CHECK_INTERVAL_MS = 10_000;

/** The `auth` object in Vault's responses. */
export interface VaultAuth {
  readonly client_token: string;
  /** In seconds. 0 means that the token never expires. */
  readonly lease_duration: number;
  readonly renewable: boolean;
}

export interface TaskTokenOptions {
  readonly session: VaultSession;
  readonly authPath: string;
  readonly role: string;
  /** False for `allow_token_expiration`. */
  readonly renews: boolean;
  /** Returns a newly signed workload identity. */
  readonly identity: () => Promise<string>;
  /** Stores a new token where the task and the next agent find it. */
  readonly store: (auth: VaultAuth) => Promise<void>;
  /** Called after a token has replaced one that was revoked or about to expire. */
  readonly onReplaced: () => Promise<void>;
}

/** A task's Vault token: logs in, renews the token, and replaces it when Vault no longer renews it. */
export class TaskToken {
  readonly #options: TaskTokenOptions;
  #auth: VaultAuth | undefined;
  /** The login that is replacing the token, if any. */
  #replacing: Promise<void> | undefined;
  #renewNow: () => void = () => undefined;
  #checkedAtMs = -Infinity;

  constructor(options: TaskTokenOptions) {
    this.#options = options;
  }

  /** Undefined before the first login. */
  get auth(): VaultAuth | undefined {
    return this.#auth;
  }

  /** Resolves when there is a token. Waits while Vault is unavailable, and rejects if Vault refuses the first login. */
  async acquire(): Promise<void> {
    if (this.#auth || this.#replacing) return await this.#replacing;
    await this.#logIn(true);
    inBackground(this.#maintain(false));
  }

  /** Continues with the token of an earlier agent, or logs in again if that is lost. Does not wait for Vault. */
  resume(auth: VaultAuth | undefined): void {
    this.#auth = auth;
    inBackground(this.#maintain(true));
  }

  /** Call this when Vault denies a request, which may mean that the token was revoked. */
  check(): void {
    if (this.#options.session.clock.monotonicMs() - this.#checkedAtMs >= CHECK_INTERVAL_MS) this.#renewNow();
  }

  async #maintain(isResumed: boolean): Promise<void> {
    const { session, renews, onReplaced } = this.#options;
    for (let atOnce = isResumed; ; atOnce = false) {
      if (this.#auth) {
        if (!renews || !this.#auth.renewable || !(this.#auth.lease_duration > 0)) return;
        await this.#renewWhilePossible(this.#auth, atOnce);
      }
      await (this.#replacing = this.#logIn(false));
      this.#replacing = undefined;
      if (session.signal.aborted) return;
      await onReplaced();
    }
  }

  async #renewWhilePossible({ client_token: token, lease_duration: increment }: VaultAuth, atOnce: boolean) {
    const { request, notify, signal, clock, random } = this.#options.session;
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
        delayMs = seconds * 500;
        if (!(seconds >= increment * SHORTEST_RENEWAL_SHARE)) return await pause(clock, delayMs, signal);
      } catch (error) {
        if (signal.aborted || (error instanceof VaultError && !error.isTemporary)) return;
        const reason = errorMessage(error);
        if (retry.isNewReason(reason)) notify(`Cannot renew the Vault token, retrying: ${reason}`);
        delayMs = retry.nextMs();
      }
    }
  }

  /** Retries until it succeeds or the session ends. A running task must outlast any refusal, a new one need not. */
  async #logIn(failsIfRefused: boolean): Promise<void> {
    const { session, authPath, role, identity, store } = this.#options;
    const { request, notify, signal, clock, random } = session;
    const retry = new Backoff({ ...RETRY_MS, random });
    // Reused after a failure, so that a sealed Vault causes no load on the servers.
    let jwt: string | undefined;
    let signedAtMs = 0;
    let auth: VaultAuth | undefined;
    while (!signal.aborted) {
      try {
        if (jwt === undefined || clock.monotonicMs() - signedAtMs > CHECK_INTERVAL_MS)
          [signedAtMs, jwt] = [clock.monotonicMs(), await identity()];
        const login = { method: "PUT", path: `auth/${authPath}/login`, body: { jwt, role } } as const;
        auth ??= (await request<{ auth?: VaultAuth }>(login)).auth;
        if (!auth?.client_token) throw new VaultError(400, "Vault's response has no token");
        await store(auth);
        this.#auth = auth;
        this.#checkedAtMs = clock.monotonicMs();
        return;
      } catch (error) {
        if (signal.aborted) return;
        const reason = errorMessage(error);
        if (failsIfRefused && isRefusal(error)) throw errors.vaultLogin({ path: authPath, reason });
        if (retry.isNewReason(reason)) notify(`Waiting for a Vault token: ${reason}`);
        await pause(clock, retry.nextMs(), signal);
      }
    }
  }
}

/** Vault also responds 400 while it cannot fetch this cluster's public keys, which can pass. */
function isRefusal(error: unknown): boolean {
  return error instanceof VaultError && !error.isTemporary && !/fetching keys|keyset/i.test(error.message);
}
