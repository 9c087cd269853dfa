import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { EVICTION_EVENT } from "@steppe/structs";

import { A, B, BeatingCluster, jobOf } from "./beating-cluster.js";

const JOB = jobOf("logs", { Update: { MaxParallel: 0 } }, { Type: "system" });
let cluster: BeatingCluster;

beforeEach(async () => {
  cluster = await BeatingCluster.start({ nodes: [A] });
  await cluster.run(JOB);
});
afterEach(() => cluster.loops.stop());

const copy = () => cluster.live("logs").find(({ NodeID }) => NodeID === A);

async function fail(Type = EVICTION_EVENT): Promise<void> {
  const FinishedAt = new Date(cluster.clock.nowMs()).toISOString();
  const t = { State: "dead", Failed: true, FinishedAt, Events: [{ Type, Time: 1, DisplayMessage: "the cause" }] };
  await cluster.report(copy(), "failed", { TaskStates: { t } });
  await cluster.pass(1);
}

/** Rounded to tens. */
async function secondsUntilReturn(): Promise<number> {
  let seconds = 0;
  for (; !copy() && seconds < 200; seconds++) await cluster.pass(1);
  return Math.round(seconds / 10) * 10;
}

async function offerDisk(DiskMB: number): Promise<void> {
  const row = cluster.server.state.get("nodes", A);
  const Node = { ...row, NodeResources: { ...row.NodeResources, Disk: { DiskMB } } };
  expect((await cluster.asNode(A, "PUT", "register", { Node })).status).toBe(200);
}

test("an evicted system allocation returns, later each time, and no other evaluation shortens the wait", async () => {
  await fail();
  expect((await cluster.server.ask("GET", "/v1/jobs/statuses")).text).toContain("will be rescheduled");
  expect(await secondsUntilReturn()).toBe(30);
  await fail();
  await cluster.addNode(B);
  expect(await secondsUntilReturn()).toBe(120);
  expect(cluster.live("logs")).toHaveLength(2);
});

test("it returns only when its node has room again", async () => {
  await offerDisk(1);
  await fail();
  await cluster.pass(60);
  expect(copy()).toBeUndefined();
  await offerDisk(10_000);
  expect(await secondsUntilReturn()).toBe(0);
});

test.each([
  ["a new version", () => cluster.register({ ...JOB, Meta: { version: "2" } })],
  [
    "a forced reschedule",
    () => cluster.server.ask("PUT", "/v1/job/logs/evaluate", { EvalOptions: { ForceReschedule: true } }),
  ],
])("%s does not wait", async (_, act) => {
  await fail();
  await act();
  expect(await secondsUntilReturn()).toBe(0);
});

test("a system allocation that has failed for another reason stays failed", async () => {
  await fail("Not Restarting");
  await cluster.pass(60);
  expect(copy()).toBeUndefined();
});
