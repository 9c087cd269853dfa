import type { Clock } from "./clock.js";

/**
 * The longest timer for something that is due at a time of day. Timers follow the monotonic clock, so a longer one
 * would not notice that the wall clock was set.
 */
export const WALL_CLOCK_CHECK_MS = 30_000;

/** Detects that the wall clock was set, or that the machine was suspended, which stops only the monotonic clock. */
export class ClockJumps {
  readonly #clock: Pick<Clock, "nowMs" | "monotonicMs">;
  #offsetMs: number;

  constructor(clock: Pick<Clock, "nowMs" | "monotonicMs">) {
    this.#clock = clock;
    this.#offsetMs = clock.nowMs() - clock.monotonicMs();
  }

  /** How many milliseconds the wall clock has gained on the monotonic one since the last call; negative if it lost. */
  take(): number {
    const beforeMs = this.#offsetMs;
    this.#offsetMs = this.#clock.nowMs() - this.#clock.monotonicMs();
    return this.#offsetMs - beforeMs;
  }
}
