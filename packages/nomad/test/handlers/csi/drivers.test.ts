// Traits of real drivers: csi-driver-nfs, democratic-csi, ceph-csi, and those for Amazon's and Hetzner's disks.
import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";

import { uuid } from "../fixture.js";
import { capabilities, StorageCluster, userJob } from "./fixture.js";

let cluster: StorageCluster;

beforeEach(() => {
  cluster = new StorageCluster();
});

afterEach(() => cluster.loops.stop());

const refusal = (status: number, text: string) => ({ status, text: expect.stringContaining(text) });
const warning = (text: string) => ({ status: 200, json: { Warnings: expect.stringContaining(text) } });
const zones = (...names: string[]) => names.map((zone) => ({ Segments: { zone } }));
const read = async () => (await cluster.server.get("/v1/volume/csi/data")).json as Record<string, unknown>;
const calls = () => cluster.controller.calls.splice(0).map(({ method, node }) => `${method} ${node}`);

function pluginJob(Type: string) {
  const Tasks = [{ Name: "t", Driver: "mock_driver", CSIPluginConfig: { ID: "disks", Type } }];
  return { ID: "plugin", TaskGroups: [{ Name: "g", Update: { MaxParallel: 0 }, Tasks }] };
}

describe("a node plugin that lists a controller service", () => {
  beforeEach(() => cluster.addNode("a", { type: "node" }));

  test("mounts a registered volume without a controller", async () => {
    expect(await cluster.putVolume("create")).toMatchObject(refusal(400, "has no controller, so it cannot create"));
    expect(await cluster.putVolume("register")).toMatchObject({ status: 200 });
    expect(await read()).toMatchObject({ ControllerRequired: false, Schedulable: true });
    const alloc = await cluster.mount(userJob("db"));
    await cluster.stop("db");
    await cluster.report(alloc, "complete");
    await cluster.release(alloc);
    expect([cluster.steps(), calls()]).toEqual([[], []]);
  });

  test.each(["controller", "monolith"])("waits for a %s for as long as a job is to run one", async (type) => {
    await cluster.putVolume("register");
    await cluster.run({ ...pluginJob(type), Datacenters: ["elsewhere"] });
    expect(await cluster.run(userJob("db"))).toEqual([]);
    await cluster.stop("plugin");
    await cluster.pass(2000);
    expect(cluster.live("db")).toHaveLength(1);
  });

  test("waits for the controller that has attached the volume for another allocation", async () => {
    const shared = { AccessMode: "multi-node-multi-writer" };
    await cluster.addNode("b", { type: "controller" });
    await cluster.create("data", { RequestedCapabilities: capabilities(shared.AccessMode) });
    await cluster.mount(userJob("one", shared));
    await cluster.addNode("b", null);
    const [second] = await cluster.run(userJob("two", shared));
    expect(await cluster.claim(second!)).toMatchObject({ Message: expect.stringContaining("no healthy controller") });
  });
});

describe("topologies", () => {
  const answerWith = (segmentsOn: (node: string) => object) =>
    cluster.controller.traits.set("CreateVolume", (node, { volume }) => ({
      volume: { ...volume, accessible_topology: [{ segments: segmentsOn(node) }] },
    }));
  const inZones = (...names: string[]) => ({ RequestedTopologies: { Required: zones(...names) } });

  beforeEach(async () => {
    for (const zone of ["a", "b"]) await cluster.addNode(zone, { zone });
    // A driver for local disks ignores the request.
    answerWith((node) => ({ zone: node.slice(-1) }));
  });

  test("every call about a volume goes to a controller in its topology", async () => {
    const { server } = cluster;
    await cluster.putVolume("create", "data", inZones("b"));
    await cluster.putVolume("create", "data", { ...inZones("b"), RequestedCapacityMin: 2 ** 31 });
    await server.ask("PUT", "/v1/volumes/snapshot", { Snapshots: [{ SourceVolumeID: "data", Name: "s" }] });
    await cluster.putVolume("create", "restored", { SnapshotID: "snap-s" });
    await cluster.putVolume("create", "clone", { CloneID: "ext-data" });
    await cluster.putVolume("create", "liked", { RequestedTopologies: { Preferred: zones("c", "b", "a") } });
    await server.ask("DELETE", "/v1/volumes/snapshot?plugin_id=disks&snapshot_id=snap-s");
    await server.ask("DELETE", "/v1/volume/csi/data/delete");
    const methods = "CreateVolume ControllerExpandVolume CreateSnapshot CreateVolume CreateVolume CreateVolume";
    expect(calls()).toEqual(`${methods} DeleteSnapshot DeleteVolume`.split(" ").map((name) => `${name} node-b`));
  });

  test("no other monolith deletes the volume of one that is away", async () => {
    await cluster.create("data", inZones("b"));
    await cluster.addNode("b", { zone: "b", Healthy: false });
    const answer = await cluster.server.ask("DELETE", "/v1/volume/csi/data/delete");
    expect(answer).toMatchObject(refusal(503, "no healthy controller in zone=b"));
    expect([calls(), (await read())["Deleting"]]).toEqual([[], undefined]);
  });

  test("a disk outside the required topology is refused, and not deleted", async () => {
    expect(await cluster.putVolume("create", "data", inZones("c"))).toMatchObject(
      refusal(409, 'required in zone=c, but the plugin has its disk "ext-data" in zone=a'),
    );
    expect([calls(), cluster.server.state.count("csiVolumes")]).toEqual([["CreateVolume node-a"], 0]);
  });

  test("a request to a plugin without topologies gets a warning", async () => {
    cluster.controller.traits.set("CreateVolume", () => ({ volume: { volume_id: "ext-data" } }));
    expect(await cluster.putVolume("create", "data", inZones("b"))).toMatchObject(warning("has no topologies"));
  });

  test("a response may have further keys, and one with other keys gets a warning", async () => {
    answerWith(() => ({ Zone: "c", "provided-by": "cloud" }));
    expect((await cluster.putVolume("create", "data", inZones("c"))).json).toMatchObject({ Warnings: "" });
    answerWith(() => ({ "topology.kubernetes.io/zone": "c" }));
    expect(await cluster.putVolume("create", "other", inZones("c"))).toMatchObject(warning("not known to be in"));
  });
});

describe("a volume's file, sent again", () => {
  beforeEach(() => cluster.addNode("a"));

  test("changes nothing, and a changed context keeps the plugin's keys", async () => {
    const fields = { Context: { note: "x", made: "mine" } };
    await cluster.create("data", fields);
    const before = cluster.server.state.index;
    await cluster.create("data", fields);
    expect([cluster.server.state.index, (await read())["Context"]]).toEqual([before, { note: "x", made: "here" }]);
    await cluster.putVolume("register", "data", { Context: { other: "y" } });
    expect((await read())["Context"]).toEqual({ other: "y", made: "here" });
    await cluster.putVolume("register", "data", { Context: { made: "moved" } });
    expect((await read())["Context"]).toEqual({ made: "moved" });
  });

  test("keeps the context of a volume whose plugin's keys are not recorded", async () => {
    await cluster.putVolume("register", "data", { Context: { path: "/data" } });
    await cluster.create("data", { Context: { note: "x" } });
    expect((await read())["Context"]).toEqual({ path: "/data", note: "x" });
  });

  test("warns of a capacity that has no effect", async () => {
    await cluster.addNode("a", { type: "node" });
    const register = (RequestedCapacityMin: number) => cluster.putVolume("register", "data", { RequestedCapacityMin });
    await register(2000);
    expect(await register(3000)).toMatchObject(warning("cannot expand volumes"));
    expect(await read()).toMatchObject({ RequestedCapacityMin: 2000 });
    expect(await register(1000)).toMatchObject(warning("cannot shrink"));
  });

  test("warns if the plugin neither confirms the capabilities nor gives a reason", async () => {
    cluster.controller.traits.set("ValidateVolumeCapabilities", () => ({ confirmed: null }));
    expect(await cluster.putVolume("register")).toMatchObject(warning("does not confirm"));
  });
});

test("a reader attaches a volume so that a writer can join it", async () => {
  const modes = ["multi-node-reader-only", "multi-node-multi-writer"];
  await cluster.addNode("a");
  await cluster.create("data", { RequestedCapabilities: capabilities(...modes) });
  const [reader] = await cluster.run(userJob("reader", { AccessMode: modes[0], ReadOnly: true }));
  await cluster.claim(reader!);
  expect(cluster.controller.calls).toMatchObject([
    { request: { readonly: false, volume_capability: { access_mode: { mode: "MULTI_NODE_MULTI_WRITER" } } } },
  ]);
});

describe.each([0, -1])("a drain with deadline %d moves a controller", (Deadline) => {
  const nodeOf = (job: string) => cluster.live(job)[0]?.NodeName;

  beforeEach(async () => {
    await cluster.addNode("a");
    await cluster.create();
    await cluster.report((await cluster.run(pluginJob("controller")))[0]!, "running");
    const alloc = await cluster.mount(userJob("db"));
    await cluster.addNode("b", { type: "node" });
    await cluster.server.ask("PUT", `/v1/node/${uuid("a")}/drain`, { DrainSpec: { Deadline } });
    await cluster.pass(3000);
    await cluster.report(alloc, "complete");
    await cluster.release(alloc);
    await cluster.pass(3000);
  });

  test("after the replacement has its volume", async () => {
    expect([nodeOf("db"), nodeOf("plugin")]).toEqual(["node-b", "node-a"]);
    expect(await cluster.claim(cluster.live("db")[0]!)).toMatchObject({ Status: "ready" });
    await cluster.pass(3000);
    expect(nodeOf("plugin")).toBe("node-b");
  });

  test("after two minutes if the replacement does not get it", async () => {
    await cluster.pass(120_000);
    expect(nodeOf("plugin")).toBe("node-b");
  });
});
