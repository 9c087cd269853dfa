import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, mockTask, shellTask, temporaryDirectory } from "./fixtures.js";
import { until } from "../../../test/support/until.js";

// One test for each line of "What a node's collector keeps" in docs/operating/garbage-collection.md.

afterEach(stopAgents);

const group = { EphemeralDisk: { Sticky: true, SizeMB: 10, Migrate: false } };
const FULL_DISK = { gc_interval: "20ms", gc_disk_usage_threshold: 0, gc_inode_usage_threshold: 0 };

async function setUp(config: object = FULL_DISK) {
  const server = await startServer();
  const dataDir = await temporaryDirectory();
  await startClient(() => [server.address], dataDir, config);
  const directory = (row: Allocation): string => path.join(dataDir, "alloc", row.ID);
  const collected = (row: Allocation) => until(() => !existsSync(directory(row)), "the directory to go");
  /** The collector takes the oldest first: once a newer allocation is gone, it has passed over all older ones. */
  const collectorRan = async (): Promise<void> => {
    const row = allocation([mockTask({ run_for: "1ms", stdout_string: "x" })]);
    server.assign(row);
    await server.status(row.ID, "complete");
    await collected(row);
  };
  return { server, directory, collected, collectorRan };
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

test("a sticky disk goes when the servers have forgotten its allocation, or its batch work is complete", async () => {
  const { server, collected } = await setUp();
  const [failed, complete] = ["exit 1", "exit 0"].map((script) => allocation([shellTask(script)], { group }));
  server.assign(failed as Allocation, complete as Allocation);
  await server.status(failed?.ID ?? "", "failed");
  expect((await server.status(complete?.ID ?? "", "complete")).ClientStatus).toBe("complete");
  await collected(complete as Allocation);
  server.remove(failed?.ID ?? "");
  await collected(failed as Allocation);
});
