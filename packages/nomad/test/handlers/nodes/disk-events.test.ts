import { expect, test } from "@jest/globals";
import type { AssignedDisk, Job } from "@steppe/structs";

import { stickyDiskProblems } from "../../../src/problems/sticky-disk-problems.js";
import { jobInput, secretOf, TestServer, uuid } from "../fixture.js";

const NODE = uuid("a");

test("a node gets one event when its disk is nearly full, and one when it has room again", async () => {
  const server = new TestServer();
  await server.addNode(NODE);
  const row = server.state.get("nodes", NODE);
  const low = { "unique.storage.low": "/var/lib/steppe" };
  for (const Attributes of [{}, low, low, {}])
    await server.ask("PUT", `/v1/node/${NODE}/register`, { Node: { ...row, Attributes } }, secretOf(NODE));

  expect(server.state.get("nodes", NODE)?.Events.map(({ Message }) => Message)).toEqual([
    "Node registered",
    "The disk of /var/lib/steppe is nearly full: the node takes no additional work",
    "The disk has room again",
  ]);
});

test("a registration that a newer one has overtaken does not bring a full disk back", async () => {
  const server = new TestServer();
  await server.addNode(NODE);
  const row = server.state.get("nodes", NODE);
  const register = (Attributes: object, Order: object) =>
    server.ask("PUT", `/v1/node/${NODE}/register`, { Node: { ...row, Attributes }, Order }, secretOf(NODE));
  const low = { "unique.storage.low": "/var/lib/steppe" };
  await register({ "kernel.name": "linux" }, { Term: 2, Number: 5 });
  await register(low, { Term: 2, Number: 4 });
  await register(low, { Term: 1, Number: 9 });

  expect(server.state.get("nodes", NODE)?.Attributes).toEqual({ "kernel.name": "linux" });
});

test("a node gets one event for a sticky disk that it keeps", async () => {
  const server = new TestServer();
  await server.addNode(NODE);
  const row = server.state.get("nodes", NODE);
  const kept = { "unique.storage.kept.1234": "/var/lib/steppe/alloc/1234 until 2027-01-07" };
  for (const Attributes of [kept, kept, {}])
    await server.ask("PUT", `/v1/node/${NODE}/register`, { Node: { ...row, Attributes } }, secretOf(NODE));

  expect(server.state.get("nodes", NODE)?.Events.map(({ Message }) => Message)).toEqual([
    "Node registered",
    "No allocation has taken over a sticky disk. Its files stay in /var/lib/steppe/alloc/1234 until 2027-01-07",
  ]);
});

/** An allocation with a migrating disk that has ended, and the means to read its assignment. */
async function endedAllocation() {
  const server = new TestServer();
  const [old, next] = [uuid("b"), uuid("c")];
  await server.addNode(NODE);
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") });
  const job = (): Job => server.state.get("jobs", "default\0web") as Job;
  const EphemeralDisk = { Sticky: true, Migrate: true, SizeMB: 300 };
  const TaskGroups = job().TaskGroups.map((group) => ({ ...group, EphemeralDisk }));
  await server.ask("PUT", "/v1/jobs", { Job: { ...job(), TaskGroups } });
  server.place(job(), old, NODE);
  const report = (ID: string, ClientStatus: string, TaskStates = {}) =>
    server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs: [{ ID, ClientStatus, TaskStates }] }, secretOf(NODE));
  await report(old, "failed");
  const assignment = async (id: string) => {
    const { json } = await server.ask("GET", `/v1/node/${NODE}/assignments`, undefined, secretOf(NODE));
    return (json as (AssignedDisk & { ID: string })[]).find(({ ID }) => ID === id);
  };
  /** The node's blocking query returns when this index rises. */
  const index = async () => {
    const { headers } = await server.ask("GET", `/v1/node/${NODE}/assignments`, undefined, secretOf(NODE));
    return Number(headers["X-Nomad-Index"]);
  };
  return { server, job, old, next, report, assignment, index };
}

test("a purge releases a sticky disk, and a stop does not", async () => {
  const { server, old, assignment, index } = await endedAllocation();
  await server.ask("DELETE", "/v1/job/web");
  expect(await assignment(old)).not.toHaveProperty("DiskReleased");
  const before = await index();
  await server.ask("DELETE", "/v1/job/web?purge=true");
  expect(await index()).toBeGreaterThan(before);
  expect(await assignment(old)).toMatchObject({ DiskReleased: true });
});

test("a successor learns where the disk is, and releases it by starting with a copy", async () => {
  const { server, job, old, next, report, assignment, index } = await endedAllocation();
  server.place(job(), next, NODE, { PreviousAllocation: old });
  expect(await assignment(next)).toMatchObject({ DiskNodeName: server.state.get("allocations", old)?.NodeName });
  const started = (Message: string) => ({
    t: { State: "running", StartedAt: "2026-01-01T00:00:00Z", Events: [{ Type: "Disk Migration", Message }] },
  });
  await report(next, "running", started("Starting with an empty disk"));
  expect(await assignment(old)).not.toHaveProperty("DiskReleased");
  const before = await index();
  await report(next, "running", started(`Received the disk of allocation ${old}`));
  expect(await index()).toBeGreaterThan(before);
  expect(await assignment(old)).toMatchObject({ DiskReleased: true });
});

test("a node learns that a copy which it has stopped earlier has started elsewhere without its disk", async () => {
  const { server, job, old, next, assignment, index } = await endedAllocation();
  const other = uuid("e");
  await server.addNode(other);
  server.place(job(), next, other, { PreviousAllocation: old });
  expect(await assignment(old)).not.toHaveProperty("DiskStranded");
  const before = await index();
  const Allocs = [{ ID: next, ClientStatus: "running" }];
  await server.ask("PUT", `/v1/node/${other}/allocations`, { Allocs }, secretOf(other));
  expect(await index()).toBeGreaterThan(before);
  expect(await assignment(old)).toMatchObject({ DiskStranded: true });
});

test.each([
  ["until you delete them", ["Allocation 1234 was replaced without its sticky disk, whose only copy is on n1"]],
  ["until 2027-01-04", ["Allocation 1234 has left a sticky disk, which n1 deletes on 2027-01-04"]],
  ["until 2027-01-05", []],
  ["until 2027-01-02 (a canary's)", []],
])("the problems of a disk that is kept %s", (ending, expected) => {
  const node = { ID: NODE, Name: "n1", Status: "ready", Attributes: { "unique.storage.kept.1234": `/a ${ending}` } };
  const found = stickyDiskProblems(new TestServer().state, node, Date.parse("2027-01-01T12:00:00Z"));
  expect(found.map(({ Summary }) => Summary)).toEqual(expected);
});

test("a disk that its node keeps for a moved copy is a problem only once that has a replacement", async () => {
  const { server, job, old, next } = await endedAllocation();
  const Attributes = { [`unique.storage.kept.${old}`]: "/a until you delete them" };
  const problems = () => stickyDiskProblems(server.state, { ...server.state.get("nodes", NODE), Attributes }, 0);
  expect(problems()).toEqual([]);
  server.place(job(), next, NODE, { PreviousAllocation: old });
  expect(problems()).toHaveLength(1);
});

test("a copy that is replaced while its node is down is a problem at once", async () => {
  const { server, job, next } = await endedAllocation();
  const lost = uuid("d");
  const TaskStates = { web: { State: "running", StartedAt: "2026-01-01T00:00:00Z" } };
  server.place(job(), lost, NODE, { ClientStatus: "lost", TaskStates });
  const problems = () => stickyDiskProblems(server.state, { ...server.state.get("nodes", NODE), Status: "down" }, 0);
  expect(problems()).toEqual([]);
  server.place(job(), next, NODE, { PreviousAllocation: lost });
  expect(problems()).toMatchObject([{ Summary: expect.stringContaining("replaced without its sticky disk") }]);
});

/** The allocations that the problems name, for a node that has gone down at this time. */
const strandedAt = (server: TestServer, StatusUpdatedAt: number): string[] =>
  stickyDiskProblems(server.state, { ...server.state.get("nodes", NODE), Status: "down", StatusUpdatedAt }, 0).map(
    ({ Subject }) => Subject.split("/")[1],
  );
const STARTED = { web: { State: "dead", StartedAt: "2026-01-01T00:00:00Z" } };

test.each([
  ["has the disk of one that has", STARTED, true],
  ["follows none that has", {}, false],
])("a lost copy that has not started, and %s", async (_name, TaskStates, isProblem) => {
  const { server, job, next } = await endedAllocation();
  const [first, lost] = [uuid("d"), uuid("e")];
  server.place(job(), first, NODE, { ClientStatus: "complete", TaskStates });
  server.place(job(), lost, NODE, { ClientStatus: "lost", PreviousAllocation: first });
  server.place(job(), next, NODE, { PreviousAllocation: lost });
  expect(strandedAt(server, 0)).toEqual(isProblem ? [lost.slice(0, 8)] : []);
});

test("a copy that had ended before its node went down is a problem if its successor starts empty since", async () => {
  const { server, job, old, next, report } = await endedAllocation();
  const ended = uuid("d");
  server.place(job(), ended, NODE, { ClientStatus: "complete", TaskStates: STARTED, PreviousAllocation: old });
  server.place(job(), next, NODE, { PreviousAllocation: ended });
  expect(strandedAt(server, 100)).toEqual([]);
  const event = { Type: "Disk Migration", Message: "Starting with an empty disk: no node", Time: 150e9 };
  await report(next, "running", { t: { State: "running", Events: [event] } });
  expect([strandedAt(server, 100), strandedAt(server, 200)]).toEqual([[ended.slice(0, 8)], []]);
});
