import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, readlinkSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { gunzipSync, gzipSync, inflateRawSync } from "node:zlib";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { createArchive } from "../src/archive.js";
import { checkDiskSpace, checkRestoreSpace } from "../src/disk-space.js";
import { openArchive } from "../src/open-archive.js";
import { summarize } from "../src/summary.js";
import { TAR_END, tarHeader } from "../src/tar.js";
import { until } from "../../../test/support/until.js";

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "steppe-archive-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const CONTENT = Buffer.alloc(3_000_000, "state");
const make = (chunks: Iterable<Uint8Array> = [CONTENT.subarray(0, 1000), CONTENT.subarray(1000)]) =>
  createArchive({
    ...{ directory, id: "a", chunks: Readable.from(chunks), nowMs: 0 },
    envelope: "steppe",
    metadata: { Version: 1, ID: "a", Index: 7, Term: 2, Configuration: { Servers: [] } },
  });

const MIB = 2 ** 20;
const open = (source: Readable, read: (state: AsyncIterable<Buffer>) => Promise<unknown> = buffer) =>
  openArchive(source, { directory, id: "b", stateBytesMax: 2 ** 36, summarize: read });

/** An upload that stays open after these bytes of a tar, so only a refusal can end it. */
function unfinishedUpload(...tar: Buffer[]): Readable {
  const upload = new PassThrough();
  upload.write(gzipSync(Buffer.concat(tar), { level: 1 }).subarray(0, -8));
  return upload;
}

/** The files without a name in the directory that this process holds open. */
const heldOpen = (): string[] =>
  readdirSync("/proc/self/fd").flatMap((fd) => {
    try {
      const target = readlinkSync(`/proc/self/fd/${fd}`);
      return target.startsWith(directory) ? [`/proc/self/fd/${fd}`] : [];
    } catch {
      return [];
    }
  });

test("what was put in comes out, and no file is left", async () => {
  const archive = await make();
  const opened = await open(archive.stream);
  const pieces: Buffer[] = [];
  for await (const piece of opened.state()) pieces.push(piece);
  expect(Buffer.concat(pieces).equals(CONTENT)).toBe(true);
  expect(opened.metadata).toMatchObject({ ID: "a", Index: 7 });
  await opened.close();
  await until(() => heldOpen().length === 0);
});

test("an answer whose reader went away before the first byte leaves nothing open", async () => {
  const archive = await make();
  expect(heldOpen()).toHaveLength(1);
  archive.stream.destroy();
  await until(() => heldOpen().length === 0);
});

test("any state becomes one gzip member with the announced size and digest, and comes back", async () => {
  const chunks = fc.array(fc.uint8Array({ maxLength: 1500, size: "max" }), { maxLength: 4 });
  await fc.assert(
    fc.property(chunks, async (state) => {
      const { stream, sizeBytes, digest } = await make(state);
      const zipped = await buffer(stream);
      expect([zipped.length, createHash("sha256").update(zipped).digest("base64")]).toEqual([sizeBytes, digest]);
      // Some readers stop after the first member.
      expect(inflateRawSync(zipped.subarray(10)).equals(gunzipSync(zipped))).toBe(true);
      const opened = await open(Readable.from([zipped]));
      expect(Buffer.concat(state).equals(await buffer(opened.state()))).toBe(true);
      await opened.close();
    }),
    { numRuns: 30 },
  );
});

test("the disk holds the state only compressed", async () => {
  const archive = await make();
  const opened = await open(archive.stream);
  await until(() => heldOpen().length === 1);
  expect(heldOpen().map((path) => statSync(path).size)).toEqual([archive.sizeBytes]);
  expect(archive.sizeBytes).toBeLessThan(CONTENT.length / 100);
  await opened.close();
});

test("a save that fails, and an upload that breaks off, leave nothing open", async () => {
  function* failing(): Generator<Buffer> {
    yield CONTENT;
    throw new Error("canceled");
  }
  await expect(make(failing())).rejects.toThrow("canceled");
  const upload = unfinishedUpload(await tarHeader("state.bin", MIB, 0), Buffer.alloc(1000));
  const opening = open(upload, (state) => {
    upload.destroy();
    return buffer(state);
  });
  await expect(opening).rejects.toMatchObject({ code: "archiveCanceled" });
  await expect(open(upload)).rejects.toMatchObject({ code: "archiveCanceled" });
  expect([heldOpen(), readdirSync(directory)]).toEqual([[], []]);
});

test("a state above 8 GiB is read, and one above the limit is refused by its header", async () => {
  const reached = new Error("the state is being read");
  const withSize = async (bytes: number) =>
    open(unfinishedUpload(await tarHeader("state.bin", bytes, 0)), () => Promise.reject(reached));
  await expect(withSize(2 ** 36)).rejects.toBe(reached);
  await expect(withSize(2 ** 36 + 1)).rejects.toThrow(`its state has ${2 ** 36 + 1} bytes`);
});

test("a decompression bomb is refused before the upload ends", async () => {
  const state = await tarHeader("state.bin", 2 ** 35, 0);
  const header = Buffer.from('{"format":"steppe-state","version":1}\n');
  const rows = (table: string, row: (number: number) => object): Buffer =>
    Buffer.from(`#${table}\n${Array.from({ length: 2000 }, (_, n) => `${JSON.stringify(row(n))}\n`).join("")}`);
  const smallFiles = await Promise.all(
    Array.from({ length: 9 }, async (_, n) => [await tarHeader(`file-${n}`, MIB, 0), Buffer.alloc(MIB)]),
  );
  for (const [message, ...tar] of [
    ["too much beside the state", ...smallFiles.flat()],
    ["too much beside the state", TAR_END, Buffer.alloc(9 * MIB)],
    ["is too large", state, Buffer.alloc(2 * MIB)],
    ["not a snapshot", state, Buffer.alloc(1000, "\n")],
    ["more than 1 MiB of heap", state, header, rows("nodes", (n) => ({ ID: `${n}`.repeat(500) }))],
    // These would fit into the heap once, but the summary retains them beside the live state.
    ["more than 1 MiB of heap", state, header, rows("meta", (n) => ({ Key: `${n}`.repeat(20) }))],
  ] as const)
    await expect(open(unfinishedUpload(...tar), (chunks) => summarize(chunks, MIB))).rejects.toThrow(message);
  expect(heldOpen()).toEqual([]);
});

test("what does not fit onto the disk is refused with both sizes", async () => {
  await checkDiskSpace(directory, 1);
  await expect(checkDiskSpace(directory, 2 ** 60)).rejects.toThrow(
    new RegExp(`needs at least ${2 ** 40 + 256} MiB of free disk space in .*, which has \\d+ MiB`),
  );
});

test("a restore that does not fit onto the disk names the space for all of its copies", async () => {
  await checkRestoreSpace(directory, 1);
  await expect(checkRestoreSpace(directory, 2 ** 60)).rejects.toThrow(`needs up to ${4 * 2 ** 40 + 256} MiB`);
});
