import type { Raft } from "@steppe/peers";
import { BACKGROUND, type Clock, type Timer } from "@steppe/shared";

import { httpErrors } from "../errors.js";

const CHECK_MS = 500;

/**
 * Fails the blocking queries, except stale ones, of a server that has had no leader for some time. It may be cut off
 * from the others, and its clients would wait for changes that never arrive here.
 */
export class LeaderLoss {
  readonly #raft: Raft;
  readonly #clock: Clock;
  readonly #leaderWaitMs: number;
  readonly #waiting = new Set<(error: Error) => void>();
  #timer: Timer | undefined;
  #leaderlessMs = 0;

  constructor(raft: Raft, clock: Clock, leaderWaitMs: number) {
    this.#raft = raft;
    this.#clock = clock;
    this.#leaderWaitMs = leaderWaitMs;
  }

  /** Settles like `wait`, or earlier with `noLeader`. */
  guard<T>(wait: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(reject);
      this.#timer ??= this.#clock.every(CHECK_MS, () => this.#check(), BACKGROUND);
      wait.finally(() => this.#forget(reject)).then(resolve, reject);
    });
  }

  #check(): void {
    this.#leaderlessMs = this.#raft.leaderId() === 0 ? this.#leaderlessMs + CHECK_MS : 0;
    if (this.#leaderlessMs <= this.#leaderWaitMs) return;
    const error = httpErrors.noLeader();
    for (const reject of this.#waiting) {
      this.#forget(reject);
      reject(error);
    }
  }

  #forget(reject: (error: Error) => void): void {
    this.#waiting.delete(reject);
    if (this.#waiting.size > 0) return;
    this.#timer?.clear();
    this.#timer = undefined;
    this.#leaderlessMs = 0;
  }
}
