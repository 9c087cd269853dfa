import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { StateStore } from "@steppe/state";

import { uuid } from "../../../../nomad/test/handlers/fixture.js";
import { until } from "../../../../../test/support/until.js";
import { TestConsul } from "../../fixture.js";

/** The name of the test's only member. */
const Node = "golden";
let consul: TestConsul;

beforeEach(async () => {
  consul = new TestConsul();
  consul.loops.start();
  // This API has no port: it keeps the catalog once another server's is used, and tells that of itself.
  await consul.json("PUT", "/v1/catalog/register", { Node: "other", Address: "10.0.0.9" });
  await until(makesSession);
});
afterEach(() => consul.stop());

/** Sessions need their node, and its check `serfHealth`, in the catalog. */
async function makesSession(): Promise<boolean> {
  return (await consul.ask("PUT", "/v1/session/create", { Node })).status === 200;
}

test.each([{ Node }, { Node, CheckID: "serfHealth" }])(
  "what somebody takes out of the catalog comes back while it lives: %j",
  async (body) => {
    await consul.json("PUT", "/v1/catalog/deregister", body);
    await until(makesSession);
  },
);

test("the members are in the catalog after the restore of a snapshot that does not know them", async () => {
  await consul.server.state.restore(new StateStore().snapshotChunks());
  await until(makesSession);
});

test("with a node that comes back its jobs' services do", async () => {
  const nodeID = uuid("a");
  await consul.server.addNode(nodeID);
  const service = {
    ...{ ID: "_nomad-task-1", ServiceName: "web", Namespace: "default", NodeID: nodeID, Datacenter: "dc1" },
    ...{ JobID: "web", AllocID: uuid("b"), Tags: [], Address: "10.0.0.1", Port: 80, CreateIndex: 0, ModifyIndex: 0 },
  };
  consul.server.apply("servicesUpdate", { nodeID, upserts: [service], deletes: [] });
  const instances = () => consul.json<unknown[]>("GET", "/v1/catalog/service/web");
  await until(async () => (await instances()).length === 1);
  await consul.json("PUT", "/v1/catalog/deregister", { Node: "n1" });
  await until(async () => (await instances()).length === 1);
  expect(await instances()).toEqual([expect.objectContaining({ Node: "n1", ServiceID: "_nomad-task-1" })]);
});

test("the servers are the service that other tools find them by", async () => {
  const instance = { Node, ServiceID: "consul", ServicePort: 4647, ServiceTags: [] };
  expect(await consul.json("GET", "/v1/catalog/service/consul")).toMatchObject([instance]);
});

test("a node that is down does not take the catalog's entry from a ready one of the same name", async () => {
  await consul.server.addNode(uuid("a"));
  await consul.server.addNode(uuid("b"), "down");
  await until(() => consul.server.state.get("catalogNodes", "n1") !== undefined);
  expect(await consul.json("GET", "/v1/health/node/n1")).toMatchObject([{ CheckID: "serfHealth", Status: "passing" }]);
});

test("a silent node's instances fail while a selected other one passes, and its sessions stay", async () => {
  const nodeID = uuid("a");
  await consul.server.addNode(nodeID);
  await until(() => consul.server.state.get("catalogNodes", "n1") !== undefined);
  const register = (Node: string, Service: object) =>
    consul.json("PUT", "/v1/catalog/register", { Node, Address: "10.0.0.9", SkipNodeUpdate: true, Service });
  await register("n1", { Service: "db", Tags: ["primary"], Meta: { role: "primary" } });
  await register("other", { Service: "db", Tags: ["replica"] });
  const session = await consul.json<{ ID: string }>("PUT", "/v1/session/create", { Node: "n1" });
  const query = await consul.json<{ ID: string }>("POST", "/v1/query", { Service: { Service: "db" } });
  const nodesIn = (instances) => instances.map((one) => one.Node.Node).sort();
  const passing = async (more = "") => nodesIn(await consul.json("GET", `/v1/health/service/db?passing${more}`));
  const setSilent = (isSilent: boolean) =>
    consul.server.apply("nodeSilence", { nodeID, isSilent, nowMs: Date.now(), evaluations: [] });

  const woken = passing(`&index=${consul.server.state.index}`);
  setSilent(true);
  expect(await woken).toEqual(["other"]);
  expect(await consul.json("GET", "/v1/health/service/db")).toMatchObject([
    { Checks: [{ CheckID: "serfHealth", Status: "critical", Output: "Agent is silent" }] },
    { Checks: [] },
  ]);
  expect(nodesIn((await consul.json<{ Nodes: [] }>("GET", `/v1/query/${query.ID}/execute`)).Nodes)).toEqual(["other"]);
  expect(await passing("&tag=primary")).toEqual(["n1"]);
  expect(await passing(`&filter=${encodeURIComponent('Service.Meta.role == "primary"')}`)).toEqual(["n1"]);
  expect(await consul.json("GET", `/v1/session/info/${session.ID}`)).toHaveLength(1);

  setSilent(false);
  await until(async () => (await passing()).length === 2);
});
