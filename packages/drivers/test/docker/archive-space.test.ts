// The room for a task's own archive. An engine cannot be stopped while it unpacks one.
import { afterEach, expect, test } from "@jest/globals";

import { archiveOf, digestOf, imageOf, layerOf } from "../../../../test/support/images/archives.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageSpace } from "../../src/container/image-space.js";
import { loadArchive } from "../../src/container/loaded-images.js";
import { Engine } from "../../src/engine/engine.js";
import { preparedTask } from "../fixtures.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(closeStandIns);

const RANDOM = imageOf(layerOf("random", 100_000));
const ZEROS = imageOf(Buffer.alloc(1_000_000));

/** A load takes the room of its layers. The margin is 20,000 bytes. */
async function startNode(free: number, image: typeof RANDOM) {
  const node = { loads: 0 };
  const endpoint = await startStandIn(({ method, path }, response) => {
    const row = { Id: image.digest, RootFS: { Layers: image.layers.map(digestOf) } };
    if (method === "GET") return response.end(JSON.stringify(path !== "/images/json" ? row : node.loads ? [row] : []));
    if (node.loads++ === 0) free -= image.layers[0].length;
    response.end(JSON.stringify({ stream: `Loaded image ID: ${image.digest}` }));
  });
  const space = new ImageSpace({
    directory: () => Promise.resolve("/var/lib/docker"),
    thresholds: () => ({ minFree: 80_000, critical: 10_000 }),
    measure: () => Promise.resolve({ total: 2_000_000, available: free }),
    removeUnused: () => Promise.resolve(false),
    clock: new ManualClock(),
  });
  const parts = { engine: new Engine(endpoint), space, access: { acquire: (_wanted, load) => load(() => undefined) } };
  const load = async (file: string, task = {}) => loadArchive(parts, "docker", file, await preparedTask(task));
  return Object.assign(node, { load });
}

test.each([
  ["only the archive fits", RANDOM, "classic"],
  ["a small archive has a large compressed layer", ZEROS, "containerd"],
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

test("a task that has been killed loads nothing", async () => {
  const node = await startNode(230_000, RANDOM);
  await expect(node.load(archiveOf(RANDOM), { abort: AbortSignal.abort() })).rejects.toMatchObject({
    code: "imageFailed",
  });
  expect(node.loads).toBe(0);
});
