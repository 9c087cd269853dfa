import { afterEach, expect, test } from "@jest/globals";

import { BeatingCluster, jobOf } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

test("a name leads to no unhealthy copy while the checks of the other one start again", async () => {
  cluster = await BeatingCluster.start();
  const copies = await cluster.run(jobOf("web", { Networks: [{ Mode: "cluster" }], Count: 2 }));
  for (const [at, Health] of ["unknown", "unhealthy"].entries())
    await cluster.report(copies[at], "running", { TaskStates: { t: { State: "running", Health } } });
  await cluster.pass(1);
  const entry = [...cluster.server.state.scan("clusterNetwork")].find(({ Kind }) => Kind === "group");
  expect(entry.Targets).toEqual([copies[0].NetworkStatus.Address]);
});
