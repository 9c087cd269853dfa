import {
  type Clock,
  inBackground,
  onBackgroundError,
  type Random,
  seededRandom,
  systemClock,
  type Timer,
} from "@steppe/shared";

import { EventQueue } from "./event-queue.js";
import { Violation } from "./violation.js";

/** How many trace lines are kept. */
const TRACE_LINES = 60;
/** More events than this at one instant are a loop that never waits. */
const EVENTS_AT_ONCE_MAX = 20_000;
/** A shorter delay could be lost in rounding, and a timer that waits for a rest of time would never get there. */
const DELAY_MIN_MS = 1e-6;

/**
 * Virtual time and the single event queue. An event runs, then all promise callbacks that it triggers, then the checks,
 * and only then the next event. Nothing waits for real time or I/O, so a seed always gives the same run.
 */
export class World {
  readonly #queue = new EventQueue();
  readonly #seed: number;
  readonly #trace: string[] = [];
  readonly #onTrace: ((line: string) => void) | undefined;
  #failure: Violation | undefined;
  #captured: string[] | undefined;
  nowMs = 0;
  steps = 0;

  constructor(seed: number, onTrace?: (line: string) => void) {
    this.#seed = seed;
    this.#onTrace = onTrace;
  }

  /**
   * A separate random generator for each purpose, so that disabling one kind of fault changes the rest of the run as
   * little as possible. Shrinking depends on this.
   */
  randomFor(purpose: string): Random {
    let hash = this.#seed;
    for (let i = 0; i < purpose.length; i++) hash = Math.imul(hash ^ purpose.charCodeAt(i), 0x01000193);
    return seededRandom(hash);
  }

  /** Schedules an event of the world itself; those of a server go through its `SimulatedProcess`. */
  after(delayMs: number, fn: () => void): Timer {
    const event = this.#queue.push(this.nowMs + (delayMs > 0 ? Math.max(DELAY_MIN_MS, delayMs) : 0), fn);
    return { clear: () => (event.fn = undefined) };
  }

  /** Ends the run with this violation; the first one counts. */
  fail(error: unknown): void {
    this.#failure ??=
      error instanceof Violation
        ? error
        : new Violation("unexpected error", error instanceof Error ? (error.stack ?? error.message) : String(error));
  }

  trace(text: string): void {
    const line = `${(this.nowMs / 1000).toFixed(4).padStart(9)} s  ${text}`;
    this.#captured?.push(text);
    this.#onTrace?.(line);
    if (this.#trace.push(line) > TRACE_LINES) this.#trace.shift();
  }

  /** The texts that `fn` adds to the trace. */
  tracesOf(fn: () => void): string[] {
    const captured: string[] = (this.#captured = []);
    fn();
    this.#captured = undefined;
    return captured;
  }

  /** The last lines of the trace. */
  get lastLines(): readonly string[] {
    return this.#trace;
  }

  /**
   * Does `work` with `clock` in place of the system's. Time slices use the system's clock everywhere, because they
   * belong to the thread and not to one server. An error of background work fails the run.
   */
  async withSystemClock<T>(clock: Clock, work: () => Promise<T>): Promise<T> {
    const real = { ...systemClock };
    Object.assign(systemClock, clock);
    onBackgroundError((error) => this.fail(error));
    try {
      return await work();
    } finally {
      Object.assign(systemClock, real);
      onBackgroundError(undefined);
    }
  }

  /** Runs until `story` has ended, which it must by `untilMs`. Returns the first Violation. */
  async play(story: Promise<void>, untilMs: number, check: () => void): Promise<Violation | undefined> {
    let isOver = false;
    inBackground(story.then(() => (isOver = true)));
    try {
      await this.run(untilMs, check, () => isOver);
      return isOver ? undefined : new Violation("liveness", "the run does not end");
    } catch (error) {
      if (error instanceof Violation) return error;
      throw error;
    }
  }

  /** Runs until `done` returns true or `untilMs` is reached. Throws the first Violation. */
  async run(untilMs: number, check: () => void, done: () => boolean = () => false): Promise<void> {
    for (let atOnce = 0; this.nowMs < untilMs && !done();) {
      const event = this.#queue.pop();
      if (event === undefined) throw new Violation("liveness", "nothing will ever happen any more");
      if (event.fn === undefined) continue;
      atOnce = event.atMs === this.nowMs ? atOnce + 1 : 0;
      if (atOnce > EVENTS_AT_ONCE_MAX) throw new Violation("liveness", "a loop runs without ever waiting");
      this.nowMs = event.atMs;
      this.steps++;
      try {
        event.fn();
        await settled();
        check();
      } catch (error) {
        this.fail(error);
      }
      if (this.#failure !== undefined) throw this.#failure;
    }
  }
}

/** Resolves when all pending promise callbacks have run: immediates come after all microtasks. */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
