import type { Clock, Timer } from "../src/clock.js";

interface Pending {
  atMs: number;
  readonly everyMs: number | undefined;
  readonly fn: () => void;
}

/**
 * A clock for tests that moves only when told; timers fire in the order of their times, and of two at one time the older one. (The clock
 * of @steppe/testing is another thing: it goes on by itself, as its agents have real tasks and sockets.)
 */
export class ManualClock implements Clock {
  #nowMs = 1_800_000_000_000;
  /** How wrong the wall clock is. Timers do not follow it. */
  wallOffsetMs = 0;
  readonly #timers = new Set<Pending>();

  nowMs(): number {
    return this.#nowMs + this.wallOffsetMs;
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  immediate(fn: () => void): void {
    setImmediate(fn);
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#add({ atMs: this.#nowMs + delayMs, everyMs: undefined, fn });
  }

  every(intervalMs: number, fn: () => void): Timer {
    return this.#add({ atMs: this.#nowMs + intervalMs, everyMs: intervalMs, fn });
  }

  /** Lets time pass, with everything that falls due on the way, in one go. */
  advance(ms: number): void {
    const endMs = this.#nowMs + ms;
    while (this.#fireNext(endMs));
    this.#nowMs = endMs;
  }

  /** The same, but what a timer begins gets to its end before the next one fires. */
  async pass(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    while (this.#fireNext(endMs)) await turns();
    this.#nowMs = endMs;
    await turns();
  }

  /** Fires the next timer that is due until then; false where there is none. */
  #fireNext(endMs: number): boolean {
    let next: Pending | undefined;
    for (const timer of this.#timers)
      if (timer.atMs <= endMs && (next === undefined || timer.atMs < next.atMs)) next = timer;
    if (next === undefined) return false;
    this.#nowMs = Math.max(this.#nowMs, next.atMs);
    if (next.everyMs === undefined) this.#timers.delete(next);
    else next.atMs += next.everyMs;
    next.fn();
    return true;
  }

  #add(timer: Pending): Timer {
    this.#timers.add(timer);
    return { clear: () => void this.#timers.delete(timer) };
  }
}

/** What was begun gets to its end: a command is applied in a later turn of the event loop. */
async function turns(): Promise<void> {
  for (let round = 0; round < 5; round++) await new Promise((resolve) => setImmediate(resolve));
}
