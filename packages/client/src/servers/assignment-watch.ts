import { Backoff, type Clock, errorMessage, type Logger, pause, type Random } from "@steppe/shared";

import { type AnsweredAssignment, type Assignment, GatheredAssignments } from "./gathered-assignments.js";
import { hasStatus, type ServerPool } from "./server-pool.js";

const WAIT_MS = 60_000;
/** Beyond the wait and its jitter (a sixteenth): the time that an answer may take. */
const ANSWER_MS = 15_000;
/** Our own updates wake the query too. After an answer without news, a little patience lets several of them pass at once. */
const QUIET_PAUSE_MS = 100;
/** How long more is waited for, while a big job's allocations come in. */
const GATHER_MS = 50;

export interface AssignmentWatchOptions {
  pool: ServerPool;
  nodeId: string;
  /** Takes the complete list and says whether it held anything new; `incomplete` asks for all rows in full. */
  onAssignments: (assignments: readonly Assignment[]) => Promise<"news" | "nothing" | "incomplete">;
  /** The servers do not know the node. */
  onUnknownNode: () => void;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** Follows the list of allocations that the servers want this node to run, by a blocking query. */
export class AssignmentWatch {
  readonly #options: AssignmentWatchOptions;
  readonly #stop = new AbortController();
  readonly #retry: Backoff;
  #query = new AbortController();
  readonly #gathered: GatheredAssignments;
  #index = 0;
  #loop: Promise<void> | undefined;

  constructor(options: AssignmentWatchOptions) {
    this.#options = options;
    this.#retry = new Backoff({ minMs: 50, maxMs: 3_000, random: options.random });
    this.#gathered = new GatheredAssignments(options.clock);
    // The server that this query waits on is gone as far as heartbeats can tell: ask another one now.
    options.pool.onFailure(() => this.#query.abort());
  }

  start(): void {
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#query.abort();
    await this.#loop;
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    while (!this.#stop.signal.aborted) {
      const pauseMs = await this.#ask();
      if (pauseMs > 0) await pause(clock, pauseMs, this.#stop.signal);
    }
  }

  /** One query; returns the pause before the next. */
  async #ask(): Promise<number> {
    const { pool, nodeId, onAssignments, onUnknownNode, logger } = this.#options;
    this.#query = new AbortController();
    if (this.#stop.signal.aborted) return 0;
    const waitMs = this.#gathered.waiting ? GATHER_MS : WAIT_MS;
    try {
      const answer = await pool.request<AnsweredAssignment[] | null>({
        method: "GET",
        path: `/v1/node/${nodeId}/assignments?jobs=once&index=${this.#index}&wait=${waitMs}ms`,
        timeoutMs: waitMs + waitMs / 16 + ANSWER_MS,
        signal: this.#query.signal,
      });
      if (this.#stop.signal.aborted) return 0;
      const assignments = this.#gathered.take(answer.data ?? [], answer.index > this.#index);
      if (assignments === undefined) {
        this.#index = answer.index;
        return GATHER_MS;
      }
      const outcome = await onAssignments(assignments);
      // Only now: what is answered but cannot be taken (a full disk) is asked for less and less often, too.
      this.#retry.reset();
      // An index that went back means another state (a restored one): nothing may be concluded from the old index.
      this.#index = outcome === "incomplete" || answer.index < this.#index ? 0 : answer.index;
      return outcome === "news" ? 0 : QUIET_PAUSE_MS;
    } catch (error) {
      if (this.#stop.signal.aborted || this.#query.signal.aborted) return 0;
      this.#index = 0;
      this.#gathered.clear();
      const reason = errorMessage(error);
      if (hasStatus(error, 404)) onUnknownNode();
      else if (this.#retry.isNewReason(reason)) logger.warn("cannot read this node's assignments", { error: reason });
      return this.#retry.nextMs();
    }
  }
}
