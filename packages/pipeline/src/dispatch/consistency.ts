import { BACKGROUND, type Clock, inBackground, sleep, SteppeError, yieldToEventLoop } from "@steppe/shared";

import type { Raft } from "@steppe/peers";
import type { ApiRequest, ApiResponse } from "../messages/api-message.js";
import { httpErrors } from "../errors.js";
import type { LeaderCalls } from "./leader-calls.js";
import type { ConsistencyMode } from "../messages/parsed-request.js";
import { NOT_LEADER_HEADER, textResponse } from "../messages/response.js";

/** The delay between attempts to reach a leader. */
const RETRY_MS = 20;

/** Either "local", to serve the request on this server, or the leader's response to the forwarded request. */
export type Decision = "local" | ApiResponse;

export interface ConsistencyOptions {
  readonly raft: Raft;
  readonly calls: LeaderCalls;
  readonly clock: Clock;
  /** How long a request waits for a leader to be elected. */
  readonly leaderWaitMs: number;
  readonly hasDiverged?: (() => boolean) | undefined;
}

/**
 * Decides where a request is served, so that it gets the consistency that it requested. Without a leader, requests wait
 * for a bounded time: an election takes less than a second, and clients should not notice it.
 */
export class Consistency {
  readonly #options: ConsistencyOptions;
  /** Shared by the consistent reads of this event-loop iteration. Its read index has not been requested yet. */
  #sharedDecision: Promise<Decision> | undefined;

  constructor(options: ConsistencyOptions) {
    this.#options = options;
  }

  /** Whether this server is the leader and holds the lease, and so may serve default reads at once. */
  get hasLeaderLease(): boolean {
    const { raft } = this.#options;
    return raft.isLeader() && raft.hasLease();
  }

  /** Routes a read that is not stale. `clientSignal` is given for blocking queries. */
  forRead(mode: ConsistencyMode, request: ApiRequest, clientSignal: AbortSignal | undefined): Promise<Decision> {
    // A wrong state stays wrong at the read index. The forwarded request keeps its mode.
    if (this.#options.hasDiverged?.()) return this.#decideRead("default", request, clientSignal);
    if (mode !== "consistent" || request.forwarded) return this.#decideRead(mode, request, clientSignal);
    // The read index is requested after the last of these reads has arrived, so each sees all earlier writes.
    return (this.#sharedDecision ??= yieldToEventLoop().then(() => {
      this.#sharedDecision = undefined;
      return this.#decideRead(mode, request, undefined);
    }));
  }

  #decideRead(mode: ConsistencyMode, request: ApiRequest, clientSignal: AbortSignal | undefined): Promise<Decision> {
    const { raft } = this.#options;
    return this.#untilLeader(request, async (remainingMs) => {
      if (mode === "consistent" || raft.isLeader()) {
        await this.#withTimeout(raft.readIndex(), remainingMs);
        // Only the leader serves a default read. If this server has lost leadership meanwhile, retry.
        return mode === "consistent" || raft.isLeader() ? "local" : undefined;
      }
      return this.#forwardToLeader(request, false, clientSignal);
    });
  }

  /** Resolves when this server has applied every acknowledged write. @throws `noLeader` */
  catchUp(): Promise<void> {
    return this.#withTimeout(this.#options.raft.readIndex(), this.#options.leaderWaitMs);
  }

  /**
   * Routes a write. A leader without a lease first confirms its leadership and applies all acknowledged entries, so
   * that the handler validates the request against the current state.
   */
  forWrite(request: ApiRequest): Promise<Decision> {
    const { raft } = this.#options;
    return this.#untilLeader(request, async (remainingMs) => {
      if (!raft.isLeader()) return this.#forwardToLeader(request, true, undefined);
      if (!raft.hasLease()) await this.#withTimeout(raft.readIndex(), remainingMs);
      return raft.isLeader() ? "local" : undefined;
    });
  }

  /** Retries `attempt` until it decides or the wait for a leader times out. Transient errors are not passed on. */
  async #untilLeader(
    request: ApiRequest,
    attempt: (remainingMs: number) => Promise<Decision | undefined>,
  ): Promise<Decision> {
    const { raft, clock, leaderWaitMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + leaderWaitMs;
    for (;;) {
      if (request.forwarded && !raft.isLeader()) return notLeaderResponse();
      try {
        const decision = await attempt(Math.max(1, deadlineMs - clock.monotonicMs()));
        if (decision !== undefined) return decision;
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
      if (clock.monotonicMs() + RETRY_MS > deadlineMs) throw httpErrors.noLeader();
      await sleep(clock, RETRY_MS);
    }
  }

  async #forwardToLeader(
    request: ApiRequest,
    write: boolean,
    signal: AbortSignal | undefined,
  ): Promise<Decision | undefined> {
    const { raft, calls } = this.#options;
    if (raft.leaderId() === 0) return undefined;
    const response = await calls.call(request, write, signal);
    return NOT_LEADER_HEADER in response.headers ? undefined : response;
  }

  #withTimeout(promise: Promise<void>, timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#options.clock.after(timeoutMs, () => reject(httpErrors.noLeader()), BACKGROUND);
      inBackground(promise.then(resolve, reject).then(() => timer.clear()));
    });
  }
}

/** The response to a server that forwarded a request here, but this server is not the leader. */
function notLeaderResponse(): ApiResponse {
  const { status, message } = httpErrors.noLeader();
  return textResponse(status, message, { [NOT_LEADER_HEADER]: "true" });
}

/** Whether the request had no effect, and can be retried later or on another server. */
export function isTransient(error: unknown): boolean {
  return error instanceof SteppeError && (error.code === "noLeader" || error.code === "notSent");
}
