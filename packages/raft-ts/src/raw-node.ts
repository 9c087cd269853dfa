import { confChangeEntryType, encodeConfChange, type ConfChange } from "./conf-change.js";
import { resolveConfig, type Config } from "./config.js";
import { invariant, RaftError } from "./errors.js";
import { leaseReadIndex, mayReadApplied } from "./lease.js";
import { emptyHardState } from "./memory-storage.js";
import { isLocalMessage, isLocalTarget, isResponseMessage, newMessage } from "./messages.js";
import { propose } from "./proposals.js";
import { Raft } from "./raft.js";
import { applyConfChange } from "./reconfiguration.js";
import { ReadyCursor } from "./ready.js";
import type { ProgressStatus, Status } from "./status.js";
import { step, tick } from "./step.js";
import { confStateOf } from "./tracker.js";
import {
  EntryType,
  MessageType,
  NONE,
  RaftState,
  type ConfState,
  type Entry,
  type EntryId,
  type Message,
  type Ready,
} from "./types.js";

/** A member of a new cluster, for bootstrap(). */
export interface Peer {
  readonly id: number;
  /** Opaque: goes into the context of the configuration change that adds it. */
  readonly context?: Uint8Array;
}

/**
 * One Raft node. A driver calls its methods from one thread, and checks hasReady() after each call. There is no
 * separate step to accept a Ready: ready() both creates and accepts it.
 */
export class RawNode {
  /** @internal For tests; everything in it may change without notice. */
  readonly raft: Raft;
  private readonly cursor: ReadyCursor;

  constructor(config: Config) {
    this.raft = new Raft(resolveConfig(config));
    this.cursor = new ReadyCursor(this.raft);
  }

  /** Advances the clock by one tick. The driver must call it at equal intervals of a monotonic clock. */
  tick(): void {
    tick(this.raft);
  }

  /** Starts an election now, if this node may win one. */
  campaign(): void {
    step(this.raft, newMessage(MessageType.msgHup, this.raft.id, { from: this.raft.id }));
  }

  /**
   * Proposes one normal entry. Throws RaftError `proposalDropped` if it cannot succeed, and `invalidProposal` if the
   * data is not a Uint8Array. On the leader it returns the entry's index and term: the proposal is committed if the
   * committed entry at that index has that term, and lost otherwise. A follower forwards it and returns undefined.
   */
  propose(data: Uint8Array): EntryId | undefined {
    return this.proposeEntries([normalEntry(data)]);
  }

  /**
   * Proposes many normal entries at once, which costs one message per follower instead of many. Returns the id of the
   * first; the others follow it. Either all are dropped or none is.
   */
  proposeBatch(batch: readonly Uint8Array[]): EntryId | undefined {
    if (batch.length === 0) throw new RaftError("proposalDropped", "raft: a batch without proposals");
    const entries: Entry[] = [];
    for (const data of batch) entries.push(normalEntry(data));
    return this.proposeEntries(entries);
  }

  /**
   * Like propose(). A change that is not allowed now is replaced by an empty normal entry at the same index. Throws
   * RaftError `invalidConfChange`, with nothing proposed, for one that is impossible, such as the removal of the last
   * voter.
   */
  proposeConfChange(change: ConfChange): EntryId | undefined {
    return this.proposeEntries([
      { term: 0, index: 0, type: confChangeEntryType(change), data: encodeConfChange(change) },
    ]);
  }

  private proposeEntries(entries: readonly Entry[]): EntryId | undefined {
    const { raft } = this;
    if (raft.state !== RaftState.leader) {
      step(raft, newMessage(MessageType.msgProp, raft.id, { from: raft.id, entries }));
      return undefined;
    }
    const first = { term: raft.term, index: raft.log.lastIndex() + 1 };
    propose(raft, entries, true);
    return first;
  }

  /**
   * To be called for each committed configuration change. Returns the configuration that results: it belongs into the
   * next snapshot, and must be what Storage.initialState() returns after a restart with this entry applied.
   * Throws RaftError `invalidConfChange`, with nothing changed, for one that is impossible; see
   * disableConfChangeValidation.
   */
  applyConfChange(change: ConfChange): ConfState {
    return applyConfChange(this.raft, change);
  }

  /**
   * Handles a message from the network, or a response from a local storage thread. Throws a RaftError if it is rejected
   * (`stepPeerNotFound`, `proposalDropped`, ...); a driver can log that and continue.
   */
  step(message: Message): void {
    const local = isLocalTarget(message.from);
    if (isLocalMessage(message.type) && !local) throw new RaftError("stepLocalMessage");
    if (isResponseMessage(message.type) && !local && !this.raft.tracker.progress.has(message.from)) {
      throw new RaftError("stepPeerNotFound");
    }
    step(this.raft, message);
  }

  hasReady(): boolean {
    return this.cursor.hasReady();
  }

  /** Returns all pending work; see Ready. Follow it with advance(), unless asyncStorageWrites is set. */
  ready(): Ready {
    return this.cursor.take();
  }

  /** Reports that the last Ready has been stored, sent and applied. */
  advance(): void {
    invariant(!this.raft.config.asyncStorageWrites, "raft: advance() must not be called with asyncStorageWrites");
    this.cursor.advance();
  }

  /**
   * Requests a linearizable read. The result appears in Ready.readStates once the leader is confirmed. The request can
   * be lost with a message or a leader, so retry it. The context must be unique among all reads of the cluster, for
   * instance the node's ID with a counter. One request can serve all reads that are waiting at that time.
   */
  readIndex(context: string): void {
    step(this.raft, newMessage(MessageType.msgReadIndex, this.raft.id, { from: this.raft.id, context }));
  }

  /**
   * Whether a linearizable read of the applied state can be served now, without any message: this node leads, has
   * applied an entry of its term, and holds the lease (Config.leaderLease). Check it for each read. Writes must be
   * acknowledged only by the node that led when they were proposed, after it applied them; if followers acknowledge
   * forwarded writes, use leaseReadIndex(). `missedTicks` are ticks that are due but not yet passed to tick(): without
   * them, a paused process would serve reads from an expired lease. See lease.ts for the requirements on clocks.
   */
  hasLease(missedTicks = 0): boolean {
    return mayReadApplied(this.raft, missedTicks);
  }

  /** Like hasLease(): a read is linearizable once this index is applied. Undefined if the lease does not hold. */
  leaseReadIndex(missedTicks = 0): number | undefined {
    return leaseReadIndex(this.raft, missedTicks);
  }

  /** Transfers leadership to a voter. The transfer is aborted after an election timeout. */
  transferLeader(id: number): void {
    // By convention, `from` is the transfer's target.
    step(this.raft, newMessage(MessageType.msgTransferLeader, this.raft.id, { from: id }));
  }

  /**
   * Makes a follower forget a leader that the driver knows to be dead, so that it can vote without waiting for its
   * election timeout. Ignored while its lease promise lasts, and with a lease-based readOnlyOption.
   */
  forgetLeader(): void {
    step(this.raft, newMessage(MessageType.msgForgetLeader, this.raft.id, { from: this.raft.id }));
  }

  /** Reports that the last message to a node was probably lost, so that the leader stops pipelining to it. */
  reportUnreachable(id: number): void {
    step(this.raft, newMessage(MessageType.msgUnreachable, this.raft.id, { from: id }));
  }

  /**
   * Reports the outcome of a msgSnap. Required: until then, or until the follower acknowledges the snapshot, no entries
   * are sent to it.
   */
  reportSnapshot(id: number, ok: boolean): void {
    step(this.raft, newMessage(MessageType.msgSnapStatus, this.raft.id, { from: id, reject: !ok }));
  }

  status(): Status {
    const { raft } = this;
    const { voters, votersOutgoing, learners, learnersNext, autoLeave } = confStateOf(raft.tracker.config);
    const progress = new Map<number, ProgressStatus>();
    if (raft.state === RaftState.leader) {
      for (const id of raft.tracker.ids) progress.set(id, raft.tracker.progress.get(id)!.status());
    }
    return {
      id: raft.id,
      term: raft.term,
      vote: raft.vote,
      commit: raft.log.committed,
      applied: raft.log.applied,
      firstIndex: raft.log.firstIndex(),
      lastIndex: raft.log.lastIndex(),
      lead: raft.lead,
      raftState: raft.state,
      leadTransferee: raft.leadTransferee,
      hasLease: mayReadApplied(raft, 0),
      config: { voters, votersOutgoing, learners, learnersNext, autoLeave },
      progress,
    };
  }

  /**
   * Starts a new cluster, on a node with empty storage: as if the members had been added by the first entries of term
   * 1. Must be given the same members, in the same order, on all of them.
   */
  bootstrap(peers: readonly Peer[]): void {
    const { raft } = this;
    if (peers.length === 0) throw new RaftError("invalidConfig", "raft: must provide at least one peer to bootstrap");
    if (raft.log.lastIndex() !== 0) throw new RaftError("invalidConfig", "raft: can't bootstrap a nonempty storage");
    this.cursor.previousHardState = emptyHardState;
    raft.becomeFollower(1, NONE);
    const entries = peers.map((peer, i): Entry => {
      const context = peer.context === undefined ? {} : { context: peer.context };
      const data = encodeConfChange({ version: 1, type: 0, nodeId: peer.id, ...context });
      return { term: 1, index: i + 1, type: EntryType.confChange, data };
    });
    raft.log.append(entries);
    // These entries count as committed from the start. Applying the changes here makes the members known at once; when
    // the driver applies them again later, nothing changes.
    raft.log.commitTo(entries.length);
    for (const peer of peers) this.applyConfChange({ version: 1, type: 0, nodeId: peer.id });
  }
}

/** Checks the type for JavaScript callers: a committed entry that cannot be applied would stop every node. */
function normalEntry(data: Uint8Array): Entry {
  if (!ArrayBuffer.isView(data)) throw new RaftError("invalidProposal");
  return { term: 0, index: 0, type: EntryType.normal, data };
}
