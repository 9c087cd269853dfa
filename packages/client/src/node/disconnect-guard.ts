import type { Clock, Logger, Timer } from "@steppe/shared";

import type { AllocationRunner } from "../runners/allocation-runner.js";

const INTERVAL_MS = 1_000;

export interface DisconnectGuardOptions {
  readonly allocations: () => Iterable<AllocationRunner>;
  /** Since a server last answered; undefined before the first answer. */
  readonly silentMs: () => number | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Stops what must not run where no server can see it (`disconnect.stop_on_client_after`): the servers place it elsewhere, and two of it would
 * do harm. The time counts from the last answer of a server, for an agent that never had one from its start.
 */
export class DisconnectGuard {
  readonly #options: DisconnectGuardOptions;
  readonly #startedMs: number;
  readonly #stopped = new Set<string>();
  #timer: Timer | undefined;

  constructor(options: DisconnectGuardOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
  }

  start(): void {
    this.#timer = this.#options.clock.every(INTERVAL_MS, () => this.look(), true);
  }

  stop(): void {
    this.#timer?.clear();
  }

  look(): void {
    const { allocations, silentMs, clock, logger } = this.#options;
    const silence = silentMs() ?? clock.monotonicMs() - this.#startedMs;
    if (silence < INTERVAL_MS) return this.#stopped.clear();
    for (const runner of allocations()) {
      const limitMs = runner.stopAfterDisconnectMs;
      if (limitMs === undefined || silence < limitMs || runner.terminal || this.#stopped.has(runner.id)) continue;
      this.#stopped.add(runner.id);
      logger.warn("no server has answered for too long: an allocation is stopped, as its job wants it", {
        allocation: runner.id,
        silentMs: Math.round(silence),
      });
      void runner.stop();
    }
  }
}
