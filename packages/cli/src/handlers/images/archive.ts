// Reads an archive of `docker save` in place. Both of its layouts have `manifest.json`. Until Docker 24 a layer is
// `ID/layer.tar`, or a link to an equal one. Since then it is `blobs/sha256/DIGEST`, and containerd's are compressed.
import { createHash } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { posix } from "node:path";
import { pipeline, Readable, type Transform } from "node:stream";
import { buffer } from "node:stream/consumers";
import * as zlib from "node:zlib";

import { errorMessage } from "@steppe/shared";
import { type ImageBlob, storedNameOf } from "@steppe/structs";

import { errors } from "../../errors.js";

const BLOCK_BYTES = 512;
const CHUNK_BYTES = 1024 * 1024;
const JSON_BYTES_MAX = 1024 * 1024;
const ENTRIES_MAX = 100_000;
const SAMPLE_BYTES = 16 * 1024;
const SAMPLES = 32;

export interface ArchivedBlob extends ImageBlob {
  /** The content, compressed with gzip. `onRead` gets the part of `Bytes` that each chunk stands for. */
  open(onRead: (bytes: number) => void): Promise<Readable>;
}

export interface ArchivedImage {
  readonly digest: string;
  readonly config: Buffer;
  readonly architecture: string;
  /** The configuration, and then the layers. */
  readonly blobs: readonly ArchivedBlob[];
}

interface Entry {
  readonly offset: number;
  readonly size: number;
  readonly link?: string | undefined;
}

interface Manifest {
  readonly Config: string;
  readonly Layers: readonly string[] | null;
  readonly RepoTags?: readonly string[] | null;
}

/** `name` chooses among several images. The result can be read until the file is closed. */
export async function readArchive(file: FileHandle, name: string): Promise<ArchivedImage> {
  try {
    const entries = await listEntries(file);
    const find = (path: string): Entry => {
      const entry = entries.get(entries.get(posix.normalize(path))?.link ?? posix.normalize(path));
      if (!entry) throw new Error(`it lacks ${path}`);
      return entry;
    };
    const manifests = JSON.parse(String(await readSmall(file, find("manifest.json")))) as Manifest[];
    const short = (text: string): string => storedNameOf(text).replace(/^library\/|:latest$/g, "");
    const [manifest, other] = manifests.filter(
      ({ RepoTags }) => manifests.length === 1 || RepoTags?.map(short).includes(short(name)),
    );
    if (!manifest || other) throw new Error(`it has ${manifests.length} images, and not exactly one is named ${name}`);
    const config = await readSmall(file, find(manifest.Config));
    const { architecture = "", rootfs } = JSON.parse(String(config)) as {
      architecture?: string;
      rootfs?: { diff_ids?: string[] };
    };
    const digest = `sha256:${createHash("sha256").update(config).digest("hex")}`;
    const digests = [digest, ...(rootfs?.diff_ids ?? [])];
    const paths = [manifest.Config, ...(manifest.Layers ?? [])];
    if (paths.length !== digests.length) throw new Error("its manifest and its configuration list different layers");
    const blobs: ArchivedBlob[] = [];
    for (const [at, path] of paths.entries()) blobs.push(await blobOf(file, find(path), digests[at] ?? ""));
    return { digest, config, architecture, blobs };
  } catch (error) {
    const reason = `cannot read the archive of ${name}, which must come from \`docker save\`: ${errorMessage(error)}`;
    throw errors.invalid({ reason }, error);
  }
}

async function listEntries(file: FileHandle): Promise<Map<string, Entry>> {
  const { Header } = await import("tar");
  const entries = new Map<string, Entry>();
  let largeSize: string | undefined;
  for (let offset = 0, count = 0; count < ENTRIES_MAX; count++) {
    const block = await readSmall(file, { offset, size: BLOCK_BYTES });
    if (offset === 0 && compressionOf(block)) throw new Error("it is compressed, so unpack it first");
    const { nullBlock, cksumValid, type, path = "", linkpath, size = 0 } = new Header(block);
    if (nullBlock) return entries;
    if (!cksumValid) throw new Error("it is no tar file");
    const link = linkpath ? posix.join(type === "SymbolicLink" ? posix.dirname(path) : "", linkpath) : undefined;
    const entry: Entry = { offset: offset + BLOCK_BYTES, size: Number(largeSize ?? size), link };
    entries.set(posix.normalize(path), entry);
    // The size of a file of 8 GiB or more is in a header of its own.
    largeSize =
      type === "ExtendedHeader" ? /^\d+ size=(\d+)$/m.exec(String(await readSmall(file, entry)))?.[1] : undefined;
    offset = entry.offset + Math.ceil(entry.size / BLOCK_BYTES) * BLOCK_BYTES;
  }
  throw new Error(`it has more than ${ENTRIES_MAX} files`);
}

async function* chunksOf(
  file: FileHandle,
  { offset, size }: Entry,
  onRead?: (bytes: number) => void,
): AsyncGenerator<Buffer> {
  for (let at = 0; at < size;) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size - at));
    const { bytesRead } = await file.read(chunk, 0, chunk.length, offset + at);
    if (bytesRead === 0) throw new Error("it ends too early");
    at += bytesRead;
    onRead?.(bytesRead);
    yield chunk.subarray(0, bytesRead);
  }
}

function readSmall(file: FileHandle, entry: Entry): Promise<Buffer> {
  if (entry.size > JSON_BYTES_MAX) throw new Error("a manifest or a configuration is larger than 1 MiB");
  return buffer(chunksOf(file, entry));
}

function compressionOf(start: Buffer): "gzip" | "zstd" | undefined {
  const magic = start.toString("hex", 0, 4);
  return magic.startsWith("1f8b") ? "gzip" : magic === "28b52ffd" ? "zstd" : undefined;
}

const decompressor = (compression: "gzip" | "zstd"): Transform =>
  (compression === "gzip" ? zlib.createGunzip : zlib.createZstdDecompress)({ chunkSize: CHUNK_BYTES });

/** The reader of the result gets the errors of both. */
const through = (source: Readable, transform: Transform): Readable => pipeline(source, transform, () => undefined);

async function blobOf(file: FileHandle, entry: Entry, Digest: string): Promise<ArchivedBlob> {
  const compression = compressionOf(await readSmall(file, { ...entry, size: Math.min(entry.size, 4) }));
  const read = (onRead?: (bytes: number) => void): Readable =>
    Readable.from(chunksOf(file, entry, onRead), { objectMode: false });
  let Bytes = compression ? 0 : entry.size;
  if (compression)
    for await (const chunk of through(read(), decompressor(compression))) Bytes += (chunk as Buffer).length;
  const open: ArchivedBlob["open"] = async (onRead) => {
    const level = compression || (await isCompressible(file, entry)) ? 1 : 0;
    const stored = read((bytes) => onRead((bytes * Bytes) / entry.size));
    if (compression === "gzip") return stored;
    const plain = compression ? through(stored, decompressor(compression)) : stored;
    return through(plain, zlib.createGzip({ level, chunkSize: CHUNK_BYTES / 4 }));
  };
  return { Digest, Bytes, open };
}

/** gzip is slowest on what it cannot shrink, such as a layer of JAR files or pictures. */
async function isCompressible(file: FileHandle, { offset, size }: Entry): Promise<boolean> {
  if (size < SAMPLES * SAMPLE_BYTES) return true;
  let bytes = 0;
  for (let at = 0; at < SAMPLES; at++) {
    const sample = await readSmall(file, { offset: offset + Math.floor((at * size) / SAMPLES), size: SAMPLE_BYTES });
    bytes += zlib.deflateRawSync(sample, { level: 1 }).length;
  }
  return bytes < 0.9 * SAMPLES * SAMPLE_BYTES;
}
