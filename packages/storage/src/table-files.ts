import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";

import { errorMessage, yieldToEventLoop } from "@steppe/shared";

import { ByteReader } from "./byte-reader.js";
import { maskedChecksum } from "./crc32c.js";
import { storageErrors } from "./errors.js";
import { readBatches } from "./record-file.js";
import { decompressSnappy } from "./snappy.js";

// A LevelDB table (doc/table_format.md of LevelDB) consists of data blocks, a filter, an index of the filters, an index
// of the data blocks, and a footer with the positions of the two indexes. Each block is followed by its type (u8) and
// its checksum (u32: CRC-32C of block and type, masked). LevelDB verifies these checksums on reads and compactions only
// with an option that classic-level does not offer.

const FOOTER_BYTES = 48;
const TRAILER_BYTES = 5;
const MAGIC = Buffer.from([0x57, 0xfb, 0x80, 0x8b, 0x24, 0x75, 0x47, 0xdb]);
/** How many bytes are checked between two yields to the event loop. */
const SLICE_BYTES = 1024 * 1024;

interface Handle {
  readonly at: number;
  readonly size: number;
}

/**
 * Verifies the checksums of all tables that the manifest lists. LevelDB itself deletes other tables, such as one that a
 * crash cut short. Call this before opening the database: opening compacts, and a compaction would copy a wrong byte
 * and give it a valid checksum.
 * @returns the number of the oldest write-ahead file that LevelDB will replay
 * @throws `tableDamaged`, or `databaseDamaged` if files are missing
 */
export async function checkTableFiles(path: string, { writesAreSynced = true } = {}): Promise<number> {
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
  return manifest.logNumber ?? 0;
}

interface Manifest {
  /** The numbers of the tables that belong to the database. */
  readonly live: Set<number>;
  /** The oldest write-ahead file whose batches are in no table; 0 in a new database. Undefined without a manifest. */
  logNumber?: number;
}

/** Reads the manifest up to its first broken record. */
async function readManifest(path: string): Promise<Manifest> {
  const manifest: Manifest = { live: new Set() };
  try {
    const current = await readFile(join(path, "CURRENT"), "utf8");
    // This file belongs to another program, so it is no damage, and must not be moved aside. LevelDB refuses it.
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
 * Finds the losses that LevelDB would ignore, deleting the tables that it no longer knows. Without CURRENT it creates a
 * new database, and it takes a truncated manifest for an unfinished write. A crash cannot cause either: LevelDB deletes
 * a write-ahead file only after the manifest that replaces it is synced.
 */
function missingFile(names: readonly string[], { logNumber }: Manifest, writesAreSynced: boolean): string | undefined {
  const logs = names.filter((name) => /^\d+\.log$/.test(name)).map((name) => parseInt(name, 10));
  const hasData = logs.length > 0 || names.some((name) => name.endsWith(".ldb"));
  if (logNumber === undefined) return hasData ? "the file CURRENT or the manifest is missing or unreadable" : undefined;
  if (logNumber === 0 || logs.includes(logNumber)) return undefined;
  // A store without synced writes may lose its newest writes, but no earlier ones.
  if (!writesAreSynced && !logs.some((number) => number > logNumber)) return undefined;
  return `${String(logNumber).padStart(6, "0")}.log is missing, or the manifest was cut short`;
}

/** Applies one record of the manifest (a VersionEdit), in which each field follows its tag. */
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

/** Checks that valid blocks and the footer cover every byte of the table. Throws RangeError. */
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
    await yieldToEventLoop();
  }
  if (end !== footerAt) throw new RangeError(`the footer is not at byte ${end}`);
}

function checkBlock(bytes: Buffer, { at, size }: Handle): void {
  const end = at + size + 1;
  if (end + 4 > bytes.byteLength || maskedChecksum(bytes, at, end) !== bytes.readUInt32LE(end))
    throw new RangeError(`the checksum of the block at byte ${at} does not match`);
}

/**
 * Returns the blocks that an index block points to. Each of its entries has three lengths (shared part of the key,
 * unshared part, value), then the unshared part, then the value.
 */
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
