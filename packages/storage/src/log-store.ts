import { assert, errorMessage, must, SteppeError } from "@steppe/shared";
import {
  type ConfState,
  emptyConfState,
  emptyHardState,
  type Entry,
  entrySize,
  type HardState,
  RaftError,
  type Snapshot,
  type SnapshotMetadata,
  type Storage,
} from "raft-ts";

import type { Database, DatabaseTuning, OpenDatabase } from "./database.js";
import { EntryTail } from "./entry-tail.js";
import { storageErrors } from "./errors.js";
import { openDatabase } from "./level-database.js";
import { type Chunk, decodeChunk, encodeChunk, encodedEntriesBytes, entryKey } from "./log-codec.js";
import {
  type CompactionPoint,
  type LogConfiguration,
  loadLog,
  metaKeys,
  type PendingRestore,
  type StoredLog,
} from "./log-recovery.js";
import type { Retries } from "./resuming-database.js";
import { checkTableFiles } from "./table-files.js";
import { checkWriteAheadFiles } from "./write-ahead-log.js";

/** The changes that one call of `append` makes durable, atomically. */
export interface LogAppend {
  readonly hardState?: HardState | undefined;
  /** Consecutive. They replace everything that is stored from the first one's index on. */
  readonly entries?: readonly Entry[];
  /** A snapshot that replaces the log: it covers the entries up to its index, and later entries are dropped. */
  readonly snapshot?: SnapshotMetadata | undefined;
  /** The membership, with the addresses of the servers. */
  readonly configuration?: LogConfiguration | undefined;
  /** A restore of the state machine that is about to begin. Null removes the record. */
  readonly pendingRestore?: PendingRestore | null | undefined;
}

export interface LogStoreOptions {
  /** How many bytes of the newest entries are cached in memory. Default: 8 MiB. */
  memoryBytes?: number;
  /** Opens the database. Default: LevelDB. */
  open?: OpenDatabase;
  /** Lets LevelDB's writes wait while the disk is full. */
  retries?: Retries | undefined;
}

/**
 * The entries of one append are stored in chunks of about this size: a LevelDB record costs as much as 4 KB of data.
 */
const CHUNK_BYTES = 256 * 1024;
const DEFAULT_MEMORY_BYTES = 8 * 1024 * 1024;
const EMPTY = new Uint8Array(0);

async function openLevelDatabase(path: string, tuning: DatabaseTuning, retries?: Retries): Promise<Database> {
  await checkWriteAheadFiles(path);
  await checkTableFiles(path);
  return openDatabase(path, tuning, { retries, isReadSynchronously: true });
}

/**
 * Opens the Raft log in the directory `path`. Throws `logDamaged`, `tableDamaged`, `logHole`, `logCorrupt`,
 * `logTruncated`, `databaseInUse`, `databaseDamaged` or `databaseUnusable`.
 */
export async function openLogStore(path: string, options: LogStoreOptions = {}): Promise<LogStore> {
  const tuning = { writeBufferBytes: 8 * 1024 * 1024 };
  const database = await (options.open?.(path, tuning) ?? openLevelDatabase(path, tuning, options.retries));
  const tail = new EntryTail(options.memoryBytes ?? DEFAULT_MEMORY_BYTES, 1);
  try {
    return new LogStore(path, database, tail, await loadLog(path, database, tail));
  } catch (error) {
    await database.close();
    if (error instanceof SteppeError) throw error;
    throw storageErrors.logReadFailed({ path, reason: errorMessage(error) }, error);
  }
}

/**
 * The Raft log, hard state and membership of one server, in LevelDB. Reads of raft-ts are served from memory, or with
 * one synchronous read for an old entry.
 *
 * Invariants:
 * - Readers see only what is on disk: memory changes after the synced batch is written.
 * - `#chunks` are the first indexes of the stored chunks, ascending. A chunk reaches up to its own end or to the next
 *   chunk, whichever comes first: an overwritten suffix is hidden, not rewritten.
 * - The chunks cover all of (`#compactionPoint.index`, `lastIndex()`].
 * - Writes run one after another. After a failed one nothing more is written.
 */
export class LogStore implements Storage {
  readonly path: string;
  readonly #database: Database;
  readonly #tail: EntryTail;
  readonly #chunks: number[];
  #hardState: HardState;
  #configuration: LogConfiguration;
  #compactionPoint: CompactionPoint;
  #pendingRestore: PendingRestore | undefined;
  #writes: Promise<void> = Promise.resolve();
  #unfinishedWrites = 0;
  #reclaiming: Promise<void> = Promise.resolve();
  #failure: SteppeError | undefined;
  #appendedBytes = 0;
  #compactedBytes = 0;
  #reclaimedBytes = 0;
  // The chunk that was read last. A lagging follower needs its entries one after another.
  #readChunk: { first: number; chunk: Chunk } | undefined;

  constructor(path: string, database: Database, tail: EntryTail, stored: StoredLog) {
    this.path = path;
    this.#database = database;
    this.#tail = tail;
    this.#chunks = stored.chunks;
    this.#hardState = stored.hardState ?? emptyHardState;
    this.#configuration = stored.configuration ?? { index: 0, confState: emptyConfState, context: null };
    this.#compactionPoint = stored.point;
    this.#pendingRestore = stored.pendingRestore;
    this.#appendedBytes = stored.bytes;
  }

  initialState(): { hardState: HardState; confState: ConfState } {
    return { hardState: this.#hardState, confState: this.#configuration.confState };
  }

  firstIndex(): number {
    return this.#compactionPoint.index + 1;
  }

  lastIndex(): number {
    return this.#tail.nextIndex - 1;
  }

  term(index: number): number {
    if (index < this.#compactionPoint.index) throw new RaftError("compacted");
    if (index === this.#compactionPoint.index) return this.#compactionPoint.term;
    if (index > this.lastIndex()) throw new RaftError("unavailable");
    return (this.#tail.get(index) ?? this.#storedEntry(index)).term;
  }

  entries(lo: number, hi: number, maxSizeBytes: number): Entry[] {
    if (lo <= this.#compactionPoint.index) throw new RaftError("compacted");
    if (hi > this.lastIndex() + 1) throw new RaftError("unavailable");
    const found: Entry[] = [];
    let sizeBytes = 0;
    for (let index = lo; index < hi; index++) {
      const entry = this.#tail.get(index) ?? this.#storedEntry(index);
      sizeBytes += entrySize(entry);
      if (sizeBytes > maxSizeBytes && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }

  /** The compacted prefix as a snapshot without data: the driver streams the state machine itself. */
  snapshot(): Snapshot {
    return { data: EMPTY, metadata: { ...this.#compactionPoint, confState: this.#configuration.confState } };
  }

  /** The membership as last stored. */
  get configuration(): LogConfiguration {
    return this.#configuration;
  }

  /** Set while a snapshot replaces the state machine, and after a crash during that time. */
  get pendingRestore(): PendingRestore | undefined {
    return this.#pendingRestore;
  }

  /** The approximate size of the entries that the log holds. */
  get bytesSinceCompaction(): number {
    return this.#appendedBytes - this.#compactedBytes;
  }

  /**
   * Writes the changes in one synced LevelDB batch. Rejects with `logWriteFailed`, after which all writes fail: the
   * contents of the disk are unknown until the log is opened again.
   */
  append(write: LogAppend): Promise<void> {
    const written = this.#enqueue(() => this.#append(write));
    return write.snapshot === undefined ? written : this.#thenReclaim(written);
  }

  /** Drops the entries up to and including `index`, which the state machine must have on disk. */
  compact(index: number): Promise<void> {
    return this.#thenReclaim(this.#enqueue(() => this.#compact(index)));
  }

  async close(): Promise<void> {
    // A failed write has already been reported to its caller.
    await this.#writes;
    await this.#reclaiming;
    await this.#database.close();
  }

  /**
   * Frees the disk space of the entries that `dropped` deletes. LevelDB would keep it until the deletions happen to
   * reach the level of the data, which for ascending keys takes gigabytes. Appends continue meanwhile.
   */
  #thenReclaim(dropped: Promise<void>): Promise<void> {
    const reclaimed = dropped.then(async () => {
      // LevelDB rewrites the remaining entries too, so it is not worth it after a small compaction.
      if (this.#compactedBytes - this.#reclaimedBytes < this.bytesSinceCompaction / 2) return;
      this.#reclaimedBytes = this.#compactedBytes;
      await this.#database.compactRange(entryKey(0), entryKey(this.#compactionPoint.index)).catch((error: unknown) => {
        throw this.#recordFailure(error);
      });
    });
    this.#reclaiming = Promise.allSettled([this.#reclaiming, reclaimed]).then(() => undefined);
    return reclaimed;
  }

  #recordFailure(error: unknown): SteppeError {
    return (this.#failure ??= storageErrors.logWriteFailed({ path: this.path, reason: errorMessage(error) }, error));
  }

  #enqueue(write: () => Promise<void>): Promise<void> {
    // With nothing ahead of it, the write starts now, so that the disk works while the caller applies earlier entries.
    const result = this.#unfinishedWrites++ === 0 ? this.#run(write) : this.#writes.then(() => this.#run(write));
    this.#writes = result.catch(() => {
      // The caller of append or compact holds `result` and must handle it; `#failure` stops all later writes.
    });
    return result;
  }

  async #run(write: () => Promise<void>): Promise<void> {
    try {
      if (this.#failure !== undefined) throw this.#failure;
      await write();
    } catch (error) {
      throw this.#recordFailure(error);
    } finally {
      this.#unfinishedWrites--;
    }
  }

  async #append({ hardState, entries = [], snapshot, configuration, pendingRestore }: LogAppend): Promise<void> {
    const first = entries[0]?.index;
    const dropped = snapshot === undefined ? this.#chunksAfter(first ?? Infinity) : this.#chunks.slice();
    const pieces = splitIntoChunks(entries);
    const batch = this.#database.batch();
    if (hardState !== undefined) batch.put(metaKeys.hardState, encodeJSON(hardState));
    if (configuration !== undefined) batch.put(metaKeys.configuration, encodeJSON(configuration));
    if (pendingRestore === null) batch.del(metaKeys.pendingRestore);
    else if (pendingRestore !== undefined) batch.put(metaKeys.pendingRestore, encodeJSON(pendingRestore));
    if (snapshot !== undefined) batch.put(metaKeys.point, encodeJSON({ index: snapshot.index, term: snapshot.term }));
    for (const chunk of dropped) batch.del(entryKey(chunk));
    let previousTerm =
      first === undefined ? 0 : snapshot?.index === first - 1 ? snapshot.term : this.#previousTerm(first);
    for (const { from, to } of pieces) {
      batch.put(entryKey(entries[from]!.index), encodeChunk(entries, from, to, previousTerm));
      previousTerm = entries[to - 1]!.term;
    }
    await batch.write({ sync: true });

    if (hardState !== undefined) this.#hardState = hardState;
    if (configuration !== undefined) this.#configuration = configuration;
    if (pendingRestore !== undefined) this.#pendingRestore = pendingRestore ?? undefined;
    if (snapshot !== undefined) this.#adoptSnapshot(snapshot);
    this.#adoptEntries(entries, pieces);
  }

  #adoptSnapshot(snapshot: SnapshotMetadata): void {
    this.#compactionPoint = { index: snapshot.index, term: snapshot.term };
    this.#chunks.length = 0;
    this.#tail.reset(snapshot.index + 1);
    this.#readChunk = undefined;
    this.#compactedBytes = this.#appendedBytes;
  }

  #adoptEntries(entries: readonly Entry[], pieces: readonly { from: number; to: number }[]): void {
    const first = entries[0];
    if (first === undefined) return;
    this.#readChunk = undefined;
    while (this.#chunks.length > 0 && this.#chunks.at(-1)! >= first.index) this.#chunks.pop();
    for (const { from } of pieces) this.#chunks.push(entries[from]!.index);
    this.#tail.truncateFrom(first.index);
    for (const entry of entries) this.#tail.push(entry);
    this.#appendedBytes += encodedEntriesBytes(entries);
  }

  /** The stored chunks that begin after `index`. One that begins at `index` is overwritten anyway. */
  #chunksAfter(index: number): number[] {
    let from = this.#chunks.length;
    while (from > 0 && this.#chunks[from - 1]! > index) from--;
    return this.#chunks.slice(from);
  }

  #previousTerm(first: number): number {
    assert(first > this.#compactionPoint.index, `entry ${first} is compacted already`);
    assert(first <= this.lastIndex() + 1, `entry ${first} would leave a hole behind ${this.lastIndex()}`);
    return this.term(first - 1);
  }

  async #compact(index: number): Promise<void> {
    if (index <= this.#compactionPoint.index) return;
    assert(index <= this.lastIndex(), `cannot compact to ${index}, behind the last entry ${this.lastIndex()}`);
    const point = { index, term: this.term(index) };
    const bytesBefore = this.bytesSinceCompaction;
    const entriesBefore = this.lastIndex() - this.#compactionPoint.index;
    const kept = this.#lastChunkAtOrBefore(index + 1);
    const batch = this.#database.batch();
    batch.put(metaKeys.point, encodeJSON(point));
    for (const chunk of this.#chunks.slice(0, kept)) batch.del(entryKey(chunk));
    // Synced like every write of the log: recovery can tell a torn batch from damage only if it is the last one.
    await batch.write({ sync: true });
    this.#chunks.splice(0, kept);
    // An estimate: every entry counts as the average one.
    const compactedShare = (index - this.#compactionPoint.index) / entriesBefore;
    this.#compactedBytes += Math.round(bytesBefore * compactedShare);
    this.#compactionPoint = point;
    this.#tail.dropThrough(index);
  }

  /** The position in `#chunks` of the chunk that holds `index` (or would, were it appended). */
  #lastChunkAtOrBefore(index: number): number {
    let low = 0;
    let high = this.#chunks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#chunks[middle]! <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Reads an entry that is no longer in memory. A failed read stops the server. */
  #storedEntry(index: number): Entry {
    const first = must(this.#chunks[this.#lastChunkAtOrBefore(index)], "the log is empty");
    if (this.#readChunk?.first !== first) {
      try {
        const value = must(this.#database.getSync(entryKey(first)), `the entries that start at ${first} are gone`);
        this.#readChunk = { first, chunk: decodeChunk(value, first) };
      } catch (error) {
        throw storageErrors.logReadFailed({ path: this.path, reason: errorMessage(error) }, error);
      }
    }
    return must(this.#readChunk.chunk.entries[index - first], `entry ${index} is not where it should be`);
  }
}

/** Cuts consecutive entries into runs of about CHUNK_BYTES. */
function splitIntoChunks(entries: readonly Entry[]): { from: number; to: number }[] {
  const pieces: { from: number; to: number }[] = [];
  let from = 0;
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) {
    bytes += entries[i]!.data.byteLength;
    if (bytes >= CHUNK_BYTES || i === entries.length - 1) {
      pieces.push({ from, to: i + 1 });
      from = i + 1;
      bytes = 0;
    }
  }
  return pieces;
}

function encodeJSON(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}
