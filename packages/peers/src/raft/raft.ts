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
  /**
   * Nobody waits for it: it may wait for a few milliseconds for other proposals, and share their round through the log.
   */
  readonly patient?: boolean;
}

/** What the pipeline, the handlers and the leader loops use of Raft; `RaftDriver` is the real one. */
export interface Raft {
  /**
   * Resolves when this server has applied the entry. Rejects with code `noLeader` when the entry was never appended,
   * with `unknownOutcome` when it may or may not be committed.
   */
  propose(data: Uint8Array, options?: ProposeOptions): Promise<{ index: number; result: unknown }>;
  /** Resolves when this server has applied whatever was committed in the cluster when it was called. */
  readIndex(): Promise<void>;
  waitApplied(index: number): Promise<void>;
  /**
   * A quorum confirmed this leader so recently that no other can exist, and it has applied all that is committed, an
   * entry of its own term too: nobody has seen more than is here.
   */
  hasLease(): boolean;
  /** A write to the log has been in progress for seconds. */
  diskStalled(): boolean;
  isLeader(): boolean;
  /** Raft's number of the leader, 0 for none. */
  leaderId(): number;
  leader(): RaftPeer | undefined;
  term(): number;
  /** Up to where the log is known to be committed; this server may have applied less. */
  committedIndex(): number;
  /** The first and the last entry that are kept here; what was before the first is in the stored state alone. */
  keptEntries(): { readonly first: number; readonly last: number };
  /**
   * Milliseconds since the leader was heard and all that it had committed then was here; 0 on the leader, undefined
   * where that never was so since the start. Readers take it for the greatest age of what they are shown.
   */
  lastContactMs(): number | undefined;
  onLeadership(listener: (leading: boolean, term: number) => void): void;
  configuration(): readonly RaftPeer[];
}
