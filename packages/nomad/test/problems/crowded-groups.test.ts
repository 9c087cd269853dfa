import { afterEach, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { terminalStatus } from "@steppe/structs";

import { secretOf, uuid } from "../handlers/fixture.js";
import { addWorker } from "../handlers/scheduling.js";
import { ProblemCluster, serviceJob } from "./problem-cluster.js";

const SPREAD = [{ Attribute: "${node.unique.id}", Weight: 100 }];
const SECOND = uuid("7");

let site: ProblemCluster;
afterEach(() => site.stop());

const allocations = () => site.cluster.server.state.byIndex("allocations", "byJob", jobKey("default", "shop"));

/** The nodes start and stop what they are told to. */
async function report(): Promise<void> {
  const { server, clock } = site.cluster;
  await site.pass(1);
  const Timestamp = new Date(clock.nowMs()).toISOString();
  const running = {
    ClientStatus: "running",
    TaskStates: { t: { State: "running", StartedAt: Timestamp, Health: "healthy" } },
    DeploymentStatus: { Healthy: true, Timestamp },
  };
  for (const { ID, NodeID, DesiredStatus } of allocations()) {
    const Allocs = [{ ID, ...(DesiredStatus === "run" ? running : { ClientStatus: "complete" }) }];
    await server.ask("PUT", `/v1/node/${NodeID}/allocations`, { Allocs }, secretOf(NodeID));
  }
  await site.pass(1);
}

/** Runs the job on one node. A second one joins afterwards. */
async function runThenJoin(fields: object, node = {}): Promise<void> {
  site = await ProblemCluster.start();
  await site.cluster.register(serviceJob("shop", { Count: 2, ...fields }));
  await report();
  expect(await site.summaries()).toEqual([]);
  await addWorker(site.cluster.server, SECOND, node);
  await site.pass(25);
}

test("copies that share a node in spite of their spread are listed, until the named command has moved one", async () => {
  await runThenJoin({ Spreads: SPREAD });
  const Summary = expect.stringMatching(/^Job shop has all copies of g on node-., so it stops if that machine fails$/);
  expect(await site.problems()).toMatchObject([{ Severity: "warning", Summary, Command: "steppe job rebalance shop" }]);
  await site.cluster.ok("PUT", "/v1/jobs/rebalance", await site.cluster.ok("GET", "/v1/jobs/rebalance?job=shop"));
  await report();
  await report();
  await site.pass(25);
  expect(new Set(allocations().flatMap((one) => (terminalStatus(one) ? [] : one.NodeID))).size).toBe(2);
  expect(await site.summaries()).toEqual([]);
});

test("they are no longer listed when the other node is closed", async () => {
  await runThenJoin({ Spreads: SPREAD });
  await site.cluster.ok("PUT", `/v1/node/${SECOND}/eligibility`, { NodeID: SECOND, Eligibility: "ineligible" });
  await site.pass(25);
  expect(await site.summaries()).toEqual([]);
});

test.each([
  ["the job asks for no spread", {}, {}],
  ["the job has one copy", { Spreads: SPREAD, Count: 1 }, {}],
  ["the other node does not suit the job", { Spreads: SPREAD }, { Drivers: {} }],
])("nothing is listed if %s", async (_, fields, node) => {
  await runThenJoin(fields, node);
  expect(await site.summaries()).toEqual([]);
});
