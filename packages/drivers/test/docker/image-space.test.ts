// test/release/images/small-disk.test.ts has a real engine. Here the test decides when a load or a pull ends.
import type { ServerResponse } from "node:http";

import { afterEach, expect, test } from "@jest/globals";

import { digestOf, imageOf, layerOf, sparseLayerOf, type TestImage } from "../../../../test/support/images/archives.js";
import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageAccess } from "../../src/container/image-access.js";
import { ImageCleaner, RELEASE } from "../../src/container/image-cleaner.js";
import { ImageSpace } from "../../src/container/image-space.js";
import { Images } from "../../src/container/images.js";
import { StoredImages } from "../../src/container/stored-images.js";
import { Engine } from "../../src/engine/engine.js";
import { quietLogger } from "../fixtures.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(closeStandIns);

const BASE = layerOf("base", 100_000);
const [WEB, TICK] = ["web", "tick"].map((name) => imageOf(BASE, layerOf(name)));
const OTHER = imageOf(layerOf("other", 100_000));
const SMALL = imageOf(layerOf("small"));
/** The first bytes of bzip2, gzip, xz and zstd, and of zstd with a skippable frame. */
const COMPRESSED = ["425a6839", "1f8b0800", "fd377a585a00", "28b52ffd", "502a4d18"].map((magic) =>
  imageOf(Buffer.concat([Buffer.from(magic, "hex"), layerOf("rest")])),
);
const SPARSE = imageOf(sparseLayerOf(1_000_000));
const ALL = [WEB, TICK, OTHER, SMALL, SPARSE, ...COMPRESSED];
const NO_ROOM = { code: "noRoomForImage" };

/** The disk is nearly full below 80,000 bytes, and full below 10,000. */
async function startNode(free = 1_000_000) {
  const present: { Id: string; RepoTags: string[]; RootFS: { Layers: string[] } }[] = [];
  const node = { free, isHeld: false, failure: "", requests: 0, reads: [] as string[], stalled: [] as AbortSignal[] };
  const held: (() => void)[] = [];
  const finish = (archive: string, response: ServerResponse): void => {
    if (node.failure) return void response.end(JSON.stringify({ error: node.failure }));
    const [, tag] = /"RepoTags":\["(.*?)"/.exec(archive)!;
    const { digest, layers } = ALL.find((image) => tag.endsWith(image.digest.slice(7)))!;
    present.push({ Id: digest, RepoTags: [tag], RootFS: { Layers: layers.map(digestOf) } });
    response.end();
  };
  const endpoint = await startStandIn(({ method, path, body }, response) => {
    if (method === "POST") {
      node.requests++;
      return node.isHeld ? void held.push(() => finish(String(body), response)) : finish(String(body), response);
    }
    const name = decodeURIComponent(path.split("/")[2]);
    const found = present.find(({ Id, RepoTags }) => [Id, ...RepoTags].includes(name));
    if (found && method === "DELETE") node.free += 100_000 * present.splice(present.indexOf(found), 1).length;
    response.writeHead(found || name === "json" ? 200 : 404).end(JSON.stringify(found ?? present));
  });
  const [engine, clock] = [new Engine(endpoint), new ManualClock()];
  const cleaner = new ImageCleaner({ delayMs: 3_600_000 }, clock, quietLogger);
  cleaner.isLive = () => false;
  const space = new ImageSpace({
    directory: () => Promise.resolve("/var/lib/docker"),
    thresholds: () => ({ minFree: 80_000, critical: 10_000 }),
    measure: () => Promise.resolve({ total: 2_000_000, available: node.free }),
    removeUnused: (keptIds) => cleaner.removeForRoom(engine, keptIds),
    clock,
  });
  const access = new ImageAccess(engine, clock);
  /** The servers never send the layers of these images. */
  const slow = new Set<string>();
  const source = {
    blobs: ({ digest }) => Promise.resolve(ALL.find((image) => image.digest === digest)!.blobs),
    read: ({ digest }, { Digest }, signal: AbortSignal) => {
      node.reads.push(Digest);
      if (slow.has(digest)) return new Promise(() => void node.stalled.push(signal));
      return Promise.resolve([ALL.find(({ files }) => files.has(Digest))!.files.get(Digest)]);
    },
  };
  const stored = new StoredImages({ engine, source, cleaner, access, space, clock });
  const images = new Images(engine, clock, cleaner, access, undefined, space);
  const common = { notify: () => undefined, signal: new AbortController().signal };
  return Object.assign(node, {
    clock,
    held,
    slow,
    has: () => present.map(({ Id }) => Id),
    idle: (ms: number) => cleaner.removeExpired(engine).then(() => clock.advance(ms)),
    load: ({ reference }: TestImage, allocationId = "task", abort = common.signal) =>
      stored.ensure(reference, { namespace: "default", allocationId, notify: common.notify, abort }),
    pull: () => images.ensure({ ...common, image: "big:1", allocationId: "task", timeoutMs: 3_600_000 }),
  });
}

test("a layer that the images of a release and of a task share is loaded once", async () => {
  const node = await startNode();
  await Promise.all([node.load(WEB, RELEASE), node.load(TICK, RELEASE), node.load(TICK)]);
  expect([node.requests, node.reads.filter((digest) => digest === digestOf(BASE)).length]).toEqual([2, 1]);
});

test("an image that the engine has waits for no load, and a stalled load lets the next one begin", async () => {
  const node = await startNode();
  await node.load(SMALL);
  node.isHeld = true;
  const stalled = node.load(WEB);
  await until(() => node.held.length === 1);
  node.isHeld = false;
  const next = node.load(OTHER);
  expect(await node.load(SMALL)).toBe(SMALL.digest);
  expect(node.requests).toBe(2);
  await until(async () => node.requests === 3 || void (await node.clock.advance(120_000)));
  expect(await next).toBe(OTHER.digest);
  node.held[0]();
  await stalled;
});

test("a load goes on for its other waiter, and ends with the last one", async () => {
  const node = await startNode();
  node.slow.add(WEB.digest);
  const waiters = [new AbortController(), new AbortController()];
  const loads = waiters.map(({ signal }) => node.load(WEB, "task", signal).catch(String));
  await until(() => node.stalled.length === 1);
  waiters[0].abort();
  await loads[0];
  expect(node.stalled[0].aborted).toBe(false);
  waiters[1].abort();
  await node.load(OTHER);
  expect([node.stalled.map(({ aborted }) => aborted), node.has()]).toEqual([[true], [OTHER.digest]]);
});

test("a release keeps a larger margin than a task, and a small image reaches a nearly full disk", async () => {
  const node = await startNode(250_000);
  await expect(node.load(WEB, RELEASE)).rejects.toMatchObject(NO_ROOM);
  expect(node.requests).toBe(0);
  await node.load(WEB);
  node.free = 5000;
  await node.load(TICK, RELEASE);
  await node.load(SMALL);
  await expect(node.load(OTHER)).rejects.toMatchObject(NO_ROOM);
});

test("an unused image makes room, unless a release has just brought it", async () => {
  const node = await startNode();
  await node.load(WEB, RELEASE);
  node.free = 200_000;
  await node.idle(60_000);
  await expect(node.load(OTHER, RELEASE)).rejects.toMatchObject(NO_ROOM);
  await node.idle(15 * 60_000);
  await node.load(OTHER, RELEASE);
  expect(node.has()).toEqual([OTHER.digest]);
});

test("a load for which the engine lacked space is repeated only when there is more", async () => {
  const node = await startNode();
  node.failure = "write /var/lib/docker/tmp/x: no space left on device";
  for (const _attempt of [1, 2]) await expect(node.load(WEB)).rejects.toMatchObject(NO_ROOM);
  expect(node.requests).toBe(1);
  Object.assign(node, { failure: "", free: 1_100_000 });
  await node.load(WEB);
});

test("a stored layer that the engine would decompress, to an unknown size, does not reach it", async () => {
  const node = await startNode();
  for (const image of COMPRESSED) await expect(node.load(image)).rejects.toThrow("compressed twice");
  expect(node.requests).toBe(0);
});

test("the holes of a stored layer's sparse files need room", async () => {
  const node = await startNode();
  await expect(node.load(SPARSE)).rejects.toThrow("the load needs 2 MB");
  expect(node.requests).toBe(0);
  node.free = 2_100_000;
  expect([await node.load(SPARSE), node.requests]).toEqual([SPARSE.digest, 1]);
});

test("a pull is stopped before the disk is full, and repeated after growing delays", async () => {
  const node = await startNode();
  node.isHeld = true;
  const fill = async (requests: number): Promise<void> => {
    const pull = node.pull().catch(String);
    await until(() => node.requests === requests);
    node.free = 9000;
    await node.clock.advance(50);
    expect(await pull).toContain("stopped because it does not fit on the disk of /var/lib/docker");
    node.free = 1_000_000;
  };
  await fill(1);
  await expect(node.pull()).rejects.toThrow("the last attempt has needed more than");
  await node.clock.advance(60_000);
  await fill(2);
  await node.clock.advance(60_000);
  await expect(node.pull()).rejects.toMatchObject(NO_ROOM);
  expect(node.requests).toBe(2);
});

test("a pull does not reach the engine if an abort could come too late", async () => {
  const node = await startNode(60_000);
  node.failure = "the pull has begun";
  await expect(node.pull()).rejects.toMatchObject(NO_ROOM);
});
