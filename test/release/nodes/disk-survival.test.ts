// Real agents on a small ext4 file system. They keep 100 MB free, and their reserve has 50.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, expect } from "@jest/globals";
import { type Allocation, EVICTION_EVENT } from "@steppe/structs";

import { mountExt4, type SmallDisk } from "../../support/nemesis/disk.js";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { bundleAgent } from "../../support/restarts/restarted-node.js";
import { SEED } from "../../support/search.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingRoot);
const MB = 1024 * 1024;
const CLIENT = {
  enabled: true,
  disk_min_free_mb: 100,
  network_interface: "lo",
  options: { "driver.raw_exec.enable": "true", "driver.allowlist": "raw_exec" },
};
const SERVER: AgentPlan = { name: "s", region: "global", role: "server" };
/** The steps from the record of an eviction to the removal of the files. */
const EVICTION_STEPS = "journal |(kill|signal|dispose|recover) |run rm|stop ";

let cluster: Processes;
let disk: SmallDisk;

afterEach(async () => {
  for (const { name } of cluster.running()) await cluster.kill(name, "SIGTERM");
  disk.unmount();
  await cluster.dispose();
});

/** Makes the agent a node with a small disk, and returns its data directory. */
function giveDisk(name: string): string {
  const { file, config, dataDir } = cluster.agent(name);
  writeFileSync(file, JSON.stringify({ ...config, client: { ...(config as { client?: object }).client, ...CLIENT } }));
  rmSync(dataDir, { recursive: true, force: true });
  disk = mountExt4(dataDir, 400);
  return dataDir;
}

test("a server keeps writing when one call takes all free space", async () => {
  cluster = await Processes.layOut([SERVER]);
  const dataDir = giveDisk("s");
  cluster.start("s");
  await cluster.waitForNodes("s", 1);
  const reserveMB = (): number => statSync(join(dataDir, "reserve/space")).size / MB;
  const hasHeadroom = (database: string): boolean =>
    readdirSync(join(dataDir, database))
      .filter((name) => name.endsWith(".log"))
      .some((name) => statSync(join(dataDir, database, name)).blocks * 512 > 2 * MB);
  await until(() => reserveMB() === 50 && hasHeadroom("raft") && hasHeadroom("state"), "the reserves");
  const write = (name: string) =>
    cluster.json("s", `/v1/var/${name}`, { method: "PUT", body: { Items: { value: "x".repeat(30_000) } } });
  await write("before");

  // The agent is paused, so that it cannot release its reserve between the call and the write.
  cluster.signal("s", "SIGSTOP");
  const writes = ["a", "b", "c"].map(write);
  spawnSync("fallocate", ["-l", "1G", join(dataDir, "large")]);
  disk.fill();
  cluster.signal("s", "SIGCONT");
  await Promise.all(writes);
  await until(() => reserveMB() < 50, "the release of the reserve");
  await write("after");

  await cluster.kill("s", "SIGKILL");
  cluster.start("s");
  expect(await until(() => cluster.json<unknown[]>("s", "/v1/vars"), "the variables")).toHaveLength(5);
});

test("a server that needs new files on a full disk repeats its writes, and loses none", async () => {
  cluster = await Processes.layOut([SERVER]);
  const dataDir = giveDisk("s");
  cluster.start("s");
  await cluster.waitForNodes("s", 1);
  await until(() => statSync(join(dataDir, "reserve/space")).size === 50 * MB, "the reserve");
  let count = 0;
  const write = () => {
    const Items = { value: randomBytes(45_000).toString("base64") };
    return cluster.json("s", `/v1/var/v${count++}`, { method: "PUT", body: { Items } });
  };
  // The other program takes the first parts of the reserve too, so that the allocated ends of the files are used up.
  const other = spawn("sh", ["-c", `while :; do fallocate -l 1G ${dataDir}/large; done 2>/dev/null`]);
  const hasFailed = (): boolean => cluster.log("s").includes("the server repeats its write");
  const writes = (async () => {
    while (!hasFailed() && count < 400) await write();
  })();
  await until(hasFailed, "a write that fails").finally(() => other.kill("SIGKILL"));
  await once(other, "close");
  rmSync(join(dataDir, "large"));
  await writes;
  await write();
  expect(cluster.isRunning("s")).toBe(true);

  await cluster.kill("s", "SIGKILL");
  cluster.start("s");
  expect(await until(() => cluster.json<unknown[]>("s", "/v1/vars"), "the variables")).toHaveLength(count);
});

test("an agent that is ended at each step of an eviction finishes it, and reports its cause", async () => {
  cluster = await Processes.layOut([SERVER, { name: "n", region: "global", role: "client" }]);
  const dataDir = giveDisk("n");
  const directory = join(cluster.directory, "restarts");
  mkdirSync(directory);
  for (const name of ["tried", "phase"]) writeFileSync(join(directory, name), "");
  const program = await bundleAgent(join(directory, "program"));
  const settings = { directory, seed: SEED, share: 1, only: EVICTION_STEPS, unreachablePorts: [], description: "" };
  const supervise = (): void => {
    if (!cluster.isRunning("n")) cluster.start("n", { program, env: { CRASH_POINTS: JSON.stringify(settings) } });
  };
  cluster.start("s");
  supervise();
  await cluster.waitForNodes("s", 1);
  const task = (Name: string, script: string, more = {}) => ({
    Name,
    Driver: "raw_exec",
    Resources: { CPU: 10, MemoryMB: 10 },
    LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
    Config: { command: "/bin/sh", args: ["-c", `echo $$ >>${directory}/${Name}; ${script}`] },
    ...more,
  });
  const Tasks = [
    task("writer", "echo the last words; exec sleep 3600"),
    task("other", "exec sleep 3600"),
    task("after", "true", { Lifecycle: { Hook: "poststop" } }),
  ];
  const group = {
    Name: "g",
    Tasks,
    EphemeralDisk: { SizeMB: 20 },
    ReschedulePolicy: { Attempts: 0, Unlimited: false },
  };
  await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job: { ID: "job", TaskGroups: [group] } } });
  const allocation = async () => (await cluster.json<Allocation[]>("s", "/v1/job/job/allocations"))[0];
  const startsOf = (name: string): string[] => readFileSync(join(directory, name), "utf8").trim().split("\n");
  await until(async () => (await allocation())?.TaskStates?.["other"]?.State === "running" && startsOf("writer"));
  const root = join(dataDir, "alloc", (await allocation()).ID);
  await until(() => existsSync(join(dataDir, "reserve/space")), "the reserve");

  writeFileSync(join(directory, "phase"), "eviction");
  const { bavail, bsize } = statfsSync(dataDir);
  execFileSync("fallocate", ["-l", String(bavail * bsize - 70 * MB), join(root, "alloc/data/cache")]);
  const { TaskStates, ClientDescription } = await until(async () => {
    supervise();
    const found = await allocation();
    const isDead = Object.values(found.TaskStates).every(({ State }) => State === "dead");
    return isDead && found.ClientStatus === "failed" && !existsSync(join(root, "alloc/data")) && found;
  }, "the end of the eviction");

  expect(ClientDescription).toBe("Stopped because it filled the node's disk");
  for (const name of ["writer", "other"]) {
    const causes = TaskStates[name].Events.filter(({ Type }) => Type === EVICTION_EVENT);
    expect(causes).toMatchObject([{ DisplayMessage: expect.stringContaining("its ephemeral_disk allows 20 MB") }]);
    expect(startsOf(name).map((pid) => existsSync(`/proc/${pid}/fd/1`))).toEqual([false]);
  }
  expect(existsSync(join(directory, "after"))).toBe(false);
  expect(readFileSync(join(root, "alloc/logs/writer.stdout.0"), "utf8")).toBe("the last words\n");
  expect(readFileSync(join(directory, "tried"), "utf8")).toMatch(/after journal Disk Resources[^]*before run rm/);
});
