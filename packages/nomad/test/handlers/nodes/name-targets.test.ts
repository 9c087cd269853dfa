import { afterEach, describe, expect, test } from "@jest/globals";
import { lostInstancesOf } from "@steppe/leader";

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

describe("a lost copy whose machine may still run", () => {
  const ROUTE = "shop.example.com";
  const Services = [{ Name: "web", Provider: "nomad", PortLabel: "8000", AddressMode: "alloc", HTTPS: [ROUTE] }];
  const webJob = (group = {}) => jobOf("web", { Networks: [{ Mode: "cluster" }], Services, ...group });
  const HEALTHY = { TaskStates: { t: { State: "running", Health: "healthy", StartedAt: "2026-01-01T00:00:00Z" } } };
  const inUse = () => [
    [...cluster.server.state.scan("clusterNetwork")].find(({ Kind }) => Kind === "group")?.LostTargets ?? [],
    lostInstancesOf(cluster.server.state, ROUTE, "default").map(({ Address, Port }) => `${Address}:${Port}`),
  ];
  const [USED, UNUSED] = [
    [["10.232.0.2"], ["10.232.0.2:8000"]],
    [[], []],
  ];

  async function lose(group = {}, report = HEALTHY) {
    cluster = await BeatingCluster.start();
    const [copy] = await cluster.run(webJob(group));
    await cluster.report(copy, "running", report);
    cluster.quiet.add(copy.NodeID);
    await cluster.pass(70);
    return copy;
  }

  test("gets calls until its replacement is healthy", async () => {
    await lose();
    const [replacement] = cluster.live("web");
    const starting = { t: { State: "running", Health: "unhealthy" } };
    await cluster.report(replacement, "running", { TaskStates: starting, NetworkStatus: { Address: "10.232.9.2" } });
    await cluster.pass(1);
    expect(inUse()).toEqual(USED);
    await cluster.report(replacement, "running", HEALTHY);
    await cluster.pass(1);
    expect(inUse()[0]).toEqual([]);
  });

  test("is not kept by its returning node after its own stop", async () => {
    const { ID, NodeID } = await lose();
    await cluster.server.ask("PUT", `/v1/allocation/${ID}/stop`);
    cluster.reconnect(NodeID);
    await cluster.pass(2);
    expect(cluster.live("web").map((copy) => copy.ID === ID)).toEqual([false]);
  });

  test("still gets them after a higher count", async () => {
    await lose();
    await cluster.register(webJob({ Count: 2 }));
    expect(inUse()).toEqual(USED);
  });

  test.each([
    ["a stop", () => cluster.server.ask("DELETE", "/v1/job/web")],
    ["its own stop", ({ ID }) => cluster.server.ask("PUT", `/v1/allocation/${ID}/stop`)],
    ["a count of 0", () => cluster.register(webJob({ Count: 0 }))],
    ["a release", () => cluster.register(webJob({ Meta: { tag: "2" } }))],
    ["the removal of its node", ({ NodeID }) => cluster.server.ask("PUT", `/v1/node/${NodeID}/purge`)],
  ])("gets none after %s", async (_name, act) => {
    const copy = await lose();
    expect(inUse()).toEqual(USED);
    await act(copy);
    await cluster.pass(1);
    expect(inUse()).toEqual(UNUSED);
  });

  test.each([
    ["was unhealthy", {}, { TaskStates: { t: { ...HEALTHY.TaskStates.t, Health: "unhealthy" } } }],
    ["has a sticky disk", { EphemeralDisk: { Sticky: true } }, HEALTHY],
    ["is stopped by its node", { Disconnect: { StopOnClientAfter: 5e9 } }, HEALTHY],
  ])("gets none if it %s", async (_name, group, report) => {
    const { ID } = await lose(group, report);
    expect([cluster.server.state.get("allocations", ID).ClientStatus, ...inUse()]).toEqual(["lost", ...UNUSED]);
  });
});
