import { execFileSync } from "node:child_process";
import { mkdir, open, readdir, readFile, stat, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { unpack } from "../src/hooks/artifacts/archives.js";
import { expandSparseFiles } from "../src/hooks/artifacts/sparse-tar.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

const FORMATS = ["--format=gnu", ...["0.0", "0.1", "1.0"].map((version) => `--format=pax --sparse-version=${version}`)];
const LONG_NAME = `disk-${"é".repeat(80)}.img`;

/** Packs a file that has data at these offsets, between two regular files. */
async function pack(format: string, offsets: readonly number[], size: number, name = "disk.img") {
  const directory = await temporaryDirectory();
  const file = await open(path.join(directory, name), "w");
  await file.truncate(size);
  for (const offset of offsets) await file.write("end", offset);
  await file.close();
  for (const other of ["a", "z"]) await writeFile(path.join(directory, other), other);
  const options = ["-S", "--hole-detection=raw", ...format.split(" ")];
  execFileSync("tar", [...options, "-cf", "packed.tar", "a", name, "z"], { cwd: directory });
  const target = path.join(directory, "target");
  await mkdir(target);
  return { archive: path.join(directory, "packed.tar"), target, original: await readFile(path.join(directory, name)) };
}

const unpackTar = (archive: string, target: string, bytesMax = 2 ** 24): Promise<void> =>
  unpack(archive, { content: "tar", compression: undefined }, target, { bytesMax, filesMax: 0 });

test.each(FORMATS)("a sparse file is unpacked whole: %s", async (format) => {
  const layout = fc.record({
    offsets: fc.array(fc.nat(300_000), { maxLength: 80, size: "max" }),
    size: fc.nat(400_000),
    name: fc.constantFrom("disk.img", LONG_NAME),
  });
  const examples = [
    [{ offsets: [3 * 2 ** 20], size: 0, name: "disk.img" }],
    [{ offsets: [], size: 9_000, name: LONG_NAME }],
  ];
  const property = fc.property(layout, async ({ offsets, size, name }) => {
    const { archive, target, original } = await pack(format, offsets, size, name);
    await unpackTar(archive, target);
    expect((await readdir(target)).sort()).toEqual(["a", name, "z"]);
    expect((await readFile(path.join(target, name))).equals(original)).toBe(true);
    expect(await readFile(path.join(target, "z"), "utf8")).toBe("z");
  });
  await fc.assert(property, { numRuns: 6, examples });
});

test("the holes count against the size limit", async () => {
  const { archive, target } = await pack("--format=gnu", [3 * 2 ** 20], 0);
  expect((await stat(archive)).size).toBeLessThan(2 ** 20);
  await expect(unpackTar(archive, target, 2 ** 20)).rejects.toThrow("larger than 1 MiB");
});

test("an entry of an unknown type fails the artifact", async () => {
  const { archive, target } = await pack("--format=gnu", [], 0);
  const bytes = await readFile(archive);
  // The type changes from "0" to "Q". The name makes up for that in the checksum.
  bytes.write("Q", 156);
  bytes[0] -= "Q".charCodeAt(0) - "0".charCodeAt(0);
  await writeFile(archive, bytes);
  await expect(unpackTar(archive, target)).rejects.toThrow("cannot be unpacked");
});

test.each(FORMATS)("a changed byte gives whole blocks or a clear error: %s", async (format) => {
  const { archive } = await pack(format, [5_000, 20_000], 30_000);
  const bytes = await readFile(archive);
  const property = fc.property(fc.nat(4_095), fc.constantFrom(0, 0x80, 10, 45, 49, 55), async (at, byte) => {
    await writeFile(archive, Buffer.from(bytes).fill(byte, at, at + 1));
    let length = 0;
    const read = async (): Promise<string> => {
      for await (const chunk of expandSparseFiles(archive, () => Buffer.alloc(0)))
        if ((length += chunk.length) > 2 ** 22) return "too large";
      return `${length % 512} bytes are left over`;
    };
    const outcome = await read().catch((error: Error) => error.message);
    expect(["0 bytes are left over", "too large", "the archive is damaged"]).toContain(outcome);
  });
  await fc.assert(property, { numRuns: 25 });
});
