import { createHash } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { pipeline, Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { constants, crc32, createDeflateRaw } from "node:zlib";

import { gzipAround } from "@steppe/pipeline";

import { appenderTo, CHUNK_BYTES, openScratchFile, readFileHandle } from "./scratch-file.js";
import { TAR_END, tarEntry, tarHeader, tarPadding } from "./tar.js";

/**
 * `consul snapshot save` deletes an archive unless its first file has Consul's name and fields. Earlier versions of
 * Steppe read only their own, so each API writes its own envelope around the same state, and a restore takes both.
 */
export type Envelope = "steppe" | "consul";
export const METADATA: Readonly<Record<Envelope, string>> = { steppe: "metadata.json", consul: "meta.json" };
export const STATE = "state.bin";
export const SUMS = "SHA256SUMS";

/** The content of an archive's first file. */
export interface ArchiveMetadata {
  /** 2 with `SealedSecrets`. Steppe 0.2.0 refuses that, and would otherwise accept the sealed text as a secret. */
  readonly Version: 1 | 2;
  readonly ID: string;
  readonly Index: number;
  readonly Term: number;
  /** In Consul's envelope `Suffrage` is a number: 0 for a voter. */
  readonly Configuration: { readonly Servers: readonly { Suffrage: string | number; ID: string; Address: string }[] };
  readonly Size: number;
  /** The fingerprint of the recovery key that opens its root keys; absent if none does. */
  readonly RecoveryKey?: string;
  /** The secrets of tokens and nodes are encrypted. */
  readonly SealedSecrets?: true;
}

export interface Archive {
  readonly stream: Readable;
  readonly sizeBytes: number;
  /** SHA-256 of the archive, in base64. */
  readonly digest: string;
}

/**
 * Writes the state into a gzipped tar. A tar needs a file's size before its content, and the HTTP response needs the
 * digest. So the state is first compressed into a scratch file, and the rest of the archive is put around that file.
 * `id` distinguishes the files of concurrent calls.
 */
export async function createArchive(options: {
  readonly directory: string;
  readonly id: string;
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly metadata: Omit<ArchiveMetadata, "Size">;
  readonly envelope: Envelope;
  readonly nowMs: number;
}): Promise<Archive> {
  const { directory, id, chunks, metadata, envelope, nowMs } = options;
  const file = await openScratchFile(directory, `${id}.archive`);
  try {
    const state = await writeDeflated(chunks, appenderTo(file, directory));
    const description = `${JSON.stringify({ ...metadata, Size: state.lengthBytes })}\n`;
    const descriptionSum = createHash("sha256").update(description).digest("hex");
    const sums = `${descriptionSum}  ${METADATA[envelope]}\n${state.sum}  ${STATE}\n`;
    const before = [
      await smallFile(METADATA[envelope], description, nowMs),
      await tarHeader(STATE, state.lengthBytes, nowMs),
    ];
    const after = [tarPadding(state.lengthBytes), await smallFile(SUMS, sums, nowMs), TAR_END];
    const { head, tail } = gzipAround(Buffer.concat(before), state, Buffer.concat(after));
    const { sizeBytes, digest } = await measure(pieces(head, file, tail));
    const stream = Readable.from(pieces(head, file, tail), { objectMode: false });
    // The stream closes when it ends or is destroyed, also if the client disconnects before reading.
    stream.once("close", () => void file.close().catch(() => undefined));
    return { stream, sizeBytes, digest };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Compresses the chunks, and returns the length and the checksums of the uncompressed text. */
async function writeDeflated(
  chunks: AsyncIterable<Uint8Array>,
  append: (chunk: Buffer) => Promise<void>,
): Promise<{ lengthBytes: number; crc: number; sum: string }> {
  const hash = createHash("sha256");
  let [lengthBytes, crc] = [0, 0];
  async function* measured(): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      // For an empty buffer, `crc32` can return 0 instead of the running value.
      if (chunk.byteLength === 0) continue;
      hash.update(chunk);
      crc = crc32(chunk, crc);
      lengthBytes += chunk.byteLength;
      yield chunk;
    }
  }
  const deflate = createDeflateRaw({ finishFlush: constants.Z_FULL_FLUSH, chunkSize: CHUNK_BYTES });
  // An error in the source destroys the deflate stream, so reading that stream throws it.
  for await (const chunk of pipeline(measured(), deflate, () => undefined)) await append(chunk as Buffer);
  return { lengthBytes, crc, sum: hash.digest("hex") };
}

async function* pieces(head: Buffer, file: FileHandle, tail: Buffer): AsyncGenerator<Buffer> {
  yield head;
  yield* readFileHandle(file);
  yield tail;
}

async function measure(chunks: AsyncIterable<Buffer>): Promise<Omit<Archive, "stream">> {
  const hash = createHash("sha256");
  let sizeBytes = 0;
  for await (const chunk of chunks) {
    hash.update(chunk);
    sizeBytes += chunk.byteLength;
  }
  return { sizeBytes, digest: hash.digest("base64") };
}

function smallFile(name: string, text: string, nowMs: number): Promise<Buffer> {
  const content = Buffer.from(text);
  return buffer(tarEntry({ name, sizeBytes: content.byteLength, content: [content] }, nowMs));
}
