import { generateKeyPairSync } from "node:crypto";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { RECOVERY_KEY } from "@steppe/access";
import { clusterOf, exportKey, LOG_VERSIONS_KEY, originOf } from "@steppe/peers";
import { LOG_VERSION } from "@steppe/state";

import { raftErrors } from "../../../../peers/src/raft/errors.js";
import { shareRootKeys } from "../../../../leader/src/keyring/keyring-manager.js";
import { StorageCluster, userJob } from "../csi/fixture.js";
import { uuid } from "../fixture.js";

const SNAPSHOT = "/v1/operator/snapshot";
let cluster;

function newCluster(id) {
  const made = new StorageCluster();
  made.server.apply("metaSet", { key: "cluster", value: uuid(id) });
  made.server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: LOG_VERSION } });
  return made;
}

beforeEach(async () => {
  cluster = newCluster("1");
  await cluster.addNode("a");
});
afterEach(() => cluster.loops.stop());

const save = async () => (await cluster.server.get(SNAPSHOT)).raw;

async function restore(snapshot, headers = {}) {
  expect(await cluster.server.ask("PUT", SNAPSHOT, snapshot, headers)).toMatchObject({ status: 200 });
  await cluster.pass();
}

test("a restore in a cluster's first second leaves it with an ID of its own", async () => {
  const snapshot = await save();
  cluster.loops.stop();
  cluster = new StorageCluster();
  cluster.server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: LOG_VERSION } });
  await restore(snapshot);
  expect(clusterOf(cluster.server.state)).toMatch(/^[\da-f-]{36}$/);
  expect(clusterOf(cluster.server.state)).not.toBe(uuid("1"));
  expect(originOf(cluster.server.state)).toBe(uuid("1"));
});

test.each([
  ["restoreStageRows", "noLeader", "The state is unchanged"],
  ["restoreStageRows", "unknownOutcome", "The state is unchanged"],
  ["restoreCommit", "noLeader", "The state is unchanged"],
  ["restoreCommit", "unknownOutcome", "either its former state or the whole snapshot"],
] as const)("a restore whose %s ends with %s says what has happened", async (command, code, outcome) => {
  const snapshot = await save();
  const { context } = cluster.server;
  const { propose } = context;
  context.propose = (name, payload) => (name === command ? Promise.reject(raftErrors[code]()) : propose(name, payload));
  expect((await cluster.server.ask("PUT", SNAPSHOT, snapshot)).text).toContain(`${outcome}. Restore again when`);
});

test("a restore is refused if another server's disk lacks the room", async () => {
  const snapshot = await save();
  const { server } = cluster;
  server.peers.push({ ...server.peers[0], id: uuid("9"), name: "full" });
  server.context.backups = { freeBytesOf: () => Promise.resolve(1) };
  const { status, text } = await server.ask("PUT", SNAPSHOT, snapshot);
  expect([status, text]).toEqual([507, expect.stringContaining("the data directory of full")]);
});

describe("a periodic launch", () => {
  const launches = () => cluster.server.state.byIndex("jobs", "byParent", "default\0bill").map(({ ID }) => ID);
  let snapshot;

  beforeEach(async () => {
    const TaskGroups = [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
    await cluster.pass(65_000 - (cluster.clock.nowMs() % 60_000));
    await cluster.run({ ID: "bill", Type: "batch", Periodic: { Spec: "* * * * *" }, TaskGroups });
    snapshot = await save();
  });

  test.each(["the same cluster", "a cluster that has purged the job", "a new cluster"])(
    "is not repeated in %s",
    async (where) => {
      await cluster.pass(60_000);
      const [done, nowMs] = [launches(), cluster.clock.nowMs()];
      expect(done).toHaveLength(1);
      if (where.includes("purged")) await cluster.stop("bill?purge=true");
      if (where === "a new cluster") {
        cluster.loops.stop();
        cluster = newCluster("2");
        await cluster.pass(nowMs - cluster.clock.nowMs());
      }
      await restore(snapshot);
      expect(launches()).toEqual([]);
      await cluster.pass(60_000);
      expect(launches()).toEqual([expect.not.stringContaining(done[0])]);
    },
  );

  test("that becomes due during a restore happens after it", async () => {
    const { context } = cluster.server;
    const { propose } = context;
    let during;
    context.propose = async (name, payload) => {
      if (name === "restoreCommit") during = await cluster.pass(60_000).then(launches);
      return propose(name, payload);
    };
    await restore(snapshot);
    await cluster.pass(1000);
    expect([during, launches().length]).toEqual([[], 1]);
  });
});

describe("CSI attachments", () => {
  const MOUNTED = { Namespace: "default", PluginID: "disks", ExternalID: "ext-data" };
  const releaseMounted = async ({ ID, NodeID }) => {
    const body = { AllocID: ID, VolumeID: "data", Mounted: MOUNTED, IsUnused: true };
    expect(await cluster.asNode(NodeID, "csi/release", body)).toMatchObject({ status: 200 });
    await cluster.pass();
  };
  const writers = () => cluster.server.state.get("csiVolumes", "default\0data")?.CurrentWriters;
  beforeEach(() => cluster.server.makeRootKey());

  test("one that is newer than the snapshot keeps the snapshot's writer out, until it is detached", async () => {
    await cluster.create();
    const first = await cluster.mount(userJob("one"));
    const snapshot = await save();
    await cluster.stop("one");
    await cluster.report(first, "complete");
    await cluster.release(first);
    const second = await cluster.mount(userJob("two"));

    await restore(snapshot);
    cluster.controller.failures.set("csi-release", "INTERNAL");
    expect([cluster.steps(), writers()]).toEqual([["attached", "reserved"], 1]);
    expect(await cluster.claim(first)).toEqual({ Status: "waiting", Message: expect.stringContaining("two.g[0]") });
    await releaseMounted(second);
    expect([...cluster.controller.attachments]).toEqual([]);
    expect(await cluster.claim(first)).toMatchObject({ Status: "ready" });
    expect([cluster.steps(), writers()]).toEqual([["attached"], 1]);
  });

  test("one of a volume that is newer than the snapshot is detached too", async () => {
    const snapshot = await save();
    await cluster.create();
    await cluster.mount(userJob("one"));
    await restore(snapshot);
    await cluster.pass(11_000);
    expect([[...cluster.controller.attachments], cluster.steps(), writers()]).toEqual([[], [], 0]);
  });

  test("a new cluster detaches one that only the node knows of", async () => {
    await cluster.create();
    const { publicKey, privateKey } = generateKeyPairSync("x25519");
    cluster.server.apply("metaSet", { key: RECOVERY_KEY, value: exportKey(publicKey) });
    await shareRootKeys(cluster.server.context);
    const snapshot = await save();
    const allocation = await cluster.mount(userJob("one"));
    cluster.loops.stop();
    cluster = newCluster("2");
    await restore(snapshot, {
      "x-steppe-keys": privateKey.export({ type: "pkcs8", format: "der" }).toString("base64"),
    });
    await releaseMounted(allocation);
    expect([cluster.controller.take(), cluster.steps(), writers()]).toEqual([
      ["ControllerUnpublishVolume ext-data vm-a"],
      [],
      0,
    ]);
  });

  test("without a restore, a repeated release calls no plugin", async () => {
    await cluster.create();
    const allocation = await cluster.mount(userJob("one"));
    await releaseMounted(allocation);
    cluster.controller.take();
    await releaseMounted(allocation);
    expect(cluster.controller.take()).toEqual([]);
  });
});

test("a deployment gets its whole progress deadline again", async () => {
  const Update = { MaxParallel: 1, MinHealthyTime: 1e9, HealthyDeadline: 30e9, ProgressDeadline: 60e9 };
  const [allocation] = await cluster.run({
    ID: "web",
    TaskGroups: [{ Name: "g", Update, Tasks: [{ Name: "t", Driver: "mock_driver" }] }],
  });
  const status = async () => (await cluster.server.get("/v1/job/web/deployment")).json.Status;
  const snapshot = await save();
  await cluster.report(allocation, "running");
  await cluster.pass(120_000);
  await restore(snapshot);
  await cluster.pass(50_000);
  expect(await status()).toBe("running");
  await cluster.pass(20_000);
  expect(await status()).toBe("failed");
});

test("a node that has gone down since the snapshot is down again at once", async () => {
  await cluster.addNode("b");
  const snapshot = await save();
  await cluster.setStatus("b", "down");
  await restore(snapshot);
  await cluster.pass(1000);
  expect(["a", "b"].map((name) => cluster.server.state.get("nodes", uuid(name)).Status)).toEqual(["ready", "down"]);
});

test("an import still tells its unchanged copies, and the built-in objects, from what was changed here", async () => {
  const copy = async (Key, Revision, Value) => {
    const body = { Source: "old", Kind: "namespace", Items: [{ Key, Revision, Value }] };
    return (await cluster.server.ask("PUT", "/v1/imports", body)).json.Results[0].Outcome;
  };
  for (const Name of ["updated", "deleted", "changed", "changed-later"]) await copy(Name, "1", { Name });
  const change = (Name) => cluster.server.ask("PUT", `/v1/namespace/${Name}`, { Name, Description: "ours" });
  await change("changed");
  await restore(await save());
  await restore(await save());
  await change("changed-later");
  expect([
    await copy("updated", "2", { Name: "updated" }),
    await copy("deleted", "", null),
    await copy("changed", "", null),
    await copy("changed-later", "", null),
    await copy("default", "1", { Name: "default", Description: "theirs" }),
  ]).toEqual(["updated", "deleted", "kept", "kept", "created"]);
});
