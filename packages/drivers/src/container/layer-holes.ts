// A layer's tar can leave out the holes of a sparse file, and an engine writes them as zeros. So a layer of 10 KB can
// need any amount of room. The headers are followed as Go's archive/tar does, which all engines use.
import {
  paddedTarBytes,
  parsePaxRecords,
  type PaxRecords,
  TAR_BLOCK_BYTES,
  TAR_FIELDS,
  tarNumberIn,
} from "@steppe/linux";

/** An engine refuses a larger extended header or name. */
const METADATA_BYTES_MAX = 1024 * 1024;
/** Links, devices, directories and pipes have no content, whatever their size says. */
const WITHOUT_CONTENT = "123456";
const { gnu: GNU } = TAR_FIELDS;

/** How many bytes the parser skips, and how many it reads after them. */
type Request = readonly [skipBytes: number, readBytes: number];

/** Adds up the holes of an uncompressed layer while it passes. A file that is no tar has none. */
export class LayerHoles {
  bytes = 0;
  readonly #parser = this.#parse();
  #request = this.#parser.next().value;
  #parts: Buffer[] = [];

  /** @throws if an extended header is damaged */
  push(chunk: Buffer): void {
    for (let rest = chunk; this.#request;) {
      const [skipBytes, readBytes] = this.#request;
      const part = rest.subarray(skipBytes, skipBytes + readBytes);
      if (part.length > 0) this.#parts.push(part);
      if (rest.length < skipBytes + readBytes) {
        this.#request = [Math.max(0, skipBytes - rest.length), readBytes - part.length];
        return;
      }
      rest = rest.subarray(skipBytes + readBytes);
      this.#request = this.#parser.next(Buffer.concat(this.#parts.splice(0))).value;
    }
  }

  *#parse(): Generator<Request, undefined, Buffer> {
    let records: PaxRecords = [];
    let longName = "";
    for (let skipBytes = 0; ;) {
      const header = yield [skipBytes, TAR_BLOCK_BYTES];
      if (!isHeader(header)) return;
      const type = String.fromCharCode(header.readUInt8(TAR_FIELDS.type));
      const size = Math.max(0, tarNumberIn(header.subarray(...TAR_FIELDS.size)));
      skipBytes = paddedTarBytes(size);
      if ("xLK".includes(type)) {
        if (size > METADATA_BYTES_MAX) return;
        const data = yield [0, size];
        skipBytes -= size;
        if (type === "x") records = parsePaxRecords(data);
        if (type === "L") longName = textIn(data);
        continue;
      }
      const given = new Map(type === "g" ? [] : records);
      const name = longName || given.get("path") || textIn(header.subarray(...TAR_FIELDS.name));
      const isEmpty = WITHOUT_CONTENT.includes(type) || (type === "\0" && name.endsWith("/"));
      const storedBytes = isEmpty ? 0 : byteCount(given.get("size") || size);
      const realSizes = [given.get("GNU.sparse.size"), given.get("GNU.sparse.realsize")].map(byteCount);
      if (type === "S") {
        realSizes.push(tarNumberIn(header.subarray(...GNU.realSize)));
        for (let hasMore = header[GNU.isExtended]; hasMore;)
          hasMore = (yield [0, TAR_BLOCK_BYTES])[GNU.extensionMap[1]];
      }
      this.bytes += Math.max(storedBytes, ...realSizes) - storedBytes;
      [records, longName, skipBytes] = [[], "", paddedTarBytes(storedBytes)];
    }
  }
}

const byteCount = (value: string | number | undefined): number => Math.max(0, Math.floor(Number(value)) || 0);

const textIn = (field: Buffer): string => field.toString("latin1").split("\0", 1).join("");

/** The checksum counts its own field as spaces. Some writers add the bytes as signed numbers. */
function isHeader(block: Buffer): boolean {
  const written = tarNumberIn(block.subarray(...TAR_FIELDS.checksum));
  const bytes = Buffer.from(block).fill(" ", ...TAR_FIELDS.checksum);
  const unsigned = bytes.reduce((sum, byte) => sum + byte, 0);
  return written === unsigned || written === new Int8Array(bytes).reduce((sum, byte) => sum + byte, 0);
}
