import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { FLUSH, missingForTwoNodes, TwoNodes } from "../../support/cluster-network/two-nodes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { until } from "../../support/until.js";

unlessMissing(missingForTwoNodes ?? withoutReleased).describe("the filters of the cluster network", () => {
  let cluster: TwoNodes;
  let db: Allocation, web: Allocation;

  const reaches = (from: Allocation, to: Allocation) =>
    until(async () => (await cluster.probe(from, "who", { host: to.TaskGroup, timeoutMs: 400 })).id === to.ID, to.Name);
  const filters = () =>
    cluster.shell("b", "for one in $(cut -f 1 /proc/net/route); do tc filter show dev $one egress 2>&1 || true; done");

  beforeAll(async () => {
    cluster = await TwoNodes.start();
    [db, web] = await cluster.run(`job "shop" {\n${cluster.group("db", "b")}\n${cluster.group("web", "a")}\n}`);
    await reaches(web, db);
  });

  afterAll(() => cluster?.dispose());

  test("a node that cannot add them keeps its allocations, says why, and takes new ones once it can", async () => {
    await cluster.agents.kill("a", "SIGTERM");
    // With another kind of filter in its place, the kernel refuses the agent's, as it does without the module.
    cluster.shell("a", "tc filter del dev steppe-vxlan egress pref 4649");
    cluster.shell("a", "tc filter add dev steppe-vxlan egress pref 4649 protocol ip u32 match ip dst 192.0.2.1");
    cluster.startAgent("a");
    await until(async () => JSON.stringify(await cluster.api(`/v1/node/${web.NodeID}`)).includes("module cls_bpf"));
    const late = await cluster.submit(`job "late" {\n${cluster.group("g", "a")}\n}`);
    await until(async () => JSON.stringify(await cluster.api("/v1/job/late/evaluations")).includes("missing network"));
    cluster.shell("a", FLUSH);
    await reaches(web, db);
    cluster.shell("a", "tc filter del dev steppe-vxlan egress pref 4649");
    expect(await cluster.running(late)).toHaveLength(1);
  });

  test("a node that goes back to 0.2.0 alone loses them, and so recovers from a reload of the firewall", async () => {
    const program = await buildReleased("4a4472b5", join(cluster.agents.directory, "released"));
    expect(filters()).toContain("bpf");
    await cluster.agents.kill("b", "SIGKILL");
    cluster.startAgent("b", { program });
    await until(() => !filters().includes("bpf"), "the filters to go");
    await reaches(web, db);
    cluster.shell("b", FLUSH);
    await reaches(db, web);
    await reaches(web, db);
  });
});
