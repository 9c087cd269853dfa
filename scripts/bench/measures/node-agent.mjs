// What a node agent and its helper processes cost while they run `raw_exec` tasks that sleep, beside the `nomad` on the
// PATH. The tasks' own processes are not counted.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { execFileSync } from "node:child_process";
import { join } from "node:path";

import { checkedGet, pause } from "../api.mjs";
import { alternate, writeRate } from "../beside.mjs";
import { NOMAD, WITHOUT_CONSUL } from "../cluster.mjs";
import { Skipped } from "../context.mjs";
import { cpuMs, endProcess, processTree, proportionalMiB } from "../processes.mjs";

export const name = "node-agent";
const TIMEOUT_MS = 120_000;

export async function run(context) {
  if (process.getuid?.() !== 0) throw new Skipped("Nomad's node agent needs root");
  await alternate(context, { peer: NOMAD, stage, options: { count: 1 } });
}

async function stage(cluster, { tasks, seconds }, record) {
  await cluster.start();
  const [server] = cluster.servers;
  const agent = startAgent(cluster, server);
  const own = () => processTree(agent.pid).filter((one) => one.name !== "sleep");
  const sum = (measure) => own().reduce((total, { pid }) => total + measure(pid), 0);
  const running = () => processTree(agent.pid).length - own().length;
  try {
    await until(
      "a ready node",
      async () => (await checkedGet(server.address, "/v1/nodes")).json[0]?.Status === "ready",
    );
    record("agent.memory.idle", "memory of a node agent without tasks", "MiB", sum(proportionalMiB));
    await scale(server, tasks);
    await until(`${tasks} running tasks`, () => running() === tasks);
    await pause(seconds * 1000);
    const [beforeMs, startedAt] = [sum(cpuMs), performance.now()];
    await pause(2 * seconds * 1000);
    const share = (100 * (sum(cpuMs) - beforeMs)) / (performance.now() - startedAt);
    record("agent.memory.tasks", `memory of a node agent with ${tasks} tasks`, "MiB", sum(proportionalMiB));
    record("agent.cpu", `processor use of a node agent with ${tasks} tasks`, "%", share);
    await scale(server, 0);
    await until("the end of the tasks", () => running() === 0);
  } finally {
    // Tasks and their helper processes outlive the agent.
    const helpers = processTree(agent.pid).slice(1);
    await endProcess(agent);
    for (const { pid } of helpers) killIfRunning(pid);
    unmountBelow(cluster.directory);
  }
}

/** Starts a node agent of the cluster's program, with settings that keep Nomad's on loopback. */
function startAgent(cluster, server) {
  const place = join(cluster.directory, "node");
  const port = Number(new URL(server.address).port) + 10;
  const configuration = {
    name: "node",
    data_dir: place,
    bind_addr: "127.0.0.1",
    log_level: "ERROR",
    disable_update_check: true,
    ports: { http: port },
    advertise: { http: "127.0.0.1", rpc: "127.0.0.1", serf: "127.0.0.1" },
    ...(cluster.script === NOMAD && { consul: WITHOUT_CONSUL }),
    client: {
      enabled: true,
      servers: [server.rpc],
      network_interface: "lo",
      cpu_total_compute: 4000,
      options: {
        "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean",
        // Nomad's Docker driver deletes containers that it does not know.
        "driver.allowlist": "raw_exec",
        "driver.raw_exec.enable": "true",
      },
    },
  };
  const agent = { file: `${place}.json`, log: `${place}.log` };
  mkdirSync(place);
  writeFileSync(agent.file, JSON.stringify(configuration));
  cluster.startServer(agent);
  return agent.process;
}

function scale(server, Count) {
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: "/bin/sleep", args: ["600"] },
    Resources: { CPU: 20, MemoryMB: 16 },
    LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
  };
  const group = { Name: "g", Count, EphemeralDisk: { SizeMB: 10 }, Tasks: [task] };
  const body = JSON.stringify({ Job: { ID: "sleep", Type: "service", Datacenters: ["dc1"], TaskGroups: [group] } });
  const make = () => ({ method: "PUT", path: "/v1/jobs", body });
  return writeRate(server.address, { connections: 1, total: 1, maxMs: TIMEOUT_MS, make });
}

async function until(what, holds) {
  for (const startedAt = performance.now(); !(await holds()); await pause(200))
    if (performance.now() - startedAt > TIMEOUT_MS) throw new Error(`waited ${TIMEOUT_MS / 1000} s for ${what}`);
}

function killIfRunning(pid) {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if (error.code !== "ESRCH") throw error;
  }
}

/** Node agents mount a tmpfs for each task's secrets, and leave it until they collect the allocation. */
function unmountBelow(directory) {
  const mounts = readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" ")[1] ?? "")
    .filter((path) => path.startsWith(`${directory}/`));
  if (mounts.length > 0) execFileSync("umount", ["--lazy", ...mounts.toReversed()]);
}
