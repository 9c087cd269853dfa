import { afterEach, expect, test } from "@jest/globals";

import { A, B, C, pinnedTo } from "../nodes/beating-cluster.js";
import { PullingCluster, versionOf } from "./pulling-cluster.js";

const WAIT = "an old copy of group g on node aaaaaaaa stays until that node has pulled the images";
const failureOn = (id: string): string =>
  `Failed before it replaced an old copy of group g on node ${id.slice(0, 8)}: the node cannot get app:2: denied`;
const version = (image: string, group = {}) => versionOf(image, group, { Type: "system" });

let web: PullingCluster;
afterEach(() => web.cluster.loops.stop());

const start = async (nodes = [A, B], group = {}) => (web = await PullingCluster.start(version("app:1", group), nodes));
const ids = (): string[] => web.live().map(({ ID }) => ID);

test.each([
  ["no update block", {}],
  ["max_parallel = 2", { Update: { MaxParallel: 2 } }],
  ["canaries", { Update: { Canary: 50 } }],
])("with %s, a failed pull fails the deployment and stops nothing", async (_, group) => {
  await start([A, B], group);
  const before = ids();
  await web.release(version("app:2", group));
  const { Status, StatusDescription } = await web.deployment();
  expect([Status, ids()]).toEqual(["failed", before]);
  expect([failureOn(A), failureOn(B)]).toContain(StatusDescription);
  expect(await web.notes()).toContain(StatusDescription);
  expect(web.problems()).toMatchObject([{ Severity: "warning", Detail: expect.stringContaining("denied") }]);
});

test("each node keeps its copy until it has pulled, whatever the others have", async () => {
  const group = { Update: { MaxParallel: 2 } };
  await start([A, B], group);
  web.statuses = { [A]: "pulling", [B]: "present" };
  await web.release(version("app:2", group));
  await web.startCopies();
  expect([web.images(), await web.notes()]).toEqual([["app:1", "app:2"], expect.stringContaining(WAIT)]);
  web.statuses[A] = "present";
  await web.cluster.pass(2);
  await web.startCopies();
  expect([web.images(), (await web.deployment()).Status]).toEqual([["app:2", "app:2"], "successful"]);
});

test("only max_parallel nodes pull at a time", async () => {
  await start([A, B, C]);
  web.statuses.all = "pulling";
  await web.release(version("app:2"));
  expect(new Set(web.asked).size).toBe(1);
});

test("the wait outlasts a new leader, and a restart of the node's agent", async () => {
  await start([A]);
  web.statuses[A] = "pulling";
  await web.release(version("app:2"));
  web.cluster.elect();
  web.statuses[A] = "silent";
  await web.cluster.pass(30);
  expect([web.images(), (await web.deployment()).StatusDescription]).toEqual([
    ["app:1"],
    `Deployment is running; ${WAIT}`,
  ]);
  expect(web.cluster.loops.status().filter(({ repairs }) => repairs > 0)).toEqual([]);
  web.statuses[A] = "present";
  await web.cluster.pass(2);
  expect(web.images()).toEqual(["app:2"]);
});

test("a pull that never ends fails the deployment", async () => {
  await start([A]);
  web.statuses[A] = "pulling";
  await web.release(version("app:2"), 31 * 60);
  expect([web.images(), (await web.deployment()).StatusDescription]).toEqual([
    ["app:1"],
    expect.stringContaining("the pull takes too long"),
  ]);
});

test("a canary waits, and so do the other nodes after its promotion", async () => {
  const group = { Update: { Canary: 50, AutoPromote: true } };
  await start([A, B], group);
  web.statuses.all = "pulling";
  await web.release(version("app:2", group));
  expect(web.images()).toEqual(["app:1", "app:1"]);
  web.statuses[web.asked[0]] = "present";
  await web.cluster.pass(2);
  await web.startCopies();
  expect([web.images().sort(), (await web.deployment()).TaskGroups.g.Promoted]).toEqual([["app:1", "app:2"], true]);
  web.statuses.all = "present";
  await web.cluster.pass(2);
  expect(web.images()).toEqual(["app:2", "app:2"]);
});

test("`auto_revert` keeps the copies", async () => {
  const group = { Update: { AutoRevert: true } };
  await start([A, B], group);
  const before = ids();
  await web.release(version("app:2", group));
  expect([ids(), web.live().map(({ Job }) => Job.Version)]).toEqual([before, [2, 2]]);
});

test("a second release during the wait takes its place", async () => {
  await start([A]);
  web.statuses[A] = "pulling";
  await web.release(version("app:2"));
  await web.release(version("app:3"));
  expect(web.images()).toEqual(["app:1"]);
  web.statuses[A] = "present";
  await web.cluster.pass(2);
  expect(web.images()).toEqual(["app:3"]);
});

test.each([
  ["is stopped by an operator", ({ ID }) => web.ok("PUT", `/v1/allocation/${ID}/stop`)],
  ["has failed", (old) => web.cluster.report(old, "failed")],
])("a copy that %s during the wait returns in its version, and is updated after the pull", async (_, act) => {
  await start([A]);
  web.statuses[A] = "pulling";
  await web.release(version("app:2"));
  const [old] = web.live();
  await act(old);
  await web.cluster.pass(5);
  expect([web.images(), ids().includes(old.ID)]).toEqual([["app:1"], false]);
  web.statuses[A] = "present";
  await web.cluster.pass(2);
  expect(web.images()).toEqual(["app:2"]);
});

test("a node that joins during the wait gets the old version", async () => {
  await start([A]);
  web.statuses.all = "pulling";
  await web.release(version("app:2"));
  await web.join(B);
  await web.cluster.pass(3);
  expect(web.images()).toEqual(["app:1", "app:1"]);
});

test("a node that the new version leaves out keeps its copy until another has pulled", async () => {
  await start();
  web.statuses.all = "pulling";
  await web.release(version("app:2", pinnedTo(A)));
  expect(web.images()).toEqual(["app:1", "app:1"]);
  web.statuses.all = "present";
  await web.cluster.pass(2);
  expect(web.images()).toEqual(["app:2"]);
});

test("a node that has missed the deployment keeps its copy until it has the images", async () => {
  const group = { Disconnect: { LostAfter: 86_400e9 } };
  await start([A, B], group);
  web.cluster.cutOff(B);
  await web.cluster.secondsUntil(B, "disconnected");
  web.statuses[A] = "present";
  await web.release(version("app:2", group));
  await web.startCopies();
  expect((await web.deployment()).Status).toBe("successful");
  web.cluster.reconnect(B);
  await web.cluster.pass(1);
  await web.cluster.report(web.live()[1], "running");
  await web.cluster.pass(5);
  expect(web.images()).toEqual(["app:2", "app:1"]);
  expect(web.problems()).toMatchObject([{ Detail: expect.stringContaining("on node bbbbbbbb") }]);
  web.statuses[B] = "present";
  await web.cluster.pass(35);
  expect(web.images()).toEqual(["app:2", "app:2"]);
});

test.each([
  ["still serves", "running", {}],
  ["starts again after a power cut", "pending", {}],
  ["has max_parallel = 0", "running", { Update: { MaxParallel: 0 } }],
])("a node that was down during the release keeps a copy that %s until it has the images", async (_, status, group) => {
  await start([A, B], group);
  const [, old] = web.live();
  web.cluster.cutOff(B);
  await web.cluster.secondsUntil(B, "down");
  web.statuses[A] = "present";
  await web.release(version("app:2", group));
  await web.startCopies();
  await web.ok("PUT", "/v1/system/gc");
  expect(web.images()).toEqual(["app:2"]);
  web.cluster.reconnect(B);
  await web.cluster.pass(1);
  await web.cluster.report(old, status, { TaskStates: { t: { ...old.TaskStates.t, State: status } } });
  await web.cluster.pass(5);
  expect([web.images(), ids()[1]]).toEqual([["app:2", "app:1"], old.ID]);
  expect(await web.notes()).toContain("on node bbbbbbbb keeps its old version");
  web.statuses[B] = "present";
  await web.cluster.pass(35);
  expect(web.images()).toEqual(["app:2", "app:2"]);
});

/** Runs the job on A, and returns the copy of B, which joins after the deployment. */
async function joinedCopy() {
  await start([A]);
  await web.join(B);
  await web.cluster.pass(1);
  return web.live()[1];
}

async function secondsUntilCopies(count: number): Promise<number> {
  let seconds = 0;
  for (; ids().length < count && seconds < 400; seconds++) await web.cluster.pass(1);
  return seconds;
}

test("a copy that has failed for its image is tried again at growing intervals, also by a new leader", async () => {
  await joinedCopy();
  for (const delay of [30, 60, 120, 240, 300, 300]) {
    await web.fail(web.live()[1]);
    await web.cluster.pass(2);
    expect(web.problems()).toMatchObject([{ Detail: expect.not.stringContaining("will not be rescheduled") }]);
    web.cluster.elect();
    expect(Math.abs(2 + (await secondsUntilCopies(2)) - delay)).toBeLessThanOrEqual(2);
  }
  await web.startCopies();
  expect(web.live().map(({ NodeID }) => NodeID)).toEqual([A, B]);
});

test("a copy that has run is tried again if the pull of a restart fails", async () => {
  await start([A]);
  const [copy] = web.live();
  await web.fail(copy, undefined, { StartedAt: copy.TaskStates.t.StartedAt });
  expect(await secondsUntilCopies(1)).toBeLessThanOrEqual(32);
});

test("the same file tries a copy without its image again at once", async () => {
  const copy = await joinedCopy();
  await web.fail(copy);
  await web.cluster.pass(2);
  expect(ids()).toHaveLength(1);
  await web.release(version("app:1"), 0);
  expect(ids()).toHaveLength(2);
});

test("a copy that has failed for another reason is not tried again", async () => {
  const copy = await joinedCopy();
  await web.fail(copy, "no such file");
  expect(await secondsUntilCopies(2)).toBe(400);
});

test("a first deployment fails at once if a copy fails for its image", async () => {
  await start([]);
  await web.join(A);
  await web.cluster.pass(1);
  await web.fail(web.live()[0]);
  await web.cluster.pass(2);
  expect((await web.deployment()).Status).toBe("failed");
});

test("`job why` counts each node once while its copy waits", async () => {
  const group = { Update: { MaxParallel: 0 } };
  await start([A, B, C], group);
  await web.release(version("app:2", group));
  expect((await web.ok("GET", "/v1/job/web/why")).Groups).toMatchObject([{ Running: 3, Desired: 3 }]);
});

test("a node that is too old to pull ahead is updated at once", async () => {
  const group = { Update: { MaxParallel: 2 } };
  web = await PullingCluster.start(version("app:1", group), [A], []);
  await web.join(B);
  await web.cluster.pass(1);
  await web.startCopies();
  web.statuses.all = "pulling";
  await web.release(version("app:2", group));
  expect([web.images(), new Set(web.asked)]).toEqual([["app:2", "app:1"], new Set([B])]);
});
