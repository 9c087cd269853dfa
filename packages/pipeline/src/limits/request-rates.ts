/** A token bucket. */
interface Bucket {
  tokens: number;
  filledMs: number;
}

/** The maximum number of tracked callers. Beyond it, all buckets are reset, which bounds memory. */
const BUCKETS_MAX = 65_536;

/**
 * A token-bucket rate limit per caller: `perSecond` on average, with a burst of the same size (at least one). A request
 * costs one map lookup, and only a caller's first request allocates.
 */
export class RequestRates {
  readonly #perMs: number;
  readonly #capacity: number;
  readonly #buckets = new Map<string, Bucket>();

  /** A `perSecond` of 0 means unlimited. */
  constructor(perSecond: number) {
    this.#perMs = perSecond / 1000;
    this.#capacity = Math.max(1, perSecond);
  }

  get limited(): boolean {
    return this.#perMs > 0;
  }

  /** Counts a request. Returns 0 if it may pass, or else the milliseconds until the next one may. */
  take(caller: string, nowMs: number): number {
    const bucket = this.#buckets.get(caller);
    if (bucket === undefined) {
      if (this.#buckets.size >= BUCKETS_MAX) this.#buckets.clear();
      this.#buckets.set(caller, { tokens: this.#capacity - 1, filledMs: nowMs });
      return 0;
    }
    const filled = bucket.tokens + Math.max(0, nowMs - bucket.filledMs) * this.#perMs;
    bucket.filledMs = nowMs;
    bucket.tokens = filled > this.#capacity ? this.#capacity : filled;
    if (bucket.tokens < 1) return (1 - bucket.tokens) / this.#perMs;
    bucket.tokens -= 1;
    return 0;
  }
}
