import { createHash, type Hash } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { pipeline, type Readable, Transform } from "node:stream";
import { buffer } from "node:stream/consumers";
import { createGunzip } from "node:zlib";

import { errorMessage, SteppeError } from "@steppe/shared";
import { checkSnapshotIsWhole } from "@steppe/state";

import { type ArchiveMetadata, METADATA, STATE, SUMS } from "./archive.js";
import { archiveErrors } from "./errors.js";
import { appenderTo, CHUNK_BYTES, openScratchFile, readFileHandle } from "./scratch-file.js";
import { readTar, type TarFile } from "./tar.js";

const SMALL_BYTES_MAX = 1024 * 1024;
/** All of a tar but its state: small files, headers, entries of other types, and what follows its end. */
const OTHER_BYTES_MAX = 8 * 1024 * 1024;

/** An archive whose checksums have been verified. */
export interface OpenArchive<Summary> {
  readonly metadata: ArchiveMetadata;
  readonly summary: Summary;
  /** Decompresses the state again. */
  state(): AsyncIterable<Buffer>;
  close(): Promise<void>;
}

export interface OpenOptions<Summary> {
  readonly directory: string;
  /** Distinguishes the files of concurrent calls. */
  readonly id: string;
  /** The largest uncompressed state that is accepted. */
  readonly stateBytesMax: number;
  /** Reads the whole state as it arrives, before its checksum is known. It refuses the archive by throwing. */
  readonly summarize: (state: AsyncIterable<Buffer>, sizeBytes: number) => Promise<Summary>;
}

/**
 * Receives an archive and checks its sums. It stays compressed on the disk. Rejects with one of `archiveErrors`, and
 * then discards the rest of `source`, so that the client can finish and read the error.
 */
export async function openArchive<Summary>(
  source: Readable,
  options: OpenOptions<Summary>,
): Promise<OpenArchive<Summary>> {
  const file = await openScratchFile(options.directory, `${options.id}.restore`);
  const append = appenderTo(file, options.directory);
  const stored = new Transform({
    transform: (chunk: Buffer, _encoding, done) => void append(chunk).then(() => done(null, chunk), done),
  });
  const tar = gunzip(stored);
  const lost = (): void => {
    if (!source.readableEnded) stored.destroy(archiveErrors.archiveCanceled());
  };
  source.once("close", lost).once("error", lost);
  if (source.destroyed) lost();
  source.pipe(stored);
  try {
    return { ...(await receive(tar, options)), state: () => readState(file), close: () => file.close() };
  } catch (error) {
    await file.close();
    throw isDamage(error) ? archiveErrors.archiveInvalid({ reason: errorMessage(error) }, error) : error;
  } finally {
    source.unpipe(stored).off("close", lost).resume();
    stored.destroy();
    tar.destroy();
  }
}

/** An error in the source destroys the returned stream, so reading that stream throws it. */
const gunzip = (source: AsyncIterable<Buffer>): Readable =>
  pipeline(source, createGunzip({ chunkSize: CHUNK_BYTES }), () => undefined);

async function* readState(file: FileHandle): AsyncGenerator<Buffer> {
  for await (const { name, content } of readTar(gunzip(readFileHandle(file)))) {
    if (name === STATE) {
      yield* content;
      return;
    }
    for await (const _ of content);
  }
}

/** Whether zlib or the parser rejected the data. Any other error is already specific, or is a fault of this server. */
function isDamage(error: unknown): boolean {
  if (error instanceof SteppeError) return error.code === "snapshotInvalid";
  return String((error as NodeJS.ErrnoException).code).startsWith("Z_");
}

/**
 * Reads an uncompressed archive to its end. Throws `archiveInvalid` if a file is missing or has a wrong checksum, and
 * `snapshotInvalid` if the state was not whole when its checksum was computed.
 */
export async function verifyArchive(tar: AsyncIterable<Buffer>): Promise<void> {
  await readVerified(tar, { stateBytesMax: Infinity, summarize: checkSnapshotIsWhole });
}

async function receive<Summary>(
  tar: AsyncIterable<Buffer>,
  options: OpenOptions<Summary>,
): Promise<{ metadata: ArchiveMetadata; summary: Summary }> {
  const { metadataName, metadataBytes, stateBytes, summary } = await readVerified(tar, options);
  // Later checks of memory and disk rely on the size, so it is the measured one.
  return { metadata: { ...parseMetadata(metadataName, metadataBytes), Size: stateBytes }, summary };
}

async function readVerified<Summary>(
  tar: AsyncIterable<Buffer>,
  { stateBytesMax, summarize }: Pick<OpenOptions<Summary>, "stateBytesMax" | "summarize">,
): Promise<{ metadataName: string; metadataBytes: Buffer; stateBytes: number; summary: Summary }> {
  const sums = new Map<string, string>();
  const small = new Map<string, Buffer>();
  let summary: Summary | undefined;
  let stateBytes = 0;
  for await (const file of readTar(limited(tar, () => stateBytes + OTHER_BYTES_MAX))) {
    if (sums.has(file.name)) throw archiveErrors.archiveInvalid({ reason: `${file.name} is in it twice` });
    checkSize(file, file.name === STATE ? stateBytesMax : SMALL_BYTES_MAX);
    const hash = createHash("sha256");
    if (file.name === STATE) {
      stateBytes = file.sizeBytes;
      summary = await summarize(hashed(file.content, hash), stateBytes);
    } else small.set(file.name, await buffer(hashed(file.content, hash)));
    sums.set(file.name, hash.digest("hex"));
  }
  const metadataName = small.has(METADATA.consul) ? METADATA.consul : METADATA.steppe;
  checkSums(sums, small.get(SUMS)?.toString(), metadataName);
  const metadataBytes = small.get(metadataName) ?? Buffer.alloc(0);
  return { metadataName, metadataBytes, stateBytes, summary: summary as Summary };
}

async function* limited(tar: AsyncIterable<Buffer>, bytesMax: () => number): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of tar) {
    bytes += chunk.byteLength;
    if (bytes > bytesMax()) throw archiveErrors.archiveInvalid({ reason: "it holds too much beside the state" });
    yield chunk;
  }
}

async function* hashed(chunks: TarFile["content"], hash: Hash): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) {
    hash.update(chunk);
    yield chunk;
  }
}

function checkSize({ sizeBytes: bytes }: TarFile, limitBytes: number): void {
  if (bytes > limitBytes) throw archiveErrors.archiveTooLarge({ bytes, limitBytes });
}

/** Every file must be in the list, and the list must hold nothing else. */
function checkSums(sums: ReadonlyMap<string, string>, list: string | undefined, metadataName: string): void {
  if (list === undefined) throw archiveErrors.archiveInvalid({ reason: `${SUMS} is missing` });
  const listed = new Map<string, string>();
  for (const line of list.split("\n")) {
    if (line === "") continue;
    const [sum = "", name = ""] = line.split(/ [ *]/, 2);
    listed.set(name, sum);
  }
  for (const name of new Set([metadataName, STATE, ...listed.keys(), ...sums.keys()])) {
    if (name === SUMS) continue;
    if (!sums.has(name)) throw archiveErrors.archiveInvalid({ reason: `${name} is missing` });
    if (!listed.has(name)) throw archiveErrors.archiveInvalid({ reason: `list missing hash for "${name}"` });
    if (sums.get(name) !== listed.get(name))
      throw archiveErrors.archiveInvalid({ reason: `hash check failed for "${name}"` });
  }
}

function parseMetadata(name: string, content: Buffer): ArchiveMetadata {
  try {
    const metadata = JSON.parse(content.toString()) as ArchiveMetadata;
    if ([1, 2].includes(metadata.Version) && Number.isSafeInteger(metadata.Index)) return metadata;
  } catch {
    // The checksum matched, so the file was written this way. The error below covers it.
  }
  throw archiveErrors.archiveInvalid({ reason: `${name} has another format` });
}
