// Docker's classic image store unpacks gigabytes of some layers after an abort. The test is engine and registry.
import { Readable } from "node:stream";
import { gunzipSync, gzipSync } from "node:zlib";

import { afterEach, describe, expect, test } from "@jest/globals";

import { digestOf, layerOf } from "../../../../test/support/images/archives.js";
import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageAccess } from "../../src/container/image-access.js";
import { ImageSpace } from "../../src/container/image-space.js";
import { Images } from "../../src/container/images.js";
import { largestExpansion } from "../../src/container/buffer-expansion.js";
import { Engine } from "../../src/engine/engine.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(closeStandIns);

const MIB = 1024 * 1024;
const BLOCK_BYTES = 128 * 1024;
const MASKED_PROXY = "http://xxxxx:xxxxx@proxy.test:3128";
const CONFIG = digestOf(Buffer.from("config"));

/** RFC 8878, section 3.1.1.2. */
function block(type: number, size: number, content: Buffer, isLast = false): Buffer {
  const header = Buffer.alloc(3);
  header.writeUIntLE(size * 8 + type * 2 + Number(isLast), 0, 3);
  return Buffer.concat([header, content]);
}
const zeros = (mb: number): Buffer[] => Array(mb * 8).fill(block(1, BLOCK_BYTES, Buffer.of(0)));
const noise = (bytes: number): Buffer => block(0, bytes, layerOf("noise", bytes));
/** By default with the header and the checksum that `zstd` writes to a pipe. */
const frame = (blocks: Buffer[], header = "0458", checksum = "01020304"): Buffer =>
  Buffer.concat([
    Buffer.from(`28b52ffd${header}`, "hex"),
    ...blocks,
    block(0, 0, Buffer.of(), true),
    Buffer.from(checksum, "hex"),
  ]);

const ZEROS = frame(zeros(1500));
const ORDINARY = frame([noise(100_000), ...zeros(20)]);

/** A stream of `bzip2` with 45 MB of zeros, and one of `xz` with three blocks of 4 MB. */
const BZIP2_ZEROS = Buffer.from(
  "425a6839314159265359c901b6c80158ab4020c00010000008200030cc0529a65248526c5492149e2ee48a70a12192036d90",
  "hex",
);
const XZ_ZEROS = gunzipSync(
  Buffer.from(
    "H4sIAAAAAAACA/trXhURxcDA8uzaFjeWAxtYGxoamBQZBRhAwK/lyrH//wUZc2IZGPL//v+/ePt/dzsP0SLLxMAdkzSeLW5j//nuiVzTZf2j" +
      "VjaM3hvrTnZ1+eov5r1Zv+xxj7Jg8INIiaOlXY/Kf2ybUs+TdeBeiWfKo5cxwZtYbnx34Vkdz5vr9vLp4bKO7dPC12zzfZgpm//bu0Mgx+l0" +
      "h30MQ/8Fv/VqGlMK5W37VR4WzFuuHP9G43Trxakzuuq0Jn5SL/0ueYBthu+MvzfWX53Af0Q1+MfXiWaGrEs3vMs/WODrznNxouCqtQmyu85t" +
      "VJeIiWx7mRYUse9l2ZrIJ0+jWTl+Hr+19s/vIO2Ss3LRCk4/7wbb/tBM4bRuOK2Vc3+r9Ycje/XiV/Hbeac5TRDm+y8w+UdhReQP7rP/p2q4" +
      "8a/8U3Pv9ywDvbAD/a2fmxsPpFLZ6j0e6s8i5v8XYNRmeFMcvPzvvnU1hlLzt/ca5o2cMCDN6kB++00NjHcYWBkcXy3TZWDIznGtucSZeHs0" +
      "LY+m5dG0PJqWR9Py4ErLDMxnwGkZmVzxw3Eb55ekZ6ygxM0SGQUA6nMVHJQIAAA=",
    "base64",
  ),
);
/** With one block of LZMA2 chunks, and without its index. */
const xzOf = (chunks: Buffer[]): Buffer => Buffer.concat([XZ_ZEROS.subarray(0, 12), Buffer.alloc(12, 2), ...chunks]);
const xzZeros = (mb: number): Buffer[] =>
  Array(mb / 2).fill(Buffer.concat([Buffer.from("9fffff0127", "hex"), Buffer.alloc(296)]));
const XZ_NOISE = Buffer.concat([Buffer.from("02ffff", "hex"), layerOf("noise", 65_536)]);
const bzip2Of = (...parts: Buffer[][]): Buffer => Buffer.concat(parts.flat());
const shifted = (bytes: Buffer, bits: number): Buffer =>
  Buffer.from(
    (BigInt(`0x10${bytes.toString("hex")}`) << BigInt(bits)).toString(16).slice(-2 * bytes.length - 2),
    "hex",
  );

describe("the largest expansion", () => {
  const SKIPPABLE = Buffer.from("5a2a4d1803000000010203", "hex");
  test.each([
    ["gzip", gzipSync(Buffer.alloc(MIB)), 0],
    ["a run that fits into the buffer", frame(zeros(400)), 400],
    ["a longer run", ZEROS, 1280],
    ["runs that are far apart", frame([...zeros(300), noise(50_000), ...zeros(200)]), 300],
    ["compressed blocks", frame(Array(80).fill(block(2, 9, Buffer.alloc(9)))), 10],
    [
      "runs in frames with other headers",
      Buffer.concat([SKIPPABLE, frame(zeros(1), "2005", ""), frame(zeros(2)), frame(zeros(4), "8158070a0b0c0d", "")]),
      7,
    ],
    ["the blocks of xz", XZ_ZEROS, 12],
    ["a second stream of xz", Buffer.concat([XZ_ZEROS, XZ_ZEROS]), 12 + 15],
    ["xz runs that are far apart", xzOf([...xzZeros(300), XZ_NOISE, XZ_NOISE, XZ_NOISE, ...xzZeros(200)]), 300],
    [
      "bzip2 blocks at every bit",
      bzip2Of(
        [BZIP2_ZEROS],
        [1, 2, 3, 4, 5, 6, 7].map((bits) => shifted(BZIP2_ZEROS, bits)),
      ),
      356,
    ],
    ["bzip2 blocks that are far apart", bzip2Of([BZIP2_ZEROS, layerOf("noise", 60_000), BZIP2_ZEROS]), 44],
  ])("of %s does not depend on the chunks", async (_, layer, mb) => {
    for (const size of [5, 4096]) {
      const chunks = Array.from({ length: Math.ceil(layer.length / size) }, (_, at) =>
        layer.subarray(at * size, (at + 1) * size),
      );
      expect(Math.round((await largestExpansion(Readable.from(chunks))) / MIB)).toBe(mb);
    }
  });
});

async function startNode(layer: Buffer, freeMB: number, { isClassic = true, hasImage = false, proxy = "" } = {}) {
  const node = { freeMB, pulls: 0, isPulling: false, reads: [] as string[], missing: /^$/, looks: 0 };
  const endpoint = await startStandIn(({ method, path }, response) => {
    if (path === "/info") return void response.end(JSON.stringify({ HttpsProxy: proxy }));
    if (method !== "POST") return void response.writeHead(hasImage && path.includes("sha256") ? 200 : 404).end("{}");
    Object.assign(node, { pulls: node.pulls + 1, isPulling: true });
    response.on("close", () => (node.isPulling = false));
  });
  const layers = [{ digest: digestOf(layer), mediaType: "application/vnd.oci.image.layer.v1.tar+gzip" }];
  const manifest = Buffer.from(JSON.stringify({ config: { digest: CONFIG }, layers }));
  const index = Buffer.from(JSON.stringify({ manifests: [{ digest: digestOf(manifest) }] }));
  const sendToRegistry = ({ pathname }: URL, { method, proxyVariables }) => {
    if ((proxyVariables?.HTTPS_PROXY ?? "") !== proxy) return Promise.reject(new Error("unreachable"));
    const headers = { "docker-content-digest": digestOf(index) };
    if (method === "HEAD") return Promise.resolve({ status: 200, headers, body: Readable.from([]) });
    node.reads.push(pathname);
    const body = Readable.from([pathname.includes("blobs") ? layer : pathname.endsWith("/1") ? index : manifest]);
    return Promise.resolve({ status: node.missing.test(pathname) ? 503 : 200, headers: {}, body });
  };
  const [engine, clock] = [new Engine(endpoint), new ManualClock()];
  const space = new ImageSpace({
    directory: () => Promise.resolve("/var/lib/docker"),
    thresholds: () => ({ minFree: 2048 * MIB, critical: 32 * MIB }),
    measure: () => (node.looks++, Promise.resolve({ total: 40_960 * MIB, available: node.freeMB * MIB })),
    hasClassicStore: () => Promise.resolve(isClassic),
    removeUnused: () => Promise.resolve(false),
    clock,
  });
  const images = new Images(engine, clock, undefined, new ImageAccess(engine, clock), { sendToRegistry }, space);
  const request = { image: "127.0.0.1:1/app:1", timeoutMs: 3_600_000, notify: () => undefined };
  const waitFor = (condition: () => boolean) => until(async () => condition() || void (await clock.pass(500)));
  return Object.assign(node, {
    waitFor,
    /** Resolves with the error, or when the engine has the request. `ended` then has the later error. */
    async pull(): Promise<{ refusal?: string; ended: Promise<string> }> {
      let refusal: string | undefined;
      const ended = images.ensure({ ...request, signal: new AbortController().signal }).catch(String);
      void ended.then((error) => (refusal = error));
      await until(() => refusal ?? node.isPulling);
      return { refusal, ended };
    },
    async shrinkTo(mb: number): Promise<void> {
      const looks = node.looks;
      node.freeMB = mb;
      await waitFor(() => node.looks > looks + 1 || !node.isPulling);
    },
  });
}

test("a layer of zeros does not reach the engine if its buffer could fill the disk, and is read once", async () => {
  const node = await startNode(ZEROS, 600);
  for (const _attempt of [1, 2])
    expect((await node.pull()).refusal).toMatch(/up to 1280 MB of one layer.*600 MB free, and 1408 MB must stay/);
  expect([node.pulls, node.reads.filter((path) => path.includes("blobs")).length]).toEqual([0, 1]);
});

test.each([
  ["xz", xzOf(xzZeros(1500))],
  ["bzip2", bzip2Of(Array(30).fill(BZIP2_ZEROS))],
])("neither does one in %s", async (_, layer) => {
  const node = await startNode(layer, 1000);
  expect((await node.pull()).refusal).toMatch(/up to 1\d{3} MB of one layer/);
});

test.each([
  ["is used", "http://proxy.test:3128", ZEROS, "of one layer"],
  ["lets an ordinary image through", "http://proxy.test:3128", ORDINARY, undefined],
  ["is not used with its masked login", MASKED_PROXY, ZEROS, "give the agent the engine's HTTPS_PROXY"],
])("if only the engine has a proxy, that %s", async (_, proxy, layer, reason) => {
  const node = await startNode(layer, 1000, { proxy });
  expect((await node.pull()).refusal).toEqual(reason && expect.stringContaining(reason));
  expect(node.reads.length > 0).toBe(!proxy.includes("@"));
});

test.each([1500, 20_000])(
  "behind a masked login, a pull with %d MB free runs while the worst layer would fit",
  async (mb) => {
    const node = await startNode(ORDINARY, mb, { proxy: MASKED_PROXY });
    const { refusal, ended } = await node.pull();
    await node.shrinkTo(1400);
    expect([refusal, node.isPulling]).toEqual([undefined, true]);
    await node.shrinkTo(1350);
    expect(await ended).toMatch(/stopped because it does not fit on the disk.*give the agent the engine's HTTPS_PROXY/);
  },
);

test.each([2000, 20_000])("with %d MB free, its pull is aborted while that buffer still fits", async (freeMB) => {
  const node = await startNode(ZEROS, freeMB);
  const { ended } = await node.pull();
  await node.shrinkTo(1400);
  await until(() => node.reads.some((path) => path.includes("blobs")));
  expect(node.isPulling).toBe(true);
  await node.shrinkTo(1350);
  expect(await ended).toContain("stopped because it does not fit on the disk");
});

test.each([
  ["an ordinary zstd layer", ORDINARY, {}],
  ["an ordinary xz layer", xzOf([XZ_NOISE, ...xzZeros(20)]), {}],
  ["an ordinary bzip2 layer", bzip2Of([BZIP2_ZEROS, layerOf("noise", 200_000), BZIP2_ZEROS]), {}],
  ["a gzip layer, whatever its media type", gzipSync("layer"), {}],
  ["an image that the engine has", ZEROS, { hasImage: true }],
  ["the containerd store", ZEROS, { isClassic: false }],
])("the usual limit applies to %s", async (_, layer, options) => {
  const node = await startNode(layer, 600, options);
  const { refusal, ended } = await node.pull();
  await node.shrinkTo(260);
  expect([refusal, node.isPulling]).toEqual([undefined, true]);
  await node.shrinkTo(250);
  expect(await ended).toContain("stopped because it does not fit on the disk");
});

test("with plenty of room the registry gets no request, and a sudden shortage only repeats the pull", async () => {
  const node = await startNode(ORDINARY, 20_000);
  await node.pull();
  await node.shrinkTo(4000);
  expect(node.reads).toEqual([]);
  node.freeMB = 600;
  await node.waitFor(() => node.pulls === 2);
});

test.each([/blobs/, /manifests/])("what cannot be read in %s counts as the worst zstd layer", async (missing) => {
  const node = await startNode(ORDINARY, 600);
  node.missing = missing;
  expect((await node.pull()).refusal).toMatch(/up to 1280 MB of one layer.*cannot read the image.*status 503/);
  node.freeMB = 1500;
  expect((await node.pull()).refusal).toBeUndefined();
});

test("the manifest of an image that the engine has is not downloaded, because Docker Hub counts that", async () => {
  const node = await startNode(ORDINARY, 3000, { hasImage: true });
  await node.pull();
  expect(node.reads.filter((path) => path.includes("manifests"))).toEqual([]);
});
