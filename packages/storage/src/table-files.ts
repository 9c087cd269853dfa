import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";

import { errorMessage } from "@steppe/shared";

import { ByteReader } from "./byte-reader.js";
import { maskedChecksum } from "./crc32c.js";
import { storageErrors } from "./errors.js";
import { readBatches } from "./record-file.js";
import { decompressSnappy } from "./snappy.js";

// LevelDB's sorted tables (doc/table_format.md of LevelDB): data blocks, a filter, an index of the filters, an index of the data
// blocks, and a footer that says where the two indexes are. Behind each block: type u8, checksum u32 (CRC-32C of block and type, masked).
// LevelDB does not compare the checksums when it reads and compacts unless it is asked to, which classic-level cannot.

const FOOTER_BYTES = 48;
const TRAILER_BYTES = 5;
const MAGIC = Buffer.from([0x57, 0xfb, 0x80, 0x8b, 0x24, 0x75, 0x47, 0xdb]);
/** How much is looked through before the event loop gets its turn. */
const SLICE_BYTES = 1024 * 1024;

interface Handle {
  readonly at: number;
  readonly size: number;
}

/**
 * Compares the checksum of every byte of the tables that the database in this directory consists of. Throws `tableDamaged`, or `databaseDamaged` if
 * files are missing. What else lies
 * there (a table that a crash cut short) LevelDB removes. To be called before the database is opened: opening compacts, and a compaction
 * would copy what is wrong and give it a checksum that is right.
 */
export async function checkTableFiles(path: string, { writesAreSynced = true } = {}): Promise<void> {
  const manifest = await readManifest(path);
  const reason = missingFile(await fileNames(path), manifest, writesAreSynced);
  if (reason !== undefined) throw storageErrors.databaseDamaged({ path, reason });
  for (const number of manifest.live) {
    const file = `${String(number).padStart(6, "0")}.ldb`;
    try {
      await checkTable(await readFile(join(path, file)));
    } catch (error) {
      throw storageErrors.tableDamaged({ path, file, reason: errorMessage(error) }, error);
    }
  }
}

interface Manifest {
  /** The numbers of the tables that belong to the database. */
  readonly live: Set<number>;
  /** The oldest write-ahead file whose batches are in no table; 0 in a new database. Undefined without a manifest. */
  logNumber?: number;
}

/** As far as it can be read. */
async function readManifest(path: string): Promise<Manifest> {
  const manifest: Manifest = { live: new Set() };
  try {
    const current = await readFile(join(path, "CURRENT"), "utf8");
    // Another program's file, which is not ours to move aside. LevelDB refuses it.
    if (/^\D+\n$/.test(current)) return { ...manifest, logNumber: 0 };
    const name = /^MANIFEST-\d+(?=\n$)/.exec(current)?.[0];
    const bytes = name === undefined ? Buffer.alloc(0) : await readFile(join(path, name));
    for (const edit of readBatches(bytes)) applyEdit(manifest, new ByteReader(edit));
  } catch (error) {
    // A new server has no database yet.
    if (!(error instanceof RangeError) && !isMissing(error)) throw error;
  }
  return manifest;
}

const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === "ENOENT";

const fileNames = (path: string): Promise<string[]> =>
  readdir(path).catch((error: unknown) => (isMissing(error) ? [] : Promise.reject(error as Error)));

/**
 * Finds the losses that LevelDB would pass over, deleting the tables that it no longer knows. Without CURRENT it makes a new
 * database. A manifest that was cut short it takes for an unfinished write. A crash cannot cause either: LevelDB removes a
 * write-ahead file only after the manifest that replaces it is synced.
 */
function missingFile(names: readonly string[], { logNumber }: Manifest, writesAreSynced: boolean): string | undefined {
  const logs = names.filter((name) => /^\d+\.log$/.test(name)).map((name) => parseInt(name, 10));
  const hasData = logs.length > 0 || names.some((name) => name.endsWith(".ldb"));
  if (logNumber === undefined) return hasData ? "the file CURRENT or the manifest is missing or unreadable" : undefined;
  if (logNumber === 0 || logs.includes(logNumber)) return undefined;
  // A store that never promised its newest writes may lose them, but not the ones before.
  if (!writesAreSynced && !logs.some((number) => number > logNumber)) return undefined;
  return `${String(logNumber).padStart(6, "0")}.log is missing, or the manifest was cut short`;
}

/** A record of the manifest (VersionEdit): fields behind their tags. */
function applyEdit(manifest: Manifest, reader: ByteReader): void {
  const { live } = manifest;
  while (!reader.done) {
    const tag = reader.number();
    if (tag === 1) reader.text();
    else if (tag === 2) manifest.logNumber = reader.number();
    else if (tag === 3 || tag === 4 || tag === 9) reader.number();
    else if (tag === 5) {
      reader.number();
      reader.text();
    } else if (tag === 6) {
      reader.number();
      live.delete(reader.number());
    } else if (tag === 7) {
      reader.number();
      live.add(reader.number());
      reader.number();
      reader.text();
      reader.text();
    } else throw new RangeError(`unknown tag ${tag}`);
  }
}

/** Every byte of a table is in one of its blocks, one behind the other, or in the footer. Throws RangeError. */
async function checkTable(bytes: Buffer): Promise<void> {
  const footerAt = bytes.byteLength - FOOTER_BYTES;
  if (footerAt < 0 || !bytes.subarray(-MAGIC.byteLength).equals(MAGIC)) throw new RangeError("it is cut short");
  const footer = new ByteReader(bytes.subarray(footerAt));
  const filters = readHandle(footer);
  const index = readHandle(footer);
  const blocks = [...readIndex(bytes, index), ...readIndex(bytes, filters), filters, index];
  let end = 0;
  let sliceEnd = SLICE_BYTES;
  for (const block of blocks) {
    if (block.at !== end) throw new RangeError(`the block at byte ${end} is not where it should be`);
    checkBlock(bytes, block);
    end += block.size + TRAILER_BYTES;
    if (end < sliceEnd) continue;
    sliceEnd = end + SLICE_BYTES;
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (end !== footerAt) throw new RangeError(`the footer is not at byte ${end}`);
}

function checkBlock(bytes: Buffer, { at, size }: Handle): void {
  const end = at + size + 1;
  if (end + 4 > bytes.byteLength || maskedChecksum(bytes, at, end) !== bytes.readUInt32LE(end))
    throw new RangeError(`the checksum of the block at byte ${at} does not match`);
}

/** What the entries of an index block point to. Each is: shared, unshared and value's lengths, the unshared part of the key, the value. */
function readIndex(bytes: Buffer, handle: Handle): Handle[] {
  checkBlock(bytes, handle);
  const stored = bytes.subarray(handle.at, handle.at + handle.size);
  const block = bytes[handle.at + handle.size] === 0 ? stored : decompressSnappy(stored);
  const restarts = block.readUInt32LE(block.byteLength - 4);
  const reader = new ByteReader(block.subarray(0, block.byteLength - 4 * (restarts + 1)));
  const handles: Handle[] = [];
  while (!reader.done) {
    reader.number();
    const unshared = reader.number();
    const valueBytes = reader.number();
    reader.take(unshared);
    handles.push(readHandle(new ByteReader(reader.take(valueBytes))));
  }
  return handles;
}

function readHandle(reader: ByteReader): Handle {
  return { at: reader.number(), size: reader.number() };
}
