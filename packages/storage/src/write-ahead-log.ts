import { readdir, readFile, truncate } from "node:fs/promises";
import { join } from "node:path";

import { storageErrors } from "./errors.js";
import { batchStart, firstBroken, nextBatch, readBatches } from "./record-file.js";

// When LevelDB replays a write-ahead file, it silently drops a record that it cannot read and continues with the next
// block. That is right for a write that a power failure cut short, but it loses data in the middle if the disk has
// changed a byte. So these checks run before LevelDB opens the database.

const SECTOR_BYTES = 512;
/** A batch begins with the sequence number of its first write (u64) and the number of its writes (u32). */
const BATCH_HEADER_BYTES = 12;

/**
 * Throws `logDamaged` if a write-ahead file in the directory has lost a write that was acknowledged.
 *
 * Every batch of the Raft log is synced before the next one begins, so only the last one can be unfinished: it then
 * ends early, or has sectors of zeros. A broken record with another batch after it is damage. So is a complete last
 * record with a wrong checksum, because starting without an acknowledged entry is worse than not starting.
 */
export async function checkWriteAheadFiles(path: string): Promise<void> {
  for (const file of await writeAheadFiles(path)) {
    const bytes = await readFile(join(path, file));
    const broken = firstBroken(bytes);
    if (broken === undefined) continue;
    const { at, end } = broken;
    const follows = nextBatch(bytes, at + 1);
    if (follows !== undefined)
      throw storageErrors.logDamaged({ path, file, at, reason: `more was written behind it, at byte ${follows}` });
    if (end <= bytes.byteLength && !hasUnwrittenSector(bytes, at, end))
      throw storageErrors.logDamaged({ path, file, at, reason: "it is complete, and its checksum does not match" });
  }
}

/**
 * Drops all batches from the first one that is broken or missing. This is for a database whose batches are not synced:
 * after a power failure any part of its write-ahead files may be missing, and no write may take effect without the
 * earlier ones. The caller must be able to repeat the dropped writes.
 *
 * Files with a number below `oldestLive` are obsolete: their batches are in tables, and LevelDB deletes them unread.
 */
export async function cutWriteAheadFiles(path: string, oldestLive = 0): Promise<void> {
  let cut = false;
  let expected: bigint | undefined;
  for (const file of await writeAheadFiles(path)) {
    if (parseInt(file, 10) < oldestLive) continue;
    const filePath = join(path, file);
    const bytes = await readFile(filePath);
    const sequences = sequenceRange(bytes);
    // The previous file may have lost whole records at its end, which only the sequence numbers show.
    cut ||= expected !== undefined && sequences?.first !== expected;
    if (cut) {
      await truncate(filePath, 0);
      continue;
    }
    const broken = firstBroken(bytes);
    if (broken !== undefined) await truncate(filePath, batchStart(bytes, broken.at));
    // An empty file may have lost any number of batches.
    cut = broken !== undefined || sequences === undefined;
    expected = sequences?.next;
  }
}

/** The sequence numbers of the first write in a file, and of the write after its last. Undefined if it has none. */
function sequenceRange(bytes: Buffer): { first: bigint; next: bigint } | undefined {
  const batches = readBatches(bytes).filter((batch) => batch.byteLength >= BATCH_HEADER_BYTES);
  const [first, last] = [batches[0], batches.at(-1)];
  if (first === undefined || last === undefined) return undefined;
  return { first: first.readBigUInt64LE(0), next: last.readBigUInt64LE(0) + BigInt(last.readUInt32LE(8)) };
}

/** The file names, oldest first. */
async function writeAheadFiles(path: string): Promise<string[]> {
  try {
    const found = (await readdir(path)).filter((name) => /^\d+\.log$/.test(name));
    return found.sort((a, b) => parseInt(a, 10) - parseInt(b, 10));
  } catch (error) {
    // A new server has no directory yet.
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
}

/** Whether the record is all zeros within some sector: the sector was allocated, but never written. */
function hasUnwrittenSector(bytes: Buffer, at: number, end: number): boolean {
  for (let from = at; from < end;) {
    const to = Math.min(end, from - (from % SECTOR_BYTES) + SECTOR_BYTES);
    if (bytes.subarray(from, to).every((byte) => byte === 0)) return true;
    from = to;
  }
  return false;
}
