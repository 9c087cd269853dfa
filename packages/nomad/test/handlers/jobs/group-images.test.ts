// A release of several groups, of which one has yet to get its images.
import { afterEach, expect, test } from "@jest/globals";

import { A } from "../nodes/beating-cluster.js";
import { PullingCluster, versionOf } from "./pulling-cluster.js";

let pulling: PullingCluster;
afterEach(() => pulling.cluster.loops.stop());

/** Each group runs the image that has its name. */
function release(tag: number, groups: Record<string, object>) {
  const TaskGroups = Object.entries(groups).map(([Name, fields]) => ({
    ...versionOf(`${Name}:${tag}`).TaskGroups[0],
    Name,
    ...fields,
  }));
  return { ...versionOf(""), TaskGroups };
}

const images = (): string[] => pulling.images().sort();

const withoutContainer = (image: string) => ({
  Tasks: [{ Name: "t", Driver: "mock_driver", Config: { image }, Resources: { CPU: 10, MemoryMB: 10 } }],
});

test.each([
  ["before", () => ({ site: {}, api: {} })],
  ["after", () => ({ api: {}, site: {} })],
  ["before, and without a container,", (tag) => ({ site: withoutContainer(`site:${tag}`), api: {} })],
  ["before, with a sticky disk,", () => ({ site: { EphemeralDisk: { Sticky: true } }, api: {} })],
  ["before, with a canary,", () => ({ site: { Update: { Canary: 1 } }, api: {} })],
  ["before, with max_parallel = 0 there,", () => ({ site: {}, api: { Update: { MaxParallel: 0 } } })],
])("a group that stands %s another one's failed pull keeps its copy", async (_, groupsOf) => {
  pulling = await PullingCluster.start(release(1, groupsOf(1)), [A]);
  pulling.statuses = { "site:2": "present", "api:2": "pulling" };
  await pulling.release(release(2, groupsOf(2)));
  expect(images()).toEqual(["api:1", "site:1"]);
  pulling.statuses["api:2"] = "failed";
  await pulling.cluster.pass(3);
  expect([images(), await pulling.deployment()]).toMatchObject([
    ["api:1", "site:1"],
    { Status: "failed", StatusDescription: expect.stringContaining("group api: the new node cannot get api:2") },
  ]);
});

test("the groups begin together after the last pull, also under a new leader, and none pulls again meanwhile", async () => {
  const groups = { site: {}, api: {}, worker: {} };
  pulling = await PullingCluster.start(release(1, groups), [A]);
  pulling.statuses = { all: "present", "api:2": "pulling" };
  await pulling.release(release(2, groups));
  pulling.cluster.elect();
  await pulling.cluster.pass(5);
  expect((await pulling.deployment()).StatusDescription).toContain("an old copy of group api stays");
  pulling.statuses = { all: "failed", "api:2": "present" };
  await pulling.cluster.pass(2);
  expect(images()).toEqual(["api:2", "site:2", "worker:2"]);
});

test("a group without room holds back no other", async () => {
  pulling = await PullingCluster.start(release(1, { api: {}, site: {} }), [A]);
  pulling.statuses = { all: "present" };
  const Constraints = [{ LTarget: "${attr.kernel.name}", Operand: "=", RTarget: "plan9" }];
  await pulling.release(release(2, { api: { Constraints }, site: {} }));
  expect(images()).toEqual(["api:1", "site:2"]);
});

test("a group's later step holds back no other group", async () => {
  const groups = { api: { Count: 2 }, site: { Count: 2 } };
  pulling = await PullingCluster.start(release(1, groups), [A]);
  pulling.statuses = { all: "present" };
  await pulling.release(release(2, groups));
  pulling.statuses["api:2"] = "pulling";
  await pulling.startCopies();
  expect(images()).toEqual(["api:1", "api:2", "site:2", "site:2"]);
});
