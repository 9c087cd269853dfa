import type { ReadEntry } from "tar";

import { archiveErrors } from "./errors.js";

// Streams for the `tar` library, whose own `create` and `extract` work on named files. The library is loaded on first
// use, so that it adds nothing to the start of an agent.

const BLOCK_BYTES = 512;
const GZIP_FIRST_BYTE = 0x1f;

/** The two empty blocks that end an archive. */
export const TAR_END = Buffer.alloc(2 * BLOCK_BYTES);

export interface TarFile {
  readonly name: string;
  readonly sizeBytes: number;
  /** A reader must consume it before it takes the next file. */
  readonly content: AsyncIterable<Buffer> | Iterable<Buffer>;
}

/** The header of a plain file whose name has fewer than 100 bytes. A size from 8 GiB on is binary, as in GNU tar. */
export async function tarHeader(name: string, sizeBytes: number, modifiedMs: number): Promise<Buffer> {
  const { Header } = await import("tar");
  const header = Buffer.alloc(BLOCK_BYTES);
  const mtime = new Date(modifiedMs);
  new Header({ path: name, type: "File", mode: 0o600, uid: 0, gid: 0, size: sizeBytes, mtime }).encode(header);
  return header;
}

/** The bytes that follow the content of a file of this size. */
export const tarPadding = (sizeBytes: number): Buffer =>
  Buffer.alloc((BLOCK_BYTES - (sizeBytes % BLOCK_BYTES)) % BLOCK_BYTES);

/** Encodes one plain file: header, content and padding. */
export async function* tarEntry({ name, sizeBytes, content }: TarFile, modifiedMs: number): AsyncGenerator<Buffer> {
  yield await tarHeader(name, sizeBytes, modifiedMs);
  yield* content;
  yield tarPadding(sizeBytes);
}

/** Streams the plain files of an uncompressed archive. Throws `archiveInvalid` if it is damaged or truncated. */
export async function* readTar(source: AsyncIterable<Buffer>): AsyncGenerator<TarFile> {
  const items = parse(source);
  async function* read(sizeBytes: number): AsyncGenerator<Buffer> {
    for (let left = sizeBytes; left > 0;) {
      const chunk = (await items.next()).value as Buffer;
      left -= chunk.byteLength;
      yield chunk;
    }
  }
  for await (const item of items)
    if (!Buffer.isBuffer(item)) yield { name: item.path, sizeBytes: item.size, content: read(item.size) };
}

/** Yields each file's entry and then the chunks of its content. At most one chunk of `source` is held in memory. */
async function* parse(source: AsyncIterable<Buffer>): AsyncGenerator<ReadEntry | Buffer> {
  const { Parser } = await import("tar");
  const items: (ReadEntry | Buffer)[] = [];
  const state = { started: false, damaged: false, complete: false };
  const parser = new Parser({ strict: true, brotli: false, zstd: false });
  parser.on("error", () => (state.damaged = true));
  parser.on("eof", () => (state.complete = true));
  parser.on("entry", (entry: ReadEntry) => {
    if (entry.type !== "File") return void entry.resume();
    items.push(entry);
    entry.on("data", (chunk) => items.push(chunk));
  });
  for await (const chunk of source) {
    // The parser would buffer all that follows the end marker. It is still read, so that gzip verifies its checksum.
    if (state.complete) continue;
    // The parser cannot be told to leave a second layer of gzip alone, and would inflate it without back-pressure.
    if (!state.started && chunk[0] === GZIP_FIRST_BYTE) state.damaged = true;
    else parser.write(chunk);
    state.started = true;
    if (state.damaged) throw archiveErrors.archiveInvalid({ reason: "archive/tar: invalid tar header" });
    yield* items.splice(0);
  }
  if (!state.complete) throw archiveErrors.archiveInvalid({ reason: "unexpected EOF" });
}
