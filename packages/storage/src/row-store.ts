import { crc32 } from "node:zlib";

import { errorMessage, must, SteppeError, yieldToEventLoop } from "@steppe/shared";

import type { Database, DatabaseTuning, OpenDatabase } from "./database.js";
import { storageErrors } from "./errors.js";
import { openDatabase } from "./level-database.js";
import type { Retries } from "./resuming-database.js";
import { RowChecksums, type RowTotals } from "./row-checksums.js";
import { checkTableFiles } from "./table-files.js";
import { cutWriteAheadFiles } from "./write-ahead-log.js";

/** A row as text. A null `value` deletes it. `table` must not contain "\0", and `key` must not begin with it. */
export interface RowWrite {
  readonly table: string;
  readonly key: string;
  readonly value: string | null;
}

/** The position in the log that the rows correspond to. */
export interface RowStoreMeta {
  /** The last entry of the Raft log whose effect the rows hold. */
  readonly appliedIndex: number;
  /** The last index that changed each table. */
  readonly tableIndexes: Readonly<Record<string, number>>;
}

export interface LoadedRows extends RowStoreMeta {
  /**
   * All rows in batches, ordered by table and key. Read them once, before the next write. After the last batch the
   * iterator throws `rowsCorrupt` unless they are the rows that were written.
   */
  readonly rows: AsyncIterable<RowWrite[]>;
}

interface StoredMeta extends RowStoreMeta {
  readonly generation: number;
  /** Missing in stores that an older version wrote last. */
  readonly totals?: RowTotals;
}

const EMPTY_META: StoredMeta = { generation: 1, appliedIndex: 0, tableIndexes: {}, totals: { count: 0, checksum: 0 } };

const TEXT_KEY = { keyEncoding: "utf8" } as const;
const TEXTS = { keyEncoding: "utf8", valueEncoding: "utf8" } as const;
const META_KEY = Buffer.from("!meta");
/** How many rows go into one LevelDB batch of a restore. */
const RESTORE_BATCH_ROWS = 500;
/** The same for large rows, 500 of which would take hundreds of MiB of heap and block the event loop. */
const RESTORE_BATCH_CHARACTERS = 2 * 1024 * 1024;
/** How many rows are added to a batch between two yields to the event loop. */
const SLICE_ROWS = 500;

/** The caller must hold the data directory's lock. Writes that are dropped here are replayed from the Raft log. */
async function openLevelDatabase(path: string, tuning: DatabaseTuning, retries?: Retries): Promise<Database> {
  const oldestLive = await checkTableFiles(path, { writesAreSynced: false });
  await cutWriteAheadFiles(path, oldestLive);
  return openDatabase(path, tuning, { retries });
}

/**
 * Opens the row store in the directory `path`. `retries` lets LevelDB's writes wait while the disk is full.
 * @throws `tableDamaged`, `databaseDamaged`, `databaseInUse`, `databaseUnusable` or `rowsCorrupt`
 */
export async function openRowStore(path: string, open?: OpenDatabase, retries?: Retries): Promise<RowStore> {
  const tuning = { writeBufferBytes: 8 * 1024 * 1024 };
  const database = await (open?.(path, tuning) ?? openLevelDatabase(path, tuning, retries));
  try {
    const stored = await database.get(META_KEY);
    const meta = stored === undefined ? EMPTY_META : parseMeta(path, stored);
    const store = new RowStore(path, database, meta);
    // The caller does not load a store that appears empty, so rows without a meta record would go unnoticed.
    if (stored === undefined) await store.verify();
    await store.dropOtherGenerations();
    return store;
  } catch (error) {
    await database.close();
    throw error;
  }
}

function parseMeta(path: string, stored: Uint8Array): StoredMeta {
  try {
    const { seal, ...meta } = JSON.parse(Buffer.from(stored).toString()) as StoredMeta & { seal?: number };
    if ((seal !== undefined || meta.totals !== undefined) && seal !== crc32(JSON.stringify(meta)))
      throw new Error("its checksum does not match");
    return meta;
  } catch (error) {
    throw storageErrors.rowsCorrupt({ path, reason: `the meta record: ${errorMessage(error)}` }, error);
  }
}

/**
 * The rows of the replicated state, in LevelDB. The Raft log makes writes durable, so these batches are not synced.
 * After a crash the rows are at some earlier applied index, and the log is replayed from there.
 *
 * Keys are `generation/table\0key`. A restore writes a new generation beside the current one and switches to it in one
 * synced write, so a crash leaves either the old rows or the new ones.
 *
 * Every batch also writes the count and the checksum of all rows. LevelDB's own checksums do not notice a table that it
 * has forgotten, or a wrong byte that a compaction has copied.
 */
export class RowStore {
  readonly path: string;
  readonly #database: Database;
  #meta: StoredMeta;
  /** Undefined until all rows have been read once. */
  #checksums: RowChecksums | undefined;
  #reclaiming: Promise<void> | undefined;

  constructor(path: string, database: Database, meta: StoredMeta) {
    this.path = path;
    this.#database = database;
    this.#meta = meta;
  }

  /** The applied index of the last completed write. */
  get appliedIndex(): number {
    return this.#meta.appliedIndex;
  }

  /** Writes rows and the index they bring the store to, in one batch. Rejects with `rowsWriteFailed`. */
  async write(
    batch: Iterable<RowWrite>,
    appliedIndex: number,
    tableIndexes: Readonly<Record<string, number>>,
  ): Promise<void> {
    const meta = { generation: this.#meta.generation, appliedIndex, tableIndexes };
    await this.#attempt(async () => {
      if (!this.#checksums) await this.verify();
      const checksums = must(this.#checksums, "Reading all rows computes their checksums.");
      await this.#writeRows(meta.generation, batch, checksums, meta);
      this.#meta = { ...meta, totals: checksums.totals };
    });
  }

  load(): LoadedRows {
    const { appliedIndex, tableIndexes } = this.#meta;
    return { appliedIndex, tableIndexes, rows: this.#rows() };
  }

  /** Reads all rows, and rejects with `rowsCorrupt` unless they are intact. No write may run meanwhile. */
  async verify(): Promise<void> {
    const batches = this.#rows();
    while (!(await batches.next()).done);
  }

  /** Atomically replaces all rows, and resolves when they are on disk. No write may run meanwhile. */
  async replaceAll(
    rows: Iterable<RowWrite> | AsyncIterable<RowWrite>,
    appliedIndex: number,
    tableIndexes: Readonly<Record<string, number>>,
  ): Promise<void> {
    const meta = { generation: this.#meta.generation + 1, appliedIndex, tableIndexes };
    await this.#attempt(async () => {
      const checksums = new RowChecksums();
      let pending: RowWrite[] = [];
      let characters = 0;
      for await (const row of rows) {
        characters += row.value?.length ?? 0;
        if (pending.push(row) < RESTORE_BATCH_ROWS && characters < RESTORE_BATCH_CHARACTERS) continue;
        await this.#writeRows(meta.generation, pending, checksums);
        [pending, characters] = [[], 0];
      }
      await this.#writeRows(meta.generation, pending, checksums);
      await this.#flushToTables();
      await this.#database.put(META_KEY, encodeMeta(meta, checksums), { sync: true });
      this.#meta = { ...meta, totals: checksums.totals };
      this.#checksums = checksums;
      await this.dropOtherGenerations();
      this.#reclaimRange(generationPrefix(0), generationPrefix(meta.generation));
    });
  }

  /** Starts to free the disk space of the table's deleted rows. */
  reclaim(table: string): void {
    const start = `${generationPrefix(this.#meta.generation).toString()}${table}`;
    this.#reclaimRange(Buffer.from(`${start}\0`), Buffer.from(`${start}\x01`));
  }

  /** LevelDB keeps deleted rows until their keys are compacted, which in a range without writes may never happen. */
  #reclaimRange(from: Uint8Array, to: Uint8Array): void {
    // LevelDB reports a failed compaction again with every later write.
    this.#reclaiming = Promise.allSettled([this.#reclaiming, this.#database.compactRange(from, to)]).then(
      () => undefined,
    );
  }

  /** Resolves when all earlier writes would survive a power failure. Call it before compacting the Raft log. */
  async sync(): Promise<void> {
    await this.#attempt(() => this.#flushToTables());
  }

  /** Removes what a restore left behind: the rows it replaced, or its own if it was cut short. */
  async dropOtherGenerations(): Promise<void> {
    const current = this.#meta.generation;
    await this.#database.clear({ gt: META_KEY, lt: generationPrefix(current) });
    await this.#database.clear({ gte: generationPrefix(current + 1) });
  }

  async close(): Promise<void> {
    await this.#reclaiming;
    await this.#database.close();
  }

  /**
   * A synced write is not enough: it syncs LevelDB's current write-ahead file, but not the previous one, whose memtable
   * may still be on its way to a table. Compacting an empty range waits until both are in synced tables.
   */
  #flushToTables(): Promise<void> {
    return this.#database.compactRange(Buffer.from([0xff]), Buffer.from([0xff, 0xff]));
  }

  /** Writes rows in one batch. Adding a row costs about 10 µs, so they are added in time slices. */
  async #writeRows(
    generation: number,
    rows: Iterable<RowWrite>,
    checksums: RowChecksums,
    meta?: StoredMeta,
  ): Promise<void> {
    const batch = this.#database.batch();
    const prefix = generationPrefix(generation).toString();
    let count = 0;
    for (const { table, key, value } of rows) {
      // Strings go to LevelDB directly: allocating a buffer for each would cost more than the rest of the write.
      const stored = `${prefix}${table}\0${key}`;
      if (value === null) batch.del(stored, TEXT_KEY);
      else batch.put(stored, value, TEXTS);
      checksums.set(table, key, value);
      if (++count % SLICE_ROWS === 0) await yieldToEventLoop();
    }
    if (meta !== undefined) batch.put(META_KEY, encodeMeta(meta, checksums));
    await batch.write();
  }

  async *#rows(): AsyncGenerator<RowWrite[]> {
    const prefix = generationPrefix(this.#meta.generation);
    const checksums = new RowChecksums();
    const iterator = this.#database.iterator({
      valueEncoding: "utf8",
      gte: prefix,
      lt: generationPrefix(this.#meta.generation + 1),
      highWaterMarkBytes: 1024 * 1024,
    });
    try {
      let next = iterator.nextv(1000);
      for (let batch = await next; batch.length > 0; batch = await next) {
        // LevelDB reads the next rows in its own thread while the caller decodes these.
        next = iterator.nextv(1000);
        // A caller that stops early never awaits this read. Otherwise the loop sees its error.
        next.catch(() => undefined);
        const rows = batch.map(([stored, value]) => this.#decodeRow(stored, prefix.byteLength, value));
        for (const { table, key, value } of rows) checksums.set(table, key, value);
        yield rows;
      }
    } catch (error) {
      if (!/Corruption:/.test(errorMessage(error))) throw error;
      throw storageErrors.rowsCorrupt({ path: this.path, reason: errorMessage(error) }, error);
    } finally {
      await iterator.close();
    }
    this.#compare(checksums.totals);
    this.#checksums = checksums;
  }

  #compare(found: RowTotals): void {
    const { path } = this;
    const { count, checksum } = this.#meta.totals ?? found;
    if (count !== found.count)
      throw storageErrors.rowsCorrupt({ path, reason: `it has ${found.count} rows, and ${count} were written` });
    if (checksum !== found.checksum)
      throw storageErrors.rowsCorrupt({ path, reason: "the checksum of its rows does not match" });
  }

  #decodeRow(stored: Uint8Array, prefixBytes: number, value: string): RowWrite {
    const name = Buffer.from(
      stored.buffer,
      stored.byteOffset + prefixBytes,
      stored.byteLength - prefixBytes,
    ).toString();
    const end = name.indexOf("\0");
    if (end < 0)
      throw storageErrors.rowsCorrupt({ path: this.path, reason: `the key ${JSON.stringify(name)} names no table` });
    return { table: name.slice(0, end), key: name.slice(end + 1), value };
  }

  async #attempt(write: () => Promise<void>): Promise<void> {
    try {
      await write();
    } catch (error) {
      if (error instanceof SteppeError) throw error;
      throw storageErrors.rowsWriteFailed({ path: this.path, reason: errorMessage(error) }, error);
    }
  }
}

/** Fixed width, so that generations sort as numbers. */
function generationPrefix(generation: number): Buffer {
  return Buffer.from(`${generation.toString(16).padStart(8, "0")}/`);
}

function encodeMeta(meta: StoredMeta, { totals }: RowChecksums): Buffer {
  const record = { ...meta, totals };
  return Buffer.from(JSON.stringify({ ...record, seal: crc32(JSON.stringify(record)) }));
}
