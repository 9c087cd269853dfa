import { type Clock, PendingMap, type SteppeError, type Timer } from "@steppe/shared";
import { isRaftError, NONE, RaftError, RaftState, type RawNode } from "raft-ts";

import { raftErrors } from "./errors.js";

export interface ProposalResult {
  /** The entry's index. */
  readonly index: number;
  /** What the state machine returned. */
  readonly result: unknown;
}

interface Waiting {
  readonly resolve: (result: ProposalResult) => void;
  readonly reject: (error: unknown) => void;
}

interface QueuedProposal extends Waiting {
  readonly data: Uint8Array;
}

interface PendingProposal extends Waiting {
  readonly term: number;
}

/**
 * How long a deferrable proposal waits to be batched with another. It exceeds the gap between one client's successive
 * job registrations; otherwise each registration would find the log busy with the plan of the previous one.
 */
const DEFER_MS = 10;
/** How long a batch may grow under a stream of proposals that leaves no event-loop iteration without one. */
const GATHER_MS_MAX = 20;

/**
 * This server's proposals: those queued for the next batch, and those in the log awaiting commit. A commit costs the
 * same for one proposal as for ten, so deferrable proposals wait a few milliseconds for an urgent one.
 */
export class Proposals {
  readonly #clock: Clock;
  readonly #onDue: () => void;
  #queue: QueuedProposal[] = [];
  /** The queue holds a proposal that must not wait. */
  #due = false;
  #isGathering = false;
  #timer: Timer | undefined;
  readonly #pending = new PendingMap<PendingProposal>();

  /** `onDue` is called when the queue should be submitted. */
  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock;
    this.#onDue = onDue;
  }

  /** More proposals are likely to follow at once. `onDue` is called when that is over. */
  get isGathering(): boolean {
    return this.#isGathering;
  }

  enqueue(data: Uint8Array, deferrable = false): Promise<ProposalResult> {
    if (!deferrable) {
      if (!this.#due && !this.#isGathering)
        this.#gather(this.#queue.length + 1, this.#clock.monotonicMs() + GATHER_MS_MAX);
      this.#due = true;
    } else
      this.#timer ??= this.#clock.after(DEFER_MS, () => {
        this.#timer = undefined;
        if (this.#queue.length === 0) return;
        this.#due = true;
        this.#onDue();
      });
    return new Promise((resolve, reject) => this.#queue.push({ data, resolve, reject }));
  }

  /**
   * Holds the queue until an event-loop iteration adds nothing to it. Waiting requests are handled in time slices, and
   * a commit for each slice would cost the servers almost as much as the requests. A single proposal is not delayed.
   */
  #gather(length: number, untilMs: number): void {
    this.#isGathering = true;
    this.#clock.immediate(() => {
      this.#isGathering = false;
      if (this.#queue.length > length && this.#clock.monotonicMs() < untilMs) this.#gather(this.#queue.length, untilMs);
      else this.#onDue();
    });
  }

  /** Submits the whole queue to the node as one batch, if it is due. */
  submit(node: RawNode): void {
    if (!this.#due) return;
    const queue = this.#takeQueue();
    if (queue.length === 0) return;
    try {
      const first = node.proposeBatch(queue.map(({ data }) => data));
      // Not the leader any more: nothing was appended.
      if (first === undefined) for (const { reject } of queue) reject(raftErrors.noLeader());
      else queue.forEach((proposal, i) => this.track(first.index + i, first.term, proposal));
    } catch (error) {
      // Proposals are also dropped during a leadership transfer, and by a node that has just lost its leadership. The
      // caller should then try the next leader, not back off.
      const { raftState, leadTransferee } = node.status();
      const overloaded =
        raftState === RaftState.leader && leadTransferee === NONE && isRaftError(error, "proposalDropped");
      for (const { reject } of queue)
        reject(overloaded ? raftErrors.overloaded({}, error) : raftErrors.noLeader({}, error));
      if (!(error instanceof RaftError)) throw error;
    }
  }

  #takeQueue(): QueuedProposal[] {
    const queue = this.#queue;
    if (queue.length > 0) this.#queue = [];
    this.#due = false;
    this.#timer?.clear();
    this.#timer = undefined;
    return queue;
  }

  /** Waits for the proposal that was appended at `index` in `term`. */
  track(index: number, term: number, { resolve, reject }: Waiting): void {
    this.#pending.set(index, { term, resolve, reject });
  }

  /**
   * Settles the proposal at an applied index. If the term differs, the proposal was overwritten and never committed.
   */
  settle(index: number, term: number, result: unknown): void {
    const proposal = this.#pending.get(index);
    if (proposal === undefined) return;
    this.#pending.delete(index);
    if (proposal.term === term) proposal.resolve({ index, result });
    else proposal.reject(raftErrors.noLeader());
  }

  /** Leadership was lost: another leader may or may not commit the pending entries. */
  abandon(): void {
    for (const proposal of this.#pending.values()) proposal.reject(raftErrors.unknownOutcome());
    this.#pending.clear();
  }

  /** Rejects the queued proposals, none of which was appended. */
  rejectQueue(error: SteppeError): void {
    for (const proposal of this.#takeQueue()) proposal.reject(error);
  }
}
