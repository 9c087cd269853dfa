import { EVENT_LOOP_BUDGET_MS } from "@steppe/shared";

/**
 * Begins requests so that no turn of the event loop gets long. Where many clients keep the server busy, each turn would otherwise serve all of
 * them, and a new client would wait for one such turn until its connection is accepted, and for another until it is read. Whoever has not been
 * served yet goes first.
 */
export class Admission {
  readonly #newcomers: (() => void)[] = [];
  readonly #others: (() => void)[] = [];
  readonly #served = new WeakSet<object>();
  #turnEndsMs: number | undefined;

  /** Calls `serve` now, or in one of the next turns. `connection` tells clients apart. */
  enter(connection: object, serve: () => void): void {
    const waiting = this.#served.has(connection) ? this.#others : this.#newcomers;
    if (waiting === this.#newcomers) this.#served.add(connection);
    const waits = this.#newcomers.length + this.#others.length > 0;
    if (!waits && performance.now() < this.#endOfTurn()) return serve();
    waiting.push(serve);
  }

  #endOfTurn(): number {
    if (this.#turnEndsMs === undefined) {
      this.#turnEndsMs = performance.now() + EVENT_LOOP_BUDGET_MS.requests;
      setImmediate(() => this.#next());
    }
    return this.#turnEndsMs;
  }

  /** A new turn: those who wait come before what is read in it. */
  #next(): void {
    this.#turnEndsMs = undefined;
    while (this.#newcomers.length + this.#others.length > 0 && performance.now() < this.#endOfTurn())
      (this.#newcomers.shift() ?? this.#others.shift())?.();
  }
}
