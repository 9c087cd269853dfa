import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect } from "@jest/globals";

import { startClient, startServer, stopAgents } from "../../../packages/client/test/agents.js";
import { allocation, mockTask, quietLogger, shellTask } from "../../../packages/client/test/fixtures.js";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { mountSmallDisk, type SmallDisk } from "../../support/nemesis/disk.js";

const { test } = unlessMissing(missingRoot);
let directory: string;
let disk: SmallDisk | undefined;

afterEach(async () => {
  await stopAgents();
  disk?.unmount();
  rmSync(directory, { recursive: true, force: true });
});

test("a node with a full disk keeps exit codes, refuses new work, recovers, and stops when told", async () => {
  directory = mkdtempSync(join(tmpdir(), "steppe-full-"));
  const [dataDir, signal] = [join(directory, "data"), join(directory, "end")];
  disk = mountSmallDisk(dataDir, 16);
  expect(disk).toBeDefined();
  const server = await startServer();
  const errors: string[] = [];
  const logger = { ...quietLogger, error: (message: string) => void errors.push(message) };
  const client = await startClient(() => [server.address], dataDir, { gc_interval: "200ms" }, logger);
  const batch = allocation([shellTask(`until [ -e ${signal} ]; do sleep 0.05; done`)]);
  const service = allocation([mockTask({ run_for: "1h" })], { type: "service" });
  server.assign(batch, service);
  for (const { ID } of [batch, service]) await server.status(ID, "running");
  const { DiskMB } = client.node.NodeResources.Disk;

  disk?.fill();
  writeFileSync(signal, "");
  await until(() => ["complete", "failed"].includes(server.updates.get(batch.ID)?.ClientStatus ?? ""), "its end");
  expect(server.updates.get(batch.ID)?.ClientStatus).toBe("complete");

  await until(() => server.node?.Attributes["unique.storage.full"] === "true", "the servers to know");
  expect(server.node?.NodeResources.Disk.DiskMB).toBe(0);
  expect(errors).toContainEqual(expect.stringContaining("this node takes no new work"));
  // More than fits into what the collector has freed.
  const late = allocation([mockTask({ run_for: "1h", stdout_string: "x".repeat(500_000) })]);
  server.assign(late);
  expect((await server.status(late.ID, "failed")).ClientDescription).toContain("the disk of the node is full");
  expect(server.updates.get(service.ID)?.ClientStatus).toBe("running");

  disk?.empty();
  await until(() => server.node?.NodeResources.Disk.DiskMB === DiskMB, "the disk to be offered again");
  expect(server.node?.Attributes["unique.storage.full"]).toBeUndefined();

  disk?.fill();
  const last = allocation([mockTask({ run_for: "1h", stdout_string: "x".repeat(500_000) })]);
  server.assign(last);
  await server.status(last.ID, "failed");
  await expect(client.stop({ leaveTasksRunning: false })).resolves.toBeUndefined();
});

test("stop_on_client_after stops nothing on a full disk, also across a restart, and still stops without an agent", async () => {
  directory = mkdtempSync(join(tmpdir(), "steppe-full-"));
  const [dataDir, seconds, stopped] = ["data", "seconds", "stopped"].map((name) => join(directory, name));
  disk = mountSmallDisk(dataDir, 16);
  const server = await startServer();
  server.ttlMs = 1000;
  const first = await startClient(() => [server.address], dataDir);
  const script = `trap 'touch ${stopped}; exit 0' INT; while :; do sleep 1 & wait $!; echo >>${seconds}; done`;
  const group = { Disconnect: { StopOnClientAfter: 3e9 } as never };
  const work = allocation([shellTask(script, { KillTimeout: 8e9 })], { group });
  server.assign(work);
  await server.status(work.ID, "running");
  const heartbeatFile = join(dataDir, "client/watchdog/heartbeat.json");
  await until(() => existsSync(heartbeatFile) && existsSync(seconds), "the watchdog");

  // Without its page the file cannot be written, as on a file system that copies on write.
  rmSync(heartbeatFile);
  disk?.fill();
  await first.stop({ leaveTasksRunning: true });
  const second = await startClient(() => [server.address], dataDir);
  await until(() => existsSync(stopped) || readFileSync(seconds).length > 9, "the deadline to pass");
  expect(existsSync(stopped)).toBe(false);

  await second.stop({ leaveTasksRunning: true });
  disk?.fill();
  await until(() => existsSync(stopped), "the stop");
  await startClient(() => [server.address], dataDir);
  const { TaskStates } = await server.status(work.ID, "complete");
  expect(TaskStates?.["t"]?.Events?.slice(-3).map(({ Type }) => Type)).toEqual(["Killing", "Terminated", "Killed"]);
});
