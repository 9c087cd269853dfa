// For how long a neighbour's writes fail after a task's `fallocate`, on 20 GB of ext4 with the default limits.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, beforeEach, expect } from "@jest/globals";
import { type Allocation, EVICTION_EVENT } from "@steppe/structs";

import { startClient, startServer, stopAgents } from "../../../packages/client/test/agents.js";
import type { FakeServer } from "../../../packages/client/test/fake-server.js";
import { allocation, recordingLogger, shellTask } from "../../../packages/client/test/fixtures.js";
import { mountExt4, type SmallDisk } from "../../support/nemesis/disk.js";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { IS_SOAK } from "../../support/search.js";
import { until, witnesses } from "../../support/until.js";

const { test } = unlessMissing(missingRoot);
const MB = 1024 * 1024;
const LIMIT_MS = 1000;

let scratch: string;
let dataDir: string;
let disk: SmallDisk;
let server: FakeServer;
let neighbour: Allocation;
let log: ReturnType<typeof recordingLogger>;
const logText = (): string => log.lines.join("\n");
const reserveMB = (): number => statSync(join(dataDir, "reserve/space")).size / MB;

function service(script: string, group: object = {}): Allocation {
  const row = allocation([shellTask(script, { KillSignal: "SIGKILL" })], { type: "service", group });
  const Shared = { Networks: null, Ports: [], DiskMB: 300 };
  return { ...row, AllocatedResources: { ...row.AllocatedResources, Shared } };
}

/** The time and the exit code of each of the neighbour's writes. */
const writes = (): number[][] =>
  readFileSync(join(scratch, "writes"), "utf8")
    .split("\n")
    .slice(0, -1)
    .map((line) => line.split(" ").map(Number));

/** Waits for 40 good writes in a row. Returns the sum of the times from each failed write to the next write. */
async function failingMs(): Promise<number> {
  const before = writes().length;
  const isSteady = (all: number[][]): boolean => all.length > before + 40 && all.slice(-40).every(([, code]) => !code);
  await until(() => isSteady(writes()), "the neighbour's writes to succeed");
  return writes().reduce((sum, [atMs, code], at, all) => sum + (code ? all[at + 1][0] - atMs : 0), 0);
}

beforeEach(async () => {
  scratch = mkdtempSync(join(tmpdir(), "steppe-reaction-"));
  dataDir = join(scratch, "data");
  disk = mountExt4(dataDir, 20_000);
  mkdirSync(join(dataDir, "volume"));
  server = await startServer();
  log = recordingLogger();
  witnesses.add(logText);
  const config = { disk_min_free_mb: undefined, host_volume: { cache: { path: join(dataDir, "volume") } } };
  await startClient(() => [server.address], dataDir, config, log.logger);
  const append = `head -c 8192 /dev/zero >>file 2>/dev/null; code=$?; echo $(date +%s%3N) $code >>${scratch}/writes`;
  neighbour = service(`while sleep 0.05; do ${append}; done`);
  server.assign(neighbour);
  await until(() => reserveMB() === 128 && writes().length > 0, "the reserve and the neighbour");
});

afterEach(async () => {
  witnesses.delete(logText);
  await stopAgents();
  disk.unmount();
  rmSync(scratch, { recursive: true, force: true });
});

const VOLUME = { Volumes: { v: { Name: "v", Type: "host", Source: "cache" } } };
const STICKY = { EphemeralDisk: { Sticky: true, SizeMB: 300 } };
const once = (file: string): string => `fallocate -l 30G ${file}; sleep 3600`;
const loop = (file: string): string => `while :; do fallocate -l 30G ${file}; sleep 0.01; done`;

test.each<[string, () => string, object]>([
  ["one call in alloc/data", () => once("../alloc/data/large"), {}],
  ["a loop in alloc/data", () => loop("../alloc/data/large"), {}],
  ["a loop in a sticky disk", () => loop("../alloc/data/large"), STICKY],
  ["a loop in a volume", () => loop(`${dataDir}/volume/large`), VOLUME],
])("after %s the task is stopped, and its neighbour writes again", async (name, script, group) => {
  const writer = service(`until [ -e ${scratch}/go ]; do sleep 0.05; done; ${script()}`, group);
  server.assign(writer);
  await server.status(writer.ID, "running");
  writeFileSync(join(scratch, "go"), "");

  const { TaskStates } = await server.status(writer.ID, "failed");
  expect(TaskStates?.["t"]?.Events?.map(({ Type }) => Type)).toContain(EVICTION_EVENT);
  const elapsedMs = await failingMs();
  process.stderr.write(`${name}: the neighbour's writes failed for ${elapsedMs} ms, ${reserveMB()} MB of reserve\n`);
  if (IS_SOAK) expect(elapsedMs).toBeLessThan(LIMIT_MS);
  expect(reserveMB()).toBeGreaterThan(0);
  expect(server.updates.get(neighbour.ID)?.ClientStatus).toBe("running");
});
