import { assert, InvariantError, must, runToCompletion, SteppeError } from "@steppe/shared";
import { commandById, type CommandName, LOG_VERSION } from "../commands/index.js";
import { correctionsInUse } from "../corrections.js";
import { hashState, type TableChecksums, tableChecksums } from "../persistence/content-hash.js";
import { Persistence } from "../persistence/persistence.js";
import { type Replacement, replacementTables, type StagedSnapshot } from "../persistence/replacement.js";
import { TableLoader } from "../persistence/row-codec.js";
import type { RowStore } from "../persistence/row-store.js";
import { encodeSnapshot, SnapshotDecoder } from "../persistence/snapshot.js";
import { JobTally } from "../rules/jobs/job-tally.js";
import { SEED_INDEX, seed } from "../rules/seed.js";
import type { RangeOptions, ReadView } from "../schema/read-view.js";
import { TableSet } from "../schema/table-data.js";
import { type IndexOf, type RowOf, type TableName, tables as tableSpecs } from "../schema/tables.js";
import { type Change, type FreezeMode, Transaction } from "../transaction.js";
import { commandIdOf, decodeCommand } from "./command-codec.js";
import { RecentChanges } from "./recent-changes.js";
import { retainedBytes } from "./retained-bytes.js";
import { Watchers } from "./watchers.js";

export interface StateStoreOptions {
  /** Stores the rows between restarts. Without it the state is in memory only. */
  rowStore?: RowStore;
  /** Yields to the event loop between slices of long work. By default the store does not yield. */
  yieldNow?: () => Promise<void>;
  /** `deep` freezes rows recursively, for tests. `none` saves 2 µs per row. Default: `shallow`. */
  freeze?: FreezeMode;
}

/** An entry of the Raft log. Empty `data` only moves the applied index. */
export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
}

/** Receives an entry's changes, its index, the name of its command, and the bytes that each change keeps alive. */
export type ChangeListener = (
  changes: readonly Change[],
  entryIndex: number,
  command: CommandName,
  sizes: readonly number[],
) => void;

/**
 * The replicated state machine. Entries are applied in log order, each in one transaction, synchronously and in memory.
 * The same entries give the same state on every server. `flush` writes the rows to disk later, and after a crash the
 * log replays the entries that were not flushed.
 */
export class StateStore implements ReadView {
  private live = new TableSet();
  private jobTally = new JobTally();
  /** A snapshot of `live`, reused until the next entry. Each new one makes the next write copy a path in its tree. */
  private cachedSnapshot: TableSet | undefined;
  /** Tables for an entry that is about to replace the state. */
  private prepared: Replacement | undefined;
  private recent: RecentChanges;
  private readonly watchers = new Watchers();
  private readonly listeners = new Set<ChangeListener>();
  private readonly restoreListeners = new Set<() => void>();
  private readonly historyListeners = new Set<() => void>();
  private readonly persistence: Persistence;
  private readonly yieldNow: () => Promise<void>;
  private readonly freezeMode: FreezeMode;

  constructor(options: StateStoreOptions = {}) {
    this.yieldNow = options.yieldNow ?? (() => Promise.resolve());
    this.freezeMode = options.freeze ?? "shallow";
    this.persistence = new Persistence(options.rowStore, this.yieldNow);
    const txn = new Transaction(SEED_INDEX, this.live, this.jobTally, this.freezeMode);
    seed(txn);
    this.persistence.markDirty(txn.finish());
    this.recent = new RecentChanges(this.live);
  }

  /** The position in the log of the last entry that was applied. After a restore `index` is ahead of it. */
  get appliedIndex(): number {
    return this.live.appliedIndex;
  }

  /** The index up to which rows are on disk: a restart replays the log from the entry after it. */
  get durableIndex(): number {
    return this.persistence.durableIndex;
  }

  /**
   * Applies entries in order, and returns one result for each: the command's return value, or the `SteppeError` with
   * which it was refused and rolled back. Entries that are already applied are skipped. Throws if continuing could make
   * this server differ from the others; the process must then exit.
   */
  apply(entries: readonly AppliedEntry[]): unknown[] {
    return entries.map((entry) => this.applyEntry(entry));
  }

  private applyEntry(entry: AppliedEntry): unknown {
    if (entry.index <= this.live.appliedIndex) return undefined;
    this.cachedSnapshot = undefined;
    if (entry.data.length === 0) {
      this.live.appliedIndex = entry.index;
      return undefined;
    }
    const { id, payload, logVersion } = decodeCommand(entry.data);
    const command = commandById(id);
    // This server would apply the entry without the corrections of that version, and differ from the others.
    if (logVersion !== undefined && logVersion > LOG_VERSION)
      throw new InvariantError(`Log version ${logVersion} is unknown: this server is older than its leader.`);
    const corrections = correctionsInUse(command.corrections, { payload, logVersion });
    const index = entry.index + this.live.indexOffset;
    const txn = new Transaction(index, this.live, this.jobTally, this.freezeMode, corrections);
    let result: unknown;
    try {
      result = command.apply(txn, payload);
    } catch (error) {
      if (!(error instanceof SteppeError))
        throw new InvariantError(
          `Entry ${entry.index} (${command.name}) cannot be applied: ${String(error)}; docs/operating/on-call.md says how to go on without it`,
          {
            cause: error,
          },
        );
      txn.rollback();
      this.live.appliedIndex = entry.index;
      return error;
    }
    if (command.replacement) {
      this.replaceWhole(entry.index, must(command.replacement(this.live, payload), "`apply` has not refused"));
      return result;
    }
    const changes = txn.finish();
    this.live.appliedIndex = entry.index;
    this.persistence.markDirty(changes);
    const sizes = retainedBytes(changes);
    this.recent.add(changes, txn.index, sizes);
    for (const listener of this.listeners) listener(changes, txn.index, command.name, sizes);
    this.watchers.fire(changes, this.live.tables);
    return result;
  }

  /** Whether the entry is part of a restore, and the caller should `prepare` it before `apply`. */
  isLong({ data }: AppliedEntry): boolean {
    if (data.length === 0) return false;
    const { replacement, bulk } = commandById(commandIdOf(data));
    return replacement !== undefined || bulk === true;
  }

  /** Does most of a long entry's work, in time slices. It must be the next entry to be applied. */
  async prepare(entry: AppliedEntry): Promise<void> {
    if (entry.index <= this.live.appliedIndex) return;
    if (commandById(commandIdOf(entry.data)).bulk) {
      if (this.live.count("restoreParts") === 0) this.dropHistory();
      return this.flush();
    }
    const { id, payload } = decodeCommand(entry.data);
    const staged = commandById(id).replacement?.(this.live, payload);
    if (staged) this.prepared = await this.inSlices(replacementTables(this.live, staged, entry.index, this.freezeMode));
  }

  /** Frees the old rows that recent changes and listeners hold, to make room for a restore. */
  dropHistory(): void {
    this.recent = new RecentChanges(this.live);
    for (const listener of this.historyListeners) listener();
  }

  /** Calls the listener at `dropHistory`. */
  onDropHistory(listener: () => void): void {
    this.historyListeners.add(listener);
  }

  private replaceWhole(index: number, staged: StagedSnapshot): void {
    const { prepared } = this;
    this.prepared = undefined;
    const { tables, jobTally } =
      prepared?.tables.appliedIndex === index
        ? prepared
        : runToCompletion(replacementTables(this.live, staged, index, this.freezeMode));
    this.persistence.markReplaced();
    this.replace(tables, jobTally);
  }

  /** Calls the listener after each applied entry. Returns a function that unsubscribes. */
  subscribe(listener: ChangeListener): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Calls the listener after the whole state has been replaced. Returns a function that unsubscribes. */
  onRestore(listener: () => void): () => void {
    this.restoreListeners.add(listener);
    return () => this.restoreListeners.delete(listener);
  }

  /**
   * Calls `wake` once: after the first entry that changes anything that the keys name (see `tracked`), or with
   * `abandoned` set when the state is replaced. Returns a function that cancels the watch.
   */
  watch(keys: Iterable<string>, wake: (abandoned: boolean) => void): () => void {
    return this.watchers.add(keys, wake);
  }

  /**
   * The changes of a table after this index, in log order. Undefined if the table does not set `changesKept`, or if
   * some of them have been dropped.
   */
  changesSince(table: TableName, index: number): readonly Change[] | undefined {
    return this.recent.since(table, index);
  }

  get watcherCount(): number {
    return this.watchers.size;
  }

  /** An immutable snapshot of the current state. No rows are copied. */
  snapshotView(): ReadView {
    return this.takeSnapshot();
  }

  private takeSnapshot(): TableSet {
    return (this.cachedSnapshot ??= this.live.snapshot());
  }

  /** Writes the changed rows and the applied index as one batch. Calls during a flush share the next batch. */
  flush(): Promise<void> {
    return this.persistence.flush(() => this.takeSnapshot());
  }

  /** Loads the stored rows at a start. The caller then replays the log from `appliedIndex + 1`. */
  async load(): Promise<void> {
    const stored = this.persistence.load();
    if (!stored) return;
    const loader = new TableLoader(this.freezeMode);
    for await (const batch of stored.rows) {
      for (const { table, value } of batch) {
        assert(Object.hasOwn(tableSpecs, table), `The row store has a table ${table}: a newer version wrote it.`);
        if (value !== null) loader.add(table as TableName, value);
      }
      await this.yieldNow();
    }
    const tables = await this.inSlices(
      loader.finish({ appliedIndex: stored.appliedIndex, tableIndexes: stored.tableIndexes }),
    );
    this.replace(tables, await this.inSlices(JobTally.of(tables)));
  }

  /** Encodes the current state in chunks of at most 256 KiB. Later entries do not change the output. */
  snapshotChunks(): AsyncGenerator<Uint8Array> & { readonly index: number } {
    const snapshot = this.takeSnapshot();
    return Object.assign(this.slicedChunks(snapshot), { index: snapshot.index });
  }

  private async *slicedChunks(snapshot: TableSet): AsyncGenerator<Uint8Array> {
    for (const chunk of encodeSnapshot(snapshot)) {
      yield chunk;
      await this.yieldNow();
    }
  }

  /**
   * Replaces the whole state with a snapshot, first on disk and then atomically in memory. Watches are abandoned, and
   * the restore listeners are called. No entry may be applied until it resolves. If it rejects, memory is unchanged.
   */
  async restore(chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<void> {
    const { appliedIndex } = this.live;
    const decoder = new SnapshotDecoder(this.freezeMode);
    for await (const chunk of chunks) {
      decoder.add(chunk);
      await this.yieldNow();
    }
    const restored = await this.inSlices(decoder.finish());
    const jobTally = await this.inSlices(JobTally.of(restored));
    await this.persistence.replaceAll(restored);
    assert(this.live.appliedIndex === appliedIndex, "Entries were applied while a snapshot was restored.");
    this.replace(restored, jobTally);
  }

  private replace(tables: TableSet, jobTally: JobTally): void {
    this.live = tables;
    this.cachedSnapshot = undefined;
    this.jobTally = jobTally;
    this.recent = new RecentChanges(tables);
    this.watchers.abandonAll();
    // Iterate over a copy: a listener that subscribes again during its call would otherwise be called for ever.
    for (const listener of [...this.restoreListeners]) listener();
  }

  private async inSlices<T>(steps: Generator<void, T>): Promise<T> {
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done) return step.value;
      await this.yieldNow();
    }
  }

  /** A hash that is equal on all servers at the same index, whether they replayed the log or restored a snapshot. */
  hash(): string {
    return runToCompletion(hashState(this.live));
  }

  /** The hash of the state as of this call. Entries may be applied between the steps. */
  hashInSteps(): Generator<void, string> {
    return hashState(this.takeSnapshot());
  }

  /** The tables' checksums as of this call. Entries may be applied between the steps. */
  checksumsInSteps(): Generator<void, TableChecksums> {
    return tableChecksums(this.takeSnapshot());
  }

  get index(): number {
    return this.live.index;
  }

  get<T extends TableName>(table: T, key: string): RowOf<T> | undefined {
    return this.live.get(table, key);
  }

  scan<T extends TableName>(table: T, options?: RangeOptions): Iterable<RowOf<T>> {
    return this.live.scan(table, options);
  }

  withPrefix<T extends TableName>(table: T, prefix: string): RowOf<T>[] {
    return this.live.withPrefix(table, prefix);
  }

  byIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): RowOf<T>[] {
    return this.live.byIndex(table, index, value);
  }

  scanIndex<T extends TableName>(table: T, index: IndexOf<T>, options?: RangeOptions): Iterable<RowOf<T>> {
    return this.live.scanIndex(table, index, options);
  }

  count(table: TableName): number {
    return this.live.count(table);
  }

  countOf<T extends TableName>(table: T, index: IndexOf<T>, kind: string): number {
    return this.live.countOf(table, index, kind);
  }

  tableIndex(...tables: TableName[]): number {
    return this.live.tableIndex(...tables);
  }

  rowIndex(table: TableName, key: string): number {
    return this.live.rowIndex(table, key);
  }

  valueIndex<T extends TableName>(table: T, index: IndexOf<T>, value: string): number {
    return this.live.valueIndex(table, index, value);
  }
}
