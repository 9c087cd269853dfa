import { expect, test } from "@jest/globals";
import { NETWORK_ATTRIBUTES } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import { LeaderLoops } from "../../src/leader-loops.js";
import { makeJob, TestLeader } from "../fixtures.js";

test.each(["the leader", "a new leader"])("%s replaces only services with a port on a lost address", async (who) => {
  const leader = new TestLeader();
  const loops = new LeaderLoops(leader);
  const node = leader.addNode();
  const group = { Networks: [{ DynamicPorts: [{ Label: "http" }] }] };
  const [service, system, batch] = ["service", "system", "batch"].map((type) => makeJob({ id: type, type, group }));
  const jobs = [service, system, batch, makeJob({ id: "portless" })];
  const addressOf = (job) => leader.live(job)[0]?.AllocatedResources.Shared.Ports[0].HostIP;
  const others = () => jobs.slice(2).flatMap((job) => leader.live(job));
  loops.start();
  try {
    for (const job of jobs) leader.register(job);
    await until(() => jobs.every((job) => leader.live(job).length === 1));
    for (const job of jobs) leader.report(leader.live(job), "running", true);
    const before = others();
    if (who === "a new leader") loops.stop();
    const moved = JSON.parse(JSON.stringify(node).replaceAll("10.0.0.1", "10.1.0.1"));
    leader.addNode({ ...moved, Attributes: { ...node.Attributes, [NETWORK_ATTRIBUTES.lostAddresses]: "10.0.0.1" } });
    loops.start();
    await until(() => [service, system].every((job) => addressOf(job) === "10.1.0.1"), "the replacements");
    expect(others()).toEqual(before);
    expect(leader.state.count("allocations")).toBe(6);
  } finally {
    loops.stop();
  }
});
