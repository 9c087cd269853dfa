export {
  type DataDirectory,
  lockFileOf,
  openDataDirectory,
  openDataDirectoryToRead,
  readNodeId,
  writeNodeId,
} from "./data-directory.js";
export { copyDatabase } from "./database-copy.js";
export type { Database, DatabaseBatch, DatabaseIterator, KeyRange, OpenDatabase } from "./database.js";
export { isDamage, REFUSAL_ADVICE } from "./errors.js";
export { encodedEntriesBytes, readEntries, writeEntries } from "./log-codec.js";
export type { LogConfiguration } from "./log-recovery.js";
export { type LogAppend, LogStore, openLogStore } from "./log-store.js";
export type { Retries } from "./resuming-database.js";
export { openRowStore, RowStore } from "./row-store.js";
