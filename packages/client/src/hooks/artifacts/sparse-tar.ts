import { type FileHandle, open } from "node:fs/promises";

import {
  paddedTarBytes,
  parsePaxRecords,
  type PaxRecords,
  TAR_BLOCK_BYTES,
  TAR_FIELDS,
  tarNumberIn,
} from "@steppe/linux";

const CHUNK_BYTES = 1024 * 1024;
/** The limit for an extended header, and for the map of one sparse file. */
const METADATA_BYTES_MAX = 16 * 1024 * 1024;

const { size: SIZE, checksum: CHECKSUM, type: TYPE, gnu: GNU } = TAR_FIELDS;

/** A sparse file: its size, and an offset and a length for each part that the archive stores. */
interface SparseMap {
  readonly size: number;
  readonly numbers: readonly number[];
}

/**
 * Yields a tar archive in which every sparse file has become a regular one, because the tar library cannot read them.
 * Supports all formats of GNU tar (its manual, "Sparse Formats"): the old one, and PAX 0.0, 0.1 and 1.0.
 * `pathHeader` encodes an extended header that names the next entry.
 */
export async function* expandSparseFiles(file: string, pathHeader: (name: string) => Buffer): AsyncGenerator<Buffer> {
  const handle = await open(file);
  try {
    const archive = new Reader(handle, (await handle.stat()).size);
    let records: PaxRecords = [];
    while (!archive.ended) {
      const header = await archive.read(TAR_BLOCK_BYTES);
      if (header.every((byte) => byte === 0)) break;
      const type = String.fromCharCode(header[TYPE] ?? 0);
      const size = tarNumberIn(header.subarray(...SIZE));
      if (type === "x") {
        const data = await archive.read(paddedTarBytes(size));
        records = parsePaxRecords(data.subarray(0, size));
        if (!isSparse(records)) yield* [header, data];
        continue;
      }
      const stored = Number(valueOf(records, "size") ?? size);
      if (type === "S" || isSparse(records)) {
        const name = valueOf(records, "GNU.sparse.name") ?? valueOf(records, "path");
        if (name !== undefined) yield pathHeader(name);
        yield* expandEntry(archive, header, stored, records);
      } else {
        yield header;
        yield* archive.chunks(paddedTarBytes(stored));
      }
      records = [];
    }
    yield* zeros(2 * TAR_BLOCK_BYTES);
  } finally {
    await handle.close();
  }
}

async function* expandEntry(
  archive: Reader,
  header: Buffer,
  stored: number,
  records: PaxRecords,
): AsyncGenerator<Buffer> {
  const oldMap = isSparse(records) ? undefined : await readOldMap(archive, header);
  const end = archive.position + paddedTarBytes(stored);
  const { size, numbers } = oldMap ?? (await readPaxMap(archive, records));
  if (![size, ...numbers].every((n) => Number.isSafeInteger(n) && n >= 0)) throw damaged();
  yield regularHeader(header, size);
  let written = 0;
  for (let i = 0; i < numbers.length; i += 2) {
    const [offset = 0, length = 0] = [numbers[i], numbers[i + 1]];
    if (offset < written || offset + length > size || archive.position + length > end) throw damaged();
    yield* zeros(offset - written);
    yield* archive.chunks(length);
    written = offset + length;
  }
  yield* zeros(paddedTarBytes(size) - written);
  if (!(end >= archive.position)) throw damaged();
  archive.position = end;
}

/** The old format has four parts in the header, and 21 in each further block. */
async function readOldMap(archive: Reader, header: Buffer): Promise<SparseMap> {
  const numbers: number[] = [];
  const add = (fields: Buffer): void => {
    for (let at = 0; at < fields.length && fields[at] !== 0; at += 12)
      numbers.push(tarNumberIn(fields.subarray(at, at + 12)));
  };
  add(header.subarray(...GNU.map));
  for (let more = header[GNU.isExtended]; more;) {
    if (numbers.length * 12 > METADATA_BYTES_MAX) throw damaged();
    const block = await archive.read(TAR_BLOCK_BYTES);
    add(block.subarray(...GNU.extensionMap));
    more = block[GNU.extensionMap[1]];
  }
  return { size: tarNumberIn(header.subarray(...GNU.realSize)), numbers };
}

/** Versions 0.0 and 0.1 have the map in the extended header. In 1.0 it precedes the data: a count, then the numbers. */
async function readPaxMap(archive: Reader, records: PaxRecords): Promise<SparseMap> {
  const size = Number(valueOf(records, "GNU.sparse.realsize") ?? valueOf(records, "GNU.sparse.size"));
  if (valueOf(records, "GNU.sparse.major") === undefined) {
    const parts = records.filter(([key]) => /^GNU\.sparse\.(map|offset|numbytes)$/.test(key));
    return { size, numbers: parts.flatMap(([, value]) => value.split(",").map(Number)) };
  }
  const lines: number[] = [];
  let rest = "";
  for (let bytes = 0; lines.length <= 2 * (lines[0] ?? 0); bytes += TAR_BLOCK_BYTES) {
    const parts = (rest + (await archive.read(TAR_BLOCK_BYTES)).toString("latin1")).split("\n");
    rest = parts.pop() ?? "";
    if (bytes > METADATA_BYTES_MAX || parts.length === 0) throw damaged();
    lines.push(...parts.map(Number));
  }
  return { size, numbers: lines.slice(1) };
}

const valueOf = (records: PaxRecords, key: string): string | undefined => records.find(([name]) => name === key)?.[1];
const isSparse = (records: PaxRecords): boolean => records.some(([key]) => key.startsWith("GNU.sparse."));
const damaged = (): Error => new Error("the archive is damaged");

function regularHeader(sparse: Buffer, size: number): Buffer {
  const header = Buffer.from(sparse);
  if (header[TYPE] === "S".charCodeAt(0)) header.fill(0, GNU.from);
  header.write("0", TYPE);
  header.fill(0, ...SIZE).writeUInt8(0x80, SIZE[0]);
  header.writeBigUInt64BE(BigInt(size), SIZE[1] - 8);
  const sum = header.fill(" ", ...CHECKSUM).reduce((total, byte) => total + byte, 0);
  header.write(`${sum.toString(8).padStart(6, "0")}\0`, CHECKSUM[0]);
  return header;
}

function* zeros(bytes: number): Generator<Buffer> {
  for (let left = bytes; left > 0; left -= CHUNK_BYTES) yield Buffer.alloc(Math.min(left, CHUNK_BYTES));
}

class Reader {
  position = 0;
  readonly #handle: FileHandle;
  readonly #size: number;

  constructor(handle: FileHandle, size: number) {
    this.#handle = handle;
    this.#size = size;
  }

  get ended(): boolean {
    return this.position >= this.#size;
  }

  async read(bytes: number): Promise<Buffer> {
    if (!(bytes >= 0 && bytes <= METADATA_BYTES_MAX) || this.position + bytes > this.#size) throw damaged();
    const { buffer } = await this.#handle.read(Buffer.alloc(bytes), 0, bytes, this.position);
    this.position += bytes;
    return buffer;
  }

  async *chunks(bytes: number): AsyncGenerator<Buffer> {
    for (let left = bytes; left > 0; left -= CHUNK_BYTES) yield await this.read(Math.min(left, CHUNK_BYTES));
  }
}
