import type { Endpoint } from "@steppe/api";
import { EVENT_LOOP_BUDGET_MS, systemClock } from "@steppe/shared";

import { httpErrors } from "../errors.js";
import { RequestQueue } from "../request-queue.js";

/** Shorter than a node agent's timeout. Work for a client that has given up would be done twice. */
const BULK_WAIT_MAX_MS = 15_000;

/**
 * Paces the requests that become ready in bursts, past the limit on new HTTP requests: those that other servers have
 * forwarded, those that waited for the same read index, and blocking queries that the same entries have woken.
 */
export class BackPressure {
  readonly #queue = new RequestQueue(EVENT_LOOP_BUDGET_MS.resumed);

  /** Undefined if the request may continue at once. Bulk work always queues, and gets 429 if that takes too long. */
  wait({ priority }: Endpoint): Promise<void> | undefined {
    if (priority === "urgent") return undefined;
    if (priority === undefined)
      return this.#queue.hasTime() ? undefined : new Promise((resolve) => this.#queue.push("normal", resolve));
    const deadlineMs = systemClock.monotonicMs() + BULK_WAIT_MAX_MS;
    return new Promise((resolve, reject) =>
      this.#queue.push("bulk", () =>
        systemClock.monotonicMs() < deadlineMs ? resolve() : reject(httpErrors.overloaded()),
      ),
    );
  }
}
