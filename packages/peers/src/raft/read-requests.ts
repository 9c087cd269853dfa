import type { SteppeError } from "@steppe/shared";

import { raftErrors } from "./errors.js";

interface Waiter {
  readonly sinceMs: number;
  /** The number of the first request that was sent after this read arrived. */
  firstRequest?: number;
  resolve(): void;
  reject(error: SteppeError): void;
}

interface AppliedWaiter extends Waiter {
  readonly index: number;
}

/** A ReadIndex without a response is retried after this: the request, the leader or the response was lost. */
const RETRY_MS = 300;
/** A read that is not confirmed within this time fails. */
const TIMEOUT_MS = 5_000;

/**
 * Batches linearizable reads. All reads that are waiting when a ReadIndex is sent share it. Those that arrive while it
 * is in flight share the next one, because its index could miss entries committed before they arrived.
 */
export class ReadRequests {
  readonly #prefix: string;
  #counter = 0;
  #waiting: Waiter[] = [];
  #inFlight: { context: string; sinceMs: number; waiters: Waiter[] } | undefined;
  #applied: AppliedWaiter[] = [];

  /** `prefix` makes contexts unique in the cluster, also across this server's restarts. */
  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** Resolves once everything that was committed at the time of the call is applied. */
  wait(nowMs: number): Promise<void> {
    return new Promise((resolve, reject) => this.#waiting.push({ sinceMs: nowMs, resolve, reject }));
  }

  /** Resolves once `index` is applied. */
  waitApplied(index: number, nowMs: number): Promise<void> {
    return new Promise((resolve, reject) => this.#applied.push({ index, sinceMs: nowMs, resolve, reject }));
  }

  /** The context for the next ReadIndex request, if one is due. */
  next(nowMs: number): string | undefined {
    if (this.#inFlight !== undefined) {
      if (nowMs - this.#inFlight.sinceMs < RETRY_MS) return undefined;
      // The readers of a lost request can safely share a later one.
      this.#waiting = this.#inFlight.waiters.concat(this.#waiting);
      this.#inFlight = undefined;
    }
    if (this.#waiting.length === 0) return undefined;
    const context = `${this.#prefix}.${++this.#counter}`;
    for (const waiter of this.#waiting) waiter.firstRequest ??= this.#counter;
    this.#inFlight = { context, sinceMs: nowMs, waiters: this.#waiting };
    this.#waiting = [];
    return context;
  }

  /** Handles the result of a ReadIndex request. */
  confirmed(context: string, index: number, appliedIndex: number): void {
    const waiters = this.#takeServed(context);
    if (index <= appliedIndex) for (const waiter of waiters) waiter.resolve();
    else for (const waiter of waiters) this.#applied.push({ ...waiter, index });
  }

  /**
   * A response that arrives after the retry still serves the reads from before its own request. Otherwise no read would
   * succeed for as long as busy servers take more than `RETRY_MS` for a round trip.
   */
  #takeServed(context: string): Waiter[] {
    const inFlight = this.#inFlight;
    if (inFlight === undefined || !context.startsWith(`${this.#prefix}.`)) return [];
    const { waiters } = inFlight;
    if (inFlight.context === context) {
      this.#inFlight = undefined;
      return waiters;
    }
    const request = Number(context.slice(this.#prefix.length + 1));
    const isServed = ({ firstRequest = Infinity }: Waiter): boolean => firstRequest <= request;
    inFlight.waiters = waiters.filter((waiter) => !isServed(waiter));
    return waiters.filter(isServed);
  }

  /** Entries up to this index are applied. */
  advance(appliedIndex: number): void {
    if (this.#applied.length === 0) return;
    const ready = this.#applied.filter(({ index }) => index <= appliedIndex);
    if (ready.length === 0) return;
    this.#applied = this.#applied.filter(({ index }) => index > appliedIndex);
    for (const waiter of ready) waiter.resolve();
  }

  /** Fails the reads that were not confirmed in time. Confirmed reads keep waiting for their entry. */
  expire(nowMs: number): void {
    if (this.#inFlight === undefined && this.#waiting.length === 0) return;
    const all = [...(this.#inFlight?.waiters ?? []), ...this.#waiting];
    // The oldest is first. An in-flight request may have no waiters left.
    if (all[0] === undefined || nowMs - all[0].sinceMs < TIMEOUT_MS) return;
    const late = (waiter: Waiter): boolean => nowMs - waiter.sinceMs >= TIMEOUT_MS;
    for (const waiter of all) if (late(waiter)) waiter.reject(raftErrors.noLeader());
    this.#waiting = this.#waiting.filter((waiter) => !late(waiter));
    if (this.#inFlight !== undefined) this.#inFlight.waiters = this.#inFlight.waiters.filter((waiter) => !late(waiter));
  }

  rejectAll(error: SteppeError): void {
    for (const waiter of [...this.#waiting, ...(this.#inFlight?.waiters ?? []), ...this.#applied]) waiter.reject(error);
    this.#waiting = [];
    this.#inFlight = undefined;
    this.#applied = [];
  }
}
