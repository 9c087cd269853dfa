// The room for a task's own archive. An engine cannot be stopped while it unpacks one.
import { zstdCompressSync } from "node:zlib";

import { afterEach, expect, test } from "@jest/globals";

import { archiveOf, digestOf, imageOf, layerOf, sparseLayerOf } from "../../../../test/support/images/archives.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageSpace } from "../../src/container/image-space.js";
import { loadArchive } from "../../src/container/loaded-images.js";
import { Engine } from "../../src/engine/engine.js";
import { preparedTask } from "../fixtures.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(closeStandIns);

const RANDOM = imageOf(layerOf("random", 100_000));
const ZEROS = imageOf(Buffer.alloc(1_000_000));
const SPARSE = imageOf(sparseLayerOf(1_000_000));
const SKIPPABLE_FRAME = Buffer.from("502a4d1800000000", "hex");
const FRAMED = imageOf(Buffer.concat([SKIPPABLE_FRAME, zstdCompressSync(ZEROS.layers[0])]));

/** A load takes the room of its layers. The margin is 20,000 bytes. The `unused` images can be removed. */
async function startNode(free: number, image: typeof RANDOM, unused: (typeof RANDOM)[] = []) {
  const node = { loads: 0, unused };
  const endpoint = await startStandIn(({ method, path }, response) => {
    const rows = [...unused, ...(node.loads ? [image] : [])].map(({ digest, layers }) => ({
      Id: digest,
      RootFS: { Layers: layers.map(digestOf) },
    }));
    const row = rows.find(({ Id }) => path.includes(encodeURIComponent(Id)));
    if (method === "GET") return response.end(JSON.stringify(row ?? rows));
    if (node.loads++ === 0) free -= image.layers[0].length;
    response.end(JSON.stringify({ stream: `Loaded image ID: ${image.digest}` }));
  });
  const space = new ImageSpace({
    directory: () => Promise.resolve("/var/lib/docker"),
    thresholds: () => ({ minFree: 80_000, critical: 10_000 }),
    measure: () => Promise.resolve({ total: 2_000_000, available: free }),
    removeUnused: (keptIds) => {
      const at = unused.findIndex(({ digest }) => !keptIds.includes(digest));
      if (at >= 0) free += Buffer.concat(unused.splice(at, 1)[0].layers).length;
      return Promise.resolve(at >= 0);
    },
    clock: new ManualClock(),
  });
  const parts = { engine: new Engine(endpoint), space, access: { acquire: (_wanted, load) => load(() => undefined) } };
  const load = async (file: string, task = {}) => loadArchive(parts, "docker", file, await preparedTask(task));
  return Object.assign(node, { load });
}

test.each([
  ["only the archive fits", RANDOM, "classic"],
  ["a small archive has a large compressed layer", ZEROS, "containerd"],
  ["a large zstd layer begins with a skippable frame", FRAMED, "classic"],
  ["a small layer has large sparse files", SPARSE, "classic"],
  ["a compressed layer has large sparse files", SPARSE, "containerd"],
] as const)("the engine gets no archive if %s", async (_name, image, layout) => {
  const node = await startNode(200_000, image);
  await expect(node.load(archiveOf(image, layout))).rejects.toMatchObject({ code: "noRoomForImage" });
  expect(node.loads).toBe(0);
});

test("tasks that load the same archive at once need the room for its layers only once", async () => {
  const node = await startNode(230_000, RANDOM);
  const files = [1, 2, 3].map(() => archiveOf(RANDOM));
  expect(await Promise.all(files.map((file) => node.load(file)))).toEqual(files.map(() => RANDOM.digest));
});

test("the room for an archive is not made by removing the layers that its estimate counts on", async () => {
  const [base, other] = [imageOf(RANDOM.layers[0], layerOf("old")), imageOf(layerOf("other", 50_000))];
  const node = await startNode(90_000, RANDOM, [base, other]);
  expect(await node.load(archiveOf(RANDOM))).toBe(RANDOM.digest);
  expect(node.unused).toEqual([base]);
});

test("a layer that the engine has only on top of another one needs its room again", async () => {
  const stacked = imageOf(layerOf("other base"), RANDOM.layers[0]);
  const node = await startNode(140_000, RANDOM, [stacked]);
  expect(await node.load(archiveOf(RANDOM))).toBe(RANDOM.digest);
  expect(node.unused).toEqual([]);
});

test("a task that has been killed loads nothing", async () => {
  const node = await startNode(230_000, RANDOM);
  await expect(node.load(archiveOf(RANDOM), { abort: AbortSignal.abort() })).rejects.toMatchObject({
    code: "imageFailed",
  });
  expect(node.loads).toBe(0);
});
