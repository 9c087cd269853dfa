import type { Clock, Random, Timer } from "@steppe/shared";

import type { World } from "./world.js";

/** The clock of one machine: it outlives the processes. */
export interface MachineClock {
  /** This clock's speed relative to virtual time. */
  readonly rate: number;
  /** The wall clock's offset, which faults make jump. */
  wallOffsetMs: number;
}

/** The time of day at which every run begins. */
export const EPOCH_MS = Date.UTC(2026, 0, 1);
/** After a pause, the events that became due run in random order within this time. */
const WAKE_UP_MS = 2;

/**
 * One run of a server's process. All of a server's events go through it: they are dropped once the process is dead, and
 * delayed while it is paused.
 */
export class SimulatedProcess {
  readonly #world: World;
  readonly #random: Random;
  readonly #machine: MachineClock;
  readonly #startedMs: number;
  #pausedUntilMs = 0;
  alive = true;

  constructor(world: World, machine: MachineClock, random: Random) {
    this.#world = world;
    this.#machine = machine;
    this.#random = random;
    this.#startedMs = world.nowMs;
  }

  kill(): void {
    this.alive = false;
  }

  pause(durationMs: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#world.nowMs + durationMs);
  }

  resume(): void {
    this.#pausedUntilMs = 0;
  }

  get paused(): boolean {
    return this.#world.nowMs < this.#pausedUntilMs;
  }

  /** Runs `fn` in this process after a delay of virtual time. */
  after(delayMs: number, fn: () => void): Timer {
    let timer = this.#world.after(delayMs, () => run());
    const run = (): void => {
      if (!this.alive) return;
      if (this.paused) {
        const wakeUpMs = this.#pausedUntilMs - this.#world.nowMs + this.#random.next() * WAKE_UP_MS;
        timer = this.#world.after(wakeUpMs, run);
        return;
      }
      fn();
    };
    return { clear: () => timer.clear() };
  }

  /** Resolves after a delay, or never if the process has died by then. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayMs, resolve));
  }

  /** The `Clock` that the server uses. */
  clock(): Clock {
    const { rate } = this.#machine;
    const after = (delayMs: number, fn: () => void): Timer => this.after(delayMs / rate, fn);
    return {
      nowMs: () => EPOCH_MS + this.#world.nowMs * rate + this.#machine.wallOffsetMs,
      monotonicMs: () => (this.#world.nowMs - this.#startedMs) * rate,
      immediate: (fn) => void this.after(0, fn),
      after,
      every: (intervalMs, fn) => {
        let timer: Timer;
        const fire = (): void => {
          timer = after(intervalMs, fire);
          fn();
        };
        timer = after(intervalMs, fire);
        return { clear: () => timer.clear() };
      },
    };
  }
}
