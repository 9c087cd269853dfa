import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { zstdCompressSync } from "node:zlib";

import { expect, test } from "@jest/globals";

import { DECOMPRESSORS } from "../src/decompression.js";

const SKIPPABLE_FRAME = Buffer.from("502a4d180100000000", "hex");
const frames = Buffer.concat([zstdCompressSync("one "), SKIPPABLE_FRAME, zstdCompressSync("two")]);
const unpacked = async (bytes: Buffer) => text(await DECOMPRESSORS.zst(Readable.from([bytes])));

test("zstd data of several frames is read whole", async () => {
  expect(await unpacked(frames)).toBe("one two");
});

test("truncated zstd data is an error", async () => {
  await expect(unpacked(frames.subarray(0, -2))).rejects.toThrow("unexpected end of file");
});
