import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { runJob, steppeAt } from "../../support/processes/shell-tasks.js";
import {
  allocationsOf,
  cluster,
  expectInOrder,
  jobLogs,
  jobLogsOnce,
  lineCount,
  logsOf,
  NODES,
  NUMBERED,
  parse,
  shellJob,
  startReading,
  timesOf,
  untilRunning,
  written,
} from "../../support/processes/logging-cluster.js";

test("five copies on two nodes: each line once and in order, through rotation, deployment and restarts", async () => {
  const update = 'update {\nmax_parallel = 3\nmin_healthy_time = "0s"\n}';
  const job = shellJob("web", NUMBERED, { a: 3, b: 2 }, update);
  await runJob(cluster, "s1", job);
  const leader = await cluster.waitForLeader("global");
  const follower = startReading(leader, "-f", "web");
  const first = await untilRunning("web", 0, 5);
  await until(() => first.every((one) => existsSync(join(logsOf(one), "t.stdout.1"))), "a rotation");

  await runJob(cluster, "s1", job.replaceAll('"first"', '"second"'));
  const second = await untilRunning("web", 1, 5);
  const onA = second.find(({ NodeName }) => NodeName === "a");
  await until(() => follower.lines.some(({ AllocID }) => AllocID === onA.ID), "a line of the new version");

  const beforeRestart = follower.stderr.includes("cannot be reached") ? [] : [...follower.lines];
  await cluster.kill("a", "SIGKILL");
  const lastBefore = lineCount(onA);
  await until(() => lineCount(onA) > lastBefore + 8, "output while the agent is away");
  cluster.start("a");
  const isAfter = (count: number) => (line) => line.AllocID === onA.ID && Number(line.Data.split(" ")[1]) > count;
  await until(() => follower.lines.some(isAfter(lastBefore + 8)), "the output from meanwhile");

  await cluster.kill(leader, "SIGKILL");
  await cluster.waitForLeader("global");
  cluster.start(leader);
  const lastWithLeader = lineCount(onA);
  await until(() => follower.lines.some(isAfter(lastWithLeader)), "output after the election");

  await until(() => cluster.json("s1", "/v1/job/web", { method: "DELETE" }), "the job to be stopped");
  const all = await until(async () => {
    const allocations = await allocationsOf("web");
    return allocations.every(({ TaskStates }) => TaskStates.t.State === "dead") && allocations;
  }, "all tasks to exit");
  const total = all.reduce((sum, one) => sum + lineCount(one, "stdout") + lineCount(one), 0);
  await until(() => follower.lines.length >= total, "the last lines");
  const afterwards = await until(async () => {
    const reader = startReading("b", "web");
    return (await reader.closed)[0] !== 2 && reader;
  }, "all nodes to answer");
  expect(await afterwards.closed).toEqual([0, null]);

  for (const { lines } of [afterwards, follower]) {
    expect(lines).toHaveLength(total);
    for (const allocation of all)
      for (const type of ["stdout", "stderr"]) {
        const own = lines.filter(({ AllocID, Type }) => AllocID === allocation.ID && Type === type);
        expect(own.map(({ Data }) => Data).join("") === written(allocation, type)).toBe(true);
      }
    // The kernel's time of a file advances in ticks of up to 10 ms.
    expect(lines.filter(({ Time, Data }) => Date.parse(Time) < Number(Data.split(" ")[2]) - 50)).toEqual([]);
  }
  expectInOrder(afterwards.lines);
  // While following, only the lines of a node that was away can come late.
  expectInOrder(beforeRestart);
  for (const node of NODES)
    expectInOrder(follower.lines.filter(({ AllocName }) => AllocName.startsWith(`web.${node}`)));
  expect(afterwards.lines.find(isAfter(lastBefore + 1))).toMatchObject({ Estimated: true });
  expect(afterwards.lines.filter(({ AllocID, Estimated }) => AllocID === onA.ID && !Estimated)).not.toEqual([]);
  expect(readdirSync(logsOf(first[0])).sort()).toEqual(["t.stderr.0", "t.stdout.0", "t.stdout.1"]);

  const texts = (lines): string[] => lines.map(({ Time, Data }) => `${Time} ${Data}`).sort();
  const last = parse((await jobLogs("-json", "-n=25", "web")).stdout);
  expect(timesOf(last)).toEqual(timesOf(afterwards.lines.slice(-25)));
  const since = afterwards.lines.at(-60).Time;
  expect(texts(parse((await jobLogs("-json", `-since=${since}`, "web")).stdout))).toEqual(
    texts(afterwards.lines.filter(({ Time }) => Time >= since)),
  );
  expect(texts(parse((await jobLogs("-json", "-grep=^ERR 1?3 ", "-i", "web")).stdout))).toEqual(
    texts(afterwards.lines.filter(({ Data }) => /^err 1?3 /.test(Data))),
  );

  // A request by `tail` gets the allocations that were not replaced.
  const frames = parse((await cluster.request("s1", "/v1/job/web/logs?tail=100&type=stderr")).text);
  const current = all.filter(({ NextAllocation }) => !NextAllocation).map(({ ID }) => ID);
  expect(new Set(frames.filter(({ Data }) => Data).map(({ AllocID }) => AllocID))).toEqual(new Set(current));
});

test("a silent node is named, and the other node's lines are printed", async () => {
  await runJob(cluster, "s1", shellJob("pair", 'echo "on $NOMAD_GROUP_NAME" >&2; exec sleep 3000', { a: 1, b: 1 }));
  await untilRunning("pair", 0, 2);
  cluster.signal("a", "SIGSTOP");
  const follower = startReading("s1", "-f", "pair");
  const printed = await until(async () => {
    const result = await jobLogsOnce("pair");
    return !result.stderr.includes("Node b") && result;
  }, "b to answer");
  await until(() => follower.lines.length > 0, "the line of b").finally(() => cluster.signal("a", "SIGCONT"));
  expect(printed).toEqual({
    stdout: expect.stringMatching(/^\d{4}-\S+Z[ ~] [0-9a-f]{8} b\[0\] t stderr \| on b\n$/),
    stderr: expect.stringMatching(/^Node a \([0-9a-f]{8}\) cannot be reached/),
    code: 2,
  });
  await until(() => follower.lines.length > 1, "the line of a");
  expect(follower.lines.map(({ Data }) => Data)).toEqual(["on b\n", "on a\n"]);
});

test("a periodic job has the logs of its runs until the node deletes them", async () => {
  const periodic =
    'type = "batch"\nperiodic { crons = ["0 3 29 2 *"] }\nreschedule {\nattempts = 0\nunlimited = false\n}';
  await runJob(
    cluster,
    "s1",
    shellJob("nightly", 'printf "no space for %s" "$NOMAD_JOB_ID" >&2; exit 1', { b: 1 }, periodic),
  );
  const none = { stdout: "", stderr: expect.stringContaining("`steppe job status nightly`"), code: 1 };
  expect(await jobLogs("nightly")).toEqual(none);
  await cluster.json("s1", "/v1/job/nightly/periodic/force", { method: "PUT" });
  const run = await until(
    async () => (await cluster.json("s1", "/v1/jobs?prefix=nightly/")).find(({ Status }) => Status === "dead"),
    "a run",
  );
  expect((await jobLogs("nightly")).stdout).toContain(
    ` ${run.ID.split("/")[1]} b[0] t stderr | no space for ${run.ID}\n`,
  );
  const allocLogs = () => steppeAt(cluster, "s1", "alloc", "logs", "-job", "-stderr", "nightly");
  expect((await allocLogs()).stdout).toBe(`no space for ${run.ID}`);

  const [{ ID }] = await allocationsOf(encodeURIComponent(run.ID));
  const times = join(cluster.agent("b").dataDir, "client/drivers", `${ID}.log-times`);
  expect(existsSync(times)).toBe(true);
  await until(async () => {
    await cluster.json("s1", "/v1/system/gc", { method: "PUT" }).catch(() => undefined);
    return (await cluster.json("s1", "/v1/jobs?prefix=nightly/")).length === 0;
  }, "the run to be collected");
  expect(await jobLogs("nightly")).toMatchObject({ stdout: expect.stringContaining("no space"), stderr: "", code: 0 });
  await expect(allocLogs()).rejects.toMatchObject({ stderr: none.stderr });
  await until(async () => {
    await cluster.request("b", "/v1/client/gc", { method: "PUT" });
    return !existsSync(times);
  }, "the node to remove the times with the logs");
  const deleted = await until(async () => {
    const printed = await jobLogs("nightly");
    return /The lines are complete from \S+ on: nodes have deleted/.test(printed.stderr) && printed;
  }, "the start of what is complete");
  expect(deleted).toEqual(none);
});

test("without a leader, -stale still gives the lines", async () => {
  for (const name of ["s2", "s3"]) await cluster.kill(name, "SIGKILL");
  await until(async () => (await cluster.request("s1", "/v1/status/leader?stale")).text === '""', "no leader");
  expect((await steppeAt(cluster, "s1", "job", "logs", "-stale", "-raw", "-group=a", "pair")).stdout).toBe("on a\n");
});
