// `lost_after` and `stop_on_client_after`, when something else happens before their time has passed.
import { afterEach, describe, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { MACHINE_ATTRIBUTE } from "@steppe/structs";

import { A, B, BeatingCluster, jobOf, pinnedTo } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const LOST_AFTER = { LostAfter: 120e9, Replace: false };
const STOP_AFTER = { StopOnClientAfter: 120e9 };
const ended = (...types: string[]) => ({
  TaskStates: { t: { State: "dead", StartedAt: "2027-01-01T00:00:00Z", Events: types.map((Type) => ({ Type })) } },
});
const KILLED = ended("Started", "Killing", "Terminated", "Killed");

const rowOf = ({ ID }) => cluster.server.state.get("allocations", ID);
const jobStatus = () => cluster.server.state.get("jobs", jobKey("default", "j")).Status;
const stopJob = () => cluster.server.ask("DELETE", "/v1/job/j").then(() => cluster.pass(1));

/** The copy runs on node A, and node B has room. */
async function start(Disconnect, Type = "service") {
  cluster = await BeatingCluster.start({ nodes: [A] });
  const ReschedulePolicy = { Unlimited: true, Attempts: 0, Delay: 5e9, DelayFunction: "constant" };
  const [alloc] = await cluster.run(jobOf("j", { Disconnect, ReschedulePolicy }, { Type }));
  await cluster.addNode(B);
  return alloc;
}

async function cutOff(): Promise<void> {
  cluster.cutOff(A);
  while (!["down", "disconnected"].includes(cluster.status(A))) await cluster.pass(1);
  await cluster.pass(2);
}

async function bringBack(): Promise<void> {
  cluster.reconnect(A);
  await cluster.pass(2);
}

const report = (alloc, status: string, more = {}) => cluster.report(alloc, status, more).then(() => cluster.pass(1));

describe.each([LOST_AFTER, STOP_AFTER])("after a short outage with %j", (policy) => {
  async function afterOutage(type?: string) {
    const alloc = await start(policy, type);
    await cutOff();
    await bringBack();
    return alloc;
  }

  test("the copy keeps running", async () => {
    const alloc = await afterOutage();
    await report(alloc, "running");
    await cluster.pass(130);
    expect(cluster.allocations("j")).toMatchObject([{ ID: alloc.ID, DesiredStatus: "run" }]);
  });

  test.each(["running failed", "failed"])("a copy that reports %s is replaced after its own delay", async (all) => {
    const alloc = await afterOutage();
    for (const status of all.split(" ")) await report(alloc, status);
    await cluster.pass(6);
    expect(cluster.live("j")).toMatchObject([{ PreviousAllocation: alloc.ID }]);
  });

  test.each(["running complete", "complete"])("work that reports %s ends its job at once", async (all) => {
    const alloc = await afterOutage("batch");
    for (const status of all.split(" ")) await report(alloc, status, ended("Started", "Terminated"));
    expect([jobStatus(), cluster.allocations("j").length]).toEqual(["dead", 1]);
  });

  test.each([true, false])("a second outage has its own time (the copy was reported: %s)", async (isReported) => {
    const alloc = await afterOutage();
    if (isReported) await report(alloc, "running");
    await cutOff();
    await cluster.pass(isReported ? 110 : 90);
    expect(cluster.allocations("j")).toHaveLength(1);
    await cluster.pass(40);
    expect(cluster.live("j")).toMatchObject([{ NodeID: B }]);
  });
});

describe("with stop_on_client_after", () => {
  test.each([
    ["service", "complete"],
    ["service", "running complete"],
    ["batch", "complete"],
    ["batch", "running complete"],
  ])("a %s copy that its node has stopped is replaced when it reports %s", async (type, all) => {
    const alloc = await start(STOP_AFTER, type);
    await cutOff();
    await bringBack();
    for (const status of all.split(" ")) await report(alloc, status, KILLED);
    expect(cluster.live("j")).toMatchObject([{ PreviousAllocation: alloc.ID }]);
  });

  test("a copy that the returning node may not keep is replaced as soon as it has ended", async () => {
    const alloc = await start(STOP_AFTER);
    await cutOff();
    await cluster.register(jobOf("j", { Disconnect: STOP_AFTER }, pinnedTo(B)));
    await bringBack();
    expect(cluster.live("j")).toEqual([]);
    await report(alloc, "complete", KILLED);
    expect(cluster.live("j")).toMatchObject([{ NodeID: B }]);
  });

  test("the replacement of a copy that was stopping when its node was cut off waits for that time", async () => {
    const alloc = await start(STOP_AFTER);
    await cluster.register(jobOf("j", { Disconnect: STOP_AFTER }, pinnedTo(B)));
    await cutOff();
    const awaited = async () => (await cluster.asNode(B, "GET", "assignments")).json[0].AwaitedAllocation;
    await cluster.pass(110);
    expect(await awaited()).toBe(alloc.ID);
    await cluster.pass(15);
    expect(await awaited()).toBeUndefined();
  });

  test("a job that was stopping when its node died ends after that time, and can start again", async () => {
    await start(STOP_AFTER);
    await stopJob();
    await cutOff();
    await cluster.pass(125);
    expect([jobStatus(), cluster.allocations("j")[0].ClientStatus]).toEqual(["dead", "lost"]);
    await cluster.register(jobOf("j", { Disconnect: STOP_AFTER }));
    expect(cluster.live("j")).toMatchObject([{ NodeID: B }]);
  });
});

test.each([
  [null, "lost"],
  [LOST_AFTER, "unknown"],
])("a copy with %j that was stopping when its node became disconnected is %s", async (policy, status) => {
  const alloc = await start(policy);
  await cluster.run(jobOf("other", { Disconnect: LOST_AFTER }, pinnedTo(A)));
  await stopJob();
  await cutOff();
  expect([cluster.status(A), rowOf(alloc).ClientStatus]).toEqual(["disconnected", status]);
});

test.each([
  [20, A],
  [35, B],
])("after %d seconds a sticky copy of a node that the ingress has made disconnected is on %s", async (seconds, id) => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  await cluster.run(jobOf("j", { EphemeralDisk: { Sticky: true } }));
  await cluster.run(jobOf("ingress", { Disconnect: LOST_AFTER }, { Type: "system" }));
  await cluster.addNode(B);
  await cutOff();
  await cluster.pass(seconds);
  for (const replacement of cluster.live("j")) await report(replacement, "running");
  await bringBack();
  expect(cluster.live("j")).toMatchObject([{ NodeID: id }]);
});

describe("no second copy starts before its time", () => {
  const startable = async () =>
    (await cluster.asNode(B, "GET", "assignments")).json.filter((one) => !one.AwaitedAllocation);

  test.each([
    [STOP_AFTER, "batch", "cutOff move"],
    [STOP_AFTER, "batch", "stopJob cutOff moveSticky"],
    [STOP_AFTER, "service", "stopJob cutOff move"],
    [STOP_AFTER, "service", "stopJob move cutOff"],
    [STOP_AFTER, "service", "cutOff stopJob collect move"],
    [STOP_AFTER, "service", "addSurvivor move cutOff"],
    [LOST_AFTER, "service", "move cutOff"],
    [LOST_AFTER, "service", "cutOff stopJob move"],
  ])("with %j in a %s job: %s", async (Disconnect, Type, order) => {
    await start(Disconnect, Type);
    const steps = {
      cutOff,
      stopJob,
      move: () => cluster.register(jobOf("j", { Disconnect }, { Type, ...pinnedTo(B) })),
      moveSticky: () => cluster.register(jobOf("j", { Disconnect, EphemeralDisk: { Sticky: true } }, { Type })),
      collect: () => Promise.all([cluster.loops.garbageCollector.collect(true), cluster.pass(2)]),
      addSurvivor: () => cluster.run(jobOf("other", { Disconnect: { LostAfter: 60e9 } }, pinnedTo(A))),
    };
    for (const name of order.split(" ")) await steps[name]();
    await cluster.pass(105);
    expect(await startable()).toEqual([]);
    await cluster.pass(20);
    expect(await startable()).toHaveLength(1);
  });

  test.each([STOP_AFTER, { Replace: false }])("with %j, unless the user does what job why says", async (Disconnect) => {
    await start(Disconnect);
    await cluster.register(jobOf("j", { Disconnect }, pinnedTo(B)));
    await cutOff();
    await cluster.pass(60);
    expect(await startable()).toEqual([]);
    const [, path] = /-X PUT ([^"]+)/.exec((await cluster.server.get("/v1/job/j/why")).text);
    await cluster.server.ask("PUT", path);
    await cluster.pass(1);
    expect(await startable()).toHaveLength(1);
  });
});

test("work that its node has stopped runs again, although the servers never gave the node up", async () => {
  const alloc = await start(STOP_AFTER, "batch");
  await report(alloc, "complete", KILLED);
  expect(cluster.live("j")).toMatchObject([{ PreviousAllocation: alloc.ID }]);
});

test.each([true, false])("a job that is stopped during an outage ends (the node returns: %s)", async (returns) => {
  const alloc = await start(LOST_AFTER);
  await cluster.run(jobOf("ingress", { Disconnect: { LostAfter: 86_400e9 } }, { Type: "system" }));
  await cutOff();
  await stopJob();
  await (returns ? bringBack().then(() => report(alloc, "complete", KILLED)) : cluster.pass(120));
  expect([jobStatus(), rowOf(alloc).ClientStatus]).toEqual(["dead", returns ? "complete" : "lost"]);
});

test.each(["service", "batch", "system"])("a drain keeps its deadline with an unknown %s copy", async (Type) => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  const [alloc] = await cluster.run(jobOf("j", { Disconnect: LOST_AFTER }, { Type }));
  await cutOff();
  await cluster.server.ask("PUT", `/v1/node/${A}/drain`, { DrainSpec: { Deadline: 10e9 } });
  await cluster.pass(13);
  expect(cluster.server.state.get("nodes", A).LastDrain.Status).toBe("complete");
  await bringBack();
  await report(alloc, "running");
  expect(rowOf(alloc).DesiredStatus).toBe("stop");
});

test.each([
  [true, 200],
  [false, 409],
])("a disconnected machine decides no build, and with replace = %s its removal gets %d", async (Replace, status) => {
  await start({ ...LOST_AFTER, Replace });
  const { server } = cluster;
  const node = server.state.get("nodes", A);
  const Attributes = { ...node.Attributes, [MACHINE_ATTRIBUTE]: A, "cpu.arch": "arm64" };
  const Drivers = { ...node.Drivers, docker: { Detected: true, Healthy: true } };
  server.apply("nodeRegister", { node: { ...node, Attributes, Drivers }, nowMs: 0, evaluations: [] });
  expect((await server.get("/v1/images")).json.Architectures).toEqual(["arm64"]);
  await cutOff();
  expect((await server.get("/v1/images")).json.Architectures).toEqual([]);
  server.apply("machineSet", { machine: { ID: A, Name: "m", Role: "node", Removed: false } });
  server.context.managedTls = {};
  const remove = () => server.ask("DELETE", `/v1/cluster/machine/${A}`);
  expect((await remove()).status).toBe(status);
  server.apply("hostVolumeUpsert", { volume: { ID: B, Namespace: "default", Name: "db", NodeID: A, HostPath: "/db" } });
  expect((await remove()).text).toMatch(Replace ? /default\/db/ : /replace = false.*default\/db/s);
});
