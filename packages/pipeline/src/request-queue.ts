import { inBackground, systemClock } from "@steppe/shared";

/** `urgent` requests go first. `normal` and `bulk` ones alternate, so neither waits behind a backlog of the other. */
export type Priority = "urgent" | "normal" | "bulk";

/**
 * Runs requests in time slices: at once while this event-loop iteration has time left, and otherwise in a later one.
 * A burst of thousands therefore delays Raft's messages by one slice, not by the whole burst.
 */
export class RequestQueue {
  readonly #budgetMs: number;
  readonly #waiting: Record<Priority, (() => void)[]> = { urgent: [], normal: [], bulk: [] };
  #size = 0;
  #sliceEndsMs: number | undefined;
  #bulkIsNext = false;

  constructor(budgetMs: number) {
    this.#budgetMs = budgetMs;
  }

  /** Whether a request may run now. If not, the caller must `push` it. */
  hasTime(): boolean {
    return this.#size === 0 && performance.now() < this.#endOfSlice();
  }

  push(priority: Priority, run: () => void): void {
    this.#waiting[priority].push(run);
    this.#size++;
    // The queue runs when the current slice is over, so there must be one.
    this.#endOfSlice();
  }

  #endOfSlice(): number {
    if (this.#sliceEndsMs === undefined) {
      this.#sliceEndsMs = performance.now() + this.#budgetMs;
      systemClock.immediate(() => {
        this.#sliceEndsMs = undefined;
        if (this.#size > 0) inBackground(this.#runSlice());
      });
    }
    return this.#sliceEndsMs;
  }

  async #runSlice(): Promise<void> {
    const endMs = this.#endOfSlice();
    do {
      this.#take()?.();
      // Most of a request's work follows in promise callbacks. They must run before the time is checked.
      await new Promise((resolve) => process.nextTick(resolve));
    } while (this.#size > 0 && performance.now() < endMs);
  }

  #take(): (() => void) | undefined {
    const { urgent, normal, bulk } = this.#waiting;
    this.#size--;
    if (urgent.length > 0) return urgent.shift();
    this.#bulkIsNext = !this.#bulkIsNext;
    return this.#bulkIsNext ? (bulk.shift() ?? normal.shift()) : (normal.shift() ?? bulk.shift());
  }
}
