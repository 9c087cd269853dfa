import type { Random } from "./random.js";

/** Exponential back-off with jitter, so that a thousand nodes do not retry a recovering server at the same moment. */
export class Backoff {
  readonly #minMs: number;
  readonly #maxMs: number;
  readonly #random: Pick<Random, "next">;
  readonly #reasons = new Set<string>();
  #failures = 0;

  constructor(options: { minMs: number; maxMs: number; random: Pick<Random, "next"> }) {
    this.#minMs = options.minMs;
    this.#maxMs = options.maxMs;
    this.#random = options.random;
  }

  /**
   * Counts a failure and returns the delay before the next attempt. Its upper bound doubles from `minMs` to `maxMs`,
   * and the delay is between half of that bound and the bound.
   */
  nextMs(): number {
    const boundMs = Math.min(this.#maxMs, this.#minMs * 2 ** this.#failures++);
    return boundMs * (0.5 + this.#random.next() / 2);
  }

  /** The number of calls to `nextMs` since the last success. */
  get failures(): number {
    return this.#failures;
  }

  /** True only the first time that a reason occurs since the last success, so that a lasting failure is logged once. */
  isNewReason(reason: string): boolean {
    const known = this.#reasons.has(reason);
    this.#reasons.add(reason);
    return !known;
  }

  /** Whether `isNewReason` was called since the last success. */
  get hasFailed(): boolean {
    return this.#reasons.size > 0;
  }

  /** Call this after a successful attempt. */
  reset(): void {
    this.#reasons.clear();
    this.#failures = 0;
  }
}
