import { afterEach, expect, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageAccess } from "../../src/container/image-access.js";
import { RELEASE } from "../../src/container/image-cleaner.js";
import { Images } from "../../src/container/images.js";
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
