import { type Clock, systemClock } from "./clock.js";

/** Yields to the event loop, so that pending I/O such as Raft's messages is handled. */
export function yieldToEventLoop(clock: Pick<Clock, "immediate"> = systemClock): Promise<void> {
  return new Promise((resolve) => clock.immediate(resolve));
}

/**
 * The time budget for one event-loop iteration, by kind of work. The sum is at most 50 ms, so that Raft's heartbeats
 * are sent on time even if all kinds run in one iteration. Each kind has its own share, so that readers cannot starve
 * the log.
 */
export const EVENT_LOOP_BUDGET_MS = {
  requests: 10,
  lists: 10,
  entries: 10,
  events: 10,
  resumed: 5,
  computation: 5,
} as const;

/** Runs long computations in slices of a few milliseconds, so that heartbeats and requests are handled in between. */
export class EventLoopSlices {
  readonly #clock: Clock;
  readonly #budgetMs: number;
  #beganMs = 0;

  constructor(clock: Clock, budgetMs: number = EVENT_LOOP_BUDGET_MS.computation) {
    this.#clock = clock;
    this.#budgetMs = budgetMs;
  }

  /** Starts a new time slice. Call it after the event loop has run. */
  begin(): void {
    this.#beganMs = this.#clock.monotonicMs();
  }

  isOver(): boolean {
    return this.#clock.monotonicMs() - this.#beganMs >= this.#budgetMs;
  }

  /** Lets the event loop run, and starts a new time slice. */
  async next(): Promise<void> {
    await yieldToEventLoop(this.#clock);
    this.begin();
  }

  /** Runs a generator to completion and returns its result. A slice can end only at a `yield`, so yield often. */
  async run<T>(steps: Generator<void, T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (this.isOver()) await this.next();
      if (step.done) return step.value;
    }
  }
}

/** Runs the same kind of generator as `EventLoopSlices.run`, without yielding to the event loop. */
export function runToCompletion<T>(steps: Generator<void, T>): T {
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}
