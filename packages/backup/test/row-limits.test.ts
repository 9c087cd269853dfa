import { buffer } from "node:stream/consumers";

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { withRowLimits } from "../src/row-limits.js";

function* inChunks(text: string, chunkBytes: number): Generator<Buffer> {
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
}

const passed = async (text: string, chunkBytes: number, heapBytesMax: number): Promise<string> =>
  String(await buffer(withRowLimits(inChunks(text, chunkBytes), heapBytesMax)));

test("brackets and quotes inside strings cost no more than other text, wherever the stream is split", async () => {
  const texts = fc.array(fc.string({ unit: fc.constantFrom(...'{[,"\\\nü'), maxLength: 30 }), { minLength: 1 });
  await fc.assert(
    fc.property(texts, fc.integer({ min: 1, max: 40 }), async (values, chunkBytes) => {
      const lines = values.map((value) => `${JSON.stringify(value)}\n`);
      const longestBytes = Math.max(...lines.map((line) => Buffer.byteLength(line)));
      expect(await passed(lines.join(""), chunkBytes, 2 * longestBytes)).toBe(lines.join(""));
    }),
  );
});

test("a row of many small objects is refused where a text of its length passes", async () => {
  const objects = JSON.stringify(Array.from({ length: 1000 }, () => ({})));
  await passed(JSON.stringify(objects), 100, 10_000);
  await expect(passed(objects, 100, 10_000)).rejects.toThrow("is too large");
});
