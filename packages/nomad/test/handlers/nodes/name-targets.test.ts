import { afterEach, describe, expect, test } from "@jest/globals";
import { lostInstancesOf } from "@steppe/leader";

import { JobProblems } from "../../../src/problems/job-problems.js";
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
  const [CANARY, RELEASE] = [{ Update: { Canary: 1 } }, { Meta: { tag: "2" } }];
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

  const withHealth = (Health: string) => ({ TaskStates: { t: { ...HEALTHY.TaskStates.t, Health } } });
  const rowOf = ({ ID }) => cluster.server.state.get("allocations", ID);
  const liveIDs = () => cluster.live("web").map(({ ID }) => ID);

  /** Lets the agent return while the replacement runs and is not healthy. Its checks have not run again yet. */
  async function returnEarly(group = {}, meanwhile = () => Promise.resolve()) {
    const copy = await lose(group);
    const replacement = cluster.live("web").find(({ ID }) => ID !== copy.ID);
    await cluster.report(replacement, "running", withHealth("unhealthy"));
    await meanwhile();
    cluster.reconnect(copy.NodeID);
    await cluster.pass(2);
    return { copy, replacement };
  }

  test.each([
    ["nothing else happens", {}, undefined],
    ["the count has risen", {}, () => cluster.register(webJob({ Count: 2 }))],
    ["a release has a canary", CANARY, () => cluster.register(webJob({ ...CANARY, ...RELEASE }))],
  ])("outlasts its agent's return until its replacement is healthy, if %s", async (_name, group, meanwhile) => {
    const { copy, replacement } = await returnEarly(group, meanwhile);
    expect(inUse()).toEqual(USED);
    await cluster.report(copy, "running", withHealth("unknown"));
    await cluster.pass(2);
    expect(inUse()).toEqual(USED);
    await cluster.report(copy, "running", HEALTHY);
    // Its services are not registered yet.
    expect(inUse()[1]).toEqual(USED[1]);
    cluster.elect();
    await cluster.pass(30);
    expect(liveIDs()).toEqual(expect.arrayContaining([copy.ID, replacement.ID]));
    await cluster.report(replacement, "running", HEALTHY);
    await cluster.pass(2);
    expect([rowOf(copy).DesiredStatus, rowOf(replacement).DesiredStatus]).toEqual(["stop", "run"]);
  });

  const VERDICT = { DeploymentStatus: { Healthy: true } };
  const drain = ({ NodeID }, Deadline = 3600e9) =>
    cluster.server.ask("PUT", `/v1/node/${NodeID}/drain`, { DrainSpec: { Deadline } });

  async function expectHandover(copy, replacement) {
    await cluster.report(copy, "running", HEALTHY);
    await cluster.pass(30);
    expect(liveIDs().sort()).toEqual([copy.ID, replacement.ID].sort());
    await cluster.report(replacement, "running", HEALTHY);
    await cluster.pass(2);
    expect(liveIDs()).toEqual([replacement.ID]);
  }

  test("gets calls if its agent has left before the first checks after a restart", async () => {
    await lose({}, { ...withHealth("unknown"), ...VERDICT });
    expect(inUse()).toEqual(USED);
  });

  test("gets none if it was still starting", async () => {
    cluster = await BeatingCluster.start();
    await cluster.register(webJob());
    const [copy] = cluster.live("web");
    await cluster.report(copy, "running", { ...withHealth("unknown"), NetworkStatus: { Address: "10.232.0.2" } });
    cluster.quiet.add(copy.NodeID);
    await cluster.pass(70);
    expect([rowOf(copy).ClientStatus, inUse()]).toEqual(["lost", UNUSED]);
  });

  test("counts as healthy in the job's problem while its replacement fails", async () => {
    const { copy, replacement } = await returnEarly();
    await cluster.report(copy, "running", HEALTHY);
    await cluster.report(replacement, "running", { ...withHealth("unhealthy"), DeploymentStatus: { Healthy: false } });
    await cluster.pass(2);
    const search = new JobProblems().find(cluster.server.state, cluster.clock.nowMs(), 0);
    let step = search.next();
    while (!step.done) step = search.next();
    expect(step.value).toMatchObject([{ Severity: "warning", Summary: expect.stringContaining("1 of 1 healthy") }]);
  });

  test.each(["unknown", "healthy"])("outlasts a second absence that begins with the health %s", async (health) => {
    const { copy, replacement } = await returnEarly();
    await cluster.report(copy, "running", { ...withHealth(health), ...VERDICT });
    await cluster.pass(2);
    cluster.quiet.add(copy.NodeID);
    await cluster.pass(70);
    expect([rowOf(copy).ClientStatus, inUse()]).toEqual(["lost", USED]);
    cluster.reconnect(copy.NodeID);
    await cluster.pass(2);
    expect(inUse()).toEqual(USED);
    await expectHandover(copy, replacement);
  });

  test.each(["pending", "running"])("waits on a drained node for a replacement that is %s", async (status) => {
    const copy = await lose();
    const [replacement] = cluster.live("web");
    await cluster.report(replacement, status, withHealth("unhealthy"));
    await drain(copy);
    await cluster.pass(2);
    cluster.reconnect(copy.NodeID);
    await cluster.pass(2);
    expect(inUse()).toEqual(USED);
    await expectHandover(copy, replacement);
  });

  test("waits like that if its agent has left in the middle of a drain with start_first", async () => {
    cluster = await BeatingCluster.start();
    const [copy] = await cluster.run(webJob({ Migrate: { StartFirst: true } }));
    await cluster.report(copy, "running", HEALTHY);
    await drain(copy);
    await cluster.pass(2);
    const replacement = cluster.live("web").find(({ ID }) => ID !== copy.ID);
    await cluster.report(replacement, "running", withHealth("unhealthy"));
    cluster.quiet.add(copy.NodeID);
    await cluster.pass(70);
    expect(inUse()).toEqual(USED);
    cluster.reconnect(copy.NodeID);
    await cluster.pass(2);
    await expectHandover(copy, replacement);
  });

  test("keeps its calls by name from a starting canary while its node is only silent", async () => {
    cluster = await BeatingCluster.start();
    const [copy] = await cluster.run(webJob(CANARY));
    await cluster.report(copy, "running", HEALTHY);
    cluster.quiet.add(copy.NodeID);
    while (!cluster.server.state.get("nodes", copy.NodeID).SilentSince) await cluster.pass(1);
    expect(inUse()[0]).toEqual([]);
    await cluster.register(webJob({ ...CANARY, ...RELEASE }));
    const canary = cluster.live("web").find(({ ID }) => ID !== copy.ID);
    await cluster.report(canary, "running", { ...withHealth("unknown"), NetworkStatus: { Address: "10.232.9.2" } });
    await cluster.pass(1);
    expect([rowOf(copy).ClientStatus, inUse()[0]]).toEqual(["running", USED[0]]);
  });

  test("waits like that with lost_after, if its replacement is to be kept", async () => {
    const { copy, replacement } = await returnEarly({ Disconnect: { LostAfter: 1e12, Reconcile: "keep_replacement" } });
    await cluster.report(copy, "running", HEALTHY);
    await cluster.pass(30);
    expect(liveIDs()).toHaveLength(2);
    await cluster.report(replacement, "running", HEALTHY);
    await cluster.pass(2);
    expect(liveIDs()).toEqual([replacement.ID]);
  });

  test("stays if its replacement fails for good after the return", async () => {
    const { copy, replacement } = await returnEarly({ ReschedulePolicy: { Attempts: 0, Unlimited: false } });
    await cluster.report(copy, "running", HEALTHY);
    await cluster.pass(2);
    await cluster.report(replacement, "failed");
    await cluster.pass(30);
    expect(liveIDs()).toEqual([copy.ID]);
    expect(rowOf(copy).DesiredTransition.Migrate).toBe(false);
  });

  test("stops with its replacement for a release without canaries after the return", async () => {
    const { copy } = await returnEarly();
    await cluster.report(copy, "running", HEALTHY);
    await cluster.pass(2);
    await cluster.register(webJob(RELEASE));
    expect(cluster.live("web").map(({ Job }) => Job.Version)).toEqual([1]);
  });

  test("does not displace a starting replacement after a reboot", async () => {
    const { copy, replacement } = await returnEarly();
    await cluster.report(copy, "pending", withHealth("unhealthy"));
    await cluster.pass(2);
    expect([liveIDs(), inUse()]).toEqual([[replacement.ID], UNUSED]);
  });

  test("gets no calls before its checks pass if its task has started again", async () => {
    const { copy } = await returnEarly();
    const StartedAt = new Date(cluster.clock.nowMs()).toISOString();
    await cluster.report(copy, "running", { TaskStates: { t: { State: "running", Health: "unknown", StartedAt } } });
    await cluster.pass(2);
    expect(inUse()).toEqual(UNUSED);
  });

  test("gives way to a healthy replacement after a reboot, also with lost_after", async () => {
    const { copy, replacement } = await returnEarly({ Disconnect: { LostAfter: 1e12 } });
    await cluster.report(replacement, "running", HEALTHY);
    await cluster.report(copy, "pending", withHealth("unhealthy"));
    await cluster.pass(2);
    expect(liveIDs()).toEqual([replacement.ID]);
  });

  test("gets calls during a release until its canary is promoted", async () => {
    await lose(CANARY);
    await cluster.register(webJob({ ...CANARY, ...RELEASE }));
    await cluster.pass(2);
    expect(inUse()).toEqual(USED);
    const canary = cluster.live("web").find(({ DeploymentStatus }) => DeploymentStatus?.Canary);
    await cluster.report(canary, "running", { ...HEALTHY, DeploymentStatus: { Healthy: true } });
    const promotion = { DeploymentID: canary.DeploymentID, All: true };
    expect((await cluster.server.ask("PUT", `/v1/deployment/promote/${canary.DeploymentID}`, promotion)).status).toBe(
      200,
    );
    await cluster.report(canary, "running", withHealth("unhealthy"));
    await cluster.pass(2);
    expect(inUse()).toEqual(UNUSED);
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
    ["a release", () => cluster.register(webJob(RELEASE))],
    ["the removal of its node", ({ NodeID }) => cluster.server.ask("PUT", `/v1/node/${NodeID}/purge`)],
  ])("gets none after %s", async (_name, act) => {
    const copy = await lose();
    expect(inUse()).toEqual(USED);
    await act(copy);
    await cluster.pass(1);
    expect(inUse()).toEqual(UNUSED);
  });

  test("gets none if it was unhealthy", async () => {
    const { ID } = await lose({}, withHealth("unhealthy"));
    expect([cluster.server.state.get("allocations", ID).ClientStatus, ...inUse()]).toEqual(["lost", ...UNUSED]);
  });

  test.each([
    ["has a sticky disk", { EphemeralDisk: { Sticky: true } }],
    ["is stopped by its node", { Disconnect: { StopOnClientAfter: 5e9 } }],
  ])("gets none beside a starting replacement if it %s", async (_name, group) => {
    const { ID } = await lose(group);
    await cluster.report(cluster.live("web")[0], "running", withHealth("unhealthy"));
    await cluster.pass(1);
    expect([cluster.server.state.get("allocations", ID).ClientStatus, ...inUse()]).toEqual(["lost", ...UNUSED]);
  });
});
