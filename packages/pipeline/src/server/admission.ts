import { EVENT_LOOP_BUDGET_MS, systemClock } from "@steppe/shared";

/**
 * Limits the time that one event-loop iteration spends on starting requests. Under load, each iteration would otherwise
 * serve all connected clients, and a new client would wait one long iteration to be accepted and another to be read.
 * The first request of a connection has priority.
 */
export class Admission {
  readonly #firstRequests: (() => void)[] = [];
  readonly #laterRequests: (() => void)[] = [];
  readonly #served = new WeakSet<object>();
  #sliceEndsMs: number | undefined;

  /** Calls `serve` now, or in a later iteration. `connection` identifies the client. */
  enter(connection: object, serve: () => void): void {
    const waiting = this.#served.has(connection) ? this.#laterRequests : this.#firstRequests;
    if (waiting === this.#firstRequests) this.#served.add(connection);
    const waits = this.#firstRequests.length + this.#laterRequests.length > 0;
    if (!waits && performance.now() < this.#endOfSlice()) return serve();
    waiting.push(serve);
  }

  #endOfSlice(): number {
    if (this.#sliceEndsMs === undefined) {
      this.#sliceEndsMs = performance.now() + EVENT_LOOP_BUDGET_MS.requests;
      systemClock.immediate(() => this.#next());
    }
    return this.#sliceEndsMs;
  }

  /** Starts a new time slice. Queued requests run before those that this iteration reads. */
  #next(): void {
    this.#sliceEndsMs = undefined;
    while (this.#firstRequests.length + this.#laterRequests.length > 0 && performance.now() < this.#endOfSlice())
      (this.#firstRequests.shift() ?? this.#laterRequests.shift())?.();
  }
}
