// A Compose migration or a schedule's launch goes on while its node is away, so no second one may start.
import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";

import { shop, wantedOf } from "../../../../compose/test/release/projects.js";
import { JobProblems } from "../../../src/problems/job-problems.js";
import { BeatingCluster, jobOf } from "./beating-cluster.js";

let cluster: BeatingCluster;
beforeEach(async () => void (cluster = await BeatingCluster.start()));
afterEach(() => cluster.loops.stop());

/** The translated job, with a task that the test's nodes accept. */
function runnable({ job: { ID, Type, Meta, Periodic, TaskGroups } }) {
  const [{ Disconnect, ReschedulePolicy }] = TaskGroups;
  return jobOf(ID, { Disconnect, ReschedulePolicy }, { Type, Meta, Periodic });
}

const { translation } = wantedOf([...shop(), `report: { image: app, x-schedule: "* * * * *" }`]);
const [MIGRATION, SCHEDULE] = [translation.oneShots[0], translation.schedules[0]].map(runnable);

const allocations = () => [...cluster.server.state.scan("allocations")].sort((a, b) => a.CreateIndex - b.CreateIndex);

/** The allocations after the first that their nodes are free to start. */
async function startable() {
  const free = [];
  for (const { ID, NodeID } of allocations().slice(1)) {
    const { json } = await cluster.asNode(NodeID, "GET", "assignments");
    if (!json.find((row) => row.ID === ID).AwaitedAllocation) free.push(ID);
  }
  return free;
}

/** Registers the job, and lets the agent of its first allocation fall silent after it has reported that status. */
async function loseAgent(job, status = "running") {
  await cluster.register(job);
  while (allocations().length === 0) await cluster.pass(1);
  const [first] = allocations();
  if (status !== "pending") await cluster.report(first, status);
  cluster.quiet.add(first.NodeID);
  await cluster.pass(40);
  return first;
}

async function stop(id: string, query = ""): Promise<void> {
  expect((await cluster.server.ask("DELETE", `/v1/job/${encodeURIComponent(id)}${query}`)).status).toBe(200);
  await cluster.pass(30);
}

async function removeNode({ NodeID }): Promise<void> {
  expect((await cluster.server.ask("PUT", `/v1/node/${NodeID}/purge`)).status).toBe(200);
  cluster.nodes.splice(cluster.nodes.indexOf(NodeID), 1);
  await cluster.pass(2);
}

function problems() {
  const search = new JobProblems().find(cluster.server.state, cluster.clock.nowMs(), 0);
  for (let step = search.next(); ; step = search.next()) if (step.done) return step.value;
}

describe.each([
  ["a migration", MIGRATION],
  ["a launch", SCHEDULE],
])("%s on a silent node", (_name, job) => {
  test.each(["running", "pending"])("has no second copy if it was last reported as %s", async (status) => {
    await loseAgent(job, status);
    await cluster.pass(700);
    expect(allocations().map(({ ClientStatus }) => ClientStatus)).toEqual(["unknown"]);
  });

  test.each(["", "?purge=true"])("holds back the next one after a stop%s, until its node is removed", async (query) => {
    const first = await loseAgent(job);
    for (const id of new Set([job.ID, first.JobID])) await stop(id, query);
    await cluster.register(job);
    await cluster.pass(700);
    expect(await startable()).toEqual([]);
    await removeNode(first);
    await cluster.pass(60);
    expect(await startable()).toHaveLength(1);
  });

  test("is not repeated when its node is removed", async () => {
    const first = await loseAgent(job);
    await removeNode(first);
    await cluster.server.ask("PUT", `/v1/job/${encodeURIComponent(first.JobID)}/evaluate`, {});
    await cluster.pass(2);
    expect(cluster.allocations(first.JobID).map(({ ClientStatus }) => ClientStatus)).toEqual(["lost"]);
    expect(cluster.server.state.get("jobs", jobKey("default", first.JobID)).Status).toBe("dead");
  });

  test("is a problem that names the way out, until its node reports its end", async () => {
    const first = await loseAgent(job);
    expect(problems()).toMatchObject([
      {
        ID: expect.stringMatching(/\/absent-run$/),
        Summary: expect.stringMatching(/may still run on .* no other run starts/),
        Detail: expect.stringMatching(/purge/),
      },
    ]);
    cluster.reconnect(first.NodeID);
    await cluster.pass(1);
    await cluster.report(first, "complete");
    await cluster.pass(1);
    expect(problems()).toEqual([]);
    expect(cluster.allocations(first.JobID)).toHaveLength(1);
  });
});

test("a stopped launch that holds back its schedule is a problem", async () => {
  await stop((await loseAgent(SCHEDULE)).JobID);
  expect(problems().map(({ Summary }) => Summary)).toEqual([expect.stringContaining("so no other run starts")]);
});

test("no launch starts beside one that is still stopping", async () => {
  const first = await loseAgent(SCHEDULE);
  cluster.reconnect(first.NodeID);
  await cluster.pass(1);
  await cluster.report(first, "running");
  await stop(first.JobID);
  await cluster.pass(60);
  expect(allocations()).toHaveLength(1);
  await cluster.report(first, "complete");
  await cluster.pass(60);
  expect(allocations()).toHaveLength(2);
});

test("a migration that waits for an earlier one still does so after its own node was away", async () => {
  await loseAgent(MIGRATION);
  await stop(MIGRATION.ID);
  await cluster.register(MIGRATION);
  const [, next] = allocations();
  cluster.quiet.add(next.NodeID);
  await cluster.secondsUntil(next.NodeID, "disconnected");
  await cluster.pass(2);
  cluster.reconnect(next.NodeID);
  await cluster.pass(2);
  expect(await startable()).toEqual([]);
});

test("the launch of a job file is replaced, as in Nomad", async () => {
  const first = await loseAgent({ ...SCHEDULE, Meta: {} });
  expect(
    cluster
      .allocations(first.JobID)
      .map(({ ClientStatus }) => ClientStatus)
      .sort(),
  ).toEqual(["lost", "pending"]);
});

test.each([
  ["a Compose schedule", SCHEDULE, 409],
  ["a job file", { ...SCHEDULE, Meta: {} }, 200],
])("forcing a launch of %s beside one that may still run", async (_name, job, status) => {
  await loseAgent(job);
  expect((await cluster.server.ask("PUT", `/v1/job/${job.ID}/periodic/force`)).status).toBe(status);
});
