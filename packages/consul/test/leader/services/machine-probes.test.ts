import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";

import { uuid } from "../../../../nomad/test/handlers/fixture.js";
import { addWorker } from "../../../../nomad/test/handlers/scheduling.js";
import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { TestConsul } from "../../fixture.js";

let clock: ManualClock;
let consul: TestConsul;

beforeEach(async () => {
  clock = new ManualClock();
  consul = new TestConsul({ clock });
  consul.loops.start();
  // The loops begin when the API is first used.
  await consul.json("PUT", "/v1/catalog/register", { Node: "other", Address: "10.0.0.9" });
});
afterEach(() => consul.stop());

/** Long enough for a probe, and for the catalog to follow it. */
async function pass(): Promise<void> {
  for (let round = 0; round < 10; round++) await clock.pass(500);
}

test("a job's instance on a node without an agent passes while its machine responds, and no other does", async () => {
  const nodeID = uuid("a");
  const machine = { responds: true, listens: true, connections: 0 };
  consul.server.context.duties.machineResponds = (_, address) => {
    if (typeof address === "string") return Promise.resolve(machine.responds || address === "any");
    const accepts = machine.listens && address.port === 80;
    if (accepts) machine.connections++;
    return Promise.resolve(accepts);
  };
  await addWorker(consul.server, nodeID, { Name: "n1", HTTPAddr: "10.0.0.1:4646" });
  await pass();
  for (const [name, AllocID, Disconnect] of [
    ["db", uuid("b"), undefined],
    ["fenced", uuid("c"), { StopOnClientAfter: 60e9 }],
  ] as const) {
    const TaskGroups = [{ Name: "g", Disconnect, Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
    expect(await consul.server.statusOf("PUT", "/v1/jobs", { Job: { ID: name, TaskGroups } })).toBe(200);
    consul.server.place(consul.server.state.get("jobs", jobKey("default", name)), AllocID, nodeID, { TaskGroup: "g" });
    const service = {
      ID: `_nomad-task-${AllocID}`,
      ServiceName: name,
      Namespace: "default",
      NodeID: nodeID,
      Datacenter: "dc1",
      JobID: name,
      AllocID,
      Tags: [],
      Address: "10.0.0.1",
      Port: 80,
      Native: true,
    };
    consul.server.apply("servicesUpdate", { nodeID, upserts: [service], deletes: [] });
  }
  const passing = async (name = "db") =>
    (await consul.json<{ Node: { Node: string } }[]>("GET", `/v1/health/service/${name}?passing`)).map(
      (one) => one.Node.Node,
    );
  await pass();
  expect([await passing(), await passing("fenced")]).toEqual([["n1"], ["n1"]]);
  const register = (Node: string, Service: string) =>
    consul.json("PUT", "/v1/catalog/register", {
      Node,
      Address: "10.0.0.9",
      SkipNodeUpdate: true,
      Service: { Service },
    });
  await register("n1", "cache");
  const session = await consul.json<{ ID: string }>("PUT", "/v1/session/create", { Node: "n1" });
  const query = await consul.json<{ ID: string }>("POST", "/v1/query", { Service: { Service: "db" } });
  const serfHealth = async () => (await consul.json<{ Status: string }[]>("GET", "/v1/health/node/n1"))[0];

  consul.server.apply("nodeStatusUpdate", { nodeID, status: "disconnected", nowMs: Date.now(), evaluations: [] });
  await pass();
  expect(await serfHealth()).toMatchObject({ Status: "critical", Output: "Agent not live, but its machine responds" });
  expect(await passing()).toEqual(["n1"]);
  expect(await consul.json("GET", `/v1/query/${query.ID}/execute`)).toMatchObject({
    Nodes: [{ Node: { Node: "n1" } }],
  });
  expect([await passing("cache"), await passing("fenced")]).toEqual([[], []]);
  expect(await consul.json("GET", `/v1/session/info/${session.ID}`)).toEqual([]);

  const inMesh = () => consul.json("GET", "/v1/health/connect/db?passing");
  expect(await inMesh()).toHaveLength(1);
  await consul.json("PUT", "/v1/config", {
    Kind: "service-resolver",
    Name: "db",
    Failover: { "*": { Service: "db2" } },
  });
  expect(await inMesh()).toEqual([]);
  await consul.ask("PUT", `/v1/query/${query.ID}`, { Service: { Service: "db", Failover: { NearestN: 1 } } });
  expect(await consul.json("GET", `/v1/query/${query.ID}/execute`)).toMatchObject({ Nodes: [] });

  await register("other", "db");
  expect(await passing()).toEqual(["other"]);
  await consul.json("PUT", "/v1/catalog/deregister", { Node: "other" });
  expect(await passing()).toEqual(["n1"]);

  // A firewall drops the probes of the agent's port, while the service still listens.
  machine.responds = false;
  await pass();
  expect(await passing()).toEqual([]);
  expect(await serfHealth()).toMatchObject({ Output: "Agent not live or unreachable" });
  expect(machine.connections).toBe(0);

  Object.assign(machine, { responds: true, listens: false });
  await pass();
  expect(await passing()).toEqual([]);
  machine.listens = true;
  await pass();
  expect(await passing()).toEqual(["n1"]);
  await pass();
  expect(machine.connections).toBe(1);
});
