import { assert, inBackground, must, type SteppeError } from "@steppe/shared";
import {
  decodeConfChange,
  type Entry,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  MessageType,
  RaftState,
  type RawNode,
  type Ready,
  type Status,
} from "raft-ts";

import type { ProposeOptions, Raft, RaftPeer } from "./raft.js";
import { AppendWorker } from "./append-worker.js";
import { ApplyWorker } from "./apply-worker.js";
import { firstNeeded } from "./compaction.js";
import { explain, raftErrors } from "./errors.js";
import { Leadership, type LeadershipListener } from "./leadership.js";
import { transferLeadership } from "./leadership-transfer.js";
import { MachineWatch } from "./machine-watch.js";
import { encodeServer, Members, type ServerAddress } from "./members.js";
import { MembershipChanges } from "./membership-changes.js";
import { DEFAULT_TIMING, type RaftDriverOptions, type RaftTiming } from "./options.js";
import { Outbox } from "./outbox.js";
import { type ProposalResult, Proposals } from "./proposals.js";
import { raftIdOf } from "./raft-id.js";
import { ReadRequests } from "./read-requests.js";
import { ReadyLoop } from "./ready-loop.js";
import { recoverRestore, Snapshots } from "./snapshots.js";
import { makeFlusher, makeNode, reconcile, knownDowntimeTicks } from "./startup.js";
import type { StateFlusher } from "./state-flusher.js";
import { FastElection } from "./fast-election.js";
import { Ticker } from "./ticker.js";

/**
 * Drives one Raft node: turns the output of raft-ts into writes, messages and applied entries, in the order that
 * `asyncStorageWrites` requires. Everything runs on the event loop's thread.
 *
 * - Proposals of successive event-loop iterations go to Raft together, and to each follower in one message. Those that
 *   arrive during a write share the next synced batch.
 * - The leader sends entries while it writes them itself (Raft thesis §10.2.1). A follower responds once they are on
 *   its disk.
 * - A proposal is matched by index and term. When leadership is lost, the outcome of those in the log is reported as
 *   unknown. Nothing is ever proposed twice.
 */
export class RaftDriver implements Raft {
  readonly #options: RaftDriverOptions;
  readonly #timing: RaftTiming;
  readonly #self: number;
  readonly #members: Members;
  readonly #proposals: Proposals;
  readonly #outbox: Outbox;
  readonly #reads: ReadRequests;
  readonly #appendWorker: AppendWorker;
  readonly #applyWorker: ApplyWorker;
  readonly #snapshots: Snapshots;
  readonly #flusher: StateFlusher;
  readonly #ticker: Ticker;
  readonly #machine: MachineWatch;
  readonly #fastElection: FastElection;
  readonly #leadership: Leadership;
  readonly #changes: MembershipChanges;
  readonly #loop: ReadyLoop;
  #failed = false;

  #role: RaftState | undefined;

  constructor(options: RaftDriverOptions) {
    const { log, clock } = options;
    this.#options = options;
    this.#timing = options.timing ?? DEFAULT_TIMING;
    this.#self = raftIdOf(options.id);
    this.#loop = new ReadyLoop({
      clock,
      logger: options.logger,
      submit: (node) => this.#submit(node),
      handle: (ready) => this.#handle(ready),
      finish: () => options.transport.flush(),
      fail: (error) => this.#fail(error),
    });
    this.#leadership = new Leadership({
      clock,
      appliedIndex: () => options.stateMachine.appliedIndex,
      readIndex: () => this.readIndex(),
    });
    this.#proposals = new Proposals(clock, () => this.#loop.run());
    this.#members = new Members(log.configuration);
    this.#reads = new ReadRequests(`${this.#self}.${options.random.uuid().slice(0, 8)}`);
    this.#snapshots = this.#makeSnapshots();
    this.#outbox = new Outbox({ transport: options.transport, snapshots: this.#snapshots, clock });
    this.#appendWorker = this.#makeAppendWorker();
    this.#applyWorker = this.#makeApplyWorker();
    this.#flusher = makeFlusher(options, {
      neededFrom: () => this.firstNeededEntry(),
      fail: (error) => this.#fail(error),
    });
    this.#machine = new MachineWatch(clock, options.logger, this.#timing);
    this.#ticker = new Ticker({
      clock,
      tickMs: this.#timing.tickMs,
      // A leader must make up for missed ticks, or its lease would last too long. An election timeout ends any lease.
      limit: () => (this.isLeader() ? this.#timing.electionTicks : 2),
      onTick: () => this.#tick(),
    });
    this.#changes = new MembershipChanges({
      members: this.#members,
      proposals: this.#proposals,
      leader: () => (this.#loop.stopped || !this.isLeader() ? undefined : this.#loop.node),
      wake: () => this.#loop.schedule(),
    });
    this.#fastElection = new FastElection({
      self: this.#self,
      leaseTicks: this.#timing.leaseTicks,
      forgetLeader: () => this.#loop.withNode((node) => node.forgetLeader()),
      campaign: () => this.#loop.withNode((node) => node.campaign()),
    });
  }

  /**
   * Starts to listen and to take part in the cluster. With `bootstrap`, a server without Raft state starts a new
   * cluster of these servers, which must all get the same list. Without it, the server waits to be added. Throws if the
   * log and the state on disk do not fit together.
   */
  async start(bootstrap?: readonly ServerAddress[]): Promise<void> {
    const { log, stateMachine, transport } = this.#options;
    await this.#snapshots.start();
    await recoverRestore(log, stateMachine.appliedIndex);
    this.#members.replace(log.configuration);
    await reconcile(log, stateMachine);
    const downtimeTicks = knownDowntimeTicks(this.#timing, this.#options);
    const node = makeNode(this.#self, this.#timing, downtimeTicks, this.#options);
    await transport.start({
      onMessage: (message) => this.#onMessage(message),
      onSnapshot: (from, header, chunks) => this.#snapshots.receive(this.#self, from, header, chunks),
      onRequest: this.#outbox.flushBeforeResponses(this.#options.onRequest),
      onUnreachable: (peer) => this.#loop.withNode((raft) => raft.reportUnreachable(peer)),
      onRefused: (peer) => this.#onRefused(peer),
    });
    this.#loop.node = node;
    this.#leadership.term = log.initialState().hardState.term;
    const hasState = this.hasState();
    if (bootstrap !== undefined && !hasState) {
      const peers = bootstrap.map((server) => ({ id: raftIdOf(server.id), context: encodeServer(server) }));
      this.#members.seed(bootstrap);
      node.bootstrap(peers.sort((a, b) => a.id - b.id));
    }
    this.#connectPeers();
    const voters = hasState
      ? log.configuration.confState.voters
      : (bootstrap ?? []).map((server) => raftIdOf(server.id));
    this.#fastElection.atStart(voters, hasState, downtimeTicks);
    this.#ticker.start();
    this.#flusher.start();
    this.#loop.schedule();
  }

  /**
   * Closes the transport, finishes pending writes and flushes the state. Pending proposals are rejected with
   * `unknownOutcome`. With `abrupt` the state is not flushed, as in a crash.
   */
  async stop(options: { abrupt?: boolean } = {}): Promise<void> {
    if (this.#loop.stopped && this.#loop.node === undefined) return;
    this.#halt();
    await this.#options.transport.close();
    await this.#appendWorker.idle();
    await this.#applyWorker.idle();
    await this.#flusher.idle();
    this.#loop.node = undefined;
    if (options.abrupt === true || this.#failed) return;
    await this.#options.stateMachine.flush();
    await this.#options.log.append({ hardState: this.#appendWorker.hardState });
  }

  /** Whether this server was bootstrapped, or has received a message from a leader. */
  hasState(): boolean {
    const { log } = this.#options;
    return log.lastIndex() > 0 || log.initialState().hardState.term > 0;
  }

  propose(data: Uint8Array, options?: ProposeOptions): Promise<ProposalResult> {
    if (this.#loop.stopped) return Promise.reject(raftErrors.stopped());
    if (!this.isLeader()) return Promise.reject(raftErrors.noLeader());
    return this.#proposals.enqueue(data, options?.deferrable);
  }

  readIndex(): Promise<void> {
    if (this.#loop.stopped) return Promise.reject(raftErrors.stopped());
    // Before the start, no tick would end the wait.
    if (this.#loop.node === undefined) return Promise.reject(raftErrors.noLeader());
    const result = this.#reads.wait(this.#options.clock.monotonicMs());
    this.#loop.schedule();
    return result;
  }

  waitApplied(index: number): Promise<void> {
    if (this.#loop.stopped) return Promise.reject(raftErrors.stopped());
    if (index <= this.#options.stateMachine.appliedIndex) return Promise.resolve();
    return this.#reads.waitApplied(index, this.#options.clock.monotonicMs());
  }

  hasLease(): boolean {
    const index =
      this.isLeader() && this.#machine.trustsLease() ? this.#loop.node?.leaseReadIndex(this.#ticker.missed) : undefined;
    // Followers may already serve entries that a quorum has stored and that this server has not yet applied.
    return index !== undefined && index <= this.#options.stateMachine.appliedIndex;
  }

  diskStalled(): boolean {
    return this.#machine.diskStalled;
  }

  isLeader(): boolean {
    return this.#leadership.leading;
  }

  leaderId(): number {
    return this.#leadership.leader;
  }

  leader(): RaftPeer | undefined {
    return this.#members.get(this.#leadership.leader);
  }

  term(): number {
    return this.#leadership.term;
  }

  lastContactMs(): number | undefined {
    return this.#leadership.behindMs;
  }

  /** Milliseconds since the last message from that server; undefined if there was none. */
  msSinceContact(id: string): number | undefined {
    return this.#leadership.msSinceContact(raftIdOf(id));
  }

  /**
   * Calls the listener with true once this server leads and has applied everything that earlier leaders committed, and
   * with false when it no longer leads. Returns a function that unsubscribes.
   */
  onLeadership(listener: LeadershipListener): () => void {
    return this.#leadership.onChange(listener);
  }

  configuration(): RaftPeer[] {
    return this.#members.raftIds().map((id) => must(this.#members.get(id), `member ${id} is gone`));
  }

  committedIndex(): number {
    return this.#loop.node?.status().commit ?? 0;
  }

  keptEntries(): { first: number; last: number } {
    return { first: this.#options.log.firstIndex(), last: this.#options.log.lastIndex() };
  }

  status(): Status | undefined {
    return this.#loop.node?.status();
  }

  /** Sets a server's current address, as gossip reports it. The server need not be in the configuration yet. */
  updatePeerAddress(id: string, name: string, address: string): void {
    if (!this.#members.move(id, name, address)) return;
    if (this.#loop.node !== undefined) this.#connectPeers();
  }

  /** Stops connecting to a server that has left, unless it is still in the configuration. */
  forgetPeerAddress(id: string): void {
    this.#members.forget(id);
    if (this.#loop.node !== undefined) this.#connectPeers();
  }

  /** Adds a voter, or promotes a learner. Only the leader can. Resolves when the change is applied here. */
  addVoter(server: ServerAddress): Promise<void> {
    return this.#changes.add(server, true);
  }

  /** Adds a server that gets the log and has no vote. */
  addLearner(server: ServerAddress): Promise<void> {
    return this.#changes.add(server, false);
  }

  /** Removes a server by its UUID. */
  removePeer(id: string): Promise<void> {
    return this.#changes.remove(id);
  }

  /** Transfers leadership to a voter, by default the one with the longest log. Resolves when that is done. */
  async transferLeadership(id?: string): Promise<void> {
    const node = this.#loop.node;
    if (node === undefined || !this.isLeader()) throw raftErrors.noLeader();
    await transferLeadership({
      node,
      target: id === undefined ? undefined : raftIdOf(id),
      isLeader: () => this.isLeader(),
      isVoter: (peer) => this.#members.get(peer)?.voter === true,
      wake: () => this.#loop.schedule(),
      clock: this.#options.clock,
      timeoutMs: this.#timing.tickMs * this.#timing.electionTicks * 2,
    });
  }

  #makeSnapshots(): Snapshots {
    const { log, stateMachine, transport, logger, snapshotFiles } = this.#options;
    return new Snapshots({
      log,
      stateMachine,
      members: this.#members,
      transport,
      logger,
      files: snapshotFiles,
      report: (peer, ok) => this.#loop.withNode((node) => node.reportSnapshot(peer, ok)),
      step: (message) => {
        this.#onMessage(message);
        // Run immediately: the caller needs to know whether Raft has accepted the snapshot.
        this.#loop.run();
      },
    });
  }

  #makeAppendWorker(): AppendWorker {
    const { log, stateMachine } = this.#options;
    return new AppendWorker({
      log,
      deliver: (responses) => this.#deliver(responses),
      fail: (error) => this.#fail(error),
      settled: () => this.#loop.run(),
      install: async (message, hardState) => {
        await this.#applyWorker.idle();
        await this.#snapshots.install(message, hardState);
        if (!this.#loop.stopped) this.#connectPeers();
        this.#reads.advance(stateMachine.appliedIndex);
      },
    });
  }

  #makeApplyWorker(): ApplyWorker {
    const { stateMachine, clock } = this.#options;
    return new ApplyWorker({
      stateMachine,
      clock,
      deliver: (responses) => this.#deliver(responses),
      fail: (error) => this.#fail(error),
      onApplied: (entry, result) => this.#onApplied(entry, result),
      onAdvance: () => this.#reads.advance(stateMachine.appliedIndex),
      changeConfiguration: (entry) => this.#changeConfiguration(entry),
    });
  }

  /** The first entry that a follower still needs from this server's log. */
  firstNeededEntry(): number {
    const status = this.#loop.node?.status();
    return status === undefined ? 0 : firstNeeded(status, this.#snapshots.oldestSending);
  }

  #connectPeers(): void {
    this.#options.transport.setPeers(this.#members.addresses());
  }

  #submit(node: RawNode): void {
    // Proposals that arrive during a write wait, and share the next write and one message to each follower.
    if (!this.#appendWorker.busy && !this.#proposals.isGathering) this.#proposals.submit(node);
    const read = this.#reads.next(this.#options.clock.monotonicMs());
    if (read !== undefined) node.readIndex(read);
  }

  #handle(ready: Ready): void {
    if (ready.hardState !== undefined) this.#leadership.term = ready.hardState.term;
    if (ready.softState !== undefined) this.#onSoftState(ready.softState.lead, ready.softState.raftState);
    for (const message of ready.messages) {
      if (message.to === LOCAL_APPLY_THREAD || message.to === LOCAL_APPEND_THREAD) this.#handleLocal(message);
      else this.#outbox.send(message);
    }
    for (const { context, index } of ready.readStates) {
      this.#reads.confirmed(context, index, this.#options.stateMachine.appliedIndex);
    }
  }

  /** These messages come last in a Ready. The others leave first, so that the peers work while this server does. */
  #handleLocal(message: Message): void {
    this.#options.transport.flush();
    if (message.to === LOCAL_APPLY_THREAD) return this.#applyWorker.push(message);
    if (message.snapshot !== undefined) this.#snapshots.accept(message);
    this.#appendWorker.push(message);
  }

  /** Delivers the responses that had to wait for a write, or for entries to be applied. */
  #deliver(responses: readonly Message[]): void {
    if (this.#loop.stopped) return;
    for (const message of responses) {
      if (message.to === this.#self) this.#loop.stepLocal(message);
      else this.#outbox.send(message);
    }
    // Run immediately: the proposals that waited for this write are on the critical path.
    this.#loop.run();
  }

  #tick(): void {
    const node = this.#loop.node;
    if (node === undefined || this.#loop.stopped) return;
    try {
      node.tick();
      this.#machine.tick(this.#appendWorker.writing, this.isLeader() ? node : undefined);
    } catch (error) {
      return this.#fail(error);
    }
    this.#fastElection.tick(this.leaderId());
    this.#reads.expire(this.#options.clock.monotonicMs());
    this.#loop.schedule();
  }

  #onMessage(message: Message): void {
    if (this.#provesLostEntries(message))
      return this.#fail(raftErrors.logLost({ last: this.#options.log.lastIndex(), acknowledged: message.commit }));
    this.#leadership.recordMessage(message);
    if (message.from !== this.#self) this.#loop.withNode((node) => node.step(message));
  }

  /** A heartbeat's commit index never exceeds what this server has acknowledged, and so must have on its disk. */
  #provesLostEntries({ type, term, commit }: Message): boolean {
    if (type !== MessageType.msgHeartbeat || commit <= this.#options.log.lastIndex()) return false;
    return term >= this.term() && commit > (this.status()?.lastIndex ?? Infinity);
  }

  #onRefused(peer: number): void {
    if (peer !== this.leaderId() || this.isLeader()) return;
    this.#options.logger.info(`raft: the leader's process is gone (server ${peer})`);
    const { voters } = this.#members.configuration.confState;
    this.#fastElection.begin(peer, voters, Math.floor((this.#leadership.silentMs ?? 0) / this.#timing.tickMs));
  }

  #onSoftState(lead: number, state: RaftState): void {
    const leadBefore = this.leaderId();
    const lost = this.#leadership.update(lead, state);
    if (state !== this.#role && state !== "preCandidate") this.#options.onRole?.(state);
    this.#role = state;
    if (lead !== leadBefore) {
      const name = this.leader()?.name ?? lead;
      this.#options.logger.info(lead === 0 ? "raft: no leader" : `raft: server ${name} leads in term ${this.term()}`);
    }
    if (lost) this.#loseLeadership(raftErrors.noLeader());
  }

  /** Proposals in the log may still be committed by another leader. Queued ones were never appended. */
  #loseLeadership(reason: SteppeError): void {
    this.#proposals.abandon();
    this.#proposals.rejectQueue(reason);
    this.#leadership.resign();
  }

  #onApplied(entry: Entry, result: unknown): void {
    this.#proposals.settle(entry.index, entry.term, result);
    this.#leadership.applied(entry.term);
  }

  async #changeConfiguration(entry: Entry): Promise<unknown> {
    // This change is already stored: the state machine is replaying the log after a restart.
    if (entry.index <= this.#members.configuration.index) return undefined;
    const change = decodeConfChange(entry.type, entry.data);
    assert(change.version === 1, `entry ${entry.index} is a kind of configuration change that is never proposed`);
    const confState = must(this.#loop.node, "the driver has not been started").applyConfChange(change);
    const configuration = this.#members.change(entry.index, confState, change.nodeId, change.context);
    // Store the change before the state machine counts the entry as applied, because Raft will not deliver it again.
    await this.#options.log.append({ configuration });
    if (!this.#loop.stopped) this.#connectPeers();
    this.#options.logger.info(`raft: the servers are now ${this.#members.names().join(", ")}`);
    return true;
  }

  /** Stops acting as a Raft node, and rejects all pending proposals and reads. */
  #halt(): void {
    this.#loop.stopped = true;
    this.#ticker.stop();
    this.#flusher.stop();
    this.#outbox.stop();
    this.#applyWorker.stop();
    this.#leadership.update(0, RaftState.follower);
    this.#loseLeadership(raftErrors.stopped());
    this.#reads.rejectAll(raftErrors.stopped());
  }

  #fail(error: unknown): void {
    if (this.#loop.stopped) return;
    const { logger, transport, onFatal } = this.#options;
    logger.error(`raft: this server stops: ${explain(error)}`);
    this.#failed = true;
    this.#halt();
    inBackground(transport.close());
    onFatal(error);
  }
}
