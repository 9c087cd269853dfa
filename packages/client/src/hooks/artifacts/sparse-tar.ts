import { type FileHandle, open } from "node:fs/promises";

const BLOCK = 512;
const CHUNK_BYTES = 1024 * 1024;
/** The limit for an extended header, and for the map of one sparse file. */
const METADATA_BYTES_MAX = 16 * 1024 * 1024;

/** The byte ranges of a header's fields (GNU tar's manual, "Basic Tar Format"). */
const SIZE = [124, 136] as const;
const CHECKSUM = [148, 156] as const;
const TYPE = 156;
const GNU = { from: 345, map: [386, 482], isExtended: 482, realSize: [483, 495], extensionMap: [0, 504] } as const;

/** A sparse file: its size, and an offset and a length for each part that the archive stores. */
interface SparseMap {
  readonly size: number;
  readonly numbers: readonly number[];
}

type Records = readonly (readonly [key: string, value: string])[];

/**
 * Yields a tar archive in which every sparse file has become a regular one, because the tar library cannot read them.
 * Supports all formats of GNU tar (its manual, "Sparse Formats"): the old one, and PAX 0.0, 0.1 and 1.0.
 * `pathHeader` encodes an extended header that names the next entry.
 */
export async function* expandSparseFiles(file: string, pathHeader: (name: string) => Buffer): AsyncGenerator<Buffer> {
  const handle = await open(file);
  try {
    const archive = new Reader(handle, (await handle.stat()).size);
    let records: Records = [];
    while (!archive.ended) {
      const header = await archive.read(BLOCK);
      if (header.every((byte) => byte === 0)) break;
      const type = String.fromCharCode(header[TYPE] ?? 0);
      const size = numberIn(header.subarray(...SIZE));
      if (type === "x") {
        const data = await archive.read(padded(size));
        records = parseRecords(data.subarray(0, size));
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
        yield* archive.chunks(padded(stored));
      }
      records = [];
    }
    yield* zeros(2 * BLOCK);
  } finally {
    await handle.close();
  }
}

async function* expandEntry(archive: Reader, header: Buffer, stored: number, records: Records): AsyncGenerator<Buffer> {
  const oldMap = isSparse(records) ? undefined : await readOldMap(archive, header);
  const end = archive.position + padded(stored);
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
  yield* zeros(padded(size) - written);
  if (!(end >= archive.position)) throw damaged();
  archive.position = end;
}

/** The old format has four parts in the header, and 21 in each further block. */
async function readOldMap(archive: Reader, header: Buffer): Promise<SparseMap> {
  const numbers: number[] = [];
  const add = (fields: Buffer): void => {
    for (let at = 0; at < fields.length && fields[at] !== 0; at += 12)
      numbers.push(numberIn(fields.subarray(at, at + 12)));
  };
  add(header.subarray(...GNU.map));
  for (let more = header[GNU.isExtended]; more;) {
    if (numbers.length * 12 > METADATA_BYTES_MAX) throw damaged();
    const block = await archive.read(BLOCK);
    add(block.subarray(...GNU.extensionMap));
    more = block[GNU.extensionMap[1]];
  }
  return { size: numberIn(header.subarray(...GNU.realSize)), numbers };
}

/** Versions 0.0 and 0.1 have the map in the extended header. In 1.0 it precedes the data: a count, then the numbers. */
async function readPaxMap(archive: Reader, records: Records): Promise<SparseMap> {
  const size = Number(valueOf(records, "GNU.sparse.realsize") ?? valueOf(records, "GNU.sparse.size"));
  if (valueOf(records, "GNU.sparse.major") === undefined) {
    const parts = records.filter(([key]) => /^GNU\.sparse\.(map|offset|numbytes)$/.test(key));
    return { size, numbers: parts.flatMap(([, value]) => value.split(",").map(Number)) };
  }
  const lines: number[] = [];
  let rest = "";
  for (let bytes = 0; lines.length <= 2 * (lines[0] ?? 0); bytes += BLOCK) {
    const parts = (rest + (await archive.read(BLOCK)).toString("latin1")).split("\n");
    rest = parts.pop() ?? "";
    if (bytes > METADATA_BYTES_MAX || parts.length === 0) throw damaged();
    lines.push(...parts.map(Number));
  }
  return { size, numbers: lines.slice(1) };
}

/** Each record is `LENGTH KEY=VALUE` and a newline, where the length counts the whole record. */
function parseRecords(data: Buffer): Records {
  const records: [string, string][] = [];
  for (let at = 0; at < data.length;) {
    const length = Number.parseInt(data.toString("latin1", at, at + 12), 10);
    const [, key, value] = /^\d+ ([^=]+)=(.*)\n$/s.exec(data.toString("utf8", at, at + length)) ?? [];
    if (key === undefined || value === undefined) throw damaged();
    records.push([key, value]);
    at += length;
  }
  return records;
}

const valueOf = (records: Records, key: string): string | undefined => records.find(([name]) => name === key)?.[1];
const isSparse = (records: Records): boolean => records.some(([key]) => key.startsWith("GNU.sparse."));
const padded = (bytes: number): number => Math.ceil(bytes / BLOCK) * BLOCK;
const damaged = (): Error => new Error("the archive is damaged");

/** A numeric field is octal text, or binary if its first bit is set. */
function numberIn(field: Buffer): number {
  if (field[0] === 0x80) return field.subarray(1).reduce((sum, byte) => sum * 256 + byte, 0);
  return Number.parseInt(field.toString("latin1"), 8) || 0;
}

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
