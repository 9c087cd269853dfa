import { Backoff, errorMessage, pause } from "@steppe/shared";

import { type AssignmentRow, type Assignment, AssignmentBatcher } from "./assignment-batcher.js";
import { hasStatus, isOutage, type NodeCallOptions } from "./server-pool.js";

const WAIT_MS = 60_000;
/** The time allowed for the response, beyond the wait time and its jitter. A busy server may queue it for 15 s. */
const RESPONSE_TIMEOUT_MS = 30_000;
/** The node's own updates wake the query too. Pausing after a response without changes batches those wake-ups. */
const QUIET_PAUSE_MS = 100;
/** How long to wait for more allocations while those of a large job arrive. */
const GATHER_MS = 50;

export interface AssignmentWatchOptions extends NodeCallOptions {
  /** Receives the complete list and reports whether anything changed. `incomplete` requests all rows in full. */
  onAssignments: (assignments: readonly Assignment[]) => Promise<"changed" | "unchanged" | "incomplete">;
  /** Called when the servers do not know the node. */
  onUnknownNode: () => void;
  /** The delay after a failure, in addition to the back-off. None by default. */
  reconnectDelayMs?: () => number;
  /** The sum of the times in which heartbeats have got no response. See `Registration.outageMs`. */
  outageMs?: () => number;
}

/**
 * Watches the allocations that the servers assign to this node, with a blocking query.
 *
 * The query is `consistent`, so a follower holds it instead of forwarding it to the leader. The follower first applies
 * everything that is committed, so no response is older than an earlier one from another server. A `stale` query could
 * not ensure that by its index, which older servers lower when an allocation is collected or a snapshot is restored.
 */
export class AssignmentWatch {
  readonly #options: AssignmentWatchOptions;
  readonly #stop = new AbortController();
  readonly #retry: Backoff;
  readonly #batcher: AssignmentBatcher;
  #index = 0;
  /** No server has answered since an outage, in which the state may have been restored. */
  #afterOutage = false;
  #loop: Promise<void> | undefined;
  /** Ends the query that is under way. */
  #query = new AbortController();

  constructor(options: AssignmentWatchOptions) {
    this.#options = options;
    this.#retry = new Backoff({ minMs: 50, maxMs: 3_000, random: options.random });
    this.#batcher = new AssignmentBatcher(options.clock);
  }

  start(): void {
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#query.abort();
    await this.#loop;
  }

  /** Reads all assignments at once. The running query may wait for an index of another history, or on a dead link. */
  readAgain(): void {
    this.#query.abort();
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    while (!this.#stop.signal.aborted) {
      const pauseMs = await this.#poll();
      if (pauseMs > 0) await pause(clock, pauseMs, this.#query.signal);
    }
  }

  /** Runs one query, and returns the pause before the next. */
  async #poll(): Promise<number> {
    const { pool, nodeId, onAssignments, onUnknownNode, reconnectDelayMs = () => 0, logger } = this.#options;
    if (this.#query.signal.aborted) {
      this.#query = new AbortController();
      this.#forgetIndex();
    }
    const { signal } = this.#query;
    const waitMs = this.#batcher.waiting || this.#afterOutage ? GATHER_MS : WAIT_MS;
    const outageBeforeMs = this.#options.outageMs?.();
    try {
      const response = await pool.request<AssignmentRow[] | null>({
        method: "GET",
        path: `/v1/node/${nodeId}/assignments?consistent&jobs=once&index=${this.#index}&wait=${waitMs}ms`,
        timeoutMs: waitMs + waitMs / 16 + RESPONSE_TIMEOUT_MS,
        signal,
        canWait: true,
      });
      if (signal.aborted) return 0;
      // TCP delivers a response from the start of an outage at its end, when its new allocations can have replacements.
      // The next response counts in any case, so that a node whose heartbeats keep failing still gets its assignments.
      if (!this.#afterOutage && response.index > this.#index && this.#options.outageMs?.() !== outageBeforeMs) {
        this.#afterOutage = true;
        return 0;
      }
      const rows = response.data ?? [];
      // The stubs of older servers do not show whether a restore has lost the node's reports.
      const needsFullRows = this.#afterOutage && rows.some((row) => row.ClientStatus === undefined);
      this.#afterOutage = false;
      const assignments = this.#batcher.take(rows, response.index > this.#index);
      if (assignments === undefined) {
        this.#index = response.index;
        return GATHER_MS;
      }
      const outcome = await onAssignments(assignments);
      // Reset only now, so that the back-off also applies if the assignments cannot be processed, as with a full disk.
      this.#retry.reset();
      // An index that went back means that the state was restored, so the old index is meaningless.
      this.#index = outcome === "incomplete" || needsFullRows || response.index < this.#index ? 0 : response.index;
      return outcome === "changed" ? 0 : QUIET_PAUSE_MS;
    } catch (error) {
      if (signal.aborted) return 0;
      // Keep the index through an outage. Servers that recover from overload must not have to send everything again.
      this.#afterOutage = isOutage(error);
      if (!this.#afterOutage) this.#forgetIndex();
      const reason = errorMessage(error);
      if (hasStatus(error, 404)) onUnknownNode();
      else if (this.#retry.isNewReason(reason)) logger.warn("cannot read this node's assignments", { error: reason });
      return this.#retry.nextMs() + reconnectDelayMs();
    }
  }

  #forgetIndex(): void {
    this.#index = 0;
    this.#batcher.clear();
  }
}
