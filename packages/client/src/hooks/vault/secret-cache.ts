import { VaultError } from "@steppe/api/vault";
import { Backoff, errorMessage, inBackground, pause } from "@steppe/shared";

import { fetchSecret, type SecretQuery, type VaultSecret } from "./secret-request.js";
import { reportDeniedRenewal, RETRY_MS, SHORTEST_RENEWAL_SHARE, type VaultSession } from "./session.js";

/** Vault has no blocking queries, so a stored secret is read again after this time. */
const POLL_MS = 5 * 60_000;
/** Protects Vault from a lifetime of zero, and from a node whose clock is ahead. */
const LIFETIME_MIN_MS = 2_000;

/** A response, with the wall-clock time at which it arrived. */
export interface FetchedSecret {
  readonly secret: VaultSecret;
  readonly fetchedAtMs: number;
}

export interface SecretCacheOptions {
  readonly session: VaultSession;
  readonly token: () => string;
  readonly onDenied: () => void;
  readonly onChange: () => void;
  /** Called when `issued` has changed. */
  readonly onIssued: () => void;
}

interface Entry {
  readonly query: SecretQuery;
  /** Ends the current watch. */
  stop: AbortController;
  fetched: FetchedSecret | undefined;
  /** The error of the last request, or "". */
  failure: string;
  /** It was fetched with a token that has been replaced. */
  isOutdated?: boolean;
  /** When the lease ends, if a renewal or the token's end has changed that. */
  leaseEndMs?: number | undefined;
  /** When the credential expires that `fetched` has replaced, and that the task may still use. */
  replacedExpiryMs?: number | undefined;
}

export type SecretReader = Pick<SecretCache, "read">;

export const keyOf = ({ kind, path, data, destination }: SecretQuery): string =>
  `vault:${JSON.stringify([kind, path, Object.entries(data ?? {}).sort(), destination])}`;

const PKI_KEY_PREFIX = 'vault:["pki"';

/** Vault created the secret for this request, so a second request would yield a different one. */
const isIssued = ({ kind }: SecretQuery, secret: VaultSecret): boolean =>
  kind === "write" || kind === "pki" || Boolean(secret.lease_id);

/**
 * The secrets that one task's templates use. It renews leases, and fetches a secret again before it expires. After a
 * failure the last value stays, so that an outage of Vault does not affect a running task.
 */
export class SecretCache {
  readonly #options: SecretCacheOptions;
  readonly #entries = new Map<string, Entry>();
  /** What an earlier agent was issued, until a template asks for it. */
  #restored = new Map<string, FetchedSecret>();

  constructor(options: SecretCacheOptions) {
    this.#options = options;
    options.session.signal.addEventListener("abort", () => this.#entries.forEach(({ stop }) => stop.abort()));
  }

  /** The credentials and certificates that the next agent must reuse, because new ones would restart the task. */
  get issued(): Record<string, FetchedSecret> {
    const issued = Object.fromEntries(this.#restored);
    for (const [key, { query, fetched, isOutdated }] of this.#entries)
      if (fetched && !isOutdated && isIssued(query, fetched.secret)) issued[key] = fetched;
    return issued;
  }

  restore(issued: Readonly<Record<string, FetchedSecret>>): void {
    this.#restored = new Map(Object.entries(issued));
  }

  /** Returns the cached secret or the reason why there is none. The first call starts to watch it. */
  read(query: SecretQuery): { secret: VaultSecret | undefined } & Pick<Entry, "failure" | "replacedExpiryMs"> {
    const key = keyOf(query);
    let entry = this.#entries.get(key);
    if (entry === undefined) {
      entry = { query, stop: new AbortController(), fetched: this.#restored.get(key), failure: "" };
      this.#restored.delete(key);
      this.#entries.set(key, entry);
      if (!this.#options.session.signal.aborted)
        inBackground(this.#watch(entry, entry.fetched ? "restored" : "missing"));
    }
    return { secret: entry.fetched?.secret, failure: entry.failure, replacedExpiryMs: entry.replacedExpiryMs };
  }

  /**
   * A reader for the task's replacement. It reads a stored secret once more, because that may have changed since the
   * last poll. It requests no other secret, because Vault might issue credentials that no task uses.
   */
  preview(): SecretReader {
    const { session, token } = this.#options;
    const fresh = new Map<string, ReturnType<SecretReader["read"]>>();
    const read: SecretReader["read"] = (query) => {
      const key = keyOf(query);
      const secret = this.#entries.get(key)?.fetched?.secret;
      if (!secret || isIssued(query, secret))
        return { secret, failure: secret ? "" : "the running task has not read it" };
      const loading = { secret: undefined, failure: "" };
      if (!fresh.has(key)) {
        fresh.set(key, loading);
        inBackground(
          fetchSecret(session, token(), query).then(
            (current) => fresh.set(key, { secret: current, failure: "" }),
            (error: unknown) => fresh.set(key, { secret: undefined, failure: errorMessage(error) }),
          ),
        );
      }
      return fresh.get(key) ?? loading;
    };
    return { read };
  }

  /** Stops watching all other keys. */
  retain(keys: ReadonlySet<string>): void {
    this.#restored.clear();
    for (const [key, { stop }] of this.#entries) {
      if (keys.has(key)) continue;
      stop.abort();
      this.#entries.delete(key);
    }
  }

  /** Tries once to fetch everything with a new token, because leases end with the old one. Certificates stay valid. */
  async refresh(tokenExpiryMs: number): Promise<void> {
    for (const key of this.#restored.keys()) if (!key.startsWith(PKI_KEY_PREFIX)) this.#restored.delete(key);
    const stale = [...this.#entries.values()].filter(({ query, fetched }) => query.kind !== "pki" || !fetched);
    await Promise.all(
      stale.map(async (entry) => {
        entry.stop.abort();
        entry.stop = new AbortController();
        entry.isOutdated = true;
        if (entry.fetched?.secret.lease_id) entry.leaseEndMs = Math.min(expiryOf(entry) ?? Infinity, tokenExpiryMs);
        inBackground(this.#watch(entry, (await this.#fetch(entry)) ? "fetched" : "missing"));
      }),
    );
  }

  async #watch(entry: Entry, start: "missing" | "fetched" | "restored"): Promise<void> {
    const { clock, random, signal: session } = this.#options.session;
    const { signal } = entry.stop;
    const retry = new Backoff({ ...RETRY_MS, random });
    if (start !== "missing") await this.#waitUntilStale(entry, start === "restored", signal);
    while (!signal.aborted && !session.aborted) {
      if (await this.#fetch(entry)) {
        retry.reset();
        await this.#waitUntilStale(entry, false, signal);
      } else await pause(clock, retry.nextMs(), signal);
    }
  }

  /** Returns false after a failure. */
  async #fetch(entry: Entry): Promise<boolean> {
    const { session, token, onDenied, onChange, onIssued } = this.#options;
    const { query, stop } = entry;
    try {
      const secret = await fetchSecret(session, token(), query);
      if (stop.signal.aborted) return false;
      entry.replacedExpiryMs = expiryOf(entry);
      entry.leaseEndMs = undefined;
      entry.fetched = { secret, fetchedAtMs: session.clock.nowMs() };
      entry.failure = "";
      entry.isOutdated = false;
      if (isIssued(query, secret)) onIssued();
      onChange();
      return true;
    } catch (error) {
      if (stop.signal.aborted) return false;
      if (error instanceof VaultError && error.status === 403) onDenied();
      const reason = errorMessage(error);
      if (entry.fetched && entry.failure === "")
        session.notify(`Keeping the last value of ${query.path}, retrying: ${reason}`);
      entry.failure = reason;
      return false;
    }
  }

  async #waitUntilStale(entry: Entry, isRestored: boolean, signal: AbortSignal): Promise<void> {
    const { query, fetched } = entry;
    if (fetched === undefined) return;
    const { clock, random } = this.#options.session;
    const { secret, fetchedAtMs } = fetched;
    if (secret.renewable && secret.lease_id) return await this.#renewWhilePossible(entry, secret, isRestored, signal);
    const rotationMs = untilRotationMs(secret);
    // Vault rotates the password of a static role when `ttl` has passed, so an earlier read would return the old one.
    if (rotationMs !== undefined) return await pause(clock, Math.min(POLL_MS, rotationMs + 1000), signal);
    const staleAfterMs = Math.max(LIFETIME_MIN_MS, lifetimeMs(query, fetched)) * (0.85 + 0.1 * random.next());
    await pause(clock, Math.max(0, staleAfterMs - (isRestored ? clock.nowMs() - fetchedAtMs : 0)), signal);
  }

  async #renewWhilePossible(entry: Entry, secret: VaultSecret, atOnce: boolean, signal: AbortSignal): Promise<void> {
    const { session, token } = this.#options;
    const { clock, random } = session;
    const leaseMs = Math.max(LIFETIME_MIN_MS, (secret.lease_duration ?? 0) * 1000);
    const body = { lease_id: secret.lease_id, increment: 0 };
    const retry = new Backoff({ ...RETRY_MS, random });
    let delayMs = atOnce ? 0 : leaseMs * 0.6;
    for (;;) {
      await pause(clock, delayMs, signal);
      if (signal.aborted) return;
      try {
        const renewal = { method: "PUT", path: "sys/leases/renew", token: token(), body } as const;
        const grantedMs = ((await session.request<VaultSecret>(renewal)).lease_duration ?? 0) * 1000;
        retry.reset();
        if (signal.aborted) return;
        entry.leaseEndMs = clock.nowMs() + grantedMs;
        delayMs = grantedMs * 0.6;
        if (grantedMs < leaseMs * SHORTEST_RENEWAL_SHARE) return await pause(clock, grantedMs / 2, signal);
      } catch (error) {
        reportDeniedRenewal(session, error, "the lease of a secret", "sys/leases/renew");
        if (error instanceof VaultError && !error.isTemporary) {
          if (!signal.aborted) entry.leaseEndMs = clock.nowMs();
          return;
        }
        delayMs = retry.nextMs();
      }
    }
  }
}

/** Undefined unless the secret is the password of a static role. */
function untilRotationMs({ data }: VaultSecret): number | undefined {
  const { rotation_period: period, rotation_schedule: schedule, ttl } = data ?? {};
  return (period ?? schedule) !== undefined && typeof ttl === "number" ? ttl * 1000 : undefined;
}

/** By the wall clock. Undefined for a stored secret, which does not expire. */
function expiryOf({ query, fetched, leaseEndMs }: Entry): number | undefined {
  if (!fetched) return undefined;
  const validMs = isIssued(query, fetched.secret) ? lifetimeMs(query, fetched) : untilRotationMs(fetched.secret);
  return leaseEndMs ?? (validMs === undefined ? undefined : fetched.fetchedAtMs + validMs);
}

function lifetimeMs(query: SecretQuery, { secret, fetchedAtMs }: FetchedSecret): number {
  const { certificate, expiration } = secret.data ?? {};
  if (query.data && certificate !== undefined && typeof expiration === "number") return expiration * 1000 - fetchedAtMs;
  const leaseMs = (secret.lease_duration || secret.auth?.lease_duration || 0) * 1000 || POLL_MS;
  // Version 1 of the key/value store suggests 32 days, unless the secret has a key `ttl`.
  return isIssued(query, secret) ? leaseMs : Math.min(POLL_MS, leaseMs);
}
