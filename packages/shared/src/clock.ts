import { runGuarded } from "./error-boundary.js";
import { atSlot, everyInSlots, SLOT_MS } from "./time-slots.js";

/** A timer that has been set; `clear` is idempotent. */
export interface Timer {
  clear(): void;
}

/**
 * The only source of time outside of the entry points. The simulator has the second implementation.
 * Wall-clock time may jump; durations are measured with `monotonicMs`.
 */
export interface Clock {
  /** Wall-clock time in milliseconds since the Unix epoch. */
  nowMs(): number;
  /** Milliseconds from an arbitrary origin; never goes back. */
  monotonicMs(): number;
  /** Calls `fn` once on the next event-loop iteration, after pending I/O has been handled. */
  immediate(fn: () => void): void;
  /** Calls `fn` once after `delayMs`; `background` timers do not keep the process alive. */
  after(delayMs: number, fn: () => void, background?: boolean): Timer;
  /** Calls `fn` every `intervalMs`. The first call of a `background` timer can be up to `SLOT_MS` late. */
  every(intervalMs: number, fn: () => void, background?: boolean): Timer;
  /** Calls `fn` at a monotonic time that is a multiple of `SLOT_MS`, in one wake-up with the repeating timers. */
  readonly atSlot?: (timeMs: number, fn: () => void) => Timer;
}

/** The last argument of `after` and `every` for a timer that does not keep the process alive. */
export const BACKGROUND = true;

export const NS_PER_MS = 1e6;
export const NS_PER_SECOND = 1e9;

/** The longest delay of Node's timers, about 25 days. One with a longer delay fires after a millisecond. */
export const DELAY_MAX_MS = 2 ** 31 - 1;

/** The machine's clock. */
export const systemClock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  immediate(fn) {
    setImmediate(runGuarded, fn);
  },
  after(delayMs, fn, background = false) {
    if (delayMs > DELAY_MAX_MS) {
      const waitForRest = () => void (timer = systemClock.after(delayMs - DELAY_MAX_MS, fn, background));
      let timer = systemClock.after(DELAY_MAX_MS, waitForRest, background);
      return { clear: () => timer.clear() };
    }
    // Node would drop the fraction, and a caller that waits for a deadline would have to wake up a second time.
    const handle = setTimeout(runGuarded, Math.ceil(delayMs), fn);
    // In a browser a timer is a number, without `unref`.
    if (background) handle.unref?.();
    return { clear: () => clearTimeout(handle) };
  },
  every(intervalMs, fn, background = false) {
    if (intervalMs > DELAY_MAX_MS - 2 * SLOT_MS) {
      const repeat = (): void => {
        timer = systemClock.after(intervalMs, repeat, background);
        fn();
      };
      let timer = systemClock.after(intervalMs, repeat, background);
      return { clear: () => timer.clear() };
    }
    if (background && intervalMs > 0 && intervalMs % SLOT_MS === 0) return everyInSlots(intervalMs, fn);
    const handle = setInterval(runGuarded, intervalMs, fn);
    if (background) handle.unref();
    return { clear: () => clearInterval(handle) };
  },
  atSlot,
};

/** Resolves after `delayMs` of the clock's time. */
export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.after(delayMs, resolve));
}

/** A `sleep` that ends early when the signal aborts or `sooner` settles. It does not keep the process alive. */
export function pause(clock: Clock, delayMs: number, signal: AbortSignal, sooner?: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const finish = (): void => {
      timer.clear();
      signal.removeEventListener("abort", finish);
      resolve();
    };
    const timer = clock.after(delayMs, finish, BACKGROUND);
    signal.addEventListener("abort", finish, { once: true });
    sooner?.then(finish, finish);
  });
}

/** Converts milliseconds to nanoseconds, rounded to microseconds: a double cannot hold a current time more exactly. */
export const timestampNs = (timeMs: number): number => Math.round(timeMs * 1000) * 1000;

/** Now, in nanoseconds since the Unix epoch, exact to the microsecond. */
export const nowNs = (clock: Pick<Clock, "nowMs">): number => timestampNs(clock.nowMs());
