import { BACKGROUND, Backoff, errorMessage, pause, type Timer } from "@steppe/shared";
import type { AllocClientUpdate } from "@steppe/structs";

import { OrderedReports } from "./ordered-reports.js";
import { hasStatus, type NodeCallOptions } from "./server-pool.js";

/** The first change after an idle period is sent after only this short delay. */
const FIRST_DELAY_MS = 5;
/** The minimum time between two batches. */
const BATCH_INTERVAL_MS = 60;
/** Most tasks start or stop within this time, and their next report then has the earlier events too. */
const PROGRESS_DELAY_MS = 500;
/** Limits the size of one request, and so of one Raft log entry. */
const MAX_BATCH = 256;
const REQUEST_TIMEOUT_MS = 30_000;

type ReadUpdate = () => AllocClientUpdate | undefined;

interface UpdateQueueOptions extends NodeCallOptions {
  /** The delay after a failure, in addition to the back-off. None by default. */
  reconnectDelayMs?: () => number;
}

/**
 * Reports allocation states to the servers in batches. Only the latest state of each allocation is sent, and it is
 * retried until a server has accepted it.
 */
export class UpdateQueue {
  readonly #options: UpdateQueueOptions;
  /** Functions that read the state when the request is sent, so that intermediate states are skipped. */
  readonly #waiting = new Map<string, ReadUpdate>();
  readonly #delayed = new Map<string, { readonly read: ReadUpdate; readonly timer: Timer }>();
  readonly #inFlight = new Set<string>();
  readonly #stop = new AbortController();
  readonly #retry: Backoff;
  readonly #reports: OrderedReports;
  #sending: Promise<void> | undefined;
  #lastSentMs = Number.NEGATIVE_INFINITY;

  constructor(options: UpdateQueueOptions) {
    this.#options = options;
    this.#reports = new OrderedReports(options.pool);
    this.#retry = new Backoff({ minMs: 100, maxMs: 3_000, random: options.random });
  }

  /** Whether the allocation's last change has not been accepted by the servers yet. */
  has(id: string): boolean {
    return this.#waiting.has(id) || this.#inFlight.has(id) || this.#delayed.has(id);
  }

  /** Queues an update. `read` is called when it is sent, and returns undefined if it is no longer needed. */
  add(id: string, read: ReadUpdate): void {
    this.#delayed.get(id)?.timer.clear();
    this.#delayed.delete(id);
    this.#waiting.set(id, read);
    this.#sending ??= this.#send();
  }

  /** Like `add`, for a change on which no decision of the servers waits. */
  addProgress(id: string, read: ReadUpdate): void {
    if (this.#waiting.has(id) || this.#delayed.has(id)) return;
    const timer = this.#options.clock.after(PROGRESS_DELAY_MS, () => this.add(id, read), BACKGROUND);
    this.#delayed.set(id, { read, timer });
  }

  /** Resolves when everything has been accepted, or after `timeoutMs`. */
  async drain(timeoutMs: number): Promise<void> {
    for (const [id, { read }] of this.#delayed) this.add(id, read);
    const timeout = new AbortController();
    await Promise.race([
      (async () => {
        while (this.#sending) await this.#sending;
      })(),
      pause(this.#options.clock, timeoutMs, timeout.signal),
    ]);
    timeout.abort();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    for (const { timer } of this.#delayed.values()) timer.clear();
    await this.#sending;
  }

  async #send(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stop;
    while (this.#waiting.size > 0 && !signal.aborted) {
      const sinceLastMs = clock.monotonicMs() - this.#lastSentMs;
      await pause(clock, Math.max(FIRST_DELAY_MS, BATCH_INTERVAL_MS - sinceLastMs), signal);
      if (signal.aborted) break;
      this.#lastSentMs = clock.monotonicMs();
      const retryMs = await this.#sendBatch();
      if (retryMs > 0) await pause(clock, retryMs, signal);
    }
    // No await since the last check of `#waiting`, so a later `add` starts a new loop.
    this.#sending = undefined;
  }

  /** Sends one batch. Returns the back-off before the next attempt, or 0 if the batch was accepted. */
  async #sendBatch(): Promise<number> {
    const { nodeId, logger } = this.#options;
    const batch = [...this.#waiting].slice(0, MAX_BATCH);
    for (const [id] of batch) {
      this.#waiting.delete(id);
      this.#inFlight.add(id);
    }
    try {
      const updates = batch.map(([, read]) => read()).filter((update) => update !== undefined);
      if (updates.length === 0) return 0;
      const path = `/v1/node/${nodeId}/allocations`;
      const request = { path, timeoutMs: REQUEST_TIMEOUT_MS, canWait: true, signal: this.#stop.signal };
      await this.#reports.send(request, { Allocs: updates });
      this.#retry.reset();
      return 0;
    } catch (error) {
      if (this.#stop.signal.aborted) return 0;
      // Requeue the batch, except for allocations that already have a newer entry.
      for (const [id, read] of batch) if (!this.#waiting.has(id)) this.#waiting.set(id, read);
      const reason = errorMessage(error);
      if (!hasStatus(error, 404) && this.#retry.isNewReason(reason))
        logger.warn("cannot report allocations", { error: reason });
      return this.#retry.nextMs() + (this.#options.reconnectDelayMs?.() ?? 0);
    } finally {
      this.#inFlight.clear();
    }
  }
}
