import { type Clock, SLOT_MS, slotStart, type Timer } from "@steppe/shared";

export interface TickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  /** The most ticks to catch up on at once, after the process was stalled. */
  readonly limit: () => number;
  readonly onTick: () => void;
}

/**
 * Ticks at equal intervals of the monotonic clock. After a stall it catches up on only some of the missed ticks: a
 * follower that counted them all would campaign against a leader whose heartbeats are merely waiting to be read.
 */
export class Ticker {
  readonly #options: TickerOptions;
  /** Set if the ticks can share their wake-ups with the clock's other timers. */
  readonly #atSlot: Clock["atSlot"];
  #timer: Timer | undefined;
  #lastMs = 0;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#atSlot = options.tickMs % SLOT_MS === 0 ? options.clock.atSlot : undefined;
  }

  start(): void {
    const nowMs = this.#options.clock.monotonicMs();
    // A short first tick is safe for leases: a heartbeat also arrives at any time within a tick.
    this.#lastMs = this.#atSlot ? slotStart(nowMs) : nowMs;
    this.#schedule();
  }

  stop(): void {
    this.#timer?.clear();
    this.#timer = undefined;
  }

  /** The ticks that are due by the clock and not counted yet. */
  get missed(): number {
    return Math.floor((this.#options.clock.monotonicMs() - this.#lastMs) / this.#options.tickMs);
  }

  #schedule(): void {
    const { clock, tickMs } = this.#options;
    const dueMs = this.#lastMs + tickMs;
    const fire = (): void => this.#fire();
    this.#timer = this.#atSlot?.(dueMs, fire) ?? clock.after(Math.max(1, dueMs - clock.monotonicMs()), fire);
  }

  #fire(): void {
    const { tickMs, limit, onTick } = this.#options;
    const missed = this.missed;
    this.#lastMs += missed * tickMs;
    const count = missed > 1 ? Math.min(missed, limit()) : missed;
    // Scheduled first, so that an error in one tick does not stop all later ones.
    this.#schedule();
    for (let i = 0; i < count && this.#timer !== undefined; i++) onTick();
  }
}
