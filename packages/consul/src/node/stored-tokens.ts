import { rm } from "node:fs/promises";

import type { ApiRequest, ApiResponse } from "@steppe/pipeline";
import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, Mutex, type Timer } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { CONFIRMATION_AGE_MAX_MS, type KnownTokens, TokenLookup } from "../access/token-lookup.js";

const REFRESH_INTERVAL_MS = 60_000;
/** An unchanged file is written this often, to renew its time. */
const REWRITE_INTERVAL_MS = 10 * 60_000;

interface StoredTokensOptions {
  readonly file: string;
  /** The agent's own configuration enables ACLs, so an earlier response that they are off is outdated. */
  readonly expectsAcls: boolean;
  readonly send: (request: ApiRequest) => Promise<ApiResponse>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Keeps a node's token lookups current and on disk, so that its local API works after a restart without servers. */
export class StoredTokens {
  readonly lookup: TokenLookup;
  readonly #options: StoredTokensOptions;
  readonly #writes = new Mutex();
  readonly #stopped = new AbortController();
  #timer: Timer | undefined;
  #refreshing: Promise<void> | undefined;
  #isWriteQueued = false;
  #writtenMs = -Infinity;

  constructor(options: StoredTokensOptions) {
    this.#options = options;
    this.lookup = new TokenLookup(options.send, options.clock, () => this.#save());
  }

  async start(): Promise<void> {
    const { file, clock, logger } = this.#options;
    await this.#restore().catch((error: unknown) => logger.warn(`consul: ignoring ${file}: ${errorMessage(error)}`));
    const refresh = (): void =>
      inBackground((this.#refreshing ??= this.#refresh().finally(() => (this.#refreshing = undefined))));
    this.#timer = clock.every(REFRESH_INTERVAL_MS, refresh, BACKGROUND);
    refresh();
  }

  /** Call this when the servers respond again, so that a token which was deleted meanwhile stops working at once. */
  recheck(): void {
    this.lookup.forgetLookups();
    inBackground(this.#refresh());
  }

  /** Resolves when everything is on disk. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#timer?.clear();
    await this.#writes.run(() => Promise.resolve());
  }

  async #restore(): Promise<void> {
    const { file, expectsAcls, clock } = this.#options;
    const text = await readIfExists(file);
    if (text === undefined) return;
    const { aclsDisabled, tokens, savedAtMs } = JSON.parse(text) as Partial<KnownTokens> & { savedAtMs: number };
    const ageMs = Math.abs(clock.nowMs() - savedAtMs);
    const recent = (ageMs < CONFIRMATION_AGE_MAX_MS && tokens) || {};
    this.lookup.restore({ aclsDisabled: aclsDisabled === true && !expectsAcls, tokens: recent }, ageMs);
  }

  async #refresh(): Promise<void> {
    try {
      await this.lookup.refresh(this.#stopped.signal);
    } catch {
      // The node agent logs that it has no server, and the next interval tries again.
      return;
    }
    if (this.#options.clock.monotonicMs() - this.#writtenMs >= REWRITE_INTERVAL_MS) this.#save();
  }

  #save(): void {
    if (this.#isWriteQueued || this.#stopped.signal.aborted) return;
    this.#isWriteQueued = true;
    inBackground(this.#writes.run(() => this.#write()));
  }

  async #write(): Promise<void> {
    const { file, clock, logger } = this.#options;
    this.#isWriteQueued = false;
    try {
      await writeDurably(file, JSON.stringify({ ...this.lookup.known, savedAtMs: clock.nowMs() }));
      this.#writtenMs = clock.monotonicMs();
    } catch (error) {
      logger.warn(`consul: the permissions of tokens cannot be stored in ${file}: ${errorMessage(error)}`);
      this.#writtenMs = -Infinity;
      // The old content may grant what has been revoked. A removal also works on a full disk.
      await rm(file, { force: true });
    }
  }
}
