import type { SimulationOptions } from "./options.js";

interface Edit {
  /** Relative to the root of the repository. */
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly before: string;
  readonly after: string;
}

/** A plausible bug, as a source edit that the simulator or the Raft transcripts must detect. */
export interface Mutation extends Edit {
  readonly name: string;
  /** Further edits, each in another file, for a bug that two places guard against. */
  readonly also?: readonly Edit[];
  /** The simulation of clusters or of releases looks for it, in place of the transcripts and that of Raft. */
  readonly suite?: "product" | "releases" | "regions" | "alerts";
  /** For that suite: the features, jobs and steps that a seed should have. Skipping other seeds only saves time. */
  readonly needs?: readonly string[];
  /** The test that catches a bug which the search needs too long for. It is run in place of the search. */
  readonly test?: { readonly file: string; readonly name: string };
  /** Options that make the bug more likely to show. Every second seed is run with them. */
  readonly directed?: Partial<SimulationOptions>;
}

const DAMAGE: Partial<SimulationOptions> = {
  servers: 3,
  damageRate: 20,
  clients: 8,
  thinkMs: 5,
  networkDelayMs: 10,
  writeMs: 0.2,
};

const RAFT = "packages/raft-ts/src";
const DRIVER = "packages/peers/src/raft";
const STORAGE = "packages/storage/src";

/**
 * The injected bugs. They never reach the product: scripts/sim/mutants.mjs applies each to a bundled copy of the
 * sources. A `before` text that no longer matches fails the whole suite.
 */
export const mutations: readonly Mutation[] = [
  {
    name: "plans are checked side by side",
    file: "packages/leader/src/evaluations/plan-applier.ts",
    before: "this.#checks.run(",
    after: "Promise.resolve().then(",
    directed: { nodes: 70, clients: 1 },
  },
  {
    name: "vote not stored: lost on restart",
    file: `${DRIVER}/append-worker.ts`,
    before: "this.#options.log.append({ hardState, entries })",
    after: "this.#options.log.append({ hardState: { ...hardState, vote: 0 }, entries })",
  },
  {
    name: "term and vote stored only along with entries",
    file: `${DRIVER}/append-worker.ts`,
    before: "if (entries.length === 0 && term === before.term && vote === before.vote) return;",
    after: "if (entries.length === 0 && (term > 0 || vote >= 0 || before.term >= 0)) return;",
  },
  {
    name: "two votes in one term",
    file: `${RAFT}/election.ts`,
    before: "(raft.vote === NONE && raft.lead === NONE) ||",
    after: "raft.lead === NONE ||",
  },
  {
    name: "vote for a candidate whose log is older",
    file: `${RAFT}/log.ts`,
    before: "return candidateTerm > term || (candidateTerm === term && candidateIndex >= index);",
    after: "return candidateTerm >= term || candidateIndex >= index;",
  },
  {
    name: "leader elected by half of the voters",
    file: `${RAFT}/quorum.ts`,
    before: "const majority = Math.floor(voters.length / 2) + 1;",
    after: "const majority = Math.max(1, Math.floor(voters.length / 2));",
  },
  {
    name: "commit with half of the voters",
    file: `${RAFT}/quorum.ts`,
    before: "return scratch[count - (Math.floor(count / 2) + 1)]!;",
    after: "return scratch[count - Math.max(1, Math.floor(count / 2))]!;",
  },
  {
    name: "commit of an older term's entry by counting",
    file: `${RAFT}/leader.ts`,
    before: "index === Infinity || !raft.log.matchTerm(raft.term, index)) return false;",
    after: "index === Infinity) return false;",
  },
  {
    name: "acknowledgement before the sync: entries",
    file: `${STORAGE}/log-store.ts`,
    before: `await batch.write({ sync: true });

    if (hardState`,
    after: `await batch.write({ sync: false });

    if (hardState`,
  },
  {
    name: "acknowledgement before the write",
    file: `${DRIVER}/append-worker.ts`,
    before: "if (message.snapshot === undefined) await this.#write(messages);",
    after: `if (message.snapshot === undefined) {
          const writing = this.#write(messages);
          for (const one of messages) this.#options.deliver(one.responses?.filter(({ to }) => to !== one.from) ?? []);
          await writing;
        }`,
  },
  {
    name: "a failed write is taken for done",
    file: `${STORAGE}/log-store.ts`,
    before: `await batch.write({ sync: true });

    if (hardState`,
    after: `await batch.write({ sync: true }).catch(() => undefined);

    if (hardState`,
  },
  {
    name: "ReadIndex without a quorum",
    file: `${RAFT}/reads.ts`,
    before: "raft.tracker.isSingletonOf(raft.id) ||",
    after: "raft.tracker.voterIds.length > 0 ||",
  },
  {
    name: "a read before the leader's first commit of its term",
    file: `${RAFT}/reads.ts`,
    before: `export function committedInOwnTerm(raft: Raft): boolean {
  return raft.log.term(raft.log.committed) === raft.term;`,
    after: `export function committedInOwnTerm(raft: Raft): boolean {
  return raft.log.committed >= 0;`,
  },
  {
    name: "late readers share a ReadIndex under way",
    file: `${DRIVER}/read-requests.ts`,
    before: "return new Promise((resolve, reject) => this.#waiting.push({ sinceMs: nowMs, resolve, reject }));",
    after:
      "return new Promise((resolve, reject) => (this.#inFlight?.waiters ?? this.#waiting).push({ sinceMs: nowMs, resolve, reject }));",
  },
  {
    name: "a confirmed read does not wait until its index is applied",
    file: `${DRIVER}/read-requests.ts`,
    before: "for (const waiter of waiters) this.#applied.push({ ...waiter, index });",
    after: "for (const waiter of waiters) this.#applied.push({ ...waiter, index: Math.min(index, appliedIndex) });",
  },
  {
    name: "lease read under a paused leader",
    file: `${DRIVER}/driver.ts`,
    before: "this.#loop.node?.leaseReadIndex(this.#ticker.missed)",
    after: "this.#loop.node?.leaseReadIndex(0)",
  },
  {
    name: "lease read of a state that followers are ahead of",
    file: `${DRIVER}/driver.ts`,
    before: "return index !== undefined && index <= this.#options.stateMachine.appliedIndex;",
    after: "return index !== undefined && index > 0;",
  },
  {
    name: "lease longer than the followers' promise",
    file: `${RAFT}/lease.ts`,
    before: "return promisedTicks - 1 - Math.ceil(promisedTicks / 10);",
    after: "return promisedTicks * 3;",
  },
  {
    name: "the promise to a leader is forgotten on restart",
    file: `${RAFT}/raft.ts`,
    before: "Math.max(0, config.leaseTick - config.restedTicks)",
    after: "0",
  },
  {
    name: "lease kept while leadership is handed over",
    file: `${RAFT}/lease.ts`,
    before: "if (raft.leadTransferee !== NONE || raft.leaseForfeited) return false;",
    after: "",
  },
  {
    name: "a clock that jumps drives the ticks",
    file: `${DRIVER}/ticker.ts`,
    before: "return Math.floor((this.#options.clock.monotonicMs() - this.#lastMs) / this.#options.tickMs);",
    after: "return Math.floor((this.#options.clock.nowMs() - this.#lastMs) / this.#options.tickMs);",
  },
  {
    name: "two membership changes at once",
    file: `${RAFT}/proposals.ts`,
    before: "if (raft.pendingConfIndex > raft.log.applied) {",
    after: "if (raft.pendingConfIndex > raft.log.lastIndex() + 1_000_000) {",
  },
  {
    name: "single-step change before a commit of the term",
    file: `${RAFT}/election.ts`,
    before: "raft.pendingConfIndex = raft.log.lastIndex();",
    after: "raft.pendingConfIndex = 0;",
  },
  {
    name: "campaign with a committed membership change not applied",
    file: `${RAFT}/election.ts`,
    before: "if (raft.log.hasConfChange(raft.log.applied + 1, raft.log.committed + 1)) {",
    after: "if (raft.log.committed < 0) {",
  },
  {
    name: "a membership change is not stored before it counts as applied",
    file: `${DRIVER}/driver.ts`,
    before: "await this.#options.log.append({ configuration });",
    after: "",
  },
  {
    name: "learners count in elections",
    file: `${RAFT}/membership.ts`,
    before: "else draft.learners.add(id);",
    after: "else draft.incoming.add(id);",
  },
  {
    name: "a removed server disrupts",
    file: `${RAFT}/step.ts`,
    before: "if (votesBarredFor(raft, message) || (raft.config.checkQuorum && follows && !forced)) {",
    after: "if (raft.config.checkQuorum && follows && forced) {",
  },
  {
    name: "pre-vote raises the term",
    file: `${RAFT}/step.ts`,
    before: "if (type === MessageType.msgPreVote) return true;",
    after: "",
  },
  {
    name: "pre-vote that shuts out the former leader",
    file: `${RAFT}/step.ts`,
    before: "raft.send(newMessage(MessageType.msgAppResp, message.from));",
    after: "",
  },
  {
    name: "late pre-votes count as votes",
    file: `${RAFT}/election.ts`,
    before: "if (raft.state === RaftState.preCandidate) countVote(raft, message);",
    after: "countVote(raft, message);",
  },
  {
    name: "transfer to a lagging server at once",
    file: `${RAFT}/leader.ts`,
    before: `  if (progress.match === raft.log.lastIndex()) sendTimeoutNow(raft, target);
  else`,
    after: `  if (progress.match > 0) sendTimeoutNow(raft, target);
  else`,
  },
  {
    name: "a transfer is never given up",
    file: `${RAFT}/step.ts`,
    before: "    raft.leadTransferee = NONE;\n  }",
    after: "  }",
  },
  {
    name: "entries that are there already are cut off by late messages",
    file: `${RAFT}/log.ts`,
    before: "if (existing !== term) {",
    after: "if (existing !== term || index > this.committed) {",
  },
  {
    name: "append without comparing the entry before",
    file: `${RAFT}/log.ts`,
    before: "if (!this.matchTerm(prevTerm, prevIndex)) return false;",
    after: "if (prevIndex > this.lastIndex()) return false;",
  },
  {
    name: "commit index taken from the leader alone",
    file: `${RAFT}/log.ts`,
    before: "this.commitTo(Math.min(leaderCommit, prevIndex + entries.length));",
    after: "this.commitTo(Math.min(leaderCommit, this.lastIndex()));",
  },
  {
    name: "heartbeats tell a commit index that was not compared",
    file: `${RAFT}/replication.ts`,
    before: "const commit = Math.min(progress.match, raft.log.committed);",
    after: "const commit = raft.log.committed;",
  },
  {
    name: "entries of an overtaken write count as stored",
    file: `${RAFT}/unstable-log.ts`,
    before: "if (id.index < this.offset || this.term(id.index) !== id.term) return false;",
    after: "if (id.index < this.offset || this.term(id.index) === undefined) return false;",
  },
  {
    name: "joined writes keep the end of the older one",
    file: `${DRIVER}/append-worker.ts`,
    before: "return kept <= 0 ? next : entries.slice(0, kept).concat(next);",
    after: "return kept <= 0 ? next : entries.slice(0, kept).concat(next, entries.slice(kept + next.length));",
    test: { file: "packages/peers/test/raft/append-worker.test.ts", name: "joins a replaced suffix" },
  },
  {
    name: "snapshot that skips entries",
    file: `${DRIVER}/snapshots.ts`,
    before: "const index = stateMachine.appliedIndex;\n    const header",
    after:
      "const index = stateMachine.appliedIndex + 1 <= log.lastIndex() ? stateMachine.appliedIndex + 1 : stateMachine.appliedIndex;\n    const header",
  },
  {
    name: "snapshot without its membership",
    file: `${DRIVER}/snapshots.ts`,
    before:
      "await log.append({ hardState, snapshot: metadata, configuration, pendingRestore: null, entries: message.entries });",
    after: "await log.append({ hardState, snapshot: metadata, pendingRestore: null, entries: message.entries });",
  },
  {
    name: "snapshot and log gap: compaction ahead of the state's disk",
    file: `${DRIVER}/compaction.ts`,
    before: "let index = Math.min(durable, log.lastIndex() - kept);",
    after: "let index = Math.min(Math.max(durable, stateMachine.appliedIndex), log.lastIndex());",
  },
  {
    name: "compaction without the state's sync",
    file: `${DRIVER}/compaction.ts`,
    before: "await syncState();",
    after: "void syncState;",
  },
  {
    name: "a snapshot install that never finishes",
    file: `${DRIVER}/snapshots.ts`,
    before: "        report(peer, false);",
    after: "",
  },
  {
    name: "an interrupted restore is not ended",
    file: `${DRIVER}/snapshots.ts`,
    before: "if (pending === undefined) return;",
    after:
      "if (pending !== undefined) return log.append({ pendingRestore: null });\n  if (pending === undefined) return;",
  },
  {
    name: "applied index not atomic with data",
    file: `${STORAGE}/row-store.ts`,
    before: "    if (meta !== undefined) batch.put(META_KEY, encodeMeta(meta, checksums));\n    await batch.write();",
    after:
      "    if (meta !== undefined) await this.#database.put(META_KEY, encodeMeta(meta, checksums));\n    await batch.write();",
  },
  {
    name: "a restore replaces the rows in place",
    file: `${STORAGE}/row-store.ts`,
    before: "const meta = { generation: this.#meta.generation + 1, appliedIndex, tableIndexes };",
    after: "const meta = { generation: this.#meta.generation, appliedIndex, tableIndexes };",
  },
  {
    name: "a torn tail is taken for corruption",
    file: `${STORAGE}/log-store.ts`,
    before: "if (hardState !== undefined) batch.put(metaKeys.hardState, encodeJSON(hardState));",
    after:
      "if (hardState !== undefined) await this.#database.put(metaKeys.hardState, encodeJSON(entries.length > 0 ? { ...hardState, commit: Math.max(hardState.commit, entries.at(-1)!.index) } : hardState));",
  },
  {
    name: "corruption is taken for a torn tail",
    file: `${STORAGE}/log-recovery.ts`,
    before: "        if (admitChunk(path, tail, point, first, decodeStored(path, value, first))) {",
    after: `        try {
          decodeChunk(value, first);
        } catch {
          return { chunks, bytes };
        }
        if (admitChunk(path, tail, point, first, decodeStored(path, value, first))) {`,
    directed: DAMAGE,
  },
  {
    name: "checksums are not compared",
    file: `${STORAGE}/log-codec.ts`,
    before: "if (crc32(bytes.subarray(4)) !== bytes.readUInt32BE(0))",
    after: "if (crc32(bytes.subarray(4)) < 0)",
    directed: DAMAGE,
  },
  {
    name: "a lost record in the middle goes unseen",
    file: `${STORAGE}/log-recovery.ts`,
    before: "if (first > tail.nextIndex) throw storageErrors.logHole({ path, from: tail.nextIndex, to: first - 1 });",
    after: "if (first > tail.nextIndex) return false;",
    // A second check hides this bug, unless no entry after the hole is known to be committed.
    test: { file: "packages/storage/test/log-store.test.ts", name: "refuses a hole" },
  },
  {
    name: "proposals of a lost leadership are said to be refused",
    file: `${DRIVER}/proposals.ts`,
    before: "proposal.reject(raftErrors.unknownOutcome());",
    after: "proposal.reject(raftErrors.noLeader());",
  },
  {
    name: "a proposal is acknowledged whatever stands at its index",
    file: `${DRIVER}/proposals.ts`,
    before: `    if (proposal.term === term) proposal.resolve({ index, result });
    else proposal.reject(raftErrors.noLeader());
  }

  /** Leadership was lost: another leader may or may not commit the pending entries. */
  abandon(): void {
    for (const proposal of this.#pending.values()) proposal.reject(raftErrors.unknownOutcome());
    this.#pending.clear();
  }`,
    after: `    if (proposal.term > 0 || term > 0) proposal.resolve({ index, result });
  }

  abandon(): void {
    // They wait for whatever comes to stand at their index.
  }`,
    // The former leader must get the new entries one by one, and not as a snapshot.
    directed: {
      servers: 3,
      clients: 12,
      thinkMs: 100,
      compactAfter: 100_000,
      partitionRate: 20,
      damageRate: 0,
      diskStallRate: 0,
      membershipRate: 0,
      restartRate: 0,
      killRate: 0,
      powerLossRate: 0,
      blackoutRate: 0,
    },
  },
  {
    name: "a tick fails after reads timed out",
    file: `${DRIVER}/read-requests.ts`,
    before: "if (all[0] === undefined || nowMs - all[0].sinceMs < TIMEOUT_MS) return;",
    after:
      "if (this.#waiting.length === 0 && this.#inFlight === undefined) return;\n    if (nowMs - all[0]!.sinceMs < TIMEOUT_MS) return;",
  },
];
