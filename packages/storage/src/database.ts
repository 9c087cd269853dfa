/** A range of keys, by bytes. */
export interface KeyRange {
  readonly gt?: Uint8Array;
  readonly gte?: Uint8Array;
  readonly lt?: Uint8Array;
  readonly lte?: Uint8Array;
}

export interface TextKey {
  readonly keyEncoding: "utf8";
}

export interface TextRecord extends TextKey {
  readonly valueEncoding: "utf8";
}

/** Several writes that take effect together: after a crash all of them are there, or none. */
export interface DatabaseBatch {
  put(key: Uint8Array, value: Uint8Array): unknown;
  put(key: string, value: string, options: TextRecord): unknown;
  del(key: Uint8Array): unknown;
  del(key: string, options: TextKey): unknown;
  /** With `sync` it resolves when the batch, and every write before it, would survive a loss of power. */
  write(options?: { readonly sync: boolean }): Promise<void>;
}

export interface ScanOptions extends KeyRange {
  /** How much is read ahead. */
  readonly highWaterMarkBytes: number;
}

export interface DatabaseIterator<Item> {
  /** The next items, at most `size`; none at the end. */
  nextv(size: number): Promise<Item[]>;
  close(): Promise<void>;
}

/**
 * A sorted map of bytes on a disk. LevelDB is one, see `openDatabase`; the simulator has one whose disk fails on demand.
 *
 * Writes happen in the order of the calls. What was not synced may be gone after a loss of power, but never an earlier write without
 * the later ones.
 */
export interface Database {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** The same, without leaving the event loop's turn. */
  getSync(key: Uint8Array): Uint8Array | undefined;
  put(key: Uint8Array, value: Uint8Array, options?: { readonly sync: boolean }): Promise<void>;
  batch(): DatabaseBatch;
  clear(range: KeyRange): Promise<void>;
  /** Keys and values in the order of keys, as they are when this is called. */
  iterator(options: ScanOptions): DatabaseIterator<[Uint8Array, Uint8Array]>;
  iterator(options: ScanOptions & { readonly valueEncoding: "utf8" }): DatabaseIterator<[Uint8Array, string]>;
  keys(options: KeyRange & { readonly reverse: boolean; readonly limit: number }): DatabaseIterator<Uint8Array>;
  /** Resolves when all of memory is in synced tables, in which the range's keys are compacted. Rejects if the disk failed. */
  compactRange(from: Uint8Array, to: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

export interface DatabaseTuning {
  /** How much is gathered in memory before it is written to a sorted table. */
  readonly writeBufferBytes: number;
}

/** Opens the database at `path`, creating it if need be. Throws `databaseInUse` or `databaseUnusable`. */
export type OpenDatabase = (path: string, tuning: DatabaseTuning) => Promise<Database>;
