import type { Clock, Logger, Timer } from "@steppe/shared";

/** Shorter stalls are made up for by the time that is allowed beyond each deadline. */
const PAUSE_MS = 5000;
const LOOK_INTERVAL_MS = 500;

/**
 * A clock that notices when this process has stood still: its container was paused, or its machine starved. Whoever was to be heard in that time
 * could not be heard. `onPause` is called before any timer that fell due meanwhile, and may clear it.
 */
export class PauseWatch implements Clock {
  readonly #clock: Clock;
  readonly #machine: Clock;
  readonly #onPause: (pausedMs: number) => void;
  readonly #timer: Timer;
  #lastMs: number;

  /** `machine`: the clock by which pauses are noticed, where `clock` is one that tests move. */
  constructor(clock: Clock, machine: Clock, onPause: (pausedMs: number) => void) {
    this.#clock = clock;
    this.#machine = machine;
    this.#onPause = onPause;
    this.#lastMs = machine.monotonicMs();
    this.#timer = machine.every(LOOK_INTERVAL_MS, () => this.#look(), true);
  }

  stop(): void {
    this.#timer.clear();
  }

  nowMs(): number {
    return this.#clock.nowMs();
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  immediate(fn: () => void): void {
    this.#clock.immediate(fn);
  }

  after(delayMs: number, fn: () => void, background?: boolean): Timer {
    return this.#watched(fn, (call) => this.#clock.after(delayMs, call, background));
  }

  every(intervalMs: number, fn: () => void, background?: boolean): Timer {
    return this.#watched(fn, (call) => this.#clock.every(intervalMs, call, background));
  }

  #watched(fn: () => void, set: (call: () => void) => Timer): Timer {
    let cleared = false;
    const timer = set(() => {
      this.#look();
      if (!cleared) fn();
    });
    return {
      clear: () => {
        cleared = true;
        timer.clear();
      },
    };
  }

  #look(): void {
    const nowMs = this.#machine.monotonicMs();
    const pausedMs = nowMs - this.#lastMs;
    this.#lastMs = nowMs;
    if (pausedMs >= PAUSE_MS) this.#onPause(pausedMs);
  }
}

/** What only the leader does. After a pause it begins anew, with all the time that a new leader gives to nodes, hosts, sessions and locks. */
export class Duties {
  readonly #logger: Logger;
  readonly #duties: ((leading: boolean) => void)[] = [];
  #leading = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  add(duty: (leading: boolean) => void): void {
    this.#duties.push(duty);
  }

  lead(leading: boolean): void {
    this.#leading = leading;
    for (const duty of this.#duties) duty(leading);
  }

  renew(pausedMs: number): void {
    if (!this.#leading) return;
    const seconds = Math.round(pausedMs / 1000);
    this.#logger.warn(`This server stood still for ${seconds} s: all who report to it get their time anew`);
    for (const leading of [false, true]) this.lead(leading);
  }
}
