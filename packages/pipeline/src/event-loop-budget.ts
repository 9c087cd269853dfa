import { type Clock, EVENT_LOOP_BUDGET_MS } from "@steppe/shared";

/** How many get on with their work in one turn; each does at least a little. */
const RESUMED_PER_TURN = 8;

/**
 * Shares out the time of the event loop among those whose work is long. Without it sixteen requests that arrive together would each
 * take a slice in the same turn, and Raft's heartbeats wait for all of them.
 */
export class Turns {
  readonly #clock: Clock;
  readonly #budgetMs: number;
  #untilMs: number | undefined;
  readonly #waiting: (() => void)[] = [];
  #scheduled = false;

  constructor(clock: Clock, budgetMs: number = EVENT_LOOP_BUDGET_MS.lists) {
    this.#budgetMs = budgetMs;
    this.#clock = clock;
  }

  /** Until when, on the monotonic clock, work may go on in this turn. */
  untilMs(): number {
    if (this.#untilMs === undefined) {
      this.#untilMs = this.#clock.monotonicMs() + this.#budgetMs;
      setImmediate(() => (this.#untilMs = undefined));
    }
    return this.#untilMs;
  }

  /** Whether the time of this turn is used up. */
  isOver(): boolean {
    return this.untilMs() < this.#clock.monotonicMs();
  }

  /** Resolves in a later turn; those who came first go first. */
  next(): Promise<void> {
    this.#schedule();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(() => {
      this.#scheduled = false;
      for (const resume of this.#waiting.splice(0, RESUMED_PER_TURN)) resume();
      if (this.#waiting.length > 0) this.#schedule();
    });
  }
}
