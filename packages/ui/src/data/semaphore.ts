/** Limits how many callers hold a permit at the same time. */
export class Semaphore {
  /** A hint for holders that more callers want a permit than there are. The semaphore's users set it. */
  isContended = false;
  #free: number;
  readonly #waiters: (() => void)[] = [];

  constructor(readonly permits: number) {
    this.#free = permits;
  }

  /** Waits for a permit, and resolves with the function that releases it. @throws if the signal aborts first */
  async acquire(signal: AbortSignal): Promise<() => void> {
    while (this.#free === 0 && !signal.aborted)
      await new Promise<void>((resolve) => {
        this.#waiters.push(resolve);
        signal.addEventListener("abort", () => resolve(), { once: true });
      });
    signal.throwIfAborted();
    this.#free--;
    return () => {
      this.#free++;
      for (const wake of this.#waiters.splice(0)) wake();
    };
  }
}
