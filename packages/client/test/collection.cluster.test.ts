import { existsSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

import { HOOKS } from "../src/hook-list.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, mockTask, quietLogger, shellTask, temporaryDirectory } from "./fixtures.js";
import { until } from "../../../test/support/until.js";

// One test for each line of "What a node's collector keeps" in docs/operating/garbage-collection.md.

afterEach(stopAgents);

const group = { EphemeralDisk: { Sticky: true, SizeMB: 10, Migrate: false } };
const FULL_DISK = { gc_interval: "20ms", gc_disk_usage_threshold: 0, gc_inode_usage_threshold: 0 };

async function setUp(config: object = FULL_DISK) {
  const server = await startServer();
  const dataDir = await temporaryDirectory();
  const start = (clock = systemClock) =>
    startClient(() => [server.address], dataDir, config, quietLogger, HOOKS, clock);
  const client = await start();
  const directory = (row: Allocation): string => path.join(dataDir, "alloc", row.ID);
  const collected = (row: Allocation) => until(() => !existsSync(directory(row)), "the directory to go");
  /** The collector takes the oldest first: once a newer allocation is gone, it has passed over all older ones. */
  const collectorRan = async (): Promise<void> => {
    const row = allocation([mockTask({ run_for: "1ms", stdout_string: "x" })]);
    server.assign(row);
    await server.status(row.ID, "complete");
    await collected(row);
  };
  return { server, client, start, directory, collected, collectorRan };
}

test("a running allocation stays", async () => {
  const { server, directory, collectorRan } = await setUp();
  const row = allocation([mockTask({ run_for: "1h", stdout_string: "x" })]);
  server.assign(row);
  await server.status(row.ID, "running");
  await collectorRan();
  expect(existsSync(directory(row))).toBe(true);
});

test("a finished allocation stays until the servers know how it ended", async () => {
  const { server, directory, collected } = await setUp();
  const failure = { status: 500, times: 3 };
  server.failures.set("PUT allocations", failure);
  const row = allocation([mockTask({ run_for: "1ms", stdout_string: "x" })]);
  server.assign(row);
  await until(() => failure.times <= 1, "two refused reports");
  expect(existsSync(directory(row))).toBe(true);
  expect((await server.status(row.ID, "complete")).TaskStates?.["t"]?.State).toBe("dead");
  await collected(row);
});

test.each([
  ["the disk is full", FULL_DISK],
  ["there are too many", { gc_max_allocs: 0 }],
])("a sticky disk stays for its replacement when %s", async (_, config) => {
  const { server, directory, collected, collectorRan } = await setUp(config);
  const first = allocation([shellTask('echo kept >"$NOMAD_ALLOC_DIR/data/file"; exit 1')], { group });
  server.assign(first);
  await server.status(first.ID, "failed");
  await collectorRan();
  const second = allocation([mockTask({ run_for: "1h" })], { group, PreviousAllocation: first.ID });
  server.assign(second);
  await server.status(second.ID, "running");
  expect(await readFile(path.join(directory(second), "alloc/data/file"), "utf8")).toBe("kept\n");
  await collected(first);
});

test("an empty sticky disk goes when the servers have forgotten its allocation, or its batch work is complete", async () => {
  const { server, collected } = await setUp();
  const [failed, complete] = ["exit 1", "exit 0"].map((script) => allocation([shellTask(script)], { group }));
  server.assign(failed as Allocation, complete as Allocation);
  await server.status(failed?.ID ?? "", "failed");
  expect((await server.status(complete?.ID ?? "", "complete")).ClientStatus).toBe("complete");
  await collected(complete as Allocation);
  server.remove(failed?.ID ?? "");
  await collected(failed as Allocation);
});

/** A service with data, which the servers stop, forget, or stop with these fields. */
async function leaveDisk(how: "stop" | "remove" | Partial<Allocation>) {
  const rig = await setUp();
  const { server, client, directory } = rig;
  const task = shellTask('echo kept >"$NOMAD_ALLOC_DIR/data/file"; exec sleep 3600');
  const row = allocation([task], { group, type: "service" });
  const file = path.join(directory(row), "alloc/data/file");
  server.assign(row);
  await until(() => existsSync(file), "the data");
  if (typeof how === "string") server[how](row.ID);
  else server.assign({ ...row, DesiredStatus: "stop", ...how });
  await client.allocation(row.ID)?.done;
  return { ...rig, row, file };
}

async function restartAfter({ start }, agent, days: number) {
  await agent.stop({ leaveTasksRunning: true });
  const nowMs = (): number => systemClock.nowMs() + days * 86_400_000;
  return await start(Object.assign(Object.create(systemClock) as typeof systemClock, { nowMs }));
}

test.each([
  ["was collected while its node was away", undefined],
  ["was lost", { ClientStatus: "lost" }],
  ["has a successor on another node", { NextAllocation: "elsewhere" }],
  ["has started on another node after its stop", { DiskStranded: true }],
])("the disk of a copy that %s stays until a person deletes it", async (_, fields) => {
  const { server, client, start, directory, collectorRan, row, file } = await leaveDisk(fields ?? "remove");
  server.remove(row.ID);
  await collectorRan();
  await restartAfter({ start }, client, 100);
  await collectorRan();
  expect(await readFile(file, "utf8")).toBe("kept\n");
  expect(server.node?.Attributes[`unique.storage.kept.${row.ID}`]).toBe(`${directory(row)} until you delete them`);
});

test("a disk without a successor stays for 7 days after a stop", async () => {
  const { server, client, start, directory, collected, collectorRan, row, file } = await leaveDisk("stop");
  server.remove(row.ID);
  await collectorRan();
  const later = await restartAfter({ start }, client, 6.9);
  await collectorRan();

  expect(await readFile(file, "utf8")).toBe("kept\n");
  const key = `unique.storage.kept.${row.ID}`;
  expect(server.node?.Attributes[key]?.replace(/\d{4}-\d\d-\d\d$/, "DAY")).toBe(`${directory(row)} until DAY`);
  await restartAfter({ start }, later, 7.1);
  await collected(row);
  await until(() => server.node?.Attributes[key] === undefined, "the attribute to go");
});

test("a disk without a successor goes when the servers release it, or the operator deletes its files", async () => {
  const released = await leaveDisk("stop");
  released.server.assign({ ...released.row, DesiredStatus: "stop", DiskReleased: true } as Allocation);
  await released.collected(released.row);
  const deleted = await leaveDisk("remove");
  await rm(deleted.file);
  await deleted.collected(deleted.row);
  expect([released.file, deleted.file].map((file) => existsSync(path.dirname(file)))).toEqual([false, false]);
});
