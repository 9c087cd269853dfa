import type { ServerResponse } from "node:http";
import { Readable } from "node:stream";

import { afterEach, expect, jest, test } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageAccess } from "../../src/container/image-access.js";
import { RELEASE } from "../../src/container/image-cleaner.js";
import { Images } from "../../src/container/images.js";
import { PullWatch } from "../../src/container/pull-watch.js";
import { Engine } from "../../src/engine/engine.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(closeStandIns);

const IMAGE = { Id: "sha256:1", RepoTags: ["r.example/app:latest"], RepoDigests: [], RootFS: { Layers: ["a"] } };

test("for two minutes after a failed pull ahead, a task takes the node's `latest` without another pull", async () => {
  let pulls = 0;
  const engine = new Engine(
    await startStandIn(({ path }, response) => {
      if (path !== "/images/create")
        return void response.end(JSON.stringify(path === "/images/json" ? [IMAGE] : IMAGE));
      pulls++;
      response.writeHead(500).end(JSON.stringify({ message: "the registry is down" }));
    }),
  );
  const clock = new ManualClock();
  const images = new Images(engine, clock, undefined, new ImageAccess(engine, clock, {}));
  const request = {
    image: "r.example/app",
    tenant: "a",
    timeoutMs: 1000,
    notify: () => undefined,
    signal: new AbortController().signal,
  };
  const start = async () => [await images.ensure({ ...request, allocationId: "task", forcePull: false }), pulls];
  // A task's own failure spares the next one nothing.
  expect([await start(), await start()]).toEqual([
    [IMAGE.Id, 1],
    [IMAGE.Id, 2],
  ]);
  await expect(images.ensure({ ...request, allocationId: RELEASE, forcePull: true })).rejects.toThrow("is down");
  expect(await start()).toEqual([IMAGE.Id, 3]);
  clock.advance(120_000);
  expect(await start()).toEqual([IMAGE.Id, 4]);
});

const NEWER = { ...IMAGE, Id: "sha256:2", RootFS: { Layers: ["b"] } };
const STALLED = "The pull of `r.example/app` has made no progress for 5s. The image that the node has is used";
const layer = (status: string, current?: number, id = "b") => ({ status, id, progressDetail: { current } });

/** An engine whose pulls report only what the test writes. The registry takes `responseMs` for the agent's requests. */
async function nodeWith(image: typeof IMAGE | undefined, responseMs = Infinity, options = {}) {
  const pulls: ServerResponse[] = [];
  // The lines come through a socket, and must have arrived before the clock advances.
  const noteLine = jest.spyOn(PullWatch.prototype, "noteLine");
  const engine = new Engine(
    await startStandIn(({ path }, response) => {
      if (path === "/images/create") return void pulls.push(response);
      if (path === "/images/json") return void response.end(JSON.stringify(image ? [image] : []));
      response.writeHead(image ? 200 : 404).end(JSON.stringify(image ?? {}));
    }, options),
  );
  const clock = new ManualClock();
  const sendToRegistry = jest.fn(
    () =>
      new Promise((resolve) =>
        clock.after(responseMs, () => resolve({ status: 200, headers: {}, body: Readable.from([]) })),
      ),
  );
  const images = new Images(engine, clock, undefined, new ImageAccess(engine, clock, {}), { sendToRegistry });
  const events: string[] = [];
  const request = {
    image: "r.example/app",
    tenant: "a",
    allocationId: "task",
    timeoutMs: 300_000,
    notify: (message: string) => events.push(message),
    signal: new AbortController().signal,
  };
  return {
    pulls,
    events,
    sendToRegistry,
    /** Returns when the engine has got its pull with this number. `outcome.id` is set when the task can start. */
    async start(number: number, fields = {}) {
      const [outcome, told] = [{} as { id?: string }, events.length];
      void images.ensure({ ...request, ...fields }).then(
        (id) => (outcome.id = id),
        (error: Error) => (outcome.id = error.message),
      );
      await until(() => pulls.length === number && events.length > told);
      return outcome;
    },
    /** In each second, the newest pull reports these lines. */
    async pass(seconds: number, linesAt = (_second: number): object[] => []) {
      for (let second = 0; second < seconds; second++) {
        const lines = linesAt(second);
        noteLine.mockClear();
        for (const line of lines) pulls.at(-1).write(`${JSON.stringify(line)}\n`);
        await until(() => noteLine.mock.calls.length === lines.length);
        await clock.pass(1000);
      }
    },
    finish() {
      image = NEWER;
      pulls.at(-1).end();
    },
  };
}

test.each(
  Object.entries({
    "reports nothing": () => [],
    "repeats itself": () => [layer("Downloading", 1)],
    "counts down to a retry": (second: number) => [layer(`Retrying in ${20 - second} seconds`)],
    "has one layer, and awaits another": () => [layer("Download complete"), layer("Waiting", undefined, "c")],
    "has all layers, and awaits the configuration": () => [layer("Already exists")],
  }),
)("a task starts with the node's `latest` within seconds if the engine %s", async (_, linesAt) => {
  const node = await nodeWith(IMAGE);
  const outcome = await node.start(1);
  await node.pass(7, linesAt);
  expect(await until(() => outcome.id)).toBe(IMAGE.Id);
  expect(node.events.at(-1)).toBe(STALLED);
});

test("a task starts with the node's `latest` if Podman has stored one layer, and the request for another hangs", async () => {
  const node = await nodeWith(IMAGE, Infinity, { component: "Podman Engine" });
  const outcome = await node.start(1);
  // These are all the lines that Podman 4.3 sends in that case.
  await node.pass(7, (second) => (second === 0 ? [layer("Pulling fs layer"), layer("Download complete")] : []));
  expect([await until(() => outcome.id), node.events.at(-1)]).toEqual([IMAGE.Id, STALLED]);
});

test.each(
  Object.entries({
    downloads: (second: number) => (second % 3 === 0 ? [layer("Downloading", second)] : []),
    "unpacks in silence": (second: number) => (second === 0 ? [layer("Download complete")] : []),
  }),
)("a task waits for the newest `latest` while the engine %s", async (_, linesAt) => {
  const node = await nodeWith(IMAGE);
  const outcome = await node.start(1);
  await node.pass(20, linesAt);
  node.finish();
  expect(await until(() => outcome.id)).toBe(NEWER.Id);
});

test("it waits while its layers are queued behind another pull that advances", async () => {
  const node = await nodeWith(IMAGE);
  const outcome = await node.start(1);
  await node.pass(1, () => [layer("Waiting")]);
  await node.start(2, { image: "r.example/other", forcePull: true });
  await node.pass(20, (second) => [layer("Downloading", second, "c")]);
  expect(outcome.id).toBeUndefined();
  await node.pass(7);
  expect(await until(() => outcome.id)).toBe(IMAGE.Id);
});

test("it waits for a silent engine while a slow registry responds to the agent", async () => {
  const node = await nodeWith(IMAGE, 3000);
  const outcome = await node.start(1);
  await node.pass(1);
  for (const requests of [1, 2]) {
    await until(() => node.sendToRegistry.mock.calls.length === requests);
    await node.pass(3);
  }
  await node.pass(3);
  node.finish();
  expect(await until(() => outcome.id)).toBe(NEWER.Id);
});

test.each([
  ["a task with `force_pull`", IMAGE, { forcePull: true }],
  ["a release", IMAGE, { forcePull: true, allocationId: RELEASE }],
  ["a task without the image", undefined, {}],
])("%s waits for a stalled pull", async (_, image, fields) => {
  const node = await nodeWith(image);
  const outcome = await node.start(1, fields);
  await node.pass(20);
  expect(outcome.id).toBeUndefined();
  node.finish();
  expect(await until(() => outcome.id)).toBe(NEWER.Id);
});

test("a task does not wait behind a release's stalled pull, which goes on", async () => {
  const node = await nodeWith(IMAGE);
  const release = await node.start(1, { forcePull: true, allocationId: RELEASE });
  await node.pass(6);
  const task = await node.start(1);
  expect([await until(() => task.id), release.id]).toEqual([IMAGE.Id, undefined]);
  node.finish();
  expect(await until(() => release.id)).toBe(NEWER.Id);
});

test("the next start replaces a skipped pull that is still stalled", async () => {
  const node = await nodeWith(IMAGE);
  const first = await node.start(1);
  await node.pass(6);
  await until(() => first.id);
  expect(node.pulls[0].closed).toBe(false);
  const second = await node.start(2);
  await until(() => node.pulls[0].closed);
  node.finish();
  expect(await until(() => second.id)).toBe(NEWER.Id);
});
