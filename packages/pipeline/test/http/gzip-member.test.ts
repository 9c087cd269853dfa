import zlib from "node:zlib";

import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { deflatePart, deflatePartAsync, gzipAround, joinParts, storedPart } from "../../src/lists/gzip-member.js";

describe("one gzip member out of parts", () => {
  test("any parts, compressed apart, unpack to their texts in a row", async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.boolean(), fc.string({ maxLength: 5000 })), { maxLength: 12 }), (parts) => {
        const made = parts.map(([stored, text]) => (stored ? storedPart(text) : deflatePart(Buffer.from(text))));
        // gunzipSync checks both the sum and the length.
        expect(zlib.gunzipSync(joinParts(made)).toString()).toBe(parts.map(([, text]) => text).join(""));
      }),
    );
  });

  test("the checksum and the length are right around a part of more than 4 GiB", () => {
    const [before, after] = [Buffer.from("before"), Buffer.from("after")];
    // Computed once with zlib.crc32: over 2^32 + 5 zero bytes, and over the same between the two texts.
    const [middleCrc, wholeCrc] = [0xb1c2a1a3, 0xb29ca7a0];
    const { tail } = gzipAround(before, { crc: middleCrc, lengthBytes: 2 ** 32 + 5 }, after);
    expect([tail.readUInt32LE(tail.length - 8), tail.readUInt32LE(tail.length - 4)]).toEqual([wholeCrc, 16]);
  });

  test("long parts, compressed on the thread pool", async () => {
    const texts = Array.from({ length: 20 }, (_, n) => `{"ID":"job-${n}"},`.repeat(10_000 + n));
    const parts = await Promise.all(texts.map((text) => deflatePartAsync(Buffer.from(text))));
    expect(zlib.gunzipSync(joinParts(parts)).toString()).toBe(texts.join(""));
  });

  test("what is not compressed by itself cannot be unpacked with another sum", () => {
    const part = deflatePart(Buffer.from("text"));
    expect(() => zlib.gunzipSync(joinParts([{ ...part, crc: part.crc ^ 1 }]))).toThrow("incorrect data check");
  });
});
