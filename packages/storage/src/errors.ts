import { defineErrors, SteppeError } from "@steppe/shared";

/** What to do when this server's copy is lost. Never the log alone: a server that forgets its vote may vote twice. */
const REBUILD = "refusing to start on it (remove this server's data directory to let it catch up from the others)";

/** Everything that can go wrong on this machine's disk, as one line that says what to do. */
export const storageErrors = defineErrors({
  directoryInUse: {
    message:
      "data directory {path} is in use by another Steppe process{owner}: stop it, or give this one a data_dir of its own",
  },
  databaseInUse: { message: "database {path} is in use by another process: stop it, or use another data directory" },
  directoryUnusable: { message: "data directory {path} cannot be used: {reason}" },
  directoryMissing: { message: "{path} is no data directory: it has no format.json" },
  directoryForeign: {
    message: "data directory {path} belongs to the user with ID {owner}: run this command as that user",
  },
  databaseMissing: { message: "there is no database in {path}" },
  formatNewer: {
    message:
      "data directory {path} was written in format {found}, and this version of Steppe reads up to format {supported}: run the newer version of Steppe that wrote it",
  },
  formatUnreadable: {
    message:
      "data directory {path} has an unreadable file {file}: restore it from a backup, or start with an empty directory",
  },
  databaseUnusable: { message: "database {path} cannot be opened: {reason}" },
  databaseDamaged: { message: `database {path} is damaged: {reason}; ${REBUILD}` },
  tableDamaged: { message: `database {path} is damaged: {file} is not what was written ({reason}); ${REBUILD}` },
  logDamaged: {
    message: `Raft log {path} is damaged: the record at byte {at} of {file} is broken, and {reason}; ${REBUILD}`,
  },
  logHole: {
    message: `Raft log {path} is damaged: entries {from} to {to} are missing; ${REBUILD}`,
  },
  logCorrupt: {
    message: `Raft log {path} is damaged: the entries that start at {index} cannot be read ({reason}); ${REBUILD}`,
  },
  logTruncated: {
    message: `Raft log {path} ends at entry {last}, but entry {commit} was committed: entries were lost; ${REBUILD}`,
  },
  logWriteFailed: { message: "writing the Raft log {path} failed: {reason}" },
  logReadFailed: { message: "reading the Raft log {path} failed: {reason}" },
  rowsCorrupt: { message: `state database {path} is damaged: {reason}; ${REBUILD}` },
  rowsWriteFailed: { message: "writing the state database {path} failed: {reason}" },
});

/** Whether the error says that a database's files are not what was written, as opposed to being out of reach. */
export const isDamage = (error: unknown): error is SteppeError =>
  error instanceof SteppeError && ["databaseDamaged", "tableDamaged", "rowsCorrupt"].includes(error.code);
