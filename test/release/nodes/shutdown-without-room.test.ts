// One agent with a server and a node on a small disk. A stand-in for `systemctl` says whether the machine shuts down.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, beforeEach, expect } from "@jest/globals";

import { mountSmallDisk, type SmallDisk } from "../../support/nemesis/disk.js";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingRoot);
const WAITING = "the server starts as soon as there is room";
let cluster: Processes;
let disk: SmallDisk | undefined;

const path = (name: string): string => join(cluster.directory, name);
const notes = (): string => readFileSync(path("notes"), "utf8");
const program = (name: string, line: string): void =>
  writeFileSync(path(`bin/${name}`), `#!/bin/sh\n${line}\n`, { mode: 0o755 });
const start = (): void =>
  cluster.start("s", { env: { PATH: `${path("bin")}:${process.env["PATH"]}`, NOTIFY_SOCKET: path("notify") } });

beforeEach(async () => {
  // Without a reserve, the agent cannot make room.
  const client = { enabled: true, disk_min_free_mb: 0, options: { "driver.raw_exec.enable": "1" } };
  cluster = await Processes.layOut([{ name: "s", region: "global", role: "server", config: { client } }]);
  disk = mountSmallDisk(cluster.agent("s").dataDir, 32);
  mkdirSync(path("bin"));
  program("systemd-notify", "true");
  program("systemctl", "echo running");
  start();
  await cluster.waitForLeader("global");
  const stop = `echo stopping; until [ -e ${path("saved")} ]; do sleep 0.1; done; echo stopped; exit 0`;
  const script = `exec >>${path("notes")}; trap '${stop}' USR1; echo started; while sleep 0.1; do :; done`;
  const Config = { command: "/bin/sh", args: ["-c", script] };
  const LogConfig = { MaxFiles: 1, MaxFileSizeMB: 1 };
  const Tasks = [{ Name: "t", Driver: "raw_exec", Config, KillSignal: "SIGUSR1", KillTimeout: 30e9, LogConfig }];
  const Job = { ID: "db", TaskGroups: [{ Name: "g", EphemeralDisk: { SizeMB: 10 }, Tasks }] };
  await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
  await until(() => existsSync(path("notes")) && notes() === "started\n", "the task");
});

afterEach(async () => {
  await cluster.kill("s", "SIGKILL");
  disk?.unmount();
  await cluster.dispose();
});

async function restartWithoutRoom(): Promise<void> {
  const waits = cluster.log("s").split(WAITING).length;
  await cluster.kill("s", "SIGTERM");
  disk?.fill();
  start();
  await until(() => cluster.log("s").split(WAITING).length > waits, "the wait for room");
}

/** Resolves when the task has its signal. */
async function beginShutdown(): Promise<{ exitCode: Promise<number | null> }> {
  program("systemctl", "echo stopping; exit 1");
  const exitCode = cluster.kill("s", "SIGTERM");
  await until(() => notes().includes("stopping") || !cluster.isRunning("s"), "the task's signal");
  expect(notes()).toBe("started\nstopping\n");
  return { exitCode };
}

test("while the server waits for room, a stop of the agent leaves the tasks, and a shutdown stops them", async () => {
  await restartWithoutRoom();
  expect(await cluster.kill("s", "SIGTERM")).toBe(0);
  expect(notes()).toBe("started\n");

  await restartWithoutRoom();
  const { exitCode } = await beginShutdown();
  expect(cluster.isRunning("s")).toBe(true);
  writeFileSync(path("saved"), "");
  expect([await exitCode, notes()]).toEqual([0, "started\nstopping\nstopped\n"]);

  disk?.empty();
  start();
  await until(() => notes().endsWith("stopped\nstarted\n"), "the task's next start");
});

test("a server that finds the disk full during a shutdown does not cut the tasks' stop short", async () => {
  const { exitCode } = await beginShutdown();
  disk?.fill();
  const write = { method: "PUT", body: { Items: { filler: "x".repeat(50_000) } }, timeoutMs: 2000 };
  await cluster.request("s", "/v1/var/filler", write).catch(() => undefined);
  await until(() => /no space left/i.test(cluster.log("s")), "the server's failure");
  expect((await cluster.request("s", "/v1/agent/health")).status).toBe(500);
  writeFileSync(path("saved"), "");
  expect([await exitCode, notes()]).toEqual([1, "started\nstopping\nstopped\n"]);
});
