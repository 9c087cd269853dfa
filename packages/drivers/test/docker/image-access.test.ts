// Tags: never-repeat
// test/release/images/access.test.ts has real engines. These are the orders of events that it cannot arrange.
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { INGRESS_JOB } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageAccess } from "../../src/container/image-access.js";
import { Images } from "../../src/container/images.js";
import { Engine } from "../../src/engine/engine.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(async () => {
  closeStandIns();
  await removeTemporaryDirectories();
});

const imageOf = (name: string, ...Layers: string[]) => ({
  Id: `sha256:${name}`,
  RepoTags: [`r.example/${name}`],
  RepoDigests: [`r.example/${name}@1`],
  RootFS: { Layers },
});
const APP = imageOf("app", "base", "code");
const BY_HAND = { ...imageOf("hand", "base", "tool"), RepoDigests: [] };
const LOADED = { ...imageOf("loaded", "archived"), RepoTags: [], RepoDigests: [] };
const fail = () => Promise.reject(new Error("broken"));

async function startNode(...images: (typeof APP)[]) {
  const endpoint = await startStandIn(({ path }, response) => {
    const name = decodeURIComponent(path.split("/")[2]);
    const found = name === "json" ? images : images.find(({ Id, RepoTags }) => [Id, ...RepoTags].includes(name));
    response.writeHead(found?.Id === "sha256:damaged" ? 500 : found ? 200 : 404).end(JSON.stringify(found ?? {}));
  });
  const [clock, directory] = [new ManualClock(), await temporaryDirectory()];
  const tasks: object[] = [];
  const history = { isUpgraded: false, startedTasks: () => tasks, onlyTenant: (): string | undefined => "a" };
  const options = { stateDirectory: directory, imageSource: history };
  const agent = () => new ImageAccess(new Engine(endpoint), clock, options);
  const allows = async (image: typeof APP, tenant: string) =>
    (await agent().resolve(image.Id, image, tenant)) === image;
  const lists = () =>
    readdirSync(directory)
      .filter((name) => !name.endsWith(".origins"))
      .map((name) => join(directory, name));
  /** The tenants whose sources have all that they name. No other proof succeeds. */
  const complete = new Set<string>();
  return {
    endpoint,
    images,
    clock,
    agent,
    allows,
    lists,
    complete,
    history,
    hasRun: (namespace: string, config: object) => tasks.push({ namespace, allocationId: "1", taskName: "t", config }),
    damage: () => lists().forEach((file) => writeFileSync(file, "")),
    /** An image without a tag is from an archive. */
    pull: (
      tenant: string,
      image: typeof APP,
      during: (onRefusal) => unknown = () => images.push(image),
      isPrivate = true,
    ) =>
      agent().acquire(
        { tenant, isPrivate, source: image.RepoTags[0] ?? "archive", references: image.RepoTags, timeoutMs: 1000 },
        async (onRefusal) => (await during(onRefusal), [image.Id]),
        async (_image, foreign) => (complete.has(tenant) ? foreign : new Set()),
      ),
    usersOf: async (image: typeof APP) =>
      `${(await allows(image, "a")) ? "a" : ""}${(await allows(image, "b")) ? "b" : ""}`,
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
  node.complete.add("a");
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
    const files = node.lists();
    expect(files).toHaveLength(2);
    for (const file of files) {
      writeFileSync(file, text);
      expect(await node.usersOf(APP)).toBe("a");
    }
    for (const file of files) writeFileSync(file, text);
    expect(await node.usersOf(APP)).toBe("a");
  },
);

test.each([
  ["a@10", "a@10", true],
  ["a@10", "a@30", false],
  // A restore has brought the earlier namespace back.
  ["a@30", "a@10", false],
  // One side knows only an allocation's index, from older servers or from an older agent's state.
  ["a<20", "a@10", true],
  ["a<20", "a@30", false],
  ["a@10", "a<20", true],
  ["a@30", "a<20", false],
  ["a<20", "a<25", true],
])("an image of %s is for %s: %s", async (owner, other, isAllowed) => {
  const node = await startNode();
  await node.pull(owner, APP);
  expect(await node.allows(APP, other)).toBe(isAllowed);
});

test("the layers of a pull that goes on need a proof", async () => {
  const [node, other] = [await startNode(), imageOf("other", "code")];
  await new Promise((begun) => void node.pull("a", APP, () => new Promise(begun)));
  await expect(node.pull("b", other, undefined, false)).rejects.toThrow("which its source lacks");
  expect(await node.usersOf(other)).toBe("");
});

test.each([0, 86_400_000])("%i ms after a broken pull, others prove new layers until it has succeeded", async (ms) => {
  const node = await startNode();
  await expect(node.pull("a", APP, fail)).rejects.toThrow("broken");
  node.clock.advance(ms);
  await expect(node.pull("b", imageOf("first", "1"))).rejects.toThrow("which its source lacks");
  await node.pull("a", imageOf("own", "2"));
  await node.pull("a", APP);
  node.clock.advance(86_400_000);
  await node.pull("b", imageOf("second", "3"));
});

test("a pull that was refused before any layer burdens nobody, nor the image that the operator then loads", async () => {
  const node = await startNode();
  await expect(node.pull("a", BY_HAND, (onRefusal) => (onRefusal(), fail()))).rejects.toThrow("broken");
  node.images.push(BY_HAND);
  await node.pull("b", APP);
  expect(await node.usersOf(BY_HAND)).toBe("ab");
});

test("an archive's image stays private if the agent dies before the engine reports it", async () => {
  const node = await startNode();
  await new Promise(
    (done) => void node.pull("a", LOADED, () => new Promise(() => done(node.images.push(LOADED, BY_HAND)))),
  );
  node.clock.advance(86_400_000);
  expect(await Promise.all([LOADED, BY_HAND].map(node.usersOf))).toEqual(["a", "ab"]);
});

test("the images of an earlier release are of the namespaces whose tasks have brought or run them", async () => {
  const [older, shared, open] = [
    { ...APP, Id: "sha256:older", RepoTags: ["r.example/app:0"] },
    imageOf("shared", "1"),
    imageOf("open", "2"),
  ];
  const node = await startNode(APP, older, LOADED, shared, open, BY_HAND);
  for (const { RepoTags } of [APP, shared, BY_HAND])
    node.hasRun("a", { image: RepoTags[0], auth: [{ username: "a" }] });
  node.hasRun("a", { image: "loaded", load: "a.tar" });
  node.hasRun("a", { image: open.RepoTags[0], auth: "invalid" });
  node.hasRun("b", { image: shared.RepoTags[0] });
  // The image without a name and a container can also be from a collected job of b.
  expect(await Promise.all(node.images.map(node.usersOf))).toEqual(["a", "a", "", "ab", "ab", "ab"]);
  expect(await node.allows(shared, "c")).toBe(false);
  await node.pull("b", imageOf("own", "base"));
  await expect(node.pull("b", imageOf("other", "code"))).rejects.toThrow("which its source lacks");
});

test("without both lists, each namespace has its own images, and a refused one stays closed", async () => {
  const node = await startNode(BY_HAND);
  await node.pull("a", APP);
  await node.pull("b", imageOf("own", "1"));
  await node.pull("b", imageOf("open", "2"), undefined, false);
  await expect(node.pull("b", imageOf("other", "code"), undefined, false)).rejects.toThrow();
  node.damage();
  expect(await Promise.all(node.images.map(node.usersOf))).toEqual(["ab", "a", "b", "ab", ""]);
  await expect(node.pull("b", imageOf("another", "code"))).rejects.toThrow("which its source lacks");
});

test("the only namespace needs no proof after an upgrade, a broken pull and damage", async () => {
  const node = await startNode(APP, LOADED);
  node.hasRun("a", { image: APP.RepoTags[0], auth: [{ username: "a" }] });
  await expect(node.pull("a<20", imageOf("broken"), fail)).rejects.toThrow("broken");
  await node.pull("a@10", imageOf("first", "code", "archived", "1"));
  node.damage();
  await node.pull("a@10", imageOf("second", "code", "archived", "1"), undefined, false);
  expect(await Promise.all(node.images.map(node.usersOf))).toEqual(["a", "a", "a", "a"]);
});

test("a tag keeps its meaning for a namespace when another pulls a newer image, and when that is removed", async () => {
  const [old, newer, node] = [{ ...APP }, { ...APP, Id: "sha256:newer" }, await startNode()];
  const resolve = async (found, tenant) => (await node.agent().resolve(APP.RepoTags[0], found, tenant))?.Id;
  for (const tenant of ["a", "b"]) await node.pull(tenant, old).then(() => resolve(old, tenant));
  await node.pull("a", newer, () => ((old.RepoTags = []), node.images.push(newer)));
  expect([await resolve(newer, "a"), await resolve(newer, "b"), await resolve(newer, "c")]).toEqual([
    newer.Id,
    old.Id,
    undefined,
  ]);
  expect([await resolve(undefined, "a"), await resolve(undefined, "b")]).toEqual([undefined, old.Id]);
});

test("a namespace's first pull stays unfinished through damage to both lists", async () => {
  const node = await startNode();
  await expect(node.pull("a", APP, fail)).rejects.toThrow("broken");
  node.damage();
  await expect(node.pull("b", imageOf("other", "code"), undefined, false)).rejects.toThrow("which its source lacks");
  node.complete.add("b");
  await node.pull("b", imageOf("own", "1"));
});

test.each([
  [["a"], "a"],
  [["a", INGRESS_JOB.Namespace], "a"],
  [["a"], ""],
  [["a", "b"], ""],
])(
  "after an upgrade with tasks of %j, a collected job's image is for the only namespace %j",
  async (namespaces, users) => {
    const [open, built] = [imageOf("open", "base"), { ...imageOf("built"), RepoDigests: ["localhost/built@1"] }];
    const node = await startNode(APP, open, BY_HAND, built);
    node.history.onlyTenant = () => users;
    for (const namespace of namespaces) node.hasRun(namespace, { image: open.RepoTags[0] });
    expect(await Promise.all(node.images.map(node.usersOf))).toEqual([users, "ab", "ab", "ab"]);
    await expect(node.pull("b", imageOf("other", "code"))).rejects.toThrow("which its source lacks");
    await node.pull("b", APP, () => undefined);
    expect(await node.usersOf(APP)).toBe(`${users}b`);
  },
);

test("the ingress finds its image although a team has pulled the same with a login", async () => {
  const node = await startNode();
  await node.pull("a", APP);
  const images = new Images(new Engine(node.endpoint), node.clock, undefined, node.agent());
  expect(await images.find({ image: APP.RepoTags[0], tenant: "b" })).toBeUndefined();
  expect(await images.find({ image: APP.RepoTags[0], tenant: `${INGRESS_JOB.Namespace}@5` })).toEqual(APP);
});

test("what the operator has pulled on a new node stays for everybody if the ingress runs first", async () => {
  const node = await startNode(APP, BY_HAND);
  const images = new Images(new Engine(node.endpoint), node.clock, undefined, node.agent());
  await images.find({ image: BY_HAND.RepoTags[0], tenant: INGRESS_JOB.Namespace });
  node.hasRun(INGRESS_JOB.Namespace, { image: BY_HAND.RepoTags[0] });
  expect(await node.usersOf(APP)).toBe("ab");
});

test.each(["a", ""])(
  "an empty node shares its images until upgraded servers name the only namespace %j",
  async (only) => {
    const used = imageOf("used", "1");
    const node = await startNode(APP, LOADED, used);
    const users = () => Promise.all(node.images.map(node.usersOf));
    Object.assign(node.history, { isUpgraded: true, onlyTenant: () => undefined });
    expect([await node.agent().open(), await users()]).toEqual([false, ["ab", "ab", "ab"]]);
    node.hasRun("a", { image: used.RepoTags[0] });
    node.history.onlyTenant = () => only;
    expect([await node.agent().open(), await users()]).toEqual([true, [only, only, "a"]]);
    node.history.onlyTenant = () => "b";
    node.damage();
    expect(await users()).toEqual([only, only, "a"]);
  },
);

test("in the containerd store, a digest whose tag has moved still names its image, for its namespace alone", async () => {
  const [node, image] = [await startNode(), imageOf("f".repeat(64), "base")];
  await node.pull("a", image);
  Object.assign(image, { RepoTags: [], RepoDigests: [] });
  const images = new Images(new Engine(node.endpoint), node.clock, undefined, node.agent());
  const find = async (tenant: string) => (await images.find({ image: `r.example/app@${image.Id}`, tenant }))?.Id;
  expect([await find("a"), await find("b")]).toEqual([image.Id, undefined]);
});
