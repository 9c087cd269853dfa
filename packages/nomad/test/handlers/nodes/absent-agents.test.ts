// A machine's containers and its proxy go on while its agent is away.
import { afterEach, expect, test } from "@jest/globals";

import { shop, wantedOf } from "../../../../compose/test/release/projects.js";
import { BeatingCluster, jobOf } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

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
