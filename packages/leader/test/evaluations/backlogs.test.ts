import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { Job } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import { LeaderLoops } from "../../src/leader-loops.js";
import { makeJob, TestLeader } from "../fixtures.js";

/** A node of the fixtures has room for four. */
const CPU = 1000;

let leader: TestLeader;
let loops: LeaderLoops;
let schedulerRuns: number;
let jobs: Job[];

function startLoops(): void {
  // The full pass would repair a backlog that nothing wakes.
  loops = new LeaderLoops(leader, { fullPassIntervalMs: 3_600_000 });
  loops.start();
}

beforeEach(async () => {
  leader = new TestLeader();
  leader.metrics.sample = (name) => void (name.includes("invoke_scheduler") && schedulerRuns++);
  jobs = [];
  startLoops();
  leader.addNode();
  await submit("running", 4);
});
afterEach(() => loops.stop());

function settled(): Promise<boolean> {
  const isAboutToWake = ({ Namespace, ID }: Job): boolean => loops.blocked.isAboutToWake(`${Namespace}\0${ID}`);
  return until(() => loops.broker.size === 0 && !jobs.some(isAboutToWake), "the scheduler to settle");
}

async function submit(name: string, count: number, options = (_index: number) => ({})): Promise<void> {
  for (let index = 0; index < count; index++) {
    const task = { Env: { INDEX: String(index) } };
    const job = makeJob({ id: `${name}-${index}`, type: "batch", cpu: CPU, task, ...options(index) });
    jobs.push(job);
    leader.register(job);
  }
  await settled();
  schedulerRuns = 0;
}

const running = (): string[] => jobs.filter((job) => leader.live(job).length > 0).map(({ ID }) => ID);

/** Completes jobs, and returns the jobs that were placed in their room. */
async function complete(...ids: string[]): Promise<string[]> {
  const before = running();
  const allocations = jobs.filter(({ ID }) => ids.includes(ID)).flatMap((job) => leader.live(job));
  leader.report(allocations, "complete");
  await settled();
  return running().filter((id) => !before.includes(id));
}

test("room for one job wakes the oldest few of a backlog of equal jobs", async () => {
  await submit("waiting", 100);
  expect(await complete("running-0")).toEqual(["waiting-0"]);
  expect(await complete("running-1")).toEqual(["waiting-1"]);
  expect(schedulerRuns).toBeLessThanOrEqual(6);
});

test("room that no waiting job fits into wakes none", async () => {
  await submit("large", 20, (index) => ({ cpu: 2 * CPU - index }));
  expect(await complete("running-0")).toEqual([]);
  expect(schedulerRuns).toBe(0);
  expect(await complete("running-1")).toEqual(["large-0"]);
});

test("a job that does not fit does not hold back one with another request", async () => {
  await submit("nowhere", 3, () => ({ job: { Datacenters: ["elsewhere"] } }));
  await submit("waiting", 3);
  expect(await complete("running-0")).toEqual(["waiting-0"]);
});

test("new nodes are filled from the backlog, oldest first", async () => {
  await submit("waiting", 30);
  for (let count = 0; count < 5; count++) leader.addNode();
  await settled();
  expect(running()).toHaveLength(24);
  expect(running()).toEqual(expect.arrayContaining(jobs.slice(0, 19).map(({ ID }) => ID)));
});

test("a higher priority gets all the room that it can use, and a lower one the rest", async () => {
  await submit("low", 5, () => ({ job: { Priority: 10 } }));
  await submit("high", 3, () => ({ job: { Priority: 90 } }));
  expect(await complete(...running())).toEqual(["low-0", "high-0", "high-1", "high-2"]);
});

test("namespaces take turns at freed room", async () => {
  const namespace = leader.state.get("namespaces", "default")!;
  leader.applyNow("namespaceUpsert", { namespaces: [{ ...namespace, Name: "other" }] });
  await submit("first", 10);
  await submit("second", 10, () => ({ job: { Namespace: "other" } }));
  const placed = [];
  for (const id of running()) placed.push(...(await complete(id)));
  expect(placed.map((id) => id.split("-")[0]).join()).toMatch(
    /^(first,second,first,second|second,first,second,first)$/,
  );
});

test("a namespace keeps its turn when one of its waiting jobs is stopped", async () => {
  const namespace = leader.state.get("namespaces", "default")!;
  leader.applyNow("namespaceUpsert", { namespaces: [{ ...namespace, Name: "other" }] });
  await submit("first", 3);
  await submit("second", 3, () => ({ job: { Namespace: "other" } }));
  expect([await complete("running-0"), await complete("running-1")]).toEqual([["first-0"], ["second-0"]]);
  leader.register({ ...jobs.find(({ ID }) => ID === "first-1")!, Stop: true });
  await settled();
  expect(await complete("running-2")).toEqual(["first-2"]);
});

test("a new leader evaluates only the oldest of a backlog, which gets the room that is freed meanwhile", async () => {
  await submit("waiting", 450);
  loops.stop();
  startLoops();
  expect(await complete("running-0")).toEqual(["waiting-0"]);
  expect(schedulerRuns).toBeLessThanOrEqual(12);
});

test("a new leader fills the room that appeared while there was no leader", async () => {
  await submit("waiting", 230);
  loops.stop();
  for (let count = 0; count < 51; count++) leader.addNode();
  startLoops();
  await settled();
  expect(running()).toHaveLength(208);
});

test("no evaluation of a burst of jobs fails because the others took the node that it chose", async () => {
  for (let count = 0; count < 25; count++) leader.addNode();
  await submit("burst", 100);
  expect([...leader.state.scan("evaluations")].filter(({ Status }) => Status !== "complete")).toEqual([]);
  expect(running()).toHaveLength(104);
});

test("a new leader wakes the backlog in the same order, and as cheaply", async () => {
  await submit("waiting", 30);
  loops.stop();
  startLoops();
  await settled();
  schedulerRuns = 0;
  expect(await complete("running-0")).toEqual(["waiting-0"]);
  expect(schedulerRuns).toBeLessThanOrEqual(3);
});
