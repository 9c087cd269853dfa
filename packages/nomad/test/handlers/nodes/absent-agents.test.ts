// A machine's containers and its proxy go on while its agent is away.
import { afterEach, expect, test } from "@jest/globals";

import { shop, wantedOf } from "../../../../compose/test/release/projects.js";
import { A, BeatingCluster, C, jobOf, pinnedTo } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const ROUTED = { Networks: [{ Mode: "cluster" }] };

/** The seconds from a canary's health to its promotion. Another node's agent has been quiet for 4 s by then. */
async function secondsUntilPromotion({ group = ROUTED as object, isOff = false, returnsAt = Infinity }) {
  cluster = await BeatingCluster.start();
  const Update = { Canary: 1, AutoPromote: true };
  const version = (tag: string) => jobOf("web", { ...group, Update, Meta: { tag } }, pinnedTo(A));
  await cluster.run(version("1"));
  await cluster.register(version("2"));
  if (isOff) cluster.cutOff(C);
  else cluster.quiet.add(C);
  await cluster.pass(4);
  const canary = cluster.live("web").find(({ Job }) => Job.Version === 1);
  const DeploymentStatus = { Healthy: true, Canary: true, Timestamp: new Date(cluster.clock.nowMs()).toISOString() };
  await cluster.report(canary, "running", { DeploymentStatus });
  let seconds = 0;
  for (; cluster.live("web").length > 1 && seconds < 100; seconds++) {
    if (seconds === returnsAt) cluster.reconnect(C);
    await cluster.pass(1);
  }
  return seconds;
}

test.each([
  ["waits until the agent is back, and has read the routes", { returnsAt: 5 }, 15, 18],
  ["does so also if the node was down meanwhile", { returnsAt: 30 }, 40, 43],
  ["waits at most a minute", {}, 50, 60],
  ["does not wait for a machine that is off", { isOff: true }, 0, 2],
  ["does not wait if no node routes to the job", { group: {} }, 0, 2],
])("a promotion %s", async (_name, situation, least, most) => {
  const seconds = await secondsUntilPromotion(situation);
  expect(seconds).toBeGreaterThanOrEqual(least);
  expect(seconds).toBeLessThanOrEqual(most);
});

test.each([
  ["is left alone", undefined],
  ["is stopped, and run again", ""],
  ["is purged, and run again", "?purge=true"],
])("a Compose migration on a silent node has no second copy for ten minutes, if its job %s", async (_name, query) => {
  cluster = await BeatingCluster.start();
  const [{ Disconnect, ReschedulePolicy }] = wantedOf(shop()).translation.oneShots[0].job.TaskGroups;
  const job = jobOf("migrate", { Disconnect, ReschedulePolicy }, { Type: "batch" });
  const [first] = await cluster.run(job);
  cluster.quiet.add(first.NodeID);
  await cluster.pass(60);
  if (query !== undefined) {
    await cluster.server.ask("DELETE", `/v1/job/migrate${query}`);
    await cluster.pass(2);
    await cluster.register(job);
  }
  async function mayAnotherStart(): Promise<boolean> {
    const other = cluster.live("migrate").find(({ ID }) => ID !== first.ID);
    return other !== undefined && !(await cluster.asNode(other.NodeID, "GET", "assignments")).json[0].AwaitedAllocation;
  }
  await cluster.pass(540);
  expect(await mayAnotherStart()).toBe(false);
  await cluster.pass(40);
  expect(await mayAnotherStart()).toBe(true);
});

test("a name leads to no unhealthy copy while the checks of the other one start again", async () => {
  cluster = await BeatingCluster.start();
  const copies = await cluster.run(jobOf("web", { ...ROUTED, Count: 2 }));
  for (const [at, Health] of ["unknown", "unhealthy"].entries())
    await cluster.report(copies[at], "running", { TaskStates: { t: { State: "running", Health } } });
  await cluster.pass(1);
  const entry = [...cluster.server.state.scan("clusterNetwork")].find(({ Kind }) => Kind === "group");
  expect(entry.Targets).toEqual([copies[0].NetworkStatus.Address]);
});
