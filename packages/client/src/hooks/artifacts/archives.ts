import { createReadStream, createWriteStream } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import * as path from "node:path";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";

import { limitBytes } from "@steppe/api";
import {
  type Compression,
  compressionOf,
  DECOMPRESSORS,
  joinInside,
  linuxErrors,
  MAGIC_BYTES_MAX,
} from "@steppe/linux";
import type { EntryData } from "tar";

import { expandSparseFiles } from "./sparse-tar.js";
import { createSymlinks, inspectTar, prepareEntry } from "./tar-contents.js";
import { entryError } from "./tar-errors.js";

/** The format of an archive: `tar`, `zip`, or a single compressed file. */
export interface ArchiveKind {
  readonly content: "tar" | "zip" | "file";
  readonly compression: Compression | undefined;
}

const KINDS: readonly (readonly [suffix: string, kind: ArchiveKind])[] = [
  ["tar.gz", { content: "tar", compression: "gz" }],
  ["tgz", { content: "tar", compression: "gz" }],
  ["tar.bz2", { content: "tar", compression: "bz2" }],
  ["tbz2", { content: "tar", compression: "bz2" }],
  ["tar.xz", { content: "tar", compression: "xz" }],
  ["txz", { content: "tar", compression: "xz" }],
  ["tar.zst", { content: "tar", compression: "zst" }],
  ["tzst", { content: "tar", compression: "zst" }],
  ["tar", { content: "tar", compression: undefined }],
  ["zip", { content: "zip", compression: undefined }],
  ["gz", { content: "file", compression: "gz" }],
  ["bz2", { content: "file", compression: "bz2" }],
  ["xz", { content: "file", compression: "xz" }],
  ["zst", { content: "file", compression: "zst" }],
];

/**
 * The format from the `archive` option, or else from the name's suffix. @throws if the option names an unknown format
 */
export function archiveKind(name: string, given: string | undefined): ArchiveKind | undefined {
  if (given === "false" || given === "0") return undefined;
  const isNamed = given !== undefined && given !== "" && given !== "true" && given !== "1";
  const found = KINDS.find(([suffix]) => (isNamed ? given === suffix : name.endsWith(`.${suffix}`)));
  if (isNamed && !found)
    throw new Error(`archive ${given} is not known: ${KINDS.map(([suffix]) => suffix).join(", ")} are, and false`);
  return found?.[1];
}

export interface UnpackLimits {
  readonly bytesMax: number;
  /** 0 means unlimited. */
  readonly filesMax: number;
  /** Does not interrupt the extraction of a plain tar archive, which writes no more than its own size. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Unpacks a tar or zip archive into a directory. Entries that lead outside it are rejected. @throws `escapesDirectory`
 */
export async function unpack(file: string, kind: ArchiveKind, directory: string, limits: UnpackLimits): Promise<void> {
  if (kind.content === "zip") return await unpackZip(file, directory, limits);
  const compression = kind.compression ?? (await undeclaredCompression(file));
  if (compression === undefined) return await unpackTar(file, directory, limits);
  const plain = `${file}.tar`;
  try {
    await decompress(file, compression, plain, limits);
    await unpackTar(plain, directory, limits);
  } finally {
    await rm(plain, { force: true });
  }
}

/** Some servers compress a file whose name ends in `.tar`. The mark of bzip2 can also be the start of a file's name. */
async function undeclaredCompression(file: string): Promise<Compression | undefined> {
  const found = compressionOf(await buffer(createReadStream(file, { end: MAGIC_BYTES_MAX - 1 })));
  return found === "bz2" ? undefined : found;
}

export async function decompress(
  file: string,
  compression: Compression,
  target: string,
  { bytesMax, signal }: UnpackLimits,
): Promise<void> {
  const packed = createReadStream(file);
  try {
    const plain = await DECOMPRESSORS[compression](packed);
    await pipeline(plain, limitBytes(bytesMax), createWriteStream(target), { signal });
  } finally {
    // An open file keeps its room on the disk after it has been deleted.
    packed.destroy();
  }
}

function assertFileCount(files: number, { filesMax }: UnpackLimits): void {
  if (filesMax > 0 && files > filesMax) throw new Error(`the archive has more than ${filesMax} files`);
}

/**
 * The library does not follow symlinks or leave the directory, but it silently skips such entries, and those of a type
 * that it does not know. Here they are errors.
 */
async function unpackTar(file: string, directory: string, limits: UnpackLimits): Promise<void> {
  const tar = await import("tar");
  const expanded = `${file}.expanded`;
  try {
    let found = await inspectTar(file);
    if (found.hasSparseFiles) {
      const plain = expandSparseFiles(file, (name) => Buffer.from(new tar.Pax({ path: name }).encode()));
      await pipeline(plain, limitBytes(limits.bytesMax), createWriteStream(expanded), { signal: limits.signal });
      found = await inspectTar(expanded);
    }
    if (found.escaping !== undefined) throw linuxErrors.escapesDirectory({ path: found.escaping });
    if (found.unsupported) throw found.unsupported;
    if (found.files === 0) throw new Error("the archive has no entries: check the source");
    assertFileCount(found.files, limits);
    limits.signal?.throwIfAborted();
    const filter = (_: string, entry: EntryData): boolean => prepareEntry(entry, found);
    await tar
      .extract({ file: found.file, cwd: directory, strict: true, preserveOwner: false, filter })
      .catch((error: Error & { entry?: EntryData }) => {
        throw error.entry ? entryError(error, error.entry) : error;
      });
    await createSymlinks(directory, found.symlinks);
  } finally {
    await rm(expanded, { force: true });
  }
}

async function unpackZip(file: string, directory: string, limits: UnpackLimits): Promise<void> {
  const { default: yauzl } = await import("yauzl");
  const zip = await yauzl.openPromise(file);
  assertFileCount(zip.entryCount, limits);
  let left = limits.bytesMax;
  for await (const entry of zip.eachEntry()) {
    const target = joinInside(directory, entry.fileName);
    if (entry.fileName.endsWith("/")) {
      await mkdir(target, { recursive: true });
      continue;
    }
    await mkdir(path.dirname(target), { recursive: true });
    // Every entry becomes a regular file. For a symlink, its target is written as the content.
    const mode = (entry.externalFileAttributes >>> 16) & 0o777;
    await pipeline(
      await zip.openReadStreamPromise(entry),
      limitBytes(left),
      createWriteStream(target, { mode: mode || 0o644 }),
      { signal: limits.signal },
    );
    left -= entry.uncompressedSize;
  }
}
