/** A priority queue by time. Items with the same time leave in the order in which they were added. */
export class TimeQueue<T> {
  /** Sorted with the earliest last. A queue has one item for each output or node, so an insertion moves little. */
  readonly #entries: { readonly timeMs: number; readonly item: T }[] = [];

  /** Infinity if the queue is empty. */
  get earliestMs(): number {
    return this.#entries.at(-1)?.timeMs ?? Infinity;
  }

  add(timeMs: number, item: T): void {
    let low = 0;
    for (let high = this.#entries.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#entries[middle]?.timeMs ?? 0) > timeMs) low = middle + 1;
      else high = middle;
    }
    this.#entries.splice(low, 0, { timeMs, item });
  }

  take(): T | undefined {
    return this.#entries.pop()?.item;
  }
}
