/** Quantiles describe the last minute, which is longer than the usual interval between scrapes. */
const WINDOW_MS = 60_000;
const VALUES_MAX = 512;

/** The newest values of a timer, for its quantiles, and its totals since the start. */
export class RecentValues {
  count = 0;
  sum = 0;
  readonly #values = new Float64Array(VALUES_MAX);
  readonly #timesMs = new Float64Array(VALUES_MAX);

  add(value: number, nowMs: number): void {
    this.#values[this.count % VALUES_MAX] = value;
    this.#timesMs[this.count % VALUES_MAX] = nowMs;
    this.count++;
    this.sum += value;
  }

  /** NaN without a recent value, as in Prometheus' own libraries. */
  quantile(fraction: number, nowMs: number): number {
    const recent = this.#values
      .subarray(0, this.count)
      .filter((_, slot) => nowMs - (this.#timesMs[slot] ?? 0) <= WINDOW_MS)
      .sort();
    return recent[Math.ceil(fraction * recent.length) - 1] ?? NaN;
  }
}
