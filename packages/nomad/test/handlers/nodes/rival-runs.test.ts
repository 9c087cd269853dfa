// Runs of one Compose service can belong to different jobs. A node starts the later one when the earlier has ended.
import { afterEach, beforeEach, describe, expect, jest, test } from "@jest/globals";
import { oneOffJob } from "@steppe/compose";
import { earlierRivals } from "@steppe/leader";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { shop, wantedOf } from "../../../../compose/test/release/projects.js";
import { JobProblems } from "../../../src/problems/job-problems.js";
import { BeatingCluster, jobOf } from "./beating-cluster.js";

let cluster: BeatingCluster;
beforeEach(async () => void (cluster = await BeatingCluster.start()));
afterEach(() => cluster.loops.stop());

/** The translated job, with a task that the test's nodes accept. */
function runnable({ job: { ID, Type, Meta, Periodic, TaskGroups } }) {
  const [{ Name, Disconnect, ReschedulePolicy }] = TaskGroups;
  return jobOf(ID, { Name, Disconnect, ReschedulePolicy }, { Type, Meta, Periodic });
}

const yearly = (name: string) => `${name}: { image: app, x-schedule: "0 0 29 2 *" }`;
const { translation } = wantedOf([...shop(), yearly("report"), yearly("summary")]);
const [migration] = translation.oneShots;
const [MIGRATION, REPORT, SUMMARY] = [migration, ...translation.schedules].map(runnable);

/** `steppe compose run` of the job's last service. */
function commandOf({ job: input }, nonce = "aaaaaa") {
  const job = canonicalizeJob(decodeJob(input));
  const group = job.TaskGroups.at(-1);
  const request = { project: "shop", nonce, command: [], environment: {} };
  const source = { job, group, task: group.Tasks[0], isReleased: true, variables: [], values: [] };
  return runnable(oneOffJob(request, source));
}

const newest = () => [...cluster.server.state.scanIndex("allocations", "byCreate")].at(-1);

/** Resolves with the allocation of the job, or of its launch. */
async function begin(job) {
  const before = newest();
  await cluster.register(job);
  if (job.Periodic) expect((await cluster.server.ask("PUT", `/v1/job/${job.ID}/periodic/force`)).status).toBe(200);
  await cluster.pass(1);
  expect(newest().ID).not.toBe(before?.ID);
  return newest();
}

async function start(job) {
  const alloc = await begin(job);
  await cluster.report(alloc, "running");
  return alloc;
}

async function assignmentOf({ ID, NodeID }) {
  const { json, headers } = await cluster.asNode(NodeID, "GET", "assignments");
  return { ...json.find((row) => row.ID === ID), index: Number(headers["X-Nomad-Index"]) };
}
const awaitedBy = async (alloc) => (await assignmentOf(alloc)).AwaitedAllocation;

async function stop(id: string, query = ""): Promise<void> {
  expect((await cluster.server.ask("DELETE", `/v1/job/${encodeURIComponent(id)}${query}`)).status).toBe(200);
  await cluster.pass(1);
}

/** The index has to rise with the end of the wait, and must not fall afterwards, or the node's watch would miss it. */
async function expectToFollow(later, earlier): Promise<void> {
  const waiting = await assignmentOf(later);
  expect(waiting.AwaitedAllocation).toBe(earlier.ID);
  expect(await awaitedBy(earlier)).toBeUndefined();
  await cluster.report(earlier, "complete");
  const free = await assignmentOf(later);
  expect(free.AwaitedAllocation).toBeUndefined();
  expect(free.index).toBeGreaterThan(waiting.index);
  await cluster.report(later, "running");
  expect((await assignmentOf(later)).index).toBeGreaterThanOrEqual(free.index);
}

test.each([
  ["a command", "its migration", commandOf(migration), MIGRATION],
  ["a migration", "its command", MIGRATION, commandOf(migration)],
  ["a command", "its launch", commandOf(translation.schedules[0]), REPORT],
  ["a launch", "its command", REPORT, commandOf(translation.schedules[0])],
  ["a migration's command", "another", commandOf(migration, "bbbbbb"), commandOf(migration)],
])("%s waits for %s", async (_later, _earlier, later, earlier) => {
  const first = await start(earlier);
  await expectToFollow(await begin(later), first);
});

test.each([
  ["a command of another service", MIGRATION, commandOf(translation.schedules[0])],
  ["a command of a service that keeps running", commandOf(translation.main, "bbbbbb"), commandOf(translation.main)],
  ["the launch of another schedule", SUMMARY, REPORT],
  ["the migration of another project", MIGRATION, { ...MIGRATION, ID: "shop2-m", Meta: { compose_project: "shop2" } }],
])("nothing waits for %s", async (_name, later, earlier) => {
  await start(earlier);
  expect(await awaitedBy(await begin(later))).toBeUndefined();
});

test("a new schedule does not wait for a command of a schedule that stays", async () => {
  await cluster.register(REPORT);
  await start(commandOf(translation.schedules[0]));
  expect(await awaitedBy(await begin(SUMMARY))).toBeUndefined();
});

test("the search for a command's rivals reads the project's jobs once, however many commands have run", async () => {
  await cluster.register(REPORT);
  for (const nonce of ["aaaaaa", "bbbbbb", "cccccc"]) await start(commandOf(translation.schedules[0], nonce));
  const run = await begin(commandOf(migration));
  const { state } = cluster.server;
  const scans = jest.spyOn(state, "withPrefix");
  expect(earlierRivals(state, run)).toEqual([]);
  expect(scans.mock.calls.filter(([table]) => table === "jobs")).toHaveLength(1);
});

test("a command on a silent node holds back the migration, and is a problem, until that node is removed", async () => {
  await cluster.report(await begin(MIGRATION), "complete");
  const first = await start(commandOf(migration));
  cluster.quiet.add(first.NodeID);
  await cluster.pass(700);
  await stop(first.JobID, "?purge=true");
  const later = await begin({ ...MIGRATION, Meta: { ...MIGRATION.Meta, compose_revision: "2" } });
  expect(await awaitedBy(later)).toBe(first.ID);
  const search = new JobProblems().find(cluster.server.state, cluster.clock.nowMs(), 0);
  let step = search.next();
  while (!step.done) step = search.next();
  expect(step.value).toMatchObject([{ Summary: expect.stringMatching(/shop-migrate may still run on/) }]);
  await cluster.server.ask("PUT", `/v1/node/${first.NodeID}/purge`);
  expect(await awaitedBy(later)).toBeUndefined();
});

describe("the launch of a removed schedule", () => {
  test.each(["", "?purge=true"])("holds back that of a new one, after a stop%s", async (query) => {
    const first = await start(REPORT);
    await stop(REPORT.ID, query);
    await expectToFollow(await begin(SUMMARY), first);
  });

  test.each([
    ["a launch", "a command", SUMMARY, commandOf(translation.schedules[0])],
    ["a command", "a launch", commandOf(translation.schedules[1]), REPORT],
  ])("is not the only run to wait for: %s of the new one waits for %s", async (_later, _earlier, later, earlier) => {
    await cluster.register(REPORT);
    const first = await start(earlier);
    await stop(REPORT.ID, "?purge=true");
    await cluster.register(SUMMARY);
    await expectToFollow(await begin(later), first);
  });

  test("holds back that of one which was stopped, and returns", async () => {
    await cluster.register(SUMMARY);
    await stop(SUMMARY.ID);
    const first = await start(REPORT);
    await stop(REPORT.ID);
    await expectToFollow(await begin(SUMMARY), first);
  });

  test("does not hold back one that has run beside it all along", async () => {
    await cluster.register(SUMMARY);
    await start(REPORT);
    await stop(REPORT.ID);
    expect(await awaitedBy(await begin({ ...SUMMARY, Meta: { ...SUMMARY.Meta, more: "1" } }))).toBeUndefined();
  });
});
