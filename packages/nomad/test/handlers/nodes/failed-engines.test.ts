import { afterEach, expect, test } from "@jest/globals";
import { awaitedDisksOf } from "@steppe/leader";
import { runToCompletion } from "@steppe/shared";
import { ENGINE_WAIT_EVENT, FAILED_SOCKETS_ATTRIBUTE } from "@steppe/structs";

import { JobProblems } from "../../../src/problems/job-problems.js";
import { engineProblems } from "../../../src/problems/machine-problems.js";
import { addWorker } from "../scheduling.js";
import { A, B, BeatingCluster, jobOf, pinnedTo } from "./beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const Tasks = [{ Name: "t", Driver: "docker", Config: { image: "app" }, Resources: { CPU: 10, MemoryMB: 10 } }];
const WAITING = { TaskStates: { t: { State: "pending", Events: [{ Type: ENGINE_WAIT_EVENT }] } } };

function setEngine(id: string, Healthy: boolean): Promise<void> {
  const { Attributes } = cluster.server.state.get("nodes", id);
  const Drivers = { docker: { Detected: true, Healthy } };
  return addWorker(cluster.server, id, { Attributes, Drivers, ComputedClass: `engine is healthy: ${Healthy}` });
}

/** Runs a job on node A, whose engine then fails. Node B has no engine yet. */
async function failUnder(Type: string, group = {}) {
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  await setEngine(A, true);
  const [alloc] = await cluster.run(jobOf("j", { Tasks, ...group }, { Type }));
  await setEngine(A, false);
  await cluster.report(alloc, "pending", WAITING);
  return alloc;
}

test.each(["service", "batch"])("a %s allocation that waits for its engine moves after a while", async (Type) => {
  const { ID } = await failUnder(Type);
  await setEngine(B, true);
  await cluster.pass(20);
  expect(cluster.live("j")).toMatchObject([{ ID }]);
  await cluster.pass(15);
  expect(cluster.live("j")).toMatchObject([{ NodeID: B, PreviousAllocation: ID }]);
});

test("it also moves if only its socket of a healthy Podman driver has failed", async () => {
  const setPodman = (id: string, Attributes = {}) =>
    addWorker(cluster.server, id, {
      Attributes: cluster.server.state.get("nodes", id).Attributes,
      Drivers: { podman: { Detected: true, Healthy: true, Attributes } },
    });
  cluster = await BeatingCluster.start({ nodes: [A, B] });
  await setPodman(A);
  const [alloc] = await cluster.run(jobOf("j", { Tasks: [{ ...Tasks[0], Driver: "podman" }] }));
  await setPodman(A, { [FAILED_SOCKETS_ATTRIBUTE]: "apps" });
  await cluster.report(alloc, "pending", WAITING);
  await setPodman(B);
  await cluster.pass(35);
  expect(cluster.live("j")).toMatchObject([{ NodeID: B, PreviousAllocation: alloc.ID }]);
});

test("it stays until another node can take it, also under a new leader and in a deployment", async () => {
  const { ID } = await failUnder("service");
  await cluster.register(jobOf("j", { Tasks }, { Priority: 60 }));
  cluster.elect();
  await cluster.pass(70);
  expect(cluster.live("j")).toMatchObject([{ ID }]);
  await setEngine(B, true);
  await cluster.pass(35);
  expect(cluster.live("j")).toMatchObject([{ NodeID: B }]);
});

test.each([
  ["is pinned", "service", pinnedTo(A)],
  ["has a sticky disk", "service", { EphemeralDisk: { Sticky: true } }],
  ["forbids rescheduling", "batch", { ReschedulePolicy: { Attempts: 0 } }],
])("it stays if it %s", async (_, Type, group) => {
  const { ID } = await failUnder(Type, group);
  await setEngine(B, true);
  await cluster.pass(70);
  expect(cluster.live("j")).toMatchObject([{ ID }]);
});

const STICKY = { EphemeralDisk: { Sticky: true } };
const awaitedDisks = (evaluations = [...cluster.server.state.scan("evaluations")]) =>
  awaitedDisksOf(cluster.server.state, [...cluster.server.state.scan("jobs")][0], evaluations);
const onNode = (action: string, body: object) => cluster.server.ask("PUT", `/v1/node/${A}/${action}`, body);
const release = (group: object) => cluster.register(jobOf("j", { Tasks, ...group, Meta: { release: "2" } }));

test.each([
  ["a release", () => release(STICKY)],
  ["a reschedule", (alloc) => cluster.report(alloc, "failed")],
  ["a stop and a start", () => cluster.server.ask("DELETE", "/v1/job/j").then(() => release(STICKY))],
  ["alloc stop", ({ ID }) => cluster.server.ask("PUT", `/v1/allocation/${ID}/stop`)],
])("%s waits for the engine of the node that has the sticky disk", async (_, act) => {
  const alloc = await failUnder("service", STICKY);
  await setEngine(B, true);
  await act(alloc);
  await cluster.pass(70);
  expect(cluster.allocations("j")).toMatchObject([{ ID: alloc.ID }]);
  expect((await cluster.server.get("/v1/job/j/why")).text).toContain("until its container engine responds");
  expect(awaitedDisks()).toMatchObject([{ TaskGroup: "g", NodeID: A }]);
  await setEngine(A, true);
  await cluster.pass(2);
  expect(cluster.live("j")).toMatchObject([{ NodeID: A, PreviousAllocation: alloc.ID }]);
  expect(awaitedDisks()).toEqual([]);
});

test("system gc keeps the record of a wait until the wait has ended", async () => {
  const alloc = await failUnder("service", STICKY);
  const records = () => [...cluster.server.state.scan("evaluations")].filter(({ AwaitedDisks }) => AwaitedDisks);
  await cluster.server.ask("PUT", `/v1/allocation/${alloc.ID}/stop`);
  await cluster.pass(70);
  expect(records().length).toBeGreaterThan(1);
  await cluster.loops.garbageCollector.collect(true);
  expect(records()).toHaveLength(1);
  expect(awaitedDisks()).toMatchObject([{ TaskGroup: "g", NodeID: A }]);
  await setEngine(A, true);
  await cluster.pass(2);
  await cluster.loops.garbageCollector.collect(true);
  expect(records()).toEqual([]);
});

test("a wait that a count of 0 has ended stays ended when its later evaluations are deleted", async () => {
  const alloc = await failUnder("service", STICKY);
  await cluster.server.ask("PUT", `/v1/allocation/${alloc.ID}/stop`);
  await cluster.pass(1);
  expect(awaitedDisks()).toHaveLength(1);
  await release({ ...STICKY, Count: 0 });
  await cluster.pass(70);
  const evaluations = [...cluster.server.state.scan("evaluations")];
  const { SnapshotIndex } = evaluations.find(({ AwaitedDisks }) => AwaitedDisks);
  expect(awaitedDisks(evaluations.filter((one) => one.SnapshotIndex <= SnapshotIndex))).toEqual([]);
});

test("a service that is started again, and waits for that engine, is pending and a problem", async () => {
  const alloc = await failUnder("service", STICKY);
  await setEngine(B, true);
  await cluster.server.ask("DELETE", "/v1/job/j");
  await cluster.pass(1);
  await cluster.report(alloc, "complete", { TaskStates: { t: { State: "dead", StartedAt: "2026-01-01T00:00:00Z" } } });
  await release(STICKY);
  await cluster.pass(100);
  expect((await cluster.server.get("/v1/job/j")).json).toMatchObject({ Status: "pending" });
  const problems = () => runToCompletion(new JobProblems().find(cluster.server.state, cluster.clock.nowMs(), 0));
  expect(problems()).toMatchObject([{ Severity: "critical", Summary: expect.stringContaining("cannot be placed") }]);
  expect(problems()[0].Detail).toContain("with its sticky disk, until its container engine responds");
  await setEngine(A, true);
  await cluster.pass(2);
  expect(cluster.live("j")).toMatchObject([{ NodeID: A }]);
  expect(problems()).toEqual([]);
});

test.each([
  ["the disk migrates", { EphemeralDisk: { Sticky: true, Migrate: true } }, () => undefined],
  ["the node becomes ineligible", STICKY, () => onNode("eligibility", { Eligibility: "ineligible" })],
  ["the node is drained", STICKY, () => onNode("drain", { DrainSpec: { Deadline: 3600e9 } })],
])("a release does not wait for that engine if %s", async (_, group, act) => {
  await failUnder("service", group);
  await setEngine(B, true);
  await release(group);
  await act();
  await cluster.pass(3);
  expect(cluster.live("j")).toMatchObject([{ NodeID: B }]);
});

test("a container that has outlived its engine stays, and the node is a problem until the engine returns", async () => {
  const alloc = await failUnder("service");
  await cluster.report(alloc, "running", { TaskStates: { t: { State: "running" } } });
  await setEngine(B, true);
  await cluster.pass(70);
  expect(cluster.live("j")).toMatchObject([{ ID: alloc.ID }]);
  const problems = () => engineProblems(cluster.server.state, [...cluster.server.state.scan("nodes")]);
  expect(problems()).toMatchObject([{ Summary: "The container engine of node-a does not respond" }]);
  await setEngine(A, true);
  expect(problems()).toEqual([]);
});
