import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";

import { afterEach, expect, test } from "@jest/globals";

import { freePorts } from "../../support/ports.js";
import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";
import {
  livingPids,
  runJob,
  runningAllocation,
  sleepingJob,
  startedPids,
  steppeAt,
} from "../../support/processes/shell-tasks.js";

let cluster;
afterEach(() => cluster.dispose());

/** Starts a server and the node `original`, and copies the node's data directory for the agent `copy`. */
async function startAndCopy(changes = {}) {
  const nodes = ["original", "copy"].map((name) => ({ name, region: "global", role: "client" }));
  cluster = await Processes.layOut([{ name: "server", region: "global", role: "server" }, ...nodes], {
    server: { min_heartbeat_ttl: "4s", heartbeat_grace: "5m" },
  });
  const { file, config, dataDir } = cluster.agent("original");
  writeFileSync(file, JSON.stringify({ ...config, ...changes }));
  for (const name of ["server", "original"]) cluster.start(name);
  await cluster.waitForNodes("server", 1);
  await cluster.kill("original", "SIGTERM");
  cpSync(dataDir, cluster.agent("copy").dataDir, { recursive: true });
}

const health = (name) => cluster.request(name, "/v1/agent/health");
const untilHealthy = (name) => until(async () => (await health(name)).status === 200, `${name} to be healthy`);
const untilRefused = (name) => until(async () => (await health(name)).text.includes("has the same ID"), "the refusal");
const nodeNames = async () => (await cluster.json("server", "/v1/nodes")).map(({ Name }) => Name).sort();

test("a copy of a running node is refused for good, and joins as a new node after a reset", async () => {
  await startAndCopy();
  cluster.start("original");
  await untilHealthy("original");
  cluster.start("copy");
  await untilRefused("copy");
  expect(await health("copy")).toMatchObject({ status: 500, text: expect.stringContaining("move its data_dir away") });

  await runJob(cluster, "server", sleepingJob(cluster, "db"));
  const { NodeID } = await runningAllocation(cluster, "server", "db");
  const warning = `The agent copy at ${cluster.agent("copy").http} is refused`;
  await until(
    async () => (await steppeAt(cluster, "server", "node", "status")).stderr.includes(warning),
    "the warning",
  );
  expect((await steppeAt(cluster, "server", "node", "status", NodeID)).stdout).toContain(warning);
  expect(cluster.log("original")).toContain(warning);

  // The copy does not use the moment in which the original's agent is away.
  await cluster.kill("original", "SIGKILL");
  await cluster.kill("copy", "SIGTERM");
  cluster.start("copy");
  await untilRefused("copy");
  cluster.start("original");
  await untilHealthy("original");
  expect(await nodeNames()).toEqual(["original"]);

  await cluster.kill("copy", "SIGTERM");
  rmSync(cluster.agent("copy").dataDir, { recursive: true });
  cluster.start("copy");
  await cluster.waitForNodes("server", 2);
  expect([startedPids(cluster, "db").length, livingPids(cluster, "db").length]).toEqual([1, 1]);
});

test("a copy on the same machine leaves the tasks alone that it finds running", async () => {
  await startAndCopy();
  cluster.start("original");
  await runJob(cluster, "server", sleepingJob(cluster, "db"));
  const { ID } = await runningAllocation(cluster, "server", "db");
  const [original, copy] = ["original", "copy"].map((name) => cluster.agent(name).dataDir);
  await cluster.kill("original", "SIGTERM");
  execFileSync("cp", ["-a", `${original}/.`, copy]);
  cluster.start("original");
  await untilHealthy("original");
  for (const start of [1, 2]) {
    cluster.start("copy");
    await untilRefused("copy");
    const journal = () => readFileSync(`${copy}/client/state/allocations.jsonl`, "utf8");
    await until(() => !journal().includes(ID) || /"kind":"remove"|"Killed"/.test(journal()), `the end of try ${start}`);
    await cluster.kill("copy", "SIGTERM");
  }
  expect([startedPids(cluster, "db").length, livingPids(cluster, "db").length]).toEqual([1, 1]);
});

test("a node that the servers cannot reach gets its ID back, and the copy stops its tasks", async () => {
  await startAndCopy({ advertise: { http: `127.0.0.1:${await freePorts()}` } });
  cluster.start("original");
  await runJob(cluster, "server", sleepingJob(cluster, "db"));
  const [own] = await until(() => livingPids(cluster, "db").length === 1 && livingPids(cluster, "db"), "the task");
  cluster.start("copy");
  await untilRefused("copy");
  await until(() => `${livingPids(cluster, "db")}` === `${own}`, "only the original's process to be left");
  expect(await nodeNames()).toEqual(["original"]);
  await untilHealthy("original");
  await runningAllocation(cluster, "server", "db");
});

test("a node whose data directory has moved keeps its ID, and the machine that it came from is then the copy", async () => {
  await startAndCopy();
  const [{ ID }] = await cluster.json("server", "/v1/nodes");
  cluster.start("copy");
  await untilHealthy("copy");
  cluster.start("original");
  await untilRefused("original");
  expect(await cluster.json("server", "/v1/nodes")).toMatchObject([{ ID, Name: "copy", Status: "ready" }]);
});
