// A copy with data gets calls while its agent is away, until another copy may have that data.
import { afterEach, expect, test } from "@jest/globals";
import { instancesOf } from "@steppe/leader";
import { decode, DynamicHostVolumeSchema } from "@steppe/structs";

import { uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";
import { A, B, BeatingCluster, jobOf } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const [ROUTE, VOLUME_ID, ADDRESS] = ["db.example.com", uuid("d"), "10.232.0.2"];
const HEALTHY = { TaskStates: { t: { State: "running", Health: "healthy", StartedAt: "2026-01-01T00:00:00Z" } } };
const STARTING = { TaskStates: { t: { ...HEALTHY.TaskStates.t, Health: "unknown" } } };
const WITH_VOLUME = { Volumes: { data: { Type: "host", Source: "data" } } };
const Services = [{ Name: "db", Provider: "nomad", PortLabel: "5432", AddressMode: "alloc", HTTPS: [ROUTE] }];
const databaseJob = (group = {}) => jobOf("db", { Networks: [{ Mode: "cluster" }], Services, ...group });

async function giveVolume(nodeID: string, ID: string): Promise<void> {
  const { Attributes } = cluster.server.state.get("nodes", nodeID);
  await addWorker(cluster.server, nodeID, { Attributes, HostVolumes: { data: { Name: "data", ID, Path: "/data" } } });
  storeVolume({ ID, NodeID: nodeID });
}

function storeVolume(fields: object): void {
  const volume = { ID: VOLUME_ID, NodeID: A, Name: "data", Namespace: "default", State: "ready", ...fields };
  cluster.server.apply("hostVolumeUpsert", { volume: decode(DynamicHostVolumeSchema, volume) });
}

async function serve(copy): Promise<void> {
  await cluster.report(copy, "running", HEALTHY);
  const row = { ID: copy.ID, ServiceName: "db", Namespace: "default", JobID: "db", AllocID: copy.ID, HTTPS: [ROUTE] };
  const Upserts = [{ ...row, NodeID: copy.NodeID, Address: copy.NetworkStatus.Address, Port: 5432 }];
  expect((await cluster.asNode(copy.NodeID, "PUT", "services", { Upserts })).status).toBe(200);
}

async function stopAgent({ NodeID }): Promise<void> {
  cluster.quiet.add(NodeID);
  while (!["down", "disconnected"].includes(cluster.status(NodeID))) await cluster.pass(1);
  await cluster.pass(3);
}

async function lose(group: object = WITH_VOLUME) {
  cluster = await BeatingCluster.start();
  await giveVolume(A, VOLUME_ID);
  const [copy] = await cluster.run(databaseJob(group));
  await serve(copy);
  await stopAgent(copy);
  expect(cluster.server.state.get("allocations", copy.ID).ClientStatus).toBe("lost");
  return copy;
}

const namedTargets = () =>
  [...cluster.server.state.scan("clusterNetwork")].find(({ Kind }) => Kind === "group")?.LostTargets ?? [];
const listed = async (query = "") =>
  (await cluster.server.get(`/v1/service/db${query}`)).json.map((row) => row.Address);
const inUse = async () => ({
  name: namedTargets(),
  catalog: await listed(),
  passing: await listed("?health=passing"),
  domain: instancesOf(cluster.server.state, ROUTE, "default").map(({ Address }) => Address),
});
const USED = { name: [ADDRESS], catalog: [ADDRESS], passing: [ADDRESS], domain: [ADDRESS] };
const UNUSED = { name: [], catalog: [], passing: [], domain: [] };

test("a database keeps its registration unchanged through an absence of its agent, and a new leader", async () => {
  const copy = await lose();
  const [{ CreateIndex }] = (await cluster.server.get("/v1/service/db")).json;
  expect(CreateIndex).toBeLessThan(cluster.server.state.get("nodes", A).LastMissedHeartbeatIndex);
  cluster.elect();
  await cluster.pass(600);
  expect(await inUse()).toEqual(USED);
  cluster.reconnect(A);
  await cluster.pass(3);
  expect(await inUse()).toEqual(USED);
  await serve(copy);
  await cluster.pass(3);
  expect((await cluster.server.get("/v1/service/db")).json).toMatchObject([{ AllocID: copy.ID, CreateIndex }]);
  expect(cluster.live("db").map(({ ID }) => ID)).toEqual([copy.ID]);
});

test("it also does on a node that another job makes disconnected", async () => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  await giveVolume(A, VOLUME_ID);
  await cluster.run(jobOf("proxy", { Disconnect: { LostAfter: 1e15 } }));
  const [copy] = await cluster.run(databaseJob(WITH_VOLUME));
  await serve(copy);
  await stopAgent(copy);
  expect([cluster.status(A), await inUse()]).toEqual(["disconnected", USED]);
});

test.each([
  ["a stop", () => cluster.server.ask("DELETE", "/v1/job/db")],
  ["a purge", () => cluster.server.ask("DELETE", "/v1/job/db?purge=true")],
  ["its own stop", ({ ID }) => cluster.server.ask("PUT", `/v1/allocation/${ID}/stop`)],
  ["a count of 0", () => cluster.register(databaseJob({ ...WITH_VOLUME, Count: 0 }))],
  ["the removal of its node", () => cluster.server.ask("PUT", `/v1/node/${A}/purge`)],
  ["a restore has locked its volume", () => storeVolume({ State: "locked" })],
])("it gets no calls after %s", async (_name, act) => {
  const copy = await lose();
  expect(await inUse()).toEqual(USED);
  await act(copy);
  await cluster.pass(3);
  expect(await inUse()).toEqual(UNUSED);
});

test("it gets calls until a replacement has started, and none if that one then fails", async () => {
  await lose();
  await giveVolume(B, uuid("e"));
  await cluster.pass(3);
  const [replacement] = cluster.live("db");
  expect([replacement.NodeID, await inUse()]).toEqual([B, USED]);
  for (const status of ["running", "failed"]) {
    await cluster.report(replacement, status, STARTING);
    await cluster.pass(3);
    expect(await inUse()).toEqual(UNUSED);
  }
});

test("a new leader deletes the registration that the former one had kept", async () => {
  await lose();
  cluster.elect();
  await cluster.pass(3);
  await cluster.server.ask("DELETE", "/v1/job/db");
  await cluster.pass(3);
  expect(await inUse()).toEqual(UNUSED);
});

test("it leaves the catalog if another copy serves", async () => {
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  await giveVolume(A, VOLUME_ID);
  await giveVolume(B, uuid("e"));
  const Constraints = [{ Operand: "distinct_hosts", RTarget: "true" }];
  const copies = await cluster.run(databaseJob({ ...WITH_VOLUME, Count: 2, Constraints }));
  for (const copy of copies) await serve(copy);
  await stopAgent(copies[0]);
  expect(await listed("?health=any")).toEqual([copies[1].NetworkStatus.Address]);
});

test("a log entry of 0.3.0 still deletes the registrations with their node", async () => {
  await lose();
  cluster.server.apply("nodeStatusUpdate", { nodeID: A, status: "down", nowMs: 1, evaluations: [] }, 8);
  expect(await inUse()).toEqual({ ...UNUSED, name: [ADDRESS] });
});

test.each([
  ["a sticky disk", { EphemeralDisk: { Sticky: true } }],
  ["stop_on_client_after", { Disconnect: { StopOnClientAfter: 30e9 } }],
])("a copy with %s gets calls by name until its replacement has started", async (_name, group) => {
  await lose(group);
  expect([cluster.live("db"), namedTargets()]).toEqual([[], [ADDRESS]]);
  await cluster.pass(40);
  expect(namedTargets()).toEqual([ADDRESS]);
  await cluster.report(cluster.live("db")[0], "running", STARTING);
  await cluster.pass(1);
  expect(namedTargets()).toEqual([]);
});
