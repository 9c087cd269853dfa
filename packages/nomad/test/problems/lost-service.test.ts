import { afterEach, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { decode, TaskEventSchema, terminalStatus } from "@steppe/structs";

import { secretOf } from "../handlers/fixture.js";
import { NODE } from "../handlers/jobs/history-cluster.js";
import { ProblemCluster } from "./problem-cluster.js";

const DOWN = "Job web has stopped serving, and no new copy runs yet (0 of 1 healthy)";

let site: ProblemCluster;
afterEach(() => site.stop());

function release(VERSION: string, group = {}) {
  const Tasks = [{ Name: "t", Driver: "mock_driver", Env: { VERSION }, Resources: { CPU: 1, MemoryMB: 10 } }];
  return site.cluster.register({ ID: "web", TaskGroups: [{ Name: "g", Tasks, ...group }] });
}

/** The stopped copies exit, and those that have not started serve or download their image. */
async function report(outcome: "serves" | "pulls"): Promise<void> {
  const { server, clock } = site.cluster;
  const all = server.state.byIndex("allocations", "byJob", jobKey("default", "web"));
  const StartedAt = new Date(clock.nowMs()).toISOString();
  const event = { Time: clock.nowMs() * 1e6, Type: "Driver", DisplayMessage: "Downloading image" };
  const states = {
    pulls: {
      ClientStatus: "pending",
      TaskStates: { t: { State: "pending", Events: [decode(TaskEventSchema, event)] } },
    },
    serves: {
      ClientStatus: "running",
      TaskStates: { t: { State: "running", StartedAt, Health: "healthy" } },
      DeploymentStatus: { Healthy: true, Timestamp: StartedAt },
    },
  };
  const Allocs = all.flatMap((one) => {
    if (terminalStatus(one)) return { ID: one.ID, ClientStatus: "complete", TaskStates: one.TaskStates };
    return one.ClientStatus === "pending" ? { ID: one.ID, ...states[outcome] } : [];
  });
  await server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
  await site.pass(1);
}

async function serve(group = {}): Promise<void> {
  site = await ProblemCluster.start();
  await site.setUpAlerts();
  await release("1", group);
  await report("serves");
}

test.each([
  ["a rolling update", {}],
  ["an update without a deployment", { Update: { MaxParallel: 0 } }],
])("a service that %s has left without a copy is listed within a minute, and sent", async (_, group) => {
  await serve(group);
  await release("2", group);
  await report("pulls");
  await site.pass(20);
  expect(await site.summaries()).toEqual([]);
  await site.pass(35);
  expect(await site.problems()).toMatchObject([
    { Severity: "critical", Summary: DOWN, Detail: expect.stringContaining("Downloading image") },
  ]);
  await site.pass(140);
  expect(site.receiver.alerts).toEqual([`CRITICAL: ${DOWN}`]);
  await report("serves");
  await site.pass(10);
  expect(await site.summaries()).toEqual([]);
});

test("a further release does not begin the wait again", async () => {
  await serve();
  for (const version of ["2", "3", "4"]) {
    await release(version);
    await report("pulls");
    await site.pass(18);
  }
  expect(await site.summaries()).toEqual([`critical: ${DOWN}`]);
});

test("a slow start is no problem while another copy serves", async () => {
  await serve({ Count: 2 });
  await release("2", { Count: 2 });
  await report("pulls");
  await site.pass(120);
  expect(await site.summaries()).toEqual([]);
});

test("nor is it after a stop, also if the copy inherits a disk", async () => {
  const group = { EphemeralDisk: { Sticky: true } };
  await serve(group);
  await site.cluster.ok("DELETE", "/v1/job/web");
  await site.pass(1);
  await report("pulls");
  await release("2", group);
  await report("pulls");
  await site.pass(120);
  expect(await site.summaries()).toEqual([]);
});
