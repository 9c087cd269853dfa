import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";
import { type Allocation, clientTerminal, serverTerminal } from "@steppe/structs";

import { SEED } from "../../../../../test/support/search.js";
import { capabilities, PASSWORD, StorageCluster, userJob } from "./fixture.js";
import { uuid } from "../fixture.js";

let cluster: StorageCluster;

beforeEach(async () => {
  cluster = new StorageCluster();
  await cluster.addNode("a");
  await cluster.create();
});

afterEach(() => cluster.loops.stop());

const detach = (node: string, more = "") =>
  cluster.awaiting(cluster.server.ask("DELETE", `/v1/volume/csi/data/detach?node=${uuid(node)}${more}`));

test("the next writer waits until the node has unmounted the volume and the controller has detached it", async () => {
  const { controller, server } = cluster;
  const [first] = await cluster.run(userJob("one", { MountOptions: { FSType: "xfs" } }));
  expect(await cluster.claim(first!)).toMatchObject({
    Status: "ready",
    Mount: {
      ExternalID: "ext-data",
      PublishContext: { device: "/dev/xvdf" },
      Context: { made: "here" },
      Secrets: { password: PASSWORD },
      Capability: { mount: { fs_type: "xfs" } },
    },
  });
  await cluster.claim(first!);
  expect(controller.take()).toEqual(["ControllerPublishVolume ext-data vm-a"]);
  expect(await cluster.run(userJob("two"))).toEqual([]);

  controller.failures.set("csi-release", "INTERNAL").set("ControllerUnpublishVolume", "INTERNAL");
  await cluster.stop("one");
  await cluster.report(first!, "complete");
  await cluster.pass(60_000);
  expect([...new Set(controller.take()), ...cluster.steps()]).toEqual(["csi-release", "attached"]);

  // From here on the allocation is gone, and another leader has only the claim.
  await cluster.loops.garbageCollector.collect(true);
  expect(server.state.get("allocations", first!.ID)).toBeUndefined();
  cluster.loops.stop();
  cluster.loops.start();
  controller.failures.delete("csi-release");
  await cluster.pass(20_000);
  expect([...new Set(controller.take())]).toEqual(["csi-release", "ControllerUnpublishVolume ext-data vm-a"]);
  const why = (await server.get("/v1/job/two/why")).text;
  expect(why).toMatch(/exhausted its available writer claims \(in use by one.g\[0\], which is not released yet/);
  expect(why + (await server.get("/v1/volume/csi/data")).text).not.toContain(PASSWORD);

  controller.failures.clear();
  await cluster.pass(31_000);
  expect([[...controller.attachments], cluster.steps(), cluster.live("two").length]).toEqual([[], ["reserved"], 1]);
});

test("a busy controller is retried, and a refusal fails the allocation and is undone", async () => {
  const { controller } = cluster;
  controller.failures.set("ControllerPublishVolume", "UNAVAILABLE");
  const [alloc] = await cluster.run(userJob("db", {}, { ReschedulePolicy: { Attempts: 0, Unlimited: false } }));
  expect(await cluster.claim(alloc!)).toEqual({ Status: "waiting", Message: expect.stringContaining("UNAVAILABLE") });
  controller.failures.set("ControllerPublishVolume", "INTERNAL");
  await cluster.pass(30_000);
  expect(await cluster.claim(alloc!)).toEqual({ Status: "failed", Message: expect.stringContaining("[REDACTED]") });
  controller.take();
  await cluster.report(alloc!, "failed");
  expect([controller.take(), cluster.steps()]).toEqual([["ControllerUnpublishVolume ext-data vm-a"], []]);
  expect([(await cluster.claim(alloc!)).Status, cluster.steps()]).toEqual(["failed", []]);
  await cluster.release(alloc!);
});

test.each(["down", "purged"])("a node that is %s keeps its volume until an operator detaches it", async (fate) => {
  const { controller, server } = cluster;
  await cluster.mount(userJob("db"));
  await cluster.addNode("b");
  expect(await detach("a")).toMatchObject({ status: 409, text: expect.stringContaining("stop it first") });
  await cluster.setStatus("a", "down");
  await cluster.loops.garbageCollector.collect(true);
  expect(server.state.get("nodes", uuid("a"))).toBeDefined();
  if (fate === "purged") await server.ask("PUT", `/v1/node/${uuid("a")}/purge`);
  await cluster.pass(60_000);
  const [replacement] = cluster.live("db");
  const advice = `steppe volume detach 'data' ${uuid("a")}`;
  expect(await cluster.claim(replacement!)).toEqual({ Status: "waiting", Message: expect.stringContaining(advice) });
  expect((await server.get("/v1/job/db/why")).text).toContain(advice);
  expect(controller.take()).toEqual([]);
  expect([(await detach("c")).status, (await detach("a")).status]).toEqual([404, 200]);
  expect((await cluster.claim(replacement!)).Status).toBe("ready");
  expect(controller.take()).toEqual([
    "ControllerUnpublishVolume ext-data vm-a",
    "ControllerPublishVolume ext-data vm-b",
  ]);
});

test("a lost copy stays in the catalog until its volume is detached", async () => {
  const { server } = cluster;
  const { ID, NodeID } = await cluster.mount(userJob("db"));
  const TaskStates = { t: { State: "running", Health: "healthy", StartedAt: "2026-01-01T00:00:00Z" } };
  await cluster.asNode(NodeID, "allocations", { Allocs: [{ ID, ClientStatus: "running", TaskStates }] });
  const row = { ID, ServiceName: "db", Namespace: "default", JobID: "db", NodeID, AllocID: ID, Address: "10.0.0.1" };
  await cluster.asNode(NodeID, "services", { Upserts: [row] });
  await cluster.addNode("b");
  await cluster.setStatus("a", "down");
  await cluster.pass(60_000);
  expect((await server.get("/v1/service/db")).json).toMatchObject([{ AllocID: ID }]);
  await detach("a");
  await cluster.pass(2000);
  expect((await server.get("/v1/service/db")).json).toEqual([]);
});

test("an allocation on a disconnected node does not continue once its volume has been detached", async () => {
  const old = await cluster.mount(userJob("db", {}, { Disconnect: { LostAfter: 3600e9 } }));
  await cluster.addNode("b");
  cluster.server.apply("nodeStatusUpdate", {
    nodeID: uuid("a"),
    status: "disconnected",
    nowMs: cluster.clock.nowMs(),
    evaluations: [],
  });
  await cluster.pass(2000);
  expect(cluster.live("db").map(({ ClientStatus }) => ClientStatus)).toEqual(["unknown"]);
  expect((await detach("a")).status).toBe(200);
  await cluster.pass();
  await cluster.setStatus("a", "ready");
  await cluster.report(old, "running");
  expect(cluster.live("db").map(({ NodeID }) => NodeID)).toEqual([uuid("b")]);
});

test("a node that cannot unmount is detached only by force", async () => {
  const alloc = await cluster.mount(userJob("db"));
  cluster.controller.failures.set("csi-release", "UNAVAILABLE");
  await cluster.stop("db");
  await cluster.report(alloc, "complete");
  expect(await detach("a")).toMatchObject({ status: 409, text: expect.stringContaining("use -force") });
  expect([(await detach("a", "&force=true")).status, cluster.steps()]).toEqual([200, []]);
  expect(cluster.controller.attachments.size).toBe(0);
});

test("allocations on one node share an attachment, and another node cannot release their claims", async () => {
  const mode = "multi-node-multi-writer";
  await cluster.create("data", { RequestedCapabilities: capabilities(mode) });
  const [one, two] = await cluster.run(userJob("web", { AccessMode: mode }, { Count: 2 }));
  for (const alloc of [one!, two!]) await cluster.claim(alloc);
  await cluster.addNode("b");
  const foreign = { ...one!, NodeID: uuid("b") };
  await cluster.release(foreign);
  expect([(await cluster.claim(foreign)).Status, cluster.steps()]).toEqual(["failed", ["attached", "attached"]]);
  expect((await cluster.server.ask("PUT", `/v1/node/${uuid("a")}/csi/claim`, { AllocID: one!.ID })).status).toBe(403);
  await cluster.release(one!);
  expect([...cluster.controller.attachments]).toEqual(["ext-data on vm-a"]);
  await cluster.release(two!);
  expect([...cluster.controller.attachments]).toEqual([]);
});

test.each([0, -1])("a drain with deadline %d stops the node plugin when its volume is detached", async (Deadline) => {
  const Tasks = [{ Name: "t", Driver: "mock_driver", CSIPluginConfig: { ID: "disks", Type: "node" } }];
  await cluster.run({ ID: "plugin", Type: "system", TaskGroups: [{ Name: "g", Tasks }] } as { ID: string });
  const alloc = await cluster.mount(userJob("db"));
  await cluster.addNode("b");
  await cluster.server.ask("PUT", `/v1/node/${uuid("a")}/drain`, { DrainSpec: { Deadline } });
  await cluster.pass(30_000);
  const nodesOf = (job: string): string[] =>
    cluster
      .live(job)
      .map(({ NodeName }) => NodeName)
      .sort();
  expect([nodesOf("db"), nodesOf("plugin")]).toEqual([["node-b"], ["node-a", "node-b"]]);
  await cluster.report(alloc, "complete");
  await cluster.release(alloc);
  await cluster.pass(3000);
  expect(nodesOf("plugin")).toEqual(["node-b"]);
  expect(cluster.server.state.get("nodes", uuid("a"))?.DrainStrategy).toBeNull();
});

test("random faults never give a volume two writers, and leave nothing attached", async () => {
  const { controller, server } = cluster;
  const random = seededRandom(SEED);
  const pick = <T>(choices: readonly T[]): T | undefined => choices[Math.floor(random.next() * choices.length)];
  const [nodes, jobs] = [
    ["a", "b", "c"],
    ["one", "two"],
  ];
  for (const name of nodes) await cluster.addNode(name);
  const mounted = new Map<string, Allocation>();
  const isUp = ({ NodeID }: Allocation): boolean => server.state.get("nodes", NodeID)?.Status === "ready";
  let mounts = 0;
  const finish = async (alloc: Allocation, status: string): Promise<void> => {
    await cluster.report(alloc, status);
    // The agent may crash before it reports the release.
    if (mounted.delete(alloc.ID) && random.next() < 0.7) await cluster.release(alloc);
  };
  const runAgents = async (): Promise<void> => {
    for (const alloc of [...server.state.scan("allocations")].filter(isUp)) {
      if (mounted.has(alloc.ID) ? serverTerminal(alloc) : serverTerminal(alloc) && !clientTerminal(alloc))
        await finish(alloc, "complete");
      if (mounted.has(alloc.ID) || serverTerminal(alloc) || clientTerminal(alloc)) continue;
      const { Status } = await cluster.claim(alloc);
      if (Status === "failed") await finish(alloc, "failed");
      if (Status === "ready") mounts += mounted.set(alloc.ID, alloc).size;
    }
  };
  const respond = controller.respond.bind(controller);
  controller.respond = (path, body) =>
    path.endsWith("release") && mounted.has((body as { AllocID: string }).AllocID)
      ? { Error: { Code: "FAILED_PRECONDITION", Message: "a task still runs" } }
      : respond(path, body);
  let version = 0;
  const moves = [
    runAgents,
    runAgents,
    runAgents,
    () => controller.failures.clear(),
    () => cluster.pass(12_000),
    ...[1, 2].map(() => () => cluster.run(userJob(pick(jobs)!, {}, { Meta: { version: String(version++) } }))),
    ...[1, 2].map(() => () => cluster.addNode(pick(nodes)!)),
    () => cluster.setStatus(pick(nodes)!, "down"),
    () => cluster.stop(pick(jobs)!),
    () => controller.failures.set(`Controller${pick(["P", "Unp"])}ublishVolume`, pick(["INTERNAL", "ABORTED"])!),
    () => [cluster.loops.stop(), cluster.loops.start()],
    () => cluster.loops.garbageCollector.collect(true),
    async () => {
      const dead = [...mounted.values()].find((alloc) => !isUp(alloc));
      if (dead && mounted.delete(dead.ID)) await detach(dead.NodeID[0]!);
    },
  ];
  for (let step = 0; step < 250; step++) {
    await pick(moves)!();
    // A node that returns stops the allocations that the servers have forgotten.
    for (const alloc of mounted.values())
      if (isUp(alloc) && !server.state.get("allocations", alloc.ID)) mounted.delete(alloc.ID);
    const places = [...mounted.values()].map(({ NodeID }) => `ext-data on vm-${NodeID[0]}`);
    expect(Math.max(places.length, controller.attachments.size)).toBeLessThanOrEqual(1);
    expect([...controller.attachments]).toEqual(expect.arrayContaining(places));
  }
  controller.failures.clear();
  for (const name of nodes) await cluster.addNode(name);
  for (const job of jobs) await cluster.stop(job);
  await runAgents();
  mounted.clear();
  await cluster.pass(60_000);
  expect([cluster.steps(), [...controller.attachments], mounts > 2]).toEqual([[], [], true]);
  expect((await server.get("/v1/volume/csi/data")).json).toMatchObject({ CurrentWriters: 0, AccessMode: "" });
});
