import type { EntryData, ParseEvent, Parser } from "tar";

import { archiveErrors } from "./errors.js";

// Streams for the `tar` library, whose own reader accepts an archive that is truncated between two files. The library
// is loaded on first use, so that it adds nothing to the start of an agent.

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
async function* parse(source: AsyncIterable<Buffer>): AsyncGenerator<EntryData | Buffer> {
  const { Parser } = await import("tar");
  const parser = new Parser({ onwarn: refuseInvalidEntry, filter: (_, { type }) => type === "File" });
  let readBytes = 0;
  let wholeBytes = Infinity;
  // The parser drops all that follows the end marker. It is still read, so that gzip verifies its checksum.
  for await (const chunk of source) {
    // A second layer of gzip can be shorter than a header.
    if (readBytes === 0 && chunk[0] === GZIP_FIRST_BYTE) throw invalidHeader();
    readBytes += chunk.byteLength;
    parser.push(chunk);
    for (let event = nextEvent(parser); event; event = nextEvent(parser)) {
      if (event.type === "entry" && !event.entry.ignore) yield event.entry;
      else if (event.type === "body") yield event.data as Buffer;
      // The parser stops at the first of the two empty blocks.
      else if (event.type === "end") wholeBytes = parser.offset + BLOCK_BYTES;
    }
  }
  if (readBytes < wholeBytes) throw archiveErrors.archiveInvalid({ reason: "unexpected EOF" });
}

const invalidHeader = (cause?: unknown): Error =>
  archiveErrors.archiveInvalid({ reason: "archive/tar: invalid tar header" }, cause);

/** The only other warning is for an archive without files. */
function refuseInvalidEntry(code: string, message: string): void {
  if (code === "TAR_ENTRY_INVALID") throw new Error(message);
}

function nextEvent(parser: Parser): ParseEvent | undefined {
  try {
    return parser.next();
  } catch (error) {
    throw invalidHeader(error);
  }
}
