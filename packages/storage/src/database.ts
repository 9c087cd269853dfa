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
  /** Ends the batch. With `sync` it resolves when this batch and all earlier writes would survive a power failure. */
  write(options?: { readonly sync: boolean }): Promise<void>;
}

export interface ScanOptions extends KeyRange {
  /** How many bytes are read ahead. */
  readonly highWaterMarkBytes: number;
}

export interface DatabaseIterator<Item> {
  /** The next items, at most `size`; none at the end. */
  nextv(size: number): Promise<Item[]>;
  close(): Promise<void>;
}

/**
 * A sorted map of byte strings on disk. `openDatabase` returns LevelDB, and the simulator has an implementation whose
 * disk fails on demand.
 *
 * Writes take effect in the order of the calls. A power failure may lose writes that were not synced, but if it loses
 * one, it loses all later ones too.
 */
export interface Database {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** Like `get`, but blocks the event loop. */
  getSync(key: Uint8Array): Uint8Array | undefined;
  put(key: Uint8Array, value: Uint8Array, options?: { readonly sync: boolean }): Promise<void>;
  batch(): DatabaseBatch;
  clear(range: KeyRange): Promise<void>;
  /** Keys and values in the order of keys, as they are when this is called. */
  iterator(options: ScanOptions): DatabaseIterator<[Uint8Array, Uint8Array]>;
  iterator(options: ScanOptions & { readonly valueEncoding: "utf8" }): DatabaseIterator<[Uint8Array, string]>;
  keys(options: KeyRange & { readonly reverse: boolean; readonly limit: number }): DatabaseIterator<Uint8Array>;
  /** Writes the memtable to a synced table, and compacts the keys of the range. Rejects if the disk failed. */
  compactRange(from: Uint8Array, to: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

export interface DatabaseTuning {
  /** The size of the memtable: how many bytes are buffered before they are written to a table. */
  readonly writeBufferBytes: number;
}

/** Opens the database at `path`, creating it if need be. Throws `databaseInUse` or `databaseUnusable`. */
export type OpenDatabase = (path: string, tuning: DatabaseTuning) => Promise<Database>;
