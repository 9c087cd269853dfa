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

/**
 * A stored time of day that ends a wait of a known length, converted to the monotonic clock. From then on a jump of the
 * wall clock neither shortens nor extends the wait. A time that was stored while the wall clock was wrong is bounded by
 * the length.
 */
export class MonotonicDeadline {
  /** The stored time, in milliseconds since the Unix epoch. Infinity never passes. */
  readonly dueAtMs: number;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #endMs: number;

  constructor(clock: Pick<Clock, "nowMs" | "monotonicMs">, dueAtMs: number, lengthMs: number) {
    this.dueAtMs = dueAtMs;
    this.#clock = clock;
    this.#endMs = dueAtMs === Infinity ? Infinity : clock.monotonicMs() + Math.min(dueAtMs - clock.nowMs(), lengthMs);
  }

  get hasPassed(): boolean {
    return this.#clock.monotonicMs() >= this.#endMs;
  }

  /** 0 once the time has passed. */
  get remainingMs(): number {
    return Math.max(0, this.#endMs - this.#clock.monotonicMs());
  }
}
