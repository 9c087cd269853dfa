// Tags: never-repeat
// test/release/images/access.test.ts has real engines. These are the orders of events that it cannot arrange.
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageAccess } from "../../src/container/image-access.js";
import { Engine } from "../../src/engine/engine.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(async () => {
  closeStandIns();
  await removeTemporaryDirectories();
});

const imageOf = (name: string, ...Layers: string[]) => ({ Id: `sha256:${name}`, RepoTags: [name], RootFS: { Layers } });
const APP = imageOf("app", "base", "code");

async function startNode(...images: (typeof APP)[]) {
  const endpoint = await startStandIn(({ path }, response) => {
    const name = decodeURIComponent(path.split("/")[2]);
    const found = name === "json" ? images : images.find(({ Id, RepoTags }) => [Id, ...RepoTags].includes(name));
    response.writeHead(found?.Id === "sha256:damaged" ? 500 : found ? 200 : 404).end(JSON.stringify(found ?? {}));
  });
  const [clock, directory] = [new ManualClock(), await temporaryDirectory()];
  const agent = () => new ImageAccess(new Engine(endpoint), clock, directory);
  return {
    images,
    clock,
    directory,
    /** No proof succeeds. */
    pull: (namespace: string, image: typeof APP, during: () => unknown = () => images.push(image), isPrivate = true) =>
      agent().acquire(
        { namespace, isPrivate, source: image.RepoTags[0], references: image.RepoTags, timeoutMs: 1000 },
        async () => (await during(), []),
        async () => new Set(),
      ),
    usersOf: async (image: typeof APP) =>
      `${(await agent().allows(image, "a")) ? "a" : ""}${(await agent().allows(image, "b")) ? "b" : ""}`,
  };
}

test("an image stays private if the agent dies at the end of its pull", async () => {
  const node = await startNode();
  await new Promise((pulled) => void node.pull("a", APP, () => new Promise(() => pulled(node.images.push(APP)))));
  node.clock.advance(86_400_000);
  expect(await node.usersOf(APP)).toBe("a");
});

test("a refused pull gains nothing from another namespace's at the same time", async () => {
  const node = await startNode();
  const refused = () => node.pull("a", APP).then(() => Promise.reject(new Error("unauthorized")));
  await expect(node.pull("b", APP, refused)).rejects.toThrow("unauthorized");
  expect(await node.usersOf(APP)).toBe("a");
});

test("a slow pull gains no layer that has arrived meanwhile", async () => {
  const [node, other] = [await startNode(), imageOf("other", "base", "code")];
  const slow = () => node.pull("a", APP).then(() => node.images.push(other));
  await expect(node.pull("b", other, slow)).rejects.toThrow("which its source lacks");
  expect(await node.usersOf(other)).toBe("");
});

test("what the operator has brought, before or after, is for everybody", async () => {
  const [before, after] = [imageOf("before", "base"), imageOf("after", "base", "code")];
  const node = await startNode(before);
  await node.pull("a", before);
  await node.pull("a", APP);
  await node.pull("b", imageOf("other", "base", "more"));
  expect(await Promise.all([before, APP, after].map(node.usersOf))).toEqual(["ab", "a", "ab"]);
});

test("a namespace proves nothing to itself, and a removed image is forgotten", async () => {
  const [node, other] = [await startNode(), imageOf("other", "base")];
  await node.pull("a", APP);
  await node.pull("a", other, undefined, false);
  expect(await node.usersOf(other)).toBe("a");
  node.images.length = 0;
  await node.pull("b", APP);
  expect(await node.usersOf(APP)).toBe("b");
});

test("an image that the engine cannot read stops no other", async () => {
  const node = await startNode();
  await expect(node.pull("b", imageOf("damaged"))).rejects.toThrow();
  await node.pull("a", APP);
  expect(await node.usersOf(APP)).toBe("a");
});

test.each(["", "{", "[]"])(
  "a list that is damaged to %j is restored from its copy, and stops no task",
  async (text) => {
    const node = await startNode();
    await node.pull("a", APP);
    const files = readdirSync(node.directory).map((name) => join(node.directory, name));
    expect(files).toHaveLength(2);
    for (const file of files) {
      writeFileSync(file, text);
      expect(await node.usersOf(APP)).toBe("a");
    }
    for (const file of files) writeFileSync(file, text);
    expect(await node.usersOf(APP)).toContain("a");
  },
);
