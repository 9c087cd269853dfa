import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { Processes, steppe } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { runJob, steppeAt } from "../../support/processes/shell-tasks.js";

const SERVERS = ["s1", "s2", "s3"];
const NODES = ["a", "b"];

let cluster: Processes;
const followers: ChildProcess[] = [];

beforeAll(async () => {
  cluster = await Processes.layOut(
    [
      ...SERVERS.map((name) => ({ name, region: "global", role: "server" as const })),
      ...[...NODES, "old"].map((name) => ({ name, region: "global", role: "client" as const })),
    ],
    // On a busy machine an agent may take longer to come back than its node is waited for.
    { server: { heartbeat_grace: "1h" } },
  );
  for (const name of [...SERVERS, ...NODES]) cluster.start(name);
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("s1", NODES.length);
});

afterEach(async () => {
  const running = followers.splice(0).filter(({ exitCode }) => exitCode === null);
  await Promise.all(running.map((child) => (child.kill(), once(child, "close"))));
});

afterAll(() => cluster.dispose());

/** A job whose groups each run the script on one node. */
function shellJob(id: string, script: string, counts: Record<string, number>, settings = ""): string {
  const file = join(cluster.directory, `${id}.sh`);
  writeFileSync(file, script);
  const group = ([node, count]: [string, number]): string => `group "${node}" {
    count = ${count}
    constraint {
      attribute = "\${node.unique.name}"
      value     = "${node}"
    }
    restart { attempts = 0 }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["${file}", "first"]
      }
      logs { max_file_size = 1 }
      resources {
        cpu    = 20
        memory = 16
      }
    }
  }`;
  return `job "${id}" {\n${settings}\n${Object.entries(counts).map(group).join("\n")}\n}`;
}

const parse = (text: string) =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));

async function jobLogsOnce(...words: string[]) {
  const { stdout, stderr, code = 0 } = await steppeAt(cluster, "s1", "job", "logs", ...words).catch((error) => error);
  return { stdout, stderr, code };
}

/** On a busy machine a node can miss its three seconds. The command then exits with 2, and is repeated. */
const jobLogs = (...words: string[]) =>
  until(async () => {
    const result = await jobLogsOnce(...words);
    return result.code !== 2 && result;
  }, "all nodes to answer");

/** Runs `job logs -json` against one agent, without a limit on its output. */
function startReading(agent: string, ...words: string[]) {
  const env = { ...process.env, NOMAD_ADDR: `http://${cluster.agent(agent).http}` };
  const child = spawn(process.execPath, [steppe, "job", "logs", "-json", ...words], { env });
  followers.push(child);
  const reader = { lines: [], stderr: "", closed: once(child, "close") };
  let rest = "";
  child.stdout.setEncoding("utf8").on("data", (chunk: string) => {
    reader.lines.push(...parse(rest + chunk));
    rest = (rest + chunk).slice((rest + chunk).lastIndexOf("\n") + 1);
  });
  child.stderr.on("data", (chunk) => (reader.stderr += String(chunk)));
  return reader;
}

const allocationsOf = (id: string) => cluster.json("b", `/v1/job/${id}/allocations`);
const logsOf = ({ NodeName, ID }) => join(cluster.agent(NodeName).dataDir, "alloc", ID, "alloc/logs");

/** What a task has written, from its files. */
function written(allocation, type: string): string {
  const file = (index: number): string => join(logsOf(allocation), `t.${type}.${index}`);
  let text = "";
  for (let index = 0; existsSync(file(index)); index++) text += readFileSync(file(index), "utf8");
  return text;
}

const lineCount = (allocation, type = "stderr"): number => written(allocation, type).split("\n").length - 1;
const timesOf = (lines): string[] => lines.map(({ Time }) => Time);
const expectInOrder = (lines): void => expect(timesOf(lines)).toEqual(timesOf(lines).sort());

async function untilRunning(id: string, version: number, count: number) {
  return await until(async () => {
    const all = await allocationsOf(id);
    const running = all.filter(({ ClientStatus, JobVersion }) => ClientStatus === "running" && JobVersion === version);
    return running.length === count && running.every((one) => lineCount(one) > 0) && running;
  }, `${count} allocations of version ${version} of ${id}`);
}

/** Each line has its number and the task's own time. The first ones are long enough to fill a file. */
const NUMBERED = `pad=$(printf '%8000s' x); i=0
while :; do
  i=$((i + 1)); now=$(date +%s%3N)
  echo "out $i $now $pad"; echo "err $i $now" >&2
  if [ $i -ge 140 ] || [ $1 = second ]; then pad=; sleep 0.2; fi
done`;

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

test("a periodic job has the logs of its runs until they are collected", async () => {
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
  expect(await jobLogs("nightly")).toEqual(none);
  await expect(allocLogs()).rejects.toMatchObject({ stderr: none.stderr });
  await until(async () => {
    await cluster.request("b", "/v1/client/gc", { method: "PUT" });
    return !existsSync(times);
  }, "the node to remove the times with the logs");
});

unlessMissing(withoutReleased).test("an older node's lines are estimated, and exact after its upgrade", async () => {
  cluster.start("old", { program: await buildReleased("71f135ec", join(cluster.directory, "released")) });
  const script = 'i=0; while :; do i=$((i + 1)); echo "line $i" >&2; sleep 0.2; done';
  await runJob(cluster, "s1", shellJob("legacy", script, { old: 1 }));
  await untilRunning("legacy", 0, 1);
  const follower = startReading("s1", "-f", "legacy");
  await until(() => follower.lines.length >= 5, "lines from the older node");
  expect(follower.lines[0]).toMatchObject({ Data: "line 1\n", Estimated: true });
  expect((await jobLogs("-n=1", "-grep=e [23]$", "legacy")).stdout).toMatch(/^\S+Z~ .* \| line 3\n$/);

  await cluster.kill("old", "SIGTERM");
  cluster.start("old");
  await until(() => follower.lines.filter(({ Estimated }) => !Estimated).length >= 3, "lines with exact times");
  expect(follower.lines.map(({ Data }) => Data)).toEqual(follower.lines.map((_, at) => `line ${at + 1}\n`));
});
