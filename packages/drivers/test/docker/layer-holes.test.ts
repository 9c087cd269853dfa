import { readFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

import {
  archiveOf,
  imageOf,
  layerOf,
  SPARSE_FORMATS,
  sparseLayerOf,
} from "../../../../test/support/images/archives.js";
import { LayerHoles } from "../../src/container/layer-holes.js";

/** More than the octal field of a header can hold. */
const FILE_BYTES = 10 * 1024 ** 3;

function holesOf(layer: Buffer, chunkBytes = layer.length): number {
  const holes = new LayerHoles();
  for (let at = 0; at < layer.length; at += chunkBytes) holes.push(layer.subarray(at, at + chunkBytes));
  return holes.bytes;
}

test.each(SPARSE_FORMATS)("a layer and its holes are as large as its files, with %s", (format) => {
  // With 30 parts, the old format has two further blocks for its map.
  const layer = sparseLayerOf(FILE_BYTES, format, 30);
  for (const chunkBytes of [100, 512, layer.length]) {
    const holes = holesOf(layer, chunkBytes);
    expect(holes).toBeLessThan(2 * FILE_BYTES);
    expect(holes + layer.length).toBeGreaterThan(2 * FILE_BYTES);
  }
});

test("a file that is no tar has no holes, and neither has a tar that contains a sparse archive", () => {
  expect(holesOf(layerOf("random", 10_000))).toBe(0);
  expect(holesOf(readFileSync(archiveOf(imageOf(sparseLayerOf(FILE_BYTES)))))).toBe(0);
});
