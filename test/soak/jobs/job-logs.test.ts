// Measures what times and merged logs cost. STEPPE_BASELINE names the `steppe.js` of another build to compare with.
import { readdirSync, readFileSync, statfsSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { sleep, systemClock } from "@steppe/shared";

import { residentMiB } from "../../../scripts/bench/processes.mjs";
import { Processes, steppe } from "../../support/processes/processes.js";
import { runJob, steppeAt } from "../../support/processes/shell-tasks.js";
import { until } from "../../support/until.js";

const COPIES = 50;
const MEASURED_MS = 20_000;
/** 100 lines a second, from a program that starts no further process. */
const CHATTY = `exec perl -MTime::HiRes=time,sleep -e '$| = 1; for (;;) { printf { ++$n % 5 ? *STDOUT : *STDERR } "%d request %d took 12 ms\\n", time * 1000, $n; sleep 0.01 }'`;

let cluster: Processes;
afterEach(() => cluster.dispose());

const report = (text: string): void => void process.stderr.write(`${text}\n`);

async function start(program = steppe): Promise<void> {
  const agents = [
    { name: "s", region: "global", role: "server" },
    { name: "a", region: "global", role: "client" },
  ] as const;
  cluster = await Processes.layOut(agents, { client: { cpu_total_compute: 40_000, disk_total_mb: 500_000 } });
  cluster.start("s");
  cluster.start("a", { program });
}

async function runCopies(id: string, script: string): Promise<void> {
  const file = join(cluster.directory, `${id}.sh`);
  writeFileSync(file, script);
  const task = `driver = "raw_exec"
    config {\ncommand = "/bin/sh"\nargs = ["${file}"]\n}
    logs { max_files = 11 }
    resources {\ncpu = 20\nmemory = 32\n}`;
  await runJob(cluster, "s", `job "${id}" {\ngroup "g" {\ncount = ${COPIES}\ntask "t" {\n${task}\n}\n}\n}`);
  await until(async () => {
    const allocations = await cluster.json("s", `/v1/job/${id}/allocations`);
    return allocations.filter(({ ClientStatus }) => ClientStatus === "running").length === COPIES;
  }, `all copies of ${id}`);
}

const linesOf = async (path: string) =>
  (await cluster.request("s", path, { timeoutMs: 900_000 })).text
    .split("\n")
    .filter((line) => line.includes('"Data"'))
    .map((line) => JSON.parse(line));

async function timed(action: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await action();
  return Math.round(performance.now() - startMs);
}

test("the last 100 lines of 50 copies take about as long with 5 GB as with 50 MB", async () => {
  await start();
  const { bavail, bsize } = statfsSync(tmpdir());
  expect(bavail * bsize).toBeGreaterThan(10e9);
  const jobs = { small: 1e6, large: 100e6 };
  for (const [id, bytes] of Object.entries(jobs)) {
    await runCopies(id, `yes ${"x".repeat(99)} | head -c ${bytes}; echo done >&2; exec sleep 3000`);
    await until(
      async () => (await linesOf(`/v1/job/${id}/logs?lines=all&type=stderr`)).length === COPIES,
      "all output",
    );
  }
  const samples = { small: [], large: [] };
  for (let round = 0; round < 9; round++)
    for (const id of Object.keys(jobs))
      samples[id].push(
        await timed(async () =>
          expect((await steppeAt(cluster, "s", "job", "logs", "-n=100", id)).stdout.split("\n")).toHaveLength(101),
        ),
      );
  const [smallMs, largeMs] = Object.values(samples).map((times) => times.sort((a, b) => a - b)[4]);
  report(`steppe job logs -n 100, median of 9: ${smallMs} ms with 50 MB, ${largeMs} ms with 5 GB`);
  expect(largeMs).toBeLessThan(2 * smallMs);

  let isSearching = true;
  const search = timed(async () =>
    expect(await linesOf("/v1/job/large/logs?lines=all&pattern=done")).toHaveLength(COPIES),
  );
  const over = search.finally(() => (isSearching = false));
  const delays = [];
  for (; isSearching; await sleep(systemClock, 50))
    delays.push(await timed(() => cluster.request("a", "/v1/agent/health")));
  const p99 = delays.sort((a, b) => a - b)[Math.floor(delays.length * 0.99)];
  report(
    `searching 5 GB: ${await over} ms; the node's other responses: p99 ${p99} ms; ${Math.round(residentMiB(cluster.pid("a")))} MiB`,
  );
}, 1_800_000);

/** Empty if the process has exited. */
function readProc(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, "utf8");
  } catch {
    return "";
  }
}

/** Processor time in ms, including that of children that have exited. */
function cpuMsOf(pids: readonly number[]): number {
  const ticks = (pid: number): number[] =>
    (readProc(`${pid}/stat`).split(") ")[1] ?? "").split(" ").slice(11, 15).map(Number);
  return 10 * pids.flatMap(ticks).reduce((sum, count) => sum + count, 0);
}

/** The supervisors and their copiers, which are shells that have the driver's directory as an argument. */
function supervisorPids(): number[] {
  const isSupervisor = (pid: string): boolean =>
    readProc(`${pid}/cmdline`).includes(join(cluster.agent("a").dataDir, "client/drivers"));
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name) && isSupervisor(name))
    .map(Number);
}

const builds = Object.entries({ baseline: process.env["STEPPE_BASELINE"], "this build": steppe });
test.each(builds.filter(([, program]) => program))(
  "the cost of 50 chatty tasks: %s",
  async (name, program) => {
    await start(program);
    await runCopies("chatty", CHATTY);
    await sleep(systemClock, MEASURED_MS);
    const supervisors = supervisorPids();
    const copiersOf = (pid: number): number[] =>
      readProc(`${pid}/task/${pid}/children`)
        .split(" ")
        .filter((child) => child !== "" && readProc(`${child}/comm`) === "dd\n")
        .map(Number);
    const usedMs = (): number[] => [
      cpuMsOf([cluster.pid("a")]),
      cpuMsOf([...supervisors, ...supervisors.flatMap(copiersOf)]),
    ];
    const before = usedMs();
    const tookMs = await timed(() => sleep(systemClock, MEASURED_MS));
    const [agent, copiers] = usedMs().map((ms, at) => ((100 * (ms - before[at])) / tookMs).toFixed(1));
    report(
      `${name}: agent ${agent}% of a core, ${Math.round(residentMiB(cluster.pid("a")))} MiB; ${supervisors.length} shells of supervisors, with their dd ${copiers}%`,
    );
    expect(supervisors).toHaveLength(3 * COPIES);
    if (program !== steppe) return;
    const lines = (await linesOf("/v1/job/chatty/logs?since=10s&type=stderr")).filter(({ Estimated }) => !Estimated);
    const errors = lines
      .map(({ Time, Data }) => Math.abs(Date.parse(Time) - Number.parseInt(Data, 10)))
      .sort((a, b) => a - b);
    report(`error of ${errors.length} times: median ${errors[errors.length >> 1]} ms, largest ${errors.at(-1)} ms`);
    expect(errors.at(-1)).toBeLessThan(1000);
  },
  600_000,
);
