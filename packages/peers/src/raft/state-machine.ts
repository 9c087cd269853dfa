/** An entry as the state machine receives it. Raft's own entries have empty data, and only advance the index. */
export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
}

/** The state that the driver replicates. `StateStore` is the production implementation. */
export interface RaftStateMachine {
  /** The last entry applied, in memory. */
  readonly appliedIndex: number;
  /** The last entry whose effect has been written to disk. It is not synced, so a power failure may lose it. */
  readonly durableIndex: number;
  /** Applies entries in order, and returns one result for each. Throws only if the process must exit. */
  apply(entries: readonly AppliedEntry[]): unknown[];
  /** Whether applying the entry would block the event loop. If so, `prepare` is called right before it. */
  isLong?(entry: AppliedEntry): boolean;
  prepare?(entry: AppliedEntry): Promise<void>;
  /** Raises `durableIndex` to the applied index at the time of the call. */
  flush(): Promise<void>;
  /** The state at the time of the call. Entries that are applied while it is read do not change it. */
  snapshotChunks(): AsyncIterable<Uint8Array>;
  /** Replaces the state, on disk and in memory. Nothing is applied meanwhile. */
  restore(chunks: AsyncIterable<Uint8Array>): Promise<void>;
}
