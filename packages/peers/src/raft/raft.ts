export interface RaftPeer {
  /** The server's UUID. */
  readonly id: string;
  readonly name: string;
  /** `host:port` of the servers' RPC. */
  readonly address: string;
  readonly voter: boolean;
  /** The address in the log, if the server has moved since it was written. */
  readonly movedFrom?: string;
}

export interface ProposeOptions {
  /** No client waits for this proposal, so it may be delayed by a few milliseconds to share a write with others. */
  readonly deferrable?: boolean;
}

/** The part of Raft that the pipeline, the handlers and the leader loops use. `RaftDriver` implements it. */
export interface Raft {
  /**
   * Resolves when this server has applied the entry. Rejects with code `noLeader` when the entry was never appended,
   * with `unknownOutcome` when it may or may not be committed.
   */
  propose(data: Uint8Array, options?: ProposeOptions): Promise<{ index: number; result: unknown }>;
  /** Resolves when this server has applied all entries that were committed in the cluster at the time of the call. */
  readIndex(): Promise<void>;
  waitApplied(index: number): Promise<void>;
  /**
   * Whether this leader can serve a linearizable read locally. A quorum has confirmed it so recently that no other
   * leader can exist, and it has applied all committed entries, including one of its own term.
   */
  hasLease(): boolean;
  /** A write to the log has been in progress for seconds. */
  diskStalled(): boolean;
  isLeader(): boolean;
  /** The leader's Raft ID, or 0 if there is none. */
  leaderId(): number;
  leader(): RaftPeer | undefined;
  term(): number;
  /** The last entry that is known to be committed. This server may not have applied it yet. */
  committedIndex(): number;
  /** The range of this server's log. Earlier entries have been compacted. */
  keptEntries(): { readonly first: number; readonly last: number };
  /**
   * An upper bound on the staleness of local reads: milliseconds since the last message of the leader whose commit
   * index this server has applied. 0 on the leader, and undefined if there was no such message since the start.
   */
  lastContactMs(): number | undefined;
  onLeadership(listener: (leading: boolean, term: number) => void): void;
  configuration(): readonly RaftPeer[];
}
