// Crashes around a release. The test is the node.
import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { decode, TaskEventSchema } from "@steppe/structs";

import { secretOf } from "../handlers/fixture.js";
import { NODE } from "../handlers/jobs/history-cluster.js";
import { ProblemCluster } from "./problem-cluster.js";

const CRASHING = ["critical: Job shop is crashing (1 of 2 healthy, none of worker)"];
/** As many as a node keeps. */
const EVENTS_MAX = 10;

let site: ProblemCluster;
const tasks = new Map<string, { Events: object[]; Restarts: number }>();

const rowsOf = <Table extends "allocations" | "deployments">(table: Table) =>
  site.cluster.server.state.byIndex(table, "byJob", jobKey("default", "shop"));

async function send(Allocs: object[]): Promise<void> {
  await site.cluster.server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
}

async function release(versions: { db: string; worker: string }): Promise<void> {
  const TaskGroups = Object.entries(versions).map(([Name, VERSION]) => ({
    Name,
    Update: { MaxParallel: 1, HealthyDeadline: 300e9, ProgressDeadline: 600e9 },
    Tasks: [{ Name: "t", Driver: "mock_driver", Env: { VERSION }, Resources: { CPU: 1, MemoryMB: 10 } }],
  }));
  await site.cluster.register({ ID: "shop", TaskGroups });
  const stopped = rowsOf("allocations").filter(({ DesiredStatus }) => DesiredStatus === "stop");
  await send(stopped.map(({ ID }) => ({ ID, ClientStatus: "complete" })));
}

async function report(group: string, State: string, Health: string, events: object[] = []): Promise<void> {
  const { ID } = rowsOf("allocations").find((one) => one.TaskGroup === group && one.DesiredStatus === "run");
  const nowMs = site.cluster.clock.nowMs();
  const { Events = [], Restarts = 0 } = tasks.get(ID) ?? {};
  const added = events.map((event) => decode(TaskEventSchema, { Time: nowMs * 1e6, ...event }));
  const task = { Events: [...Events, ...added].slice(-EVENTS_MAX), Restarts: Restarts + Number(State === "pending") };
  tasks.set(ID, task);
  const verdict = Health === "healthy" && { Healthy: true, Timestamp: new Date(nowMs).toISOString() };
  const TaskStates = { t: { ...task, State, Health } };
  await send([{ ID, ClientStatus: State, TaskStates, ...(verdict && { DeploymentStatus: verdict }) }]);
}

const start = (group: string) => report(group, "running", "unknown", [{ Type: "Started" }]);
const becomeHealthy = (group: string) => report(group, "running", "healthy");

async function crashAndRestart(): Promise<void> {
  const restart = { Type: "Restarting", RestartReason: "Restart within policy" };
  await report("worker", "pending", "unhealthy", [{ Type: "Terminated", ExitCode: 1 }, restart]);
  await site.pass(5);
  await start("worker");
}

async function succeed(): Promise<void> {
  for (const group of ["db", "worker"]) await becomeHealthy(group);
  await site.pass(2);
  expect(rowsOf("deployments").map(({ Status }) => Status)).not.toContain("running");
}

async function releaseWithSlowDatabase(worker: string): Promise<void> {
  await release({ db: "2", worker });
  await start("db");
  if (worker !== "1") await start("worker");
  for (let crashes = 0; crashes < 6; crashes++) {
    await site.pass(2);
    await crashAndRestart();
  }
  await site.pass(5);
  await succeed();
}

beforeEach(async () => {
  tasks.clear();
  site = await ProblemCluster.start();
  await site.setUpAlerts();
  await release({ db: "1", worker: "1" });
  for (const group of ["db", "worker"]) await start(group);
  await succeed();
  await site.pass(120);
});
afterEach(() => site.stop());

test.each([
  ["a new", "2"],
  ["an unchanged", "1"],
])("%s worker that has crashed while its database started is no problem after the release", async (_, worker) => {
  await releaseWithSlowDatabase(worker);
  for (let looks = 0; looks < 6; looks++) {
    expect(await site.summaries()).toEqual([]);
    await site.pass(30);
  }
  expect(site.receiver.alerts).toEqual([]);
});

test("a crash after the release's success counts at once", async () => {
  await releaseWithSlowDatabase("2");
  await crashAndRestart();
  expect(await site.summaries()).toEqual(CRASHING);
  await becomeHealthy("worker");
  await site.pass(45);
  expect(await site.summaries()).toEqual(CRASHING);
});

test("the release does not excuse a worker that fails its check afterwards", async () => {
  await releaseWithSlowDatabase("2");
  await report("worker", "running", "unhealthy");
  expect(await site.summaries()).toEqual(CRASHING);
});

test.each([
  [20, "before"],
  [20, "during"],
  [50, "before"],
  [50, "during"],
])("a loop with runs of %d s stays critical, if a release succeeds after a crash %s it", async (seconds, when) => {
  const staysCritical = async (looks: number): Promise<void> => {
    for (let look = 0; look < looks; look++) expect(await site.summaries()).toEqual(CRASHING);
  };
  for (let runs = 0; runs < 3; runs++) {
    await crashAndRestart();
    await becomeHealthy("worker");
    await site.pass(seconds);
  }
  if (when === "before") await crashAndRestart();
  await release({ db: "2", worker: "1" });
  await start("db");
  if (when === "during") await crashAndRestart();
  await site.pass(5);
  await succeed();
  await staysCritical(seconds - 7);
  await crashAndRestart();
  await becomeHealthy("worker");
  await staysCritical(seconds);
});
