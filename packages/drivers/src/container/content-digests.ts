import { createHash } from "node:crypto";
import { PassThrough, pipeline, Readable } from "node:stream";

import { compressionOf, DECOMPRESSORS } from "@steppe/linux";

import { LayerHoles } from "./layer-holes.js";

const HEAD_BYTES = 16;
/** Ends a compressed stream that would inflate without limit. */
export const LAYER_BYTES_MAX = 64 * 1024 ** 3;

export const digestOf = (bytes: Buffer): string => `sha256:${createHash("sha256").update(bytes).digest("hex")}`;

/** A file of an image after its decompression. An engine knows a layer by this digest. */
export interface Content {
  readonly digest: string;
  /** With the holes of its sparse files. */
  readonly bytes: number;
}

export async function contentOf(chunks: AsyncIterable<Buffer>): Promise<Content> {
  const rest = chunks[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  while (head.length < HEAD_BYTES) {
    const next = await rest.next();
    if (next.done) break;
    head = Buffer.concat([head, next.value]);
  }
  async function* whole(): AsyncGenerator<Buffer> {
    yield head;
    yield* { [Symbol.asyncIterator]: () => rest };
  }
  const [compression, packed] = [compressionOf(head), Readable.from(whole(), { objectMode: false })];
  const hash = createHash("sha256");
  const holes = new LayerHoles();
  let bytes = 0;
  try {
    const plain = compression
      ? pipeline(await DECOMPRESSORS[compression](packed), new PassThrough(), () => undefined)
      : packed;
    for await (const chunk of plain as AsyncIterable<Buffer>) {
      if ((bytes += chunk.length) > LAYER_BYTES_MAX) throw new Error("a layer is larger than 64 GiB");
      hash.update(chunk);
      holes.push(chunk);
    }
  } finally {
    packed.destroy();
  }
  return { digest: `sha256:${hash.digest("hex")}`, bytes: bytes + holes.bytes };
}
