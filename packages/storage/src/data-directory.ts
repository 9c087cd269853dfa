import { existsSync } from "node:fs";
import { mkdir, mkdtemp, readdir, rm, stat, symlink } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";

import { errorMessage, isDiskFull, isUUID, type Random, SteppeError, systemRandom } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import type { Database } from "./database.js";
import { storageErrors } from "./errors.js";
import { openDatabase } from "./level-database.js";

/**
 * The format says which releases may open a data directory. A new or older directory has format 2, which every release
 * opens. `raiseFormat` is called when it gets content that the releases of a lower format would misread.
 *
 * Format 3 is set when the state requires `FORMAT_3_LOG_VERSION` or higher, or when the server records its exclusion
 * from the cluster. Releases up to `71f135ec` would misread the log and ignore the exclusion.
 *
 * Format 4 is set when the state requires `FORMAT_4_LOG_VERSION` or higher. 0.2.0 cannot apply those entries.
 *
 * Format 5 is set when the state requires `FORMAT_5_LOG_VERSION` or higher. 0.3.0 cannot apply those entries.
 */
const FORMAT_INITIAL = 2;
const FORMAT_NEWEST = 5;

const FORMAT_FILE = "format.json";
const NODE_ID_FILE = "node-id";
const OWNER_FILE = "owner.pid";
const MEMORY_DIRECTORY = "/dev/shm";
const LOCK_TUNING = { writeBufferBytes: 64 * 1024 };

/** A data directory that belongs to this process until `close`. */
export interface DataDirectory {
  readonly path: string;
  /** This agent's UUID, made when the directory was created; it survives restarts. */
  readonly nodeId: string;
  /** The path of a part of the directory, such as `raft` or `state`. */
  subdirectory(name: string): string;
  /** Makes the releases that know only lower formats refuse this directory from now on. Never lowers the format. */
  raiseFormat(format: 3 | 4 | typeof FORMAT_NEWEST): Promise<void>;
  /** Releases the lock. Close the databases inside first. */
  close(): Promise<void>;
}

/**
 * Opens or creates the data directory at `path`, and locks it. The lock is that of an empty LevelDB database: the
 * kernel releases it when the process exits, so nothing is left to clean up after `kill -9`.
 *
 * Throws `formatNewer` if a newer Steppe wrote the directory, `directoryInUse` if another process holds it,
 * `formatUnreadable` or `nodeIdMissing` if one of its small files is damaged, and `directoryUnusable` for an error of
 * the file system.
 */
export async function openDataDirectory(path: string, random: Random = systemRandom): Promise<DataDirectory> {
  try {
    await mkdir(path, { recursive: true });
    // Called for its errors: refuse a newer or unreadable format before the lock writes into the directory.
    await readFormat(path);
    const lock = await acquireLock(path);
    try {
      // Again under the lock: another process may have created the directory in between.
      let format = (await readFormat(path)) ?? 0;
      let written = Promise.resolve();
      const raiseFormat = (wanted: number): Promise<void> => {
        if (wanted <= format) return written;
        format = wanted;
        return (written = writeDurably(join(path, FORMAT_FILE), `${JSON.stringify({ format })}\n`));
      };
      await raiseFormat(FORMAT_INITIAL);
      const nodeId = await loadNodeId(path, random);
      await writeDurably(join(path, OWNER_FILE), `${process.pid}\n`).catch(async (error: unknown) => {
        if (!isDiskFull(error)) throw error;
        await rm(join(path, OWNER_FILE), { force: true });
      });
      const close = (): Promise<void> => Promise.allSettled([written]).then(() => lock.close());
      return { path, nodeId, subdirectory: (name) => join(path, name), raiseFormat, close };
    } catch (error) {
      await lock.close();
      throw error;
    }
  } catch (error) {
    if (error instanceof SteppeError) throw error;
    throw storageErrors.directoryUnusable({ path, reason: errorMessage(error) }, error);
  }
}

/**
 * Locks a data directory for reading, so that no agent can start on it. Only the lock's files are changed.
 *
 * Throws `directoryInUse` while an agent runs on it, `directoryMissing` if there is none, and the errors of
 * `openDataDirectory`.
 */
export async function openDataDirectoryToRead(path: string): Promise<Omit<DataDirectory, "nodeId" | "raiseFormat">> {
  if ((await readFormat(path)) === undefined) throw storageErrors.directoryMissing({ path });
  // The lock's files would belong to another user afterwards, and the agent could not open them.
  const { uid: owner } = await stat(path);
  if (process.getuid !== undefined && owner !== process.getuid()) throw storageErrors.directoryForeign({ path, owner });
  const lock = await acquireLock(path);
  return { path, subdirectory: (name) => join(path, name), close: () => lock.close() };
}

/** The directory's format; undefined where there is none yet. Throws unless this version reads it. */
async function readFormat(path: string): Promise<number | undefined> {
  const text = await readIfExists(join(path, FORMAT_FILE));
  if (text === undefined) return undefined;
  const found = parseFormat(text);
  if (found === undefined) throw storageErrors.formatUnreadable({ path, file: FORMAT_FILE });
  if (found > FORMAT_NEWEST) throw storageErrors.formatNewer({ path, found, supported: FORMAT_NEWEST });
  return found;
}

function parseFormat(text: string): number | undefined {
  try {
    const format: unknown = (JSON.parse(text) as { format?: unknown } | null)?.format;
    return Number.isSafeInteger(format) && (format as number) > 0 ? (format as number) : undefined;
  } catch {
    // The caller reports the file as unreadable, which is all that JSON's message would add.
    return undefined;
  }
}

/** The file that the agent of a data directory has locked. */
export const lockFileOf = (path: string): string => join(path, "lock", "LOCK");

async function acquireLock(path: string): Promise<Database> {
  try {
    const lock = dirname(lockFileOf(path));
    return await openLockDatabase(lock).catch((error: unknown) => {
      if (!isDiskFull(error)) throw error;
      return openLockInMemory(lock, error);
    });
  } catch (error) {
    if (!(error instanceof SteppeError) || error.code !== "databaseInUse") throw error;
    const pid = (await readIfExists(join(path, OWNER_FILE)))?.trim();
    throw storageErrors.directoryInUse({ path, owner: pid === undefined ? "" : ` (pid ${pid})` }, error);
  }
}

/** The lock's database holds no data, so a damaged one is recreated. Its file LOCK stays: that is the lock. */
async function openLockDatabase(path: string): Promise<Database> {
  try {
    return await openDatabase(path, LOCK_TUNING);
  } catch (error) {
    if (error instanceof SteppeError && error.code === "databaseInUse") throw error;
    const names = await readdir(path).catch(() => Promise.reject(error as Error));
    for (const name of names) if (/^(CURRENT|MANIFEST-\d+|\d+\.log)$/.test(name)) await rm(join(path, name));
    return await openDatabase(path, LOCK_TUNING);
  }
}

/**
 * Takes the same lock without a write to the disk, so that an agent can start and stop the task that has filled it. The
 * database is in memory, and only its file LOCK leads to the real one.
 */
async function openLockInMemory(path: string, diskError: unknown): Promise<Database> {
  const scratch = await mkdtemp(join(MEMORY_DIRECTORY, "steppe-lock-")).catch(() => Promise.reject(diskError as Error));
  try {
    await symlink(resolve(path, "LOCK"), join(scratch, "LOCK"));
    return await openDatabase(scratch, LOCK_TUNING);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/** The ID of a data directory, if it has one. This needs no lock. Throws `formatUnreadable`. */
export async function readNodeId(path: string): Promise<string | undefined> {
  const nodeId = (await readIfExists(join(path, NODE_ID_FILE)))?.trim();
  // With a new ID this would be a different server that holds the old one's log.
  if (nodeId !== undefined && !isUUID(nodeId)) throw storageErrors.formatUnreadable({ path, file: NODE_ID_FILE });
  return nodeId;
}

/** For a directory without a Raft log. Call it under the lock. */
export const writeNodeId = (path: string, nodeId: string): Promise<void> =>
  writeDurably(join(path, NODE_ID_FILE), `${nodeId}\n`);

async function loadNodeId(path: string, random: Random): Promise<string> {
  const existing = await readNodeId(path);
  if (existing !== undefined) return existing;
  if (existsSync(join(path, "raft", "CURRENT"))) throw storageErrors.nodeIdMissing({ path });
  const nodeId = random.uuid();
  await writeNodeId(path, nodeId);
  return nodeId;
}
