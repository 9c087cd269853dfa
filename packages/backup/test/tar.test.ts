import { gzipSync } from "node:zlib";

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { readTar, TAR_END, tarEntry, tarHeader } from "../src/tar.js";

async function collect(chunks) {
  const all = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

async function pack(contents) {
  const entries = contents.map((content, at) =>
    collect(tarEntry({ name: `file-${at}`, sizeBytes: content.length, content: [content] }, 0)),
  );
  return Buffer.concat([...(await Promise.all(entries)), TAR_END]);
}

async function* inChunks(bytes, chunkBytes) {
  for (let at = 0; at < bytes.length; at += chunkBytes)
    yield await Promise.resolve(bytes.subarray(at, at + chunkBytes));
}

async function unpack(source) {
  const files = [];
  for await (const { name, content } of readTar(source)) files.push([name, await collect(content)]);
  return files;
}

const contents = fc.array(
  fc.oneof(fc.constantFrom(0, 511, 512, 513), fc.nat(3000)).map((length) => Buffer.alloc(length, `${length} `)),
  { maxLength: 4 },
);
const chunkBytes = fc.integer({ min: 1, max: 5000 });

test("files come back as written, wherever the stream is split", async () => {
  await fc.assert(
    fc.property(contents, chunkBytes, async (files, bytes) => {
      const read = await unpack(inChunks(await pack(files), bytes));
      expect(read.map(([name, content]) => [name, String(content)])).toEqual(
        files.map((content, at) => [`file-${at}`, String(content)]),
      );
    }),
  );
});

test("an archive that is truncated anywhere is refused", async () => {
  await fc.assert(
    fc.property(contents, chunkBytes, fc.nat(), async (files, bytes, cut) => {
      const whole = await pack(files);
      await expect(unpack(inChunks(whole.subarray(0, cut % whole.length), bytes))).rejects.toThrow("unexpected EOF");
    }),
  );
});

test("a damaged header and a second layer of gzip are refused", async () => {
  const whole = await pack([Buffer.from("text")]);
  await expect(unpack(inChunks(gzipSync(whole), 512))).rejects.toThrow("invalid tar header");
  whole[3] ^= 1;
  await expect(unpack(inChunks(whole, 512))).rejects.toThrow("invalid tar header");
});

test("the source is read no faster than the content is consumed, and to its end", async () => {
  const whole = Buffer.concat([await pack([Buffer.alloc(100 * 1024)]), Buffer.alloc(10 * 1024, "trailing")]);
  let sent = 0;
  async function* source() {
    for await (const chunk of inChunks(whole, 1024)) {
      sent += chunk.length;
      yield chunk;
    }
  }
  let received = 0;
  for await (const file of readTar(source()))
    for await (const chunk of file.content) {
      received += chunk.length;
      expect(sent - received).toBeLessThanOrEqual(2048);
    }
  expect([received, sent]).toEqual([100 * 1024, whole.length]);
});

test("a header carries any size, also beyond the 8 GiB of its octal field", async () => {
  const sizes = fc.oneof(fc.constantFrom(2 ** 32, 2 ** 33 - 1, 2 ** 33), fc.integer({ min: 1, max: 2 ** 50 }));
  await fc.assert(
    fc.property(sizes, async (sizeBytes) => {
      const { value } = await readTar(inChunks(await tarHeader("state.bin", sizeBytes, 0), 512)).next();
      expect(value).toMatchObject({ name: "state.bin", sizeBytes });
    }),
  );
});
