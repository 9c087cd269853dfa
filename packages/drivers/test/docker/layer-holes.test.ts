import { readFileSync } from "node:fs";

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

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

test("the count does not depend on the chunks, also for a layer that is cut or has a changed byte", async () => {
  const layers = SPARSE_FORMATS.map((format) => sparseLayerOf(FILE_BYTES, format, 30));
  const outcomeOf = (layer: Buffer, chunkBytes?: number): number | string => {
    try {
      return holesOf(layer, chunkBytes);
    } catch (error) {
      return (error as Error).message;
    }
  };
  const damage = fc.record({ at: fc.nat(2047), byte: fc.nat(255), length: fc.integer({ min: 1, max: 400_000 }) });
  await fc.assert(
    fc.property(fc.constantFrom(...layers), damage, fc.integer({ min: 64, max: 3000 }), (whole, change, chunkBytes) => {
      const layer = Buffer.from(whole)
        .fill(change.byte, change.at, change.at + 1)
        .subarray(0, change.length);
      const outcome = outcomeOf(layer);
      expect(outcomeOf(layer, chunkBytes)).toBe(outcome);
      expect(outcome === "the archive is damaged" || Number(outcome) >= 0).toBe(true);
    }),
  );
});
