import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { CLUSTER_KEY, recordClusterIdentity } from "@steppe/peers";
import type { Allocation } from "@steppe/structs";

import { uuid } from "../fixture.js";
import { StorageCluster, userJob } from "./fixture.js";

const SNAPSHOT = "/v1/operator/snapshot";
const [FORMER, RECOVERED] = [uuid("1"), uuid("2")];
const ATTACHED = ["ext-data on vm-a"];

let cluster: StorageCluster;
/** The allocations that have the volume on node a. */
let Users: string[];

beforeEach(async () => {
  cluster = new StorageCluster();
  cluster.server.apply("metaSet", { key: CLUSTER_KEY, value: FORMER });
  Users = [];
  cluster.controller.traits.set("csi-release", () => ({ Users }));
  await cluster.addNode("a");
  await cluster.create();
});

afterEach(() => cluster.loops.stop());

const attachments = () => [...cluster.controller.attachments];
const detach = (more = "") =>
  cluster.awaiting(cluster.server.ask("DELETE", `/v1/volume/csi/data/detach?node=${uuid("a")}${more}`));
const release = ({ ID, NodeID }: Allocation, IsUnused: boolean) =>
  cluster.asNode(NodeID, "csi/release", { AllocID: ID, VolumeID: "data", IsUnused });

/** Leaves a claim in the step `detaching`, and no leader. */
async function interruptDetach(): Promise<void> {
  const alloc = await cluster.mount(userJob("old"));
  await cluster.stop("old");
  await cluster.report(alloc, "complete");
  cluster.loops.stop();
  await release(alloc, true);
  expect(cluster.steps()).toEqual(["detaching"]);
}

function startWithPeersFile(): void {
  const { members } = cluster.server.context;
  const self = { ...members.self(), cluster: RECOVERED };
  members.self = () => self;
}

async function recover(): Promise<void> {
  startWithPeersFile();
  await recordClusterIdentity(cluster.server.context, RECOVERED, { cluster: RECOVERED, formerCluster: FORMER });
}

async function restore(): Promise<void> {
  const { raw } = await cluster.server.get(SNAPSHOT);
  expect((await cluster.server.ask("PUT", SNAPSHOT, raw)).status).toBe(200);
}

async function lead(): Promise<void> {
  cluster.loops.start();
  await cluster.pass(60_000);
}

test.each([
  ["a recovery", recover],
  ["a recovery that the leader has not recorded yet", startWithPeersFile],
  ["a restore", restore],
])("after %s, a volume stays attached until its unknown writer has stopped", async (_name, loseWrites) => {
  await interruptDetach();
  await loseWrites();
  Users = [uuid("f")];
  await lead();
  expect(attachments()).toEqual(ATTACHED);
  expect((await cluster.server.get("/v1/volume/csi/data")).text).toContain(`${uuid("f")} on the node still uses`);
  expect(await cluster.run(userJob("next"))).toEqual([]);
  Users = [];
  await cluster.pass(31_000);
  expect([attachments(), cluster.live("next").length]).toEqual([[], 1]);
});

test("a writer that is meant to run gets the attachment of an old claim", async () => {
  await cluster.mount(userJob("db"));
  const [old] = cluster.live("db");
  const placed = await cluster.run(userJob("db", {}, { Meta: { version: "2" } }));
  await cluster.report(old, "complete");
  const [writer] = placed.length > 0 ? placed : cluster.live("db");
  cluster.loops.stop();
  await release(old, true);
  await recover();
  Users = [writer.ID];
  await lead();
  expect(cluster.controller.take()).toEqual(["csi-release", "ControllerPublishVolume ext-data vm-a"]);
  expect([...cluster.server.state.scan("csiClaims")]).toMatchObject([{ AllocID: writer.ID, Step: "attached" }]);
  expect((await cluster.server.get("/v1/volume/csi/data")).json).toMatchObject({ CurrentWriters: 1 });
});

test("a node agent that names no users is taken to have none", async () => {
  cluster.controller.traits.clear();
  await interruptDetach();
  await recover();
  await lead();
  expect([attachments(), cluster.steps()]).toEqual([[], []]);
});

describe("a node that does not respond after a recovery", () => {
  beforeEach(async () => {
    await cluster.addNode("b", { type: "controller" });
    cluster.controller.failures.set("csi-release", "UNAVAILABLE");
  });

  test.each([
    ["down", ""],
    ["ready", "&force=true"],
  ])("and is %s keeps the volume until an operator detaches it", async (status, flag) => {
    await interruptDetach();
    await recover();
    await cluster.setStatus("a", status);
    await lead();
    expect(attachments()).toEqual(ATTACHED);
    expect((await cluster.server.get("/v1/volume/csi/data")).text).toContain("steppe volume detach -force 'data'");
    expect([(await detach(flag)).status, attachments()]).toEqual([200, []]);
  });

  test.each([
    [true, []],
    [false, ATTACHED],
  ])("has decided with its release whether the volume is unused: %s", async (isUnused, expected) => {
    const alloc = await cluster.mount(userJob("db"));
    await recover();
    await release(alloc, isUnused);
    await cluster.pass(60_000);
    expect(attachments()).toEqual(expected);
  });

  test("has to confirm again after a second loss of writes", async () => {
    await recover();
    await interruptDetach();
    await restore();
    await lead();
    expect(attachments()).toEqual(ATTACHED);
  });

  test("does not hold up a newer claim once it is down", async () => {
    await recover();
    const alloc = await cluster.mount(userJob("db"));
    await release(alloc, false);
    await cluster.setStatus("a", "down");
    await cluster.pass(31_000);
    expect(attachments()).toEqual([]);
  });
});
