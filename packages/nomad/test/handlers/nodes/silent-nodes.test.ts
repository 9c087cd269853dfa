import { afterEach, describe, expect, test } from "@jest/globals";
import { NETWORK_KEYS, NODE_FEATURES, SHUTDOWN_ATTRIBUTE, SILENT_NODES_LOG_VERSION } from "@steppe/structs";

import { uuid } from "../fixture.js";
import { A, B, BeatingCluster, C, jobOf, pinnedTo } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

async function start(options = {}): Promise<void> {
  cluster = await BeatingCluster.start(options);
  await cluster.pass(1);
}

const statuses = () => cluster.nodes.map((id) => cluster.status(id));
const events = (id: string) => cluster.server.state.get("nodes", id).Events.map(({ Message }) => Message);
const EVERYWHERE = { Count: 3, Constraints: [{ Operand: "distinct_hosts" }] };

describe("the time until a node is given up", () => {
  /** The seconds until the node is silent, and until it is down. */
  async function timesOf(id: string): Promise<number[]> {
    const silent = await cluster.secondsUntil(id, "silent");
    return [silent, silent + (await cluster.secondsUntil(id, "down"))];
  }

  test("is short for a machine that does not respond", async () => {
    await start();
    cluster.cutOff(A);
    expect(await timesOf(A)).toEqual([3, 13]);
    expect(events(A).slice(-2)).toEqual(["Node is silent", "Node heartbeat missed"]);
    expect(statuses()).toEqual(["down", "ready", "ready"]);
  });

  test("is the same if that machine led", async () => {
    await start();
    cluster.cutOff(A);
    cluster.loops.stop();
    await cluster.pass(1);
    cluster.elect();
    expect(await timesOf(A)).toEqual([2, 12]);
  });

  test("is not prolonged by further elections", async () => {
    await start();
    cluster.cutOff(A);
    await cluster.pass(4);
    cluster.elect();
    await cluster.pass(3);
    cluster.elect();
    expect(await cluster.secondsUntil(A, "down")).toBe(6);
  });

  test("is longer if only the agent is away", async () => {
    await start();
    cluster.quiet.add(A);
    expect(await timesOf(A)).toEqual([11, 21]);
  });

  test("is not reached by an agent that pauses for 8 seconds", async () => {
    await start();
    const { index } = cluster.server.state;
    cluster.quiet.add(A);
    await cluster.pass(8);
    cluster.reconnect(A);
    await cluster.pass(30);
    expect(cluster.server.state.index).toBe(index);
  });

  test("follows the TTL for the agent of an older release, which is never probed", async () => {
    await start({ features: [] });
    expect((await cluster.asNode(A, "PUT", "heartbeat", { Status: "ready" })).json.HeartbeatInterval).toBeUndefined();
    cluster.cutOff(A);
    const [silent, down] = await timesOf(A);
    expect(silent).toBeGreaterThanOrEqual(10);
    expect(silent).toBeLessThanOrEqual(21);
    expect(down - silent).toBe(10);
  });

  test("is the same while an older server cannot record the silence", async () => {
    await start({ logVersion: SILENT_NODES_LOG_VERSION - 1 });
    cluster.cutOff(A);
    expect(await cluster.secondsUntil(A, "down")).toBe(13);
    expect(events(A)).not.toContain("Node is silent");
  });

  test("follows the operator's heartbeat_grace, which does not delay the traffic", async () => {
    await start({ settings: { heartbeat_grace: "1m" } });
    cluster.cutOff(A);
    expect(await timesOf(A)).toEqual([3, 63]);
  });

  test.each([
    ["heartbeat_grace", false],
    ["failover_heartbeat_ttl", true],
  ])("leaves time for stop_on_client_after, however short %s is", async (setting, isElected) => {
    await start({ settings: { [setting]: "1s" }, nodes: [A, B, C, uuid("d")] });
    await cluster.run(jobOf("alone", { Disconnect: { StopOnClientAfter: 5e9 } }, pinnedTo(A)));
    cluster.cutOff(A, B);
    if (isElected) cluster.elect();
    const other = await cluster.secondsUntil(B, "down");
    expect(other).toBeLessThan(6);
    expect(other + (await cluster.secondsUntil(A, "down"))).toBe(13);
  });

  test("follows the operator's failover_heartbeat_ttl", async () => {
    await start({ settings: { failover_heartbeat_ttl: "1m" } });
    cluster.cutOff(A);
    cluster.elect();
    expect(await timesOf(A)).toEqual([3, 60]);
  });

  test.each([
    [{}, 1e9],
    [{ max_heartbeats_per_second: 1 }, 3e9],
    [{ max_heartbeats_per_second: 0.5 }, undefined],
    [{ min_heartbeat_ttl: "30s" }, undefined],
  ])("rests on heartbeats whose interval follows the settings %j", async (settings, interval) => {
    await start({ settings });
    expect((await cluster.asNode(A, "PUT", "heartbeat", { Status: "ready" })).json.HeartbeatInterval).toBe(interval);
  });

  test("begins again after a long time without a leader, if the node responds", async () => {
    await start();
    cluster.cutOff(A);
    await cluster.secondsUntil(A, "silent");
    cluster.loops.stop();
    await cluster.pass(600);
    cluster.elect();
    await cluster.pass(4);
    cluster.reconnect(A);
    await cluster.pass(30);
    expect(events(A).slice(-2)).toEqual(["Node is silent", "Node responds again"]);
  });
});

describe("a node whose machine shuts down", () => {
  const announce = () => cluster.addNode(A, NODE_FEATURES, { [SHUTDOWN_ATTRIBUTE]: "true" });

  test("gets no work despite its heartbeats and a new leader, until its next agent registers", async () => {
    await start();
    const before = await cluster.run(jobOf("web", EVERYWHERE));
    await announce();
    expect(cluster.status(A)).toBe("silent");
    await cluster.register(jobOf("pinned", pinnedTo(A)));
    await cluster.register(jobOf("agent", {}, { Type: "system" }));
    await cluster.pass(30);
    cluster.elect();
    await cluster.pass(30);
    expect([cluster.status(A), cluster.live("pinned").length, cluster.live("agent").length]).toEqual(["silent", 0, 2]);
    await cluster.addNode(A);
    await cluster.pass(3);
    expect([cluster.status(A), cluster.live("pinned").length, cluster.live("agent").length]).toEqual(["ready", 1, 3]);
    expect(cluster.allocations("web")).toEqual(before);
  });

  test("is down the usual time after its last heartbeat", async () => {
    await start();
    await announce();
    await cluster.pass(30);
    cluster.cutOff(A);
    expect(await cluster.secondsUntil(A, "down")).toBe(13);
  });

  test("is not marked while an older server could not remove the mark", async () => {
    await start({ logVersion: SILENT_NODES_LOG_VERSION - 1 });
    await announce();
    await cluster.pass(3);
    expect(cluster.status(A)).toBe("ready");
  });
});

describe("a silent node", () => {
  async function silence(id: string): Promise<void> {
    cluster.cutOff(id);
    await cluster.secondsUntil(id, "silent");
    await cluster.pass(1);
  }

  test("keeps its allocations and its status, and gets new ones only when it responds again", async () => {
    await start();
    const before = await cluster.run(jobOf("web", EVERYWHERE));
    await silence(A);
    expect((await cluster.server.get("/v1/nodes")).json).toContainEqual(
      expect.objectContaining({ ID: A, Status: "ready", SilentSince: expect.any(Number) }),
    );
    await cluster.register(jobOf("pinned", pinnedTo(A)));
    await cluster.register(jobOf("agent", {}, { Type: "system" }));
    expect([cluster.live("pinned").length, cluster.live("agent").length]).toEqual([0, 2]);
    cluster.reconnect(A);
    await cluster.pass(3);
    expect([cluster.live("pinned").length, cluster.live("agent").length]).toEqual([1, 3]);
    expect(cluster.allocations("web")).toEqual(before);
  });

  test("is no longer silent once its agent has registered again", async () => {
    await start();
    await silence(A);
    await cluster.register(jobOf("agent", {}, { Type: "system" }));
    await cluster.addNode(A);
    await cluster.pass(1);
    expect([cluster.status(A), cluster.live("agent").length]).toEqual(["ready", 3]);
  });

  test("keeps a sticky disk through a release", async () => {
    await start();
    const sticky = { EphemeralDisk: { Sticky: true } };
    const [old] = await cluster.run(jobOf("cache", sticky));
    await silence(old.NodeID);
    await cluster.register(jobOf("cache", { ...sticky, Meta: { release: "2" } }));
    expect(cluster.live("cache").map(({ ID }) => ID)).toEqual([old.ID]);
    cluster.reconnect(old.NodeID);
    await cluster.pass(3);
    expect(cluster.live("cache")).toMatchObject([{ NodeID: old.NodeID, PreviousAllocation: old.ID }]);
  });

  test("is awaited for 30 seconds after it is down by a copy with a sticky disk", async () => {
    await start();
    const [old] = await cluster.run(jobOf("cache", { EphemeralDisk: { Sticky: true } }));
    const goDown = async () => {
      cluster.cutOff(old.NodeID);
      while (cluster.status(old.NodeID) !== "down") await cluster.pass(1);
      await cluster.pass(25);
      expect(cluster.live("cache")).toEqual([]);
    };
    await goDown();
    cluster.reconnect(old.NodeID);
    await cluster.pass(3);
    expect(cluster.live("cache").map(({ ID }) => ID)).toEqual([old.ID]);
    await goDown();
    await cluster.pass(6);
    expect(cluster.live("cache")).toMatchObject([{ PreviousAllocation: old.ID }]);
  });

  test("is not awaited after it is down by a Compose service, which is sticky only for its port", async () => {
    await start();
    const [old] = await cluster.run(
      jobOf("shop", { EphemeralDisk: { Sticky: true } }, { Meta: { compose_project: "shop" } }),
    );
    cluster.cutOff(old.NodeID);
    while (cluster.status(old.NodeID) !== "down") await cluster.pass(1);
    await cluster.pass(1);
    expect(cluster.live("shop")).toMatchObject([{ PreviousAllocation: old.ID }]);
  });

  test("leaves the cluster network's targets while others serve", async () => {
    await start();
    const Networks = [{ Mode: "cluster" }];
    const copies = await cluster.run(jobOf("web", { ...EVERYWHERE, Networks }));
    await cluster.run(jobOf("db", { ...pinnedTo(A), Networks }));
    const entry = (job: string) => cluster.server.state.get("clusterNetwork", NETWORK_KEYS.groups("default", job, "g"));
    const onA = copies.find(({ NodeID }) => NodeID === A).NetworkStatus.Address;
    const all = entry("web").Targets;
    expect(all).toHaveLength(3);
    await silence(A);
    expect(entry("web")).toMatchObject({ Targets: all.filter((one) => one !== onA), SilentTargets: [onA] });
    expect(entry("db").Targets).toHaveLength(1);
    expect(entry("db")).not.toHaveProperty("SilentTargets");
    cluster.reconnect(A);
    await cluster.pass(2);
    expect(entry("web").Targets).toEqual(all);
    expect(entry("web")).not.toHaveProperty("SilentTargets");
    cluster.cutOff(A);
    await cluster.pass(20);
    expect([cluster.status(A), entry("web").SilentTargets]).toEqual(["down", [onA]]);
  });

  test("leaves the instances of a service while others serve, and wakes its readers", async () => {
    await start();
    const register = (NodeID: string, ServiceName: string) => {
      const row = { ID: NodeID, ServiceName, NodeID, Namespace: "default", Datacenter: "dc1", JobID: "web" };
      const upserts = [{ ...row, AllocID: NodeID, Tags: [], Address: "", Port: 80, CreateIndex: 0, ModifyIndex: 0 }];
      cluster.server.apply("servicesUpdate", { nodeID: NodeID, upserts, deletes: [] });
    };
    for (const id of [A, B]) register(id, "web");
    register(A, "db");
    const nodesOf = async (path: string) => (await cluster.server.get(path)).json.map(({ NodeID }) => NodeID);
    const woken = nodesOf(`/v1/service/web?index=${cluster.server.state.index}`);
    await silence(A);
    expect(await woken).toEqual([B]);
    expect(await nodesOf("/v1/service/db")).toEqual([A]);
    expect(await nodesOf(`/v1/service/web?filter=${encodeURIComponent(`NodeID == "${A}"`)}`)).toEqual([A]);
  });
});

describe("when most nodes fall silent together", () => {
  test.each([
    ["of this release", {}],
    ["of an older release", { features: [] }],
  ])("nothing is lost in four minutes, although agents %s return one by one", async (_name, options) => {
    await start(options);
    const before = await cluster.run(jobOf("web", EVERYWHERE));
    cluster.cutOff(A, B, C);
    await cluster.pass(240);
    expect(statuses()).toEqual(["silent", "silent", "silent"]);
    for (const id of [A, B, C]) {
      cluster.reconnect(id);
      await cluster.pass(8);
    }
    expect(statuses()).toEqual(["ready", "ready", "ready"]);
    expect(cluster.allocations("web")).toEqual(before);
  });

  test("they are down five minutes later", async () => {
    await start();
    cluster.cutOff(A, B);
    expect(await cluster.secondsUntil(A, "down")).toBe(313);
  });

  test("one whose server a recovery has left out is not waited for", async () => {
    await start();
    cluster.cutOff(A, B);
    cluster.leftOut.add(A);
    expect(await cluster.secondsUntil(A, "down")).toBe(13);
    expect(cluster.status(B)).toBe("silent");
  });

  test("the one that does not return is down soon after the others have", async () => {
    await start();
    cluster.cutOff(A, B, C);
    await cluster.pass(60);
    cluster.reconnect(B, C);
    expect(await cluster.secondsUntil(A, "down")).toBeLessThanOrEqual(21);
  });
});

describe("a deployment's progress deadline", () => {
  const Update = { MinHealthyTime: 1e9, HealthyDeadline: 20e9, ProgressDeadline: 30e9 };
  const status = () => [...cluster.server.state.scan("deployments")][0].Status;

  test.each([
    ["without a leader", () => cluster.loops.stop(), () => cluster.elect()],
    ["in which the nodes are cut off", () => cluster.cutOff(A, B, C), () => cluster.reconnect(A, B, C)],
  ])("does not count the time %s", async (_name, begin, end) => {
    await start();
    await cluster.register(jobOf("web", { Update }));
    begin();
    await cluster.pass(120);
    end();
    await cluster.pass(25);
    expect(status()).toBe("running");
    await cluster.pass(30);
    expect(status()).toBe("failed");
  });
});

test("a job's health and its explanation name the silent node of a copy, until the node is back", async () => {
  await start();
  const { NodeName } = (await cluster.run(jobOf("web", EVERYWHERE))).find(({ NodeID }) => NodeID === A);
  const areNamed = async (): Promise<boolean[]> => {
    const responses = ["/v1/jobs/statuses", "/v1/job/web/why"].map((path) => cluster.server.ask("GET", path));
    return (await Promise.all(responses)).map(({ text }) => text.includes(`its node ${NodeName} is silent`));
  };
  expect(await areNamed()).toEqual([false, false]);
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "silent");
  expect(await areNamed()).toEqual([true, true]);
  cluster.reconnect(A);
  await cluster.secondsUntil(A, "ready");
  expect(await areNamed()).toEqual([false, false]);
});

test("a drain does not take a job's last copy because its node is silent", async () => {
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  const copies = await cluster.run(jobOf("j", { Count: 2, Constraints: [{ Operand: "distinct_hosts" }] }));
  for (const id of [B, A]) {
    await cluster.server.ask("PUT", `/v1/node/${id}/drain`, { DrainSpec: { Deadline: 0 } });
    await cluster.pass(2);
  }
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "silent");
  await cluster.pass(2);
  expect(cluster.live("j").map(({ ID }) => ID)).toEqual([copies.find(({ NodeID }) => NodeID === A).ID]);
});
