// The test is the nodes. The machine of a service's only copy announces its shutdown.
import { afterEach, describe, expect, test } from "@jest/globals";
import { NODE_FEATURES, SHUTDOWN_ATTRIBUTE } from "@steppe/structs";

import { A, B, BeatingCluster, C, jobOf } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const Migrate = { StartFirst: true };
const healthy = () => ({
  DeploymentStatus: { Healthy: true, Timestamp: new Date(cluster.clock.nowMs()).toISOString() },
});
const liveIDs = () => cluster.live("web").map(({ ID }) => ID);

/** Returns the copy whose machine shuts down, and the one that has been placed a second later. */
async function shutDown(group = {}, nodes = [A, B]) {
  cluster = await BeatingCluster.start({ nodes });
  const before = await cluster.run(jobOf("web", { Migrate, ...group }));
  const [original] = before;
  await cluster.addNode(original.NodeID, NODE_FEATURES, { [SHUTDOWN_ATTRIBUTE]: "true" });
  await cluster.pass(1);
  const replacement = cluster.allocations("web").find(({ ID }) => !before.some((one) => one.ID === ID));
  return { original, replacement };
}

/** What the node learns from its next heartbeat: for each last copy, whether it should wait for a replacement. */
async function waits(nodeID: string): Promise<boolean[]> {
  const { text } = await cluster.asNode(nodeID, "PUT", "heartbeat", { Status: "ready" });
  return (JSON.parse(text).LastCopies ?? []).map(({ AwaitsReplacement }) => AwaitsReplacement);
}

async function stayAway(nodeID: string): Promise<void> {
  cluster.cutOff(nodeID);
  await cluster.secondsUntil(nodeID, "down");
  await cluster.pass(2);
}

/** After a boot the node reports its copy before the tasks have started again. */
async function boot(original): Promise<void> {
  cluster.reconnect(original.NodeID);
  await cluster.addNode(original.NodeID);
  await cluster.report(original, "pending");
  await cluster.pass(3);
}

test("the replacement is placed at once, and is the only copy after the reboot", async () => {
  const { original, replacement } = await shutDown();
  expect(replacement.NodeID).not.toBe(original.NodeID);
  await cluster.report(replacement, "running", healthy());
  await stayAway(original.NodeID);
  await boot(original);
  expect([liveIDs(), cluster.allocations("web").length]).toEqual([[replacement.ID], 2]);
});

test("a new leader places no second replacement, and neither does the loss of the node", async () => {
  const { original, replacement } = await shutDown();
  cluster.elect();
  await cluster.pass(3);
  await stayAway(original.NodeID);
  expect([liveIDs(), cluster.allocations("web").length]).toEqual([[replacement.ID], 2]);
});

test("after a quick reboot the copy runs until its replacement is healthy", async () => {
  const { original, replacement } = await shutDown();
  await boot(original);
  expect(liveIDs()).toContain(original.ID);
  await cluster.report(replacement, "running", healthy());
  await cluster.pass(2);
  expect(liveIDs()).toEqual([replacement.ID]);
});

test("a replacement that keeps failing is stopped once the copy serves again", async () => {
  const { original, replacement } = await shutDown();
  const failing = (Restarts: number) => ({ TaskStates: { t: { State: "pending", Restarts } } });
  await cluster.report(replacement, "pending", failing(5));
  await boot(original);
  expect(liveIDs()).toHaveLength(2);
  await cluster.report(replacement, "pending", failing(1));
  await cluster.report(original, "running", healthy());
  await cluster.pass(3);
  expect(liveIDs()).toHaveLength(2);
  await cluster.report(replacement, "pending", failing(3));
  await cluster.pass(60);
  expect([liveIDs(), cluster.allocations("web").length]).toEqual([[original.ID], 2]);
});

test.each(["pending", "failed"])("a node that was down keeps the copy if the replacement is %s", async (status) => {
  const { original, replacement } = await shutDown();
  await cluster.report(replacement, status);
  await stayAway(original.NodeID);
  await boot(original);
  expect(liveIDs()).toEqual([original.ID]);
});

describe("a node that was down, and whose copy's replacement runs but does not serve,", () => {
  const running = (Restarts: number, Health: string) => ({ TaskStates: { t: { State: "running", Restarts, Health } } });
  async function reboot() {
    const { original, replacement } = await shutDown();
    await cluster.report(replacement, "running", running(0, "unknown"));
    await cluster.report(original, "running", { TaskStates: { t: { State: "pending", Health: "unhealthy" } } });
    await stayAway(original.NodeID);
    await boot(original);
    expect(liveIDs().toSorted()).toEqual([original.ID, replacement.ID].toSorted());
    await cluster.report(original, "running", running(0, "healthy"));
    await cluster.pass(2);
    return { original, replacement };
  }

  test("starts the copy again until the replacement is healthy", async () => {
    const { replacement } = await reboot();
    await cluster.report(replacement, "running", { ...running(0, "healthy"), ...healthy() });
    await cluster.pass(2);
    expect(liveIDs()).toEqual([replacement.ID]);
  });

  test("keeps the copy for good if the replacement keeps failing", async () => {
    const { original, replacement } = await reboot();
    await cluster.report(replacement, "running", running(3, "unhealthy"));
    await cluster.pass(60);
    expect([liveIDs(), cluster.allocations("web").length]).toEqual([[original.ID], 2]);
  });
});

test.each([
  ["another copy serves", { Count: 2, Constraints: [{ Operand: "distinct_hosts" }] }, [A, B, C]],
  ["there is no other node", {}, [A]],
  ["two copies must not run at once", { Migrate: {} }, undefined],
  ["it has a fixed port", { Networks: [{ ReservedPorts: [{ Label: "http", Value: 8080 }] }] }, undefined],
  ["its group waits for its node", { Disconnect: { LostAfter: 3600e9 } }, undefined],
])("a copy stays if %s", async (_, group, nodes) => {
  const { original, replacement } = await shutDown(group, nodes);
  expect(replacement).toBeUndefined();
  expect(cluster.server.state.get("allocations", original.ID).DesiredTransition?.Migrate).toBeFalsy();
  expect(await waits(original.NodeID)).toEqual(nodes?.length === 3 ? [] : [false]);
});

test.each([
  ["move together", Migrate, 6],
  ["stay with one that cannot move", {}, 3],
])("groups that depend on each other %s", async (_, ofDatabase, count) => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  const [group] = jobOf("web", { Migrate }).TaskGroups;
  const after = (Name: string, Group: string) => ({ ...group, Name, DependsOn: [{ Group, Condition: "started" }] });
  const TaskGroups = [{ ...group, Name: "db", Migrate: ofDatabase }, after("api", "db"), after("site", "api")];
  await cluster.register({ ID: "web", TaskGroups });
  for (const _group of TaskGroups) {
    for (const alloc of cluster.live("web")) await cluster.report(alloc, "running", healthy());
    await cluster.pass(2);
  }
  await cluster.addNode(B);
  await cluster.addNode(A, NODE_FEATURES, { [SHUTDOWN_ATTRIBUTE]: "true" });
  await cluster.pass(1);
  expect(cluster.live("web")).toHaveLength(count);
  expect(await waits(A)).toEqual(Array(3).fill(count === 6));
});

test("a copy stays with a database of another job", async () => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  await cluster.run(jobOf("db"));
  await cluster.run(jobOf("web", { Migrate }, { DependsOn: [{ Job: "db" }] }));
  await cluster.addNode(B);
  await cluster.addNode(A, NODE_FEATURES, { [SHUTDOWN_ATTRIBUTE]: "true" });
  await cluster.pass(1);
  expect([cluster.live("web").length, await waits(A)]).toEqual([1, [false, false]]);
});

test("the node keeps the copy from its announcement until the replacement serves, also with a new leader", async () => {
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  const [{ ID, NodeID }] = await cluster.run(jobOf("web", { Migrate }));
  expect(await waits(NodeID)).toEqual([]);
  await cluster.addNode(NodeID, NODE_FEATURES, { [SHUTDOWN_ATTRIBUTE]: "true" });
  for (let step = 0; step < 20; step++) {
    expect(await waits(NodeID)).toEqual([true]);
    await cluster.clock.pass(step * 5);
  }
  cluster.elect();
  const replacement = cluster.live("web").find((alloc) => alloc.ID !== ID);
  await cluster.report(replacement, "running", { TaskStates: { t: { State: "running", Health: "unknown" } } });
  expect(await waits(NodeID)).toEqual([true]);
  await cluster.report(replacement, "running", { TaskStates: { t: { State: "running", Health: "starting" } } });
  expect(await waits(NodeID)).toEqual([]);
});

test.each([
  ["keeps failing", (one) => cluster.report(one, "pending", { TaskStates: { t: { State: "pending", Restarts: 3 } } })],
  ["has failed", (one) => cluster.report(one, "failed")],
  ["shuts down too", (one) => cluster.addNode(one.NodeID, NODE_FEATURES, { [SHUTDOWN_ATTRIBUTE]: "true" })],
])("the node does not wait for a replacement that %s", async (_, event) => {
  const { original, replacement } = await shutDown();
  await event(replacement);
  await cluster.pass(1);
  expect(await waits(original.NodeID)).toEqual([false]);
});
