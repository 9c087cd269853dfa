import { type Clock, systemClock } from "./clock.js";

/** Lets the event loop run whatever waits: Raft's messages first of all. */
export function yieldToEventLoop(clock: Pick<Clock, "immediate"> = systemClock): Promise<void> {
  return new Promise((resolve) => clock.immediate(resolve));
}

/**
 * The budget of one turn of the event loop, by kind of work. The sum stays below 50 ms, so that Raft's heartbeats leave
 * in time when all kinds meet in one turn. Each kind has its own share, so that readers cannot starve the log.
 */
export const TURN_BUDGET_MS = { requests: 10, lists: 10, entries: 10, events: 10, computation: 5 } as const;

/** Runs long computations a few milliseconds at a time, so that Raft's heartbeats and requests get in between. */
export class EventLoopSlices {
  readonly #clock: Clock;
  #beganMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Says that the event loop has just had its turn. */
  begin(): void {
    this.#beganMs = this.#clock.monotonicMs();
  }

  /** What the computation returns. It is to yield often, the more often the better. */
  async run<T>(steps: Generator<void, T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (this.#clock.monotonicMs() - this.#beganMs > TURN_BUDGET_MS.computation) {
        await yieldToEventLoop(this.#clock);
        this.begin();
      }
      if (step.done) return step.value;
    }
  }
}
