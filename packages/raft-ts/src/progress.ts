import type { Inflights } from "./inflights.js";
import { ProgressState, type ProgressStatus } from "./status.js";

/**
 * The leader's view of one node's log. Being too pessimistic is always safe.
 *
 * - probe: the leader does not know where the logs match; it sends one msgApp at a time and waits for the response.
 * - replicate: the logs match up to `match`; entries are pipelined as far as `inflights` allows.
 * - snapshot: the needed entries are compacted; nothing is sent until the snapshot has succeeded or failed.
 *
 * Invariant: match < next. In replicate, entries in (match, next) are in flight.
 */
export class Progress {
  match = 0;
  next: number;
  state: ProgressState = ProgressState.probe;
  /** In state snapshot, the index of the one that was sent; otherwise 0. */
  pendingSnapshot = 0;
  /** Whether the node has responded in the current check-quorum window. */
  recentActive: boolean;
  /** In probe: a msgApp with entries is in flight. In replicate: the inflights were full at the last send. */
  appendPaused = false;
  isLearner: boolean;
  readonly inflights: Inflights;
  /** The highest commit index sent in a message that follows all entries up to it; 0 if in doubt. */
  sentCommit = 0;
  /** The leader's tick count in the latest heartbeat that this node responded to. See lease.ts. */
  leaseTick = 0;

  constructor(next: number, isLearner: boolean, inflights: Inflights, recentActive: boolean) {
    this.next = next;
    this.isLearner = isLearner;
    this.inflights = inflights;
    this.recentActive = recentActive;
  }

  /** Resets everything, as at the start of a term. */
  reset(match: number, next: number): void {
    this.match = match;
    this.next = next;
    this.sentCommit = 0;
    this.leaseTick = 0;
    this.recentActive = false;
    this.resetState(ProgressState.probe);
  }

  becomeProbe(): void {
    // After a snapshot that has not failed, probe right after its index.
    const afterSnapshot = this.state === ProgressState.snapshot ? this.pendingSnapshot + 1 : 0;
    this.resetState(ProgressState.probe);
    this.next = Math.max(this.match + 1, afterSnapshot);
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  becomeReplicate(): void {
    this.resetState(ProgressState.replicate);
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.resetState(ProgressState.snapshot);
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  /** Notes that a msgApp with this many entries, starting at `next`, was sent. */
  sentEntries(count: number, bytes: number): void {
    if (this.state === ProgressState.replicate) {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      // This also applies to an empty msgApp, so that a full window sends only one for each heartbeat response.
      this.appendPaused = this.inflights.full;
    } else if (count > 0) {
      this.appendPaused = true;
    }
  }

  noteSentCommit(commit: number): void {
    this.sentCommit = commit;
  }

  /** Whether a separate message with this commit index would let the follower advance its own. */
  canBumpCommit(commit: number): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** Handles an acknowledgement; false if it is an old one. */
  maybeUpdate(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.appendPaused = false;
    return true;
  }

  /** Handles a rejection of the msgApp that started after `rejected`; false if it is an old one, to be ignored. */
  maybeDecrementTo(rejected: number, hint: number): boolean {
    if (this.state === ProgressState.replicate) {
      // An acknowledged index is never rejected later, so this message was reordered.
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
      this.sentCommit = Math.min(this.sentCommit, this.next - 1);
      return true;
    }
    // One probe is in flight at a time, so only a rejection of this very one is new.
    if (this.next - 1 !== rejected) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    this.appendPaused = false;
    return true;
  }

  get paused(): boolean {
    return this.state === ProgressState.snapshot || this.appendPaused;
  }

  status(): ProgressStatus {
    return {
      state: this.state,
      match: this.match,
      next: this.next,
      isLearner: this.isLearner,
      recentActive: this.recentActive,
      paused: this.paused,
      pendingSnapshot: this.pendingSnapshot,
      inflightCount: this.inflights.count,
      inflightFull: this.inflights.full,
    };
  }

  private resetState(state: ProgressState): void {
    this.appendPaused = false;
    this.pendingSnapshot = 0;
    this.state = state;
    this.inflights.reset();
  }
}
