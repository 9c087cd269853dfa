export { type DataDirectory, openDataDirectory, openDataDirectoryToRead } from "./data-directory.js";
export { copyDatabase } from "./database-copy.js";
export type {
  Database,
  DatabaseBatch,
  DatabaseIterator,
  DatabaseTuning,
  KeyRange,
  OpenDatabase,
  ScanOptions,
} from "./database.js";
export { isDamage, REFUSAL_ADVICE } from "./errors.js";
export { encodedEntriesBytes, readEntries, writeEntries } from "./log-codec.js";
export type { LogConfiguration, PendingRestore } from "./log-recovery.js";
export { type LogAppend, LogStore, type LogStoreOptions, openLogStore } from "./log-store.js";
export { type LoadedRows, openRowStore, RowStore, type RowStoreMeta, type RowWrite } from "./row-store.js";
