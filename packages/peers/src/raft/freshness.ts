import { type Message, MessageType } from "raft-ts";

import { type Clock, inBackground } from "@steppe/shared";

/** After this long without a message from the leader, this server may have missed commits. */
const SILENCE_MS = 300;

export interface FreshnessOptions {
  readonly clock: Clock;
  appliedIndex(): number;
  /** Resolves once everything that was committed at the time of the call is applied. */
  readIndex(): Promise<void>;
}

/**
 * Measures how stale a follower's state is. A heartbeat shows that the leader is alive, not that all its entries have
 * arrived: after a start, a pause or a partition, the state can be much older than the last heartbeat. In those cases
 * the follower issues one ReadIndex. From then on, the commit index in each of the leader's messages shows how far it
 * must have applied.
 */
export class Freshness {
  readonly #options: FreshnessOptions;
  #lastMessageMs: number | undefined;
  /** The latest time at which the state was known to be up to date. */
  #upToDateMs: number | undefined;
  /** A commit index from the leader that may not be applied yet, and when it was received. */
  #mark: { readonly index: number; readonly receivedMs: number } | undefined;
  #confirmed = false;
  #confirming = false;

  constructor(options: FreshnessOptions) {
    this.#options = options;
  }

  /** Milliseconds since the state was last up to date; undefined if it has not been since startup. */
  get behindMs(): number | undefined {
    this.#settle();
    return this.#upToDateMs === undefined ? undefined : this.#options.clock.monotonicMs() - this.#upToDateMs;
  }

  /** Called when this server loses leadership: its state was up to date until now. */
  onLeadershipLost(): void {
    this.#upToDateMs = this.#options.clock.monotonicMs();
    this.#confirmed = false;
  }

  onLeaderMessage({ type, commit }: Message): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#lastMessageMs === undefined || nowMs - this.#lastMessageMs > SILENCE_MS) this.#confirmed = false;
    this.#lastMessageMs = nowMs;
    if (!this.#confirmed) return inBackground(this.#confirm(nowMs));
    this.#settle();
    if (type !== MessageType.msgSnap) this.#mark ??= { index: commit, receivedMs: nowMs };
  }

  async #confirm(nowMs: number): Promise<void> {
    if (this.#confirming) return;
    this.#confirming = true;
    this.#mark = undefined;
    try {
      await this.#options.readIndex();
      this.#upToDateMs = nowMs;
      this.#confirmed = true;
    } catch {
      // There is no leader, or this server is stopping. The next message from a leader triggers a retry.
    } finally {
      this.#confirming = false;
    }
  }

  #settle(): void {
    if (this.#mark === undefined || this.#mark.index > this.#options.appliedIndex()) return;
    this.#upToDateMs = this.#mark.receivedMs;
    this.#mark = undefined;
  }
}
