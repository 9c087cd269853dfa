import { isDiskFull, Semaphore } from "@steppe/shared";

import type {
  Database,
  DatabaseBatch,
  DatabaseIterator,
  KeyRange,
  ScanOptions,
  TextKey,
  TextRecord,
} from "./database.js";

/** Called once for a write that has found the disk full. Yields whenever to try again, and ends to give up. */
export type Retries = () => AsyncIterable<void>;

export interface ResumingOptions {
  /** Opens the same files again, without the checks for a power failure. Its compactions report no error. */
  readonly reopen: () => Promise<Database>;
  /** Without it, a write fails on a full disk. */
  readonly retries?: Retries | undefined;
  /** `getSync` must answer at any time. That takes memory for all records while the database is closed. */
  readonly isReadSynchronously?: boolean;
}

/** Deleting it is a write without effect. */
const UNUSED_KEY = Buffer.from([0xff, 0xff, 0xff]);

const textOf = (key: Uint8Array): string => Buffer.from(key).toString("latin1");

/**
 * A LevelDB database whose writes wait while the disk is full.
 *
 * A failed write cannot simply be repeated. LevelDB may have written a part of its record, and would drop the records
 * after it at the next start. After a failed compaction it refuses all writes. So writes run one at a time, and after a
 * failure the database is opened again, which drops the partial record and puts all earlier ones into a synced table.
 * Then the write is repeated. It may have taken effect already, which is harmless: it is the last, and idempotent.
 */
export class ResumingDatabase implements Database {
  readonly #options: ResumingOptions;
  /** Unlike a `Mutex`, it starts a write at once if none is ahead. */
  readonly #writes = new Semaphore(1);
  #database: Database;
  #isOpen = true;
  #records: Map<string, Uint8Array> | undefined;
  /** Set when a write has failed for good. No later one may follow its partial record. */
  #failure: { readonly error: unknown } | undefined;

  constructor(database: Database, options: ResumingOptions) {
    this.#database = database;
    this.#options = options;
  }

  get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#writes.run(() => this.#database.get(key));
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    return this.#records ? this.#records.get(textOf(key)) : this.#database.getSync(key);
  }

  put(key: Uint8Array, value: Uint8Array, options?: { readonly sync: boolean }): Promise<void> {
    return this.#write((database) => database.put(key, value, options));
  }

  batch(): DatabaseBatch {
    const steps: ((batch: DatabaseBatch) => unknown)[] = [];
    // Filling LevelDB's batch only in `write` would undo the caller's time slices.
    let filled = this.#isOpen ? { database: this.#database, batch: this.#database.batch() } : undefined;
    const add = (step: (batch: DatabaseBatch) => unknown): void => {
      steps.push(step);
      if (filled?.database !== this.#database || !this.#isOpen) filled = undefined;
      else step(filled.batch);
    };
    return {
      put: (key: Uint8Array | string, value: Uint8Array | string, options?: TextRecord) =>
        add((batch) => batch.put(key as string, value as string, options as TextRecord)),
      del: (key: Uint8Array | string, options?: TextKey) =>
        add((batch) => batch.del(key as string, options as TextKey)),
      write: (options) =>
        this.#write((database) => {
          if (filled?.database === database) return filled.batch.write(options);
          const batch = database.batch();
          for (const step of steps) step(batch);
          return batch.write(options);
        }),
    };
  }

  clear(range: KeyRange): Promise<void> {
    return this.#write((database) => database.clear(range));
  }

  /** The stores scan only while they do not write. */
  iterator(options: ScanOptions): DatabaseIterator<[Uint8Array, Uint8Array]>;
  iterator(options: ScanOptions & { readonly valueEncoding: "utf8" }): DatabaseIterator<[Uint8Array, string]>;
  iterator(options: ScanOptions): DatabaseIterator<[Uint8Array, Uint8Array | string]> {
    return this.#database.iterator(options);
  }

  keys(options: Parameters<Database["keys"]>[0]): DatabaseIterator<Uint8Array> {
    return this.#database.keys(options);
  }

  /** Writes go on meanwhile. A compaction that finds the disk full is not repeated, but its memtable is in a table. */
  async compactRange(from: Uint8Array, to: Uint8Array): Promise<void> {
    const { compacted } = await this.#writes.run(() => ({ compacted: this.#database.compactRange(from, to) }));
    await compacted;
    // LevelDB drops the error of a manual compaction, and reports it with the next write.
    const probe = this.batch();
    probe.del(UNUSED_KEY);
    await probe.write({ sync: true });
  }

  close(): Promise<void> {
    return this.#writes.run(() => this.#database.close());
  }

  #write(write: (database: Database) => Promise<void>): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#failure) throw this.#failure.error;
      try {
        await write(this.#database).catch((error: unknown) => this.#repeat(write, error));
      } catch (error) {
        this.#failure = { error };
        throw error;
      }
    });
  }

  async #repeat(write: (database: Database) => Promise<void>, firstError: unknown): Promise<void> {
    let error = firstError;
    if (!isDiskFull(error)) throw error;
    for await (const _ of this.#options.retries?.() ?? []) {
      try {
        await this.#reopen();
        return await write(this.#database);
      } catch (nextError) {
        if (!isDiskFull(nextError)) throw nextError;
        error = nextError;
      }
    }
    throw error;
  }

  async #reopen(): Promise<void> {
    if (this.#isOpen) {
      if (this.#options.isReadSynchronously) this.#records = await readRecords(this.#database);
      this.#isOpen = false;
      await this.#database.close();
    }
    this.#database = await this.#options.reopen();
    this.#isOpen = true;
    this.#records = undefined;
  }
}

async function readRecords(database: Database): Promise<Map<string, Uint8Array>> {
  const records = new Map<string, Uint8Array>();
  const iterator = database.iterator({ highWaterMarkBytes: 1024 * 1024 });
  try {
    for (let batch = await iterator.nextv(1000); batch.length > 0; batch = await iterator.nextv(1000))
      for (const [key, value] of batch) records.set(textOf(key), value);
  } finally {
    await iterator.close();
  }
  return records;
}
