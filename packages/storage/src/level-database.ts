import { chmod, mkdir, stat } from "node:fs/promises";

import { errorMessage } from "@steppe/shared";
import { Level } from "level";

import type { Database, DatabaseTuning } from "./database.js";
import { storageErrors } from "./errors.js";
import { ResumingDatabase, type ResumingOptions } from "./resuming-database.js";
import { reusedBatches } from "./reused-batches.js";

const GROUP_AND_OTHERS = 0o077;

/**
 * Opens or creates the LevelDB database in the directory `path`, which only its owner can access. LevelDB holds a lock
 * on it, which the kernel releases when the process exits.
 * @throws `databaseInUse`, `databaseDamaged` or `databaseUnusable`
 */
export async function openDatabase(
  path: string,
  tuning: DatabaseTuning,
  options: Omit<ResumingOptions, "reopen"> = {},
): Promise<Database> {
  const reopen = (): Promise<Database> => openLevel(path, tuning);
  return new ResumingDatabase(await reopen(), { ...options, reopen });
}

async function openLevel(path: string, tuning: DatabaseTuning): Promise<Database> {
  const database = new Level<Uint8Array, Uint8Array>(path, {
    keyEncoding: "buffer",
    valueEncoding: "buffer",
    writeBufferSize: tuning.writeBufferBytes,
    // Larger than LevelDB's default of 2 MiB: our values are large and short-lived, and each file costs an fsync.
    maxFileSize: 8 * 1024 * 1024,
  });
  try {
    await makePrivateDirectory(path);
    await database.open();
  } catch (error) {
    const cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
    if (isLocked(error) || isLocked(cause)) throw storageErrors.databaseInUse({ path }, error);
    const damaged = /^Corruption:/.test(errorMessage(cause));
    if (damaged) throw storageErrors.databaseDamaged({ path, reason: errorMessage(cause) }, error);
    throw storageErrors.databaseUnusable({ path, reason: errorMessage(cause) }, error);
  }
  // The types of `level` cover only what browsers have too. In Node it is LevelDB, which can also compact.
  const opened = database as typeof database & Pick<Database, "compactRange">;
  return Object.assign(opened, { batch: reusedBatches(database) });
}

function isLocked(error: unknown): boolean {
  return typeof error === "object" && error !== null && "code" in error && error.code === "LEVEL_LOCKED";
}

/**
 * Creates a directory that only its owner can access, whatever the umask: the log and the rows hold the secrets of
 * tokens and nodes. An existing directory of this user gets the same mode.
 */
async function makePrivateDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  const { mode, uid } = await stat(path);
  if ((mode & GROUP_AND_OTHERS) !== 0 && uid === process.getuid?.()) await chmod(path, 0o700);
}
