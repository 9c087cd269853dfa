import { type Message, MessageType, RaftState } from "raft-ts";

import type { Clock } from "@steppe/shared";

import { Freshness, type FreshnessOptions } from "./freshness.js";

export type LeadershipListener = (leading: boolean, term: number) => void;

/**
 * Tracks the current leader as this server sees it, and notifies listeners when this server gains or loses leadership.
 */
export class Leadership {
  readonly #clock: Clock;
  readonly #freshness: Freshness;
  readonly #listeners = new Set<LeadershipListener>();
  #state: RaftState = RaftState.follower;
  #lead = 0;
  /** The term for which the listeners were notified of leadership, or 0. */
  #announcedTerm = 0;
  #lastContactMs: number | undefined;
  readonly #contactMs = new Map<number, number>();
  term = 0;

  constructor(options: FreshnessOptions) {
    this.#clock = options.clock;
    this.#freshness = new Freshness(options);
  }

  get leading(): boolean {
    return this.#state === RaftState.leader;
  }

  /** The leader's Raft id, or 0. */
  get leader(): number {
    return this.#lead;
  }

  /** Milliseconds since the leader's last message; 0 on the leader, undefined if there has been none since startup. */
  get silentMs(): number | undefined {
    if (this.leading) return 0;
    return this.#lastContactMs === undefined ? undefined : this.#clock.monotonicMs() - this.#lastContactMs;
  }

  /** Milliseconds since the state was last up to date; 0 on the leader, undefined if it has not been since startup. */
  get behindMs(): number | undefined {
    return this.leading ? 0 : this.#freshness.behindMs;
  }

  onChange(listener: LeadershipListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Records the arrival of a message. */
  recordMessage(message: Message): void {
    const { type, from, term } = message;
    const nowMs = this.#clock.monotonicMs();
    this.#contactMs.set(from, nowMs);
    const byLeader = type === MessageType.msgApp || type === MessageType.msgHeartbeat || type === MessageType.msgSnap;
    if (!byLeader || term < this.term) return;
    this.#lastContactMs = nowMs;
    this.#freshness.onLeaderMessage(message);
  }

  /** Milliseconds since the last message from that server; undefined if there has been none. */
  msSinceContact(id: number): number | undefined {
    const contactMs = this.#contactMs.get(id);
    return contactMs === undefined ? undefined : this.#clock.monotonicMs() - contactMs;
  }

  /**
   * Records Raft's soft state. Returns true if this server just lost leadership; the caller must then call `resign`.
   */
  update(lead: number, state: RaftState): boolean {
    const led = this.leading;
    this.#lead = lead;
    this.#state = state;
    const lost = led && !this.leading;
    if (lost) this.#freshness.onLeadershipLost();
    return lost;
  }

  /**
   * Called for each applied entry. The first entry of this leader's own term means that all earlier leaders' entries
   * are applied too, so only then are the listeners notified.
   */
  applied(term: number): void {
    if (!this.leading || term !== this.term || this.#announcedTerm === term) return;
    this.#announcedTerm = term;
    this.#notify(true);
  }

  /** Notifies the listeners that leadership was lost, if they were notified that it was gained. */
  resign(): void {
    if (this.#announcedTerm === 0) return;
    this.#announcedTerm = 0;
    this.#notify(false);
  }

  #notify(leading: boolean): void {
    for (const listener of this.#listeners) listener(leading, this.term);
  }
}
