// What the list and the alerts say about the start of a problem that has been absent.
import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { minuteText, QuorumAlert } from "@steppe/leader";

import { quorumProblem } from "../../src/problems/problem-list.js";
import { ProblemCluster, serviceJob } from "./problem-cluster.js";

let site: ProblemCluster;

beforeEach(async () => {
  site = await ProblemCluster.start();
  await site.setUpAlerts();
});

afterEach(() => site.stop());

/** Resolves with the time at which the problem is first listed. */
async function breakJob(): Promise<number> {
  await site.cluster.register(serviceJob("huge", { MemoryMB: 1e6 }));
  await site.problems();
  return site.cluster.clock.nowMs();
}

const stopJob = () => site.cluster.ok("DELETE", "/v1/job/huge");
const listedStart = async () => (await site.problems()).find(({ Kind }) => Kind === "job")?.SinceMs;
/** The second line of each alert. */
const durations = () => site.receiver.messages.flatMap(({ body }) => body.match(/(?<=^ {2}).* UTC/gm) ?? []);

test("a job that fails again within a minute is listed since then, and its alerts say that it came and went", async () => {
  const firstMs = await breakJob();
  await site.pass(70);
  await stopJob();
  await site.pass(40);
  expect(await site.problems()).toEqual([]);
  const secondMs = await breakJob();
  expect(await listedStart()).toBe(secondMs);
  await site.pass(100);
  site.elect();
  expect(await listedStart()).toBe(secondMs);
  await stopJob();
  const endMs = site.cluster.clock.nowMs();
  await site.pass(70);
  expect(durations()).toEqual([
    `On and off since ${minuteText(firstMs)}`,
    `On and off from ${minuteText(firstMs)} to ${minuteText(endMs)}`,
  ]);
});

test("a problem does not take the start of an earlier one whose end the webhook has yet to accept", async () => {
  const firstMs = await breakJob();
  await site.pass(130);
  site.receiver.status.webhook = 503;
  await stopJob();
  await site.pass(300);
  const secondMs = await breakJob();
  expect(await listedStart()).toBe(secondMs);
  await site.pass(10);
  site.receiver.status.webhook = 200;
  await stopJob();
  await site.pass(90);
  expect(durations()).toEqual([
    `Since ${minuteText(firstMs)}`,
    expect.stringContaining(`On and off from ${minuteText(firstMs)}`),
  ]);
});

test("a new leader that has seen a job well gives its next problem a new start, and two minutes", async () => {
  await breakJob();
  await site.pass(30);
  await stopJob();
  site.elect();
  await site.pass(75);
  const secondMs = await breakJob();
  await site.pass(60);
  expect([await listedStart(), site.receiver.alerts]).toEqual([secondMs, []]);
});

test("an election keeps the time at which a problem has left the list", async () => {
  const firstMs = await breakJob();
  await site.pass(130);
  await stopJob();
  await site.pass(30);
  await site.cluster.register(serviceJob("huge", { MemoryMB: 1e6 }));
  await site.cluster.clock.pass(0);
  site.elect();
  expect(await listedStart()).toBeGreaterThan(firstMs + 160_000);
  await stopJob();
  const endMs = site.cluster.clock.nowMs();
  for (const seconds of [40, 80, 100]) {
    site.elect();
    await site.pass(seconds);
  }
  expect(durations().at(-1)).toBe(`On and off from ${minuteText(firstMs)} to ${minuteText(endMs)}`);
});

test("a problem keeps its start while a new leader has no report of its machine", async () => {
  const { clock, server } = site.cluster;
  const [{ ID }] = server.state.scan("nodes");
  const report = () => site.monitor.noteReport(ID, { TimeMs: clock.nowMs(), CertificateExpiryMs: clock.nowMs() + 1e9 });
  report();
  const [{ SinceMs }] = await site.problems();
  await site.pass(30);
  site.elect();
  await site.pass(30);
  report();
  expect(await site.problems()).toMatchObject([{ SinceMs }]);
});

/** Has a time without a leader, whose alert is sent and whose end is refused. `run` resolves with its own start. */
async function loseLeader() {
  const { cluster, receiver } = site;
  const { context } = cluster.server;
  const alert = new QuorumAlert(context, { read: () => Promise.resolve(undefined), write: () => Promise.resolve() });
  const run = async (seconds: number, hasLeader: boolean): Promise<string> => {
    const startMs = cluster.clock.nowMs();
    for (let passed = 0; passed < seconds; passed += 20) {
      await alert.step(hasLeader ? undefined : quorumProblem(context, startMs), new AbortController().signal);
      cluster.clock.advance(20_000);
    }
    return minuteText(startMs);
  };
  cluster.loops.stop();
  const start = await run(200, false);
  receiver.status.webhook = 503;
  const end = await run(200, true);
  receiver.status.webhook = 200;
  return { run, start, end };
}

test("a second time without a leader is sent, because the receiver may have got the end of the first", async () => {
  const { run, start } = await loseLeader();
  await run(200, false);
  expect(durations()).toEqual([`Since ${start}`, `On and off since ${start}`]);
});

test("a later election does not prolong a time without a leader whose end the webhook has yet to accept", async () => {
  const { run, start, end } = await loseLeader();
  await run(20, false);
  expect(site.receiver.alerts).toHaveLength(1);
  await run(20, true);
  expect(durations()).toEqual([`Since ${start}`, `From ${start} to ${end}`]);
});
