// How a run chooses an image from what several nodes report. test/release/compose has real engines and a registry.
import { expect, test } from "@jest/globals";
import { loadProject, translateProject } from "@steppe/compose";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { chooseImages, pullChosenImages } from "../src/handlers/compose/images.js";

/** The ID of the image that a node has under the name, or else its status. */
type Nodes = Record<string, string>;

/** `registry` is the ID that the name has there. An ID that begins with `local` is in no registry. */
function cluster(nodes: Nodes, registry?: string) {
  const state = { nodes, registry, job: undefined, isChanged: true, pulls: 0, notes: [] as string[] };
  const present = (ID: string, IsPulled = false) => {
    const Digest = ID.startsWith("local") ? "" : `app@${ID}`;
    return { Status: "present", Image: { ID, Digest, IsPulled, Volumes: [], Healthcheck: null } };
  };
  const pullOn = (own: string, { Digests, Policy }) => {
    if (["outdated", "unreachable"].includes(own)) return { Status: own };
    if (own === "restarting") return state.pulls < 2 ? { Status: "unreachable" } : present(state.registry, true);
    if (own === "pulling") return { Status: state.pulls < 50 ? own : "unreachable" };
    const failed = { Status: "failed", Error: "denied" };
    const canPull = own !== "failed" && state.registry !== undefined;
    if (Digests.includes(own)) return present(own);
    if (Digests.length > 0) return canPull && Digests[0].includes("@") ? present(Digests[1]) : failed;
    if (Policy !== "always" && !["", "failed"].includes(own)) return present(own);
    return canPull ? present(state.registry, true) : failed;
  };
  const request = (name: string, { body }) => {
    const web = { DestructiveUpdate: Number(state.isChanged) };
    if (name === "planJob") return Promise.resolve({ Annotations: { DesiredTGUpdates: { web } } });
    state.pulls++;
    const Nodes = Object.entries(state.nodes).map(([NodeName, own]) => ({ NodeName, ...pullOn(own, body) }));
    return Promise.resolve({ Nodes: Nodes.map((node) => ({ ...node, NodeID: node.NodeName })) });
  };

  /** Registers the job, and resolves with its digests. */
  async function run({ pull = false, image = "app", more = "" } = {}): Promise<unknown> {
    const content = `name: shop\nservices: { web: { image: ${image} }, ${more} }`;
    const loaded = loadProject({ content, file: "compose.yaml", directory: "/", environment: {} });
    const target = { namespace: "default", key: "k", nodeID: "n", volumes: new Map(), allowsUnlimitedMemory: true };
    const project = {
      images: new Map(),
      translate: () => translateProject(loaded, "/", { ...target, images: project.images }),
      invocation: {
        api: { request, find: () => Promise.resolve(state.job) },
        flags: { switch: (name: string) => name === "pull" && pull },
        command: { waits: true },
        note: (text: string) => state.notes.push(text),
        out: { line: () => undefined },
      },
    };
    await chooseImages(project, { pulls: true });
    state.job = canonicalizeJob(decodeJob(project.translate().main.job));
    return state.job.TaskGroups[0].Tasks[0].Config.image_digests;
  }
  const invocation = { api: { request }, command: { waits: true }, note: (text) => state.notes.push(text) };
  const rollBackTo = (job: object) => pullChosenImages(invocation, job, state.job);
  return Object.assign(state, { run, rollBackTo });
}

test("a node with an old image under the tag gets the one that another has just pulled", async () => {
  const shop = cluster({ a: "old", b: "" }, "new");
  expect(await shop.run()).toEqual(["app@new", "new"]);
  expect([shop.pulls, shop.notes]).toEqual([2, []]);
});

test("an unchanged service needs neither a node nor the registry", async () => {
  const shop = cluster({ a: "" }, "one");
  await shop.run();
  Object.assign(shop, { nodes: {}, registry: undefined, isChanged: false, pulls: 0 });
  expect(await shop.run()).toEqual(["app@one", "one"]);
  expect([shop.pulls, shop.notes]).toEqual([0, []]);
  await expect(shop.run({ image: "other" })).rejects.toThrow("no node for it responds");
});

test("a new image waits for its only node, whose agent restarts", async () => {
  const shop = cluster({ a: "" }, "one");
  await shop.run();
  Object.assign(shop, { nodes: { a: "restarting" }, registry: "two", pulls: 0 });
  expect(await shop.run({ image: "other" })).toEqual(["app@two", "two"]);
});

test("a node that cannot pull stops the release of a running service, but not its first one", async () => {
  const shop = cluster({ a: "", b: "failed" }, "one");
  expect(await shop.run()).toEqual(["app@one", "one"]);
  expect(shop.notes).toEqual(["Warning: web: node b cannot run it: denied"]);
  Object.assign(shop, { registry: "two", isChanged: false });
  await expect(shop.run({ pull: true })).rejects.toThrow("nothing was changed, because on node b: denied");
});

test("a node that cannot get the image of a schedule stops even its first release", async () => {
  const shop = cluster({ a: "", b: "failed" }, "one");
  const more = 'report: { image: report, x-schedule: "@daily" }';
  await expect(shop.run({ more })).rejects.toThrow("report: nothing was changed, because on node b: denied. Mend");
  shop.nodes.b = "";
  await shop.run({ more });
});

test("an image that was built on each node is fixed by all its IDs, and a new build is a change", async () => {
  const shop = cluster({ a: "local-a", b: "local-b" });
  expect(await shop.run()).toEqual(["local-a", "local-b"]);
  Object.assign(shop, { nodes: { a: "unreachable", b: "local-b" }, isChanged: false });
  expect(await shop.run()).toEqual(["local-a", "local-b"]);
  shop.nodes = { a: "local-c", b: "local-c" };
  expect(await shop.run()).toEqual(["local-c"]);
});

test("an unchanged service whose only node lacks its image gets a warning", async () => {
  const shop = cluster({ a: "local-a" });
  await shop.run();
  Object.assign(shop, { nodes: { b: "failed" }, isChanged: false, notes: [] });
  expect(await shop.run()).toEqual(["local-a"]);
  expect(shop.notes).toEqual(["Warning: web: node b cannot run it: denied"]);
});

test("a service is run by its name until all its nodes are upgraded, and it changes", async () => {
  const shop = cluster({ a: "one", b: "outdated" }, "one");
  expect(await shop.run()).toBeUndefined();
  Object.assign(shop, { nodes: { a: "one", b: "one" }, isChanged: false });
  expect(await shop.run()).toBeUndefined();
  expect(await shop.run({ pull: true })).toEqual(["app@one", "one"]);
});

test("a node that refuses a built image ends the release at once, while others still load it", async () => {
  const shop = cluster({ a: "" }, "one");
  await shop.run();
  Object.assign(shop, { nodes: { a: "pulling", b: "failed" }, pulls: 0 });
  const image = `steppe.invalid/app@sha256:${"1".repeat(64)}`;
  await expect(shop.run({ image })).rejects.toThrow("nothing was changed, because on node b: denied");
  expect(shop.pulls).toBe(1);
});

test("a rollback needs the old image on one node, unless a copy cannot move there", async () => {
  const shop = cluster({ a: "", b: "" }, "one");
  await shop.run();
  const old = shop.job;
  shop.registry = "two";
  await shop.run({ image: "other" });
  Object.assign(shop, { nodes: { a: "one", b: "two" }, registry: undefined });
  await shop.rollBackTo(old);
  expect(shop.notes).toEqual(["Warning: web: node b cannot run it, so it runs on another: denied"]);
  const sticky = { ...old, TaskGroups: [{ ...old.TaskGroups[0], EphemeralDisk: { Sticky: true } }] };
  for (const job of [sticky, { ...old, Type: "batch" }])
    await expect(shop.rollBackTo(job)).rejects.toThrow("on node b");
  shop.nodes.a = "two";
  await expect(shop.rollBackTo(old)).rejects.toThrow("nothing was changed, because on node a: denied");
});
