import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { NODE_FEATURES } from "@steppe/structs";

import { A, B, BeatingCluster, C, jobOf } from "../nodes/beating-cluster.js";

let cluster: BeatingCluster;

beforeEach(async () => {
  cluster = await BeatingCluster.start();
  const group = { Count: 3, Constraints: [{ Operand: "distinct_hosts" }], Disconnect: { LostAfter: 3600e9 } };
  await cluster.run(jobOf("web", group));
  for (const node of [A, B, C]) register(node, "passing");
});

afterEach(() => cluster.loops.stop());

const copyOn = (node: string) => cluster.allocations("web").find(({ NodeID }) => NodeID === node);

function register(NodeID: string, Status: string, Tags: string[] = []): void {
  const row = { ID: NodeID, ServiceName: "web", NodeID, Namespace: "default", Datacenter: "dc1", JobID: "web", Tags };
  const Checks = [{ ID: "c", Name: "c", Type: "http", Status, Output: "" }];
  const upserts = [
    { ...row, AllocID: copyOn(NodeID).ID, Checks, Address: "", Port: 80, CreateIndex: 0, ModifyIndex: 0 },
  ];
  cluster.server.apply("servicesUpdate", { nodeID: NodeID, upserts, deletes: [] });
}

const listed = async (query = "") =>
  (await cluster.server.get(`/v1/service/web?${query}`)).json.map(({ NodeID }) => NodeID);
const allLists = () => Promise.all(["health=passing", "", "health=any"].map(listed));

test.each(["critical", "pending"])("an instance whose check is %s is left out only on request", async (status) => {
  const woken = listed(`health=passing&index=${cluster.server.state.index}`);
  register(A, status);
  expect(await woken).toEqual([B, C]);
  register(B, "warning");
  expect(await allLists()).toEqual([
    [B, C],
    [A, B, C],
    [A, B, C],
  ]);
  for (const key of "abcdef") expect(await listed(`health=passing&choose=2|${key}`)).not.toContain(A);
});

test("peers find each other while none serves", async () => {
  for (const node of [A, B, C]) register(node, "critical");
  expect(await allLists()).toEqual([[], [A, B, C], [A, B, C]]);
});

test("an instance on a disconnected node is listed only if no other one serves", async () => {
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "disconnected");
  await cluster.pass(1);
  expect(await allLists()).toEqual([
    [B, C],
    [B, C],
    [A, B, C],
  ]);
  for (const node of [B, C]) register(node, "critical");
  expect(await allLists()).toEqual([[A], [A, B, C], [A, B, C]]);
});

test("a change of the allocation alone wakes a reader", async () => {
  const woken = listed(`health=passing&index=${cluster.server.state.index}`);
  await cluster.report(copyOn(A), "running", { TaskStates: { t: { State: "running", Health: "unhealthy" } } });
  expect(await woken).toEqual([B, C]);
});

test("the choice is made among the instances that the filter matches", async () => {
  register(A, "passing", ["primary"]);
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "silent");
  expect(await listed(`health=passing&filter=${encodeURIComponent('"primary" in Tags')}`)).toEqual([A]);
});

test("an unknown value is refused", async () => {
  expect((await cluster.server.get("/v1/service/web?health=good")).status).toBe(400);
});

test("a template with a filter is not placed on a node of an older release", async () => {
  const older = NODE_FEATURES.filter((name) => name !== "nomad_service_filter");
  for (const node of [A, B]) await cluster.addNode(node, older);
  const nodesFor = async (ID: string, name: string) => {
    const Templates = [{ DestPath: "local/t", EmbeddedTmpl: `{{ range nomadService "${name}" }}{{ end }}` }];
    await cluster.register(jobOf(ID, { Tasks: [{ Name: "t", Driver: "mock_driver", Templates }] }, { Type: "system" }));
    return cluster
      .live(ID)
      .map(({ NodeID }) => NodeID)
      .sort();
  };
  expect([await nodesFor("plain", "web"), await nodesFor("filtered", "web|passing")]).toEqual([[A, B, C], [C]]);
});
