import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageAccess } from "../../src/container/image-access.js";
import { ImageCleaner, imageDelayMs } from "../../src/container/image-cleaner.js";
import { Images } from "../../src/container/images.js";
import { Engine } from "../../src/engine/engine.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

const HOUR_MS = 3_600_000;

afterEach(async () => {
  closeStandIns();
  await removeTemporaryDirectories();
});

/** A node whose engine has the images `local`, and can pull those of `registry`. Both map names to IDs. */
async function startNode(local: Record<string, string>, registry: Record<string, string>) {
  const names = new Map(Object.entries(local));
  const ids = new Set(names.values());
  const namesOf = (id: string): string[] => [...names].filter(([, named]) => named === id).map(([name]) => name);
  const endpoint = await startStandIn(({ method, path, query }, response) => {
    if (method === "POST") {
      const name = `${query.get("fromImage")}:${query.get("tag")}`;
      names.set(name, registry[name] ?? "");
      ids.add(registry[name] ?? "");
      return void response.end();
    }
    const reference = decodeURIComponent(path.split("/")[2] ?? "");
    const id = names.get(reference) ?? reference;
    if (!ids.has(id)) return void response.writeHead(404).end();
    if (method === "DELETE") {
      for (const name of id === reference ? namesOf(id) : [reference]) names.delete(name);
      if (namesOf(id).length === 0) ids.delete(id);
    }
    response.end(JSON.stringify({ Id: id, RepoTags: namesOf(id) }));
  });
  const [engine, clock, live] = [new Engine(endpoint), new ManualClock(), new Set<string>()];
  const rules = { delayMs: HOUR_MS, file: join(await temporaryDirectory(), "images") };
  const startAgent = () => {
    const cleaner = new ImageCleaner(rules, clock, quietLogger);
    cleaner.isLive = (id) => live.has(id);
    const images = new Images(engine, clock, cleaner, new ImageAccess(engine, clock));
    const request = { forcePull: false, timeoutMs: HOUR_MS, credentials: undefined, softFail: false };
    const { signal } = new AbortController();
    return {
      run: (image: string, allocationId: string): Promise<string> => {
        live.add(allocationId);
        return images.ensure({ ...request, image, allocationId, notify: () => undefined, signal });
      },
      /** Returns the IDs of the images that the engine has afterwards. */
      pass: async (ms: number): Promise<string[]> => {
        await cleaner.removeExpired(engine);
        clock.advance(ms);
        await cleaner.removeExpired(engine);
        return [...ids];
      },
      removeEarly: () => cleaner.removeEarly(engine),
    };
  };
  return { startAgent, live, names, ids };
}

test("removes a pulled image after its delay, also across restarts of the agent, and spares all others", async () => {
  const { startAgent, live } = await startNode({ "built:1": "built" }, { "app:1": "old", "app:2": "new" });
  const first = startAgent();
  for (const image of ["built:1", "app:1", "app:2"]) await first.run(image, `user of ${image}`);
  live.delete("user of built:1");
  live.delete("user of app:1");

  expect(await startAgent().pass(HOUR_MS - 1)).toEqual(["built", "old", "new"]);
  expect(await startAgent().pass(1)).toEqual(["built", "new"]);
  expect(await startAgent().pass(100 * HOUR_MS)).toEqual(["built", "new"]);
});

test("removes the image that a newer pull has replaced, and leaves what the operator has named", async () => {
  const registry = { "app:latest": "monday", "tagged:1": "tagged", "rebuilt:1": "pulled" };
  const { startAgent, live, names, ids } = await startNode({}, registry);
  const agent = startAgent();
  for (const image of Object.keys(registry)) await agent.run(image, "a");
  registry["app:latest"] = "tuesday";
  await agent.run("app:latest", "b");
  names.set("mine:1", "tagged").set("rebuilt:1", "rebuilt");
  ids.add("rebuilt");
  live.delete("a");

  expect(await agent.pass(HOUR_MS)).toEqual(["tagged", "tuesday", "rebuilt"]);
  expect([...names.keys()].sort()).toEqual(["app:latest", "mine:1", "rebuilt:1"]);
});

test("for a filling disk, removes the longest unused image first, but none that has just been in use", async () => {
  const { startAgent, live, ids } = await startNode({}, { "app:1": "1", "app:2": "2", "app:3": "3" });
  const agent = startAgent();
  for (const version of ["1", "2", "3"]) await agent.run(`app:${version}`, version);
  for (const version of ["2", "1"]) {
    live.delete(version);
    await agent.pass(60_000);
  }
  live.delete("3");

  expect([await agent.removeEarly(), [...ids]]).toEqual([true, ["1", "3"]]);
  expect([await agent.removeEarly(), await agent.removeEarly(), [...ids]]).toEqual([true, false, ["3"]]);
});

test.each<[Record<string, unknown>, boolean, number | undefined]>([
  [{}, false, 72 * HOUR_MS],
  [{}, true, undefined],
  [{ "gc.image": true }, true, 180_000],
  [{ "gc.image": false }, false, undefined],
  [{ "gc.image_delay": "1h" }, false, HOUR_MS],
  [{ "cleanup.image": "true", "cleanup.image.delay": "1s" }, false, 1000],
])("with %j and -dev = %s, the delay is %s ms", (settings, devMode, expected) => {
  expect(imageDelayMs((key) => settings[key], devMode)).toBe(expected);
});
