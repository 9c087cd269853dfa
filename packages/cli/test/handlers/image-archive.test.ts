import { readFileSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { buffer } from "node:stream/consumers";
import { gunzipSync, gzipSync } from "node:zlib";

import { expect, test } from "@jest/globals";

import { archiveOf, digestOf, imageOf, layerOf } from "../../../../test/support/images/archives.js";
import { readArchive } from "../../src/handlers/images/archive.js";

const IMAGE = imageOf(layerOf("a"), layerOf("b", 600_000), layerOf("a"), Buffer.alloc(600_000));

test.each(["classic", "oci", "containerd"] as const)("the layout %s gives the same image", async (layout) => {
  const file = await open(archiveOf(IMAGE, layout));
  try {
    const { digest, blobs } = await readArchive(file, "app");
    expect({ digest, blobs }).toMatchObject({ digest: IMAGE.digest, blobs: IMAGE.blobs });
    const bodies = await Promise.all(blobs.map(async (blob) => buffer(await blob.open(() => undefined))));
    expect(bodies.map((body) => digestOf(gunzipSync(body)))).toEqual(IMAGE.blobs.map(({ Digest }) => Digest));
    expect(bodies.at(-1)!.length).toBeLessThan(10_000);
  } finally {
    await file.close();
  }
});

test.each([
  ["it ends too early", (bytes: Buffer) => bytes.subarray(0, 100_000)],
  ["it is compressed", (bytes: Buffer) => gzipSync(bytes)],
  ["it is no tar file", () => Buffer.alloc(2000, "text")],
  ["it lacks manifest.json", () => Buffer.alloc(2000)],
])("an archive is refused because %s", async (reason, change) => {
  const path = archiveOf(IMAGE);
  writeFileSync(path, change(readFileSync(path)));
  const file = await open(path);
  await expect(readArchive(file, "app").finally(() => file.close())).rejects.toThrow(reason);
});
