// One node agent on a small ext4 file system. It keeps 100 MB free, and its reserve has 50.
import { execFile, execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statfsSync, statSync } from "node:fs";
import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterEach, beforeEach, expect, jest } from "@jest/globals";
import type { Allocation, Task } from "@steppe/structs";

import type { ClientConfig } from "../../../packages/client/src/config/config.js";
import { UsageBaselines } from "../../../packages/client/src/disk/usage-baselines.js";
import { startClient, startServer, stopAgents } from "../../../packages/client/test/agents.js";
import type { FakeServer } from "../../../packages/client/test/fake-server.js";
import { allocation, recordingLogger, shellTask } from "../../../packages/client/test/fixtures.js";
import { openDataDirectory } from "../../../packages/storage/src/data-directory.js";
import { mountExt4, type SmallDisk } from "../../support/nemesis/disk.js";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until, witnesses } from "../../support/until.js";

const { test } = unlessMissing(missingRoot);
const MB = 1024 * 1024;
const EVICTED = "Disk Resources Exceeded";
/** Appends to descriptor 3 for as long as it runs, also when that fails. */
const WRITE = "while :; do head -c 10000000 /dev/zero >&3; sleep 0.05; done";

let scratch: string;
let dataDir: string;
let volumes: string;
let disk: SmallDisk;
let server: FakeServer;
let log: ReturnType<typeof recordingLogger>;
const logText = (): string => log.lines.join("\n");

beforeEach(async () => {
  scratch = mkdtempSync(join(tmpdir(), "steppe-pressure-"));
  dataDir = join(scratch, "data");
  volumes = join(dataDir, "volumes");
  disk = mountExt4(dataDir, 500);
  for (const name of ["database", "cache"]) mkdirSync(join(volumes, name), { recursive: true });
  server = await startServer();
  log = recordingLogger();
  witnesses.add(logText);
});

afterEach(async () => {
  witnesses.delete(logText);
  jest.restoreAllMocks();
  await stopAgents();
  disk.unmount();
  rmSync(scratch, { recursive: true, force: true });
});

async function startNode(config: ClientConfig = { disk_min_free_mb: 100 }) {
  const host_volume = { database: { path: join(volumes, "database") }, cache: { path: join(volumes, "cache") } };
  return await startClient(() => [server.address], dataDir, { host_volume, ...config }, log.logger);
}

/** A service that has requested 20 MB, and would take an hour to stop in the ordinary way. */
function service(script: string, group: object = {}, more: Task[] = []): Allocation {
  const slow = { ShutdownDelay: 3600e9, KillTimeout: 3600e9 };
  const task = shellTask(script, script.includes(WRITE) ? slow : { KillSignal: "SIGKILL" });
  const row = allocation([task, ...more], { type: "service", group });
  return {
    ...row,
    AllocatedResources: { ...row.AllocatedResources, Shared: { Networks: null, Ports: [], DiskMB: 20 } },
  };
}

const withVolume = (Source: string): object => ({ Volumes: { v: { Name: "v", Type: "host", Source } } });
const freeMB = (): number => (statfsSync(dataDir).bavail * statfsSync(dataDir).bsize) / MB;
const reserveMB = (): number => statSync(join(dataDir, "reserve/space")).size / MB;
const fileOf = ({ ID }: Allocation, name: string): string => join(dataDir, "alloc", ID, name);
const isLow = (): boolean => server.node?.Attributes["unique.storage.low"] !== undefined;

async function evictionOf({ ID }: Allocation): Promise<string | undefined> {
  const { TaskStates } = await server.status(ID, "failed");
  return TaskStates?.["t"]?.Events?.find(({ Type }) => Type === EVICTED)?.DisplayMessage;
}

/** A database with 100 MB in its volume, which it overwrites all the time. */
async function startDatabase(): Promise<Allocation> {
  const write = `dd if=/dev/zero of=${volumes}/database/rows bs=1M conv=notrunc`;
  const database = service(
    `${write} count=100; while sleep 0.1; do ${write} count=5; done 2>/dev/null`,
    withVolume("database"),
  );
  server.assign(database);
  await until(
    () => statSync(join(volumes, "database/rows")).size === 100 * MB && reserveMB() === 50,
    "the database's file",
  );
  return database;
}

test.each([
  ["alloc/data", `exec 3>"$NOMAD_ALLOC_DIR/data/cache"; ${WRITE}`, "MB"],
  ["a deleted file", `exec 3>cache; rm cache; ${WRITE}`, "MB"],
  ["empty files", "i=0; while :; do true >local/$((i=i+1)); done 2>/dev/null", "inodes"],
])("a task that fills the disk with %s is stopped, and its files are freed", async (_, script, unit) => {
  await startNode();
  const database = await startDatabase();
  const before = freeMB();
  const writer = service(`echo the last words; ${script}`);
  server.assign(writer);

  expect(await evictionOf(writer)).toMatch(new RegExp(`disk had only \\d+ ${unit} free. The allocation used \\d+`));
  await until(() => freeMB() > before - 5 && !existsSync(fileOf(writer, "t")) && !isLow(), "the space to be freed");
  expect(readFileSync(fileOf(writer, "alloc/logs/t.stdout.0"), "utf8")).toBe("the last words\n");
  expect(server.updates.get(database.ID)?.ClientStatus).toBe("running");
});

test.each([
  ["a volume", withVolume("cache"), (): string => join(volumes, "cache/file")],
  ["a sticky disk", { EphemeralDisk: { Sticky: true, SizeMB: 20 } }, (): string => "../alloc/data/cache"],
])("a task that fills %s is stopped, and the files stay", async (_, group, file) => {
  await startNode();
  const database = await startDatabase();
  const writer = service(`exec 3>${file()}; ${WRITE}`, group);
  server.assign(writer);

  expect(await evictionOf(writer)).toContain("The allocation was filling it");
  await until(() => isLow(), "the node to report that it is nearly full");
  await until(() => !existsSync(fileOf(writer, "t/tmp")), "the removal of its other files");
  const cache = file().startsWith("/") ? file() : fileOf(writer, "alloc/data/cache");
  expect(statSync(cache).size).toBeGreaterThan(150 * MB);
  expect(server.updates.get(database.ID)?.ClientStatus).toBe("running");
  rmSync(cache);
  await until(() => !isLow() && (server.node?.NodeResources.Disk.DiskMB ?? 0) > 400, "the node to take work again");
});

test("of two writers on one volume, the one that adds to it is stopped, although it writes more", async () => {
  await startNode();
  const [rows, pipe] = [join(volumes, "cache/rows"), join(scratch, "pipe")];
  execFileSync("mkfifo", [pipe]);
  // Each round of the writer causes one of the neighbour, so that the host's load changes nothing.
  const overwrite = `dd if=/dev/zero of=${rows} bs=1M count=10 conv=notrunc 2>/dev/null`;
  const neighbour = service(
    `${overwrite}; while read _; do ${overwrite}; ${overwrite}; done <>${pipe}`,
    withVolume("cache"),
  );
  server.assign(neighbour);
  await until(() => statSync(rows).size === 10 * MB && reserveMB() === 50, "the neighbour's file");
  const round = `echo 1<>${pipe}; head -c ${100 * MB} /dev/zero >/dev/null; head -c ${10 * MB} /dev/zero >&3`;
  const writer = service(`exec 3>${volumes}/cache/file; while sleep 0.2; do ${round}; done`, withVolume("cache"));
  server.assign(writer);

  expect(await evictionOf(writer)).toContain("The allocation was filling it");
  expect(server.updates.get(neighbour.ID)?.ClientStatus).toBe("running");
});

test("when another program fills the disk, no task is stopped, and the agent uses its reserve", async () => {
  await startNode();
  const database = await startDatabase();
  const large = service("head -c 30000000 /dev/zero >file; sleep 3600");
  server.assign(large);
  await until(() => statSync(fileOf(large, "t/file")).size === 30_000_000, "a file above the requested size");
  disk.fill();

  await until(() => reserveMB() < 50 && freeMB() >= 12 && isLow(), "a part of the reserve");
  expect(reserveMB()).toBeGreaterThan(25);
  server.stop(large.ID);
  await server.status(large.ID, "complete");
  disk.empty();
  await until(() => reserveMB() === 50 && !isLow(), "the whole reserve");
  expect(server.updates.get(database.ID)?.ClientStatus).toBe("running");
});

test.each([
  ["slowly", 10],
  ["with one call", 1000],
])("idle services keep their files when another program fills the disk %s", async (_, stepMB) => {
  await startNode();
  const script = (mb: number): string => `head -c ${mb * MB} /dev/zero >../alloc/data/file; sleep 3600`;
  // Without the first one's excess the disk would have room.
  const services = [service(script(170)), service(script(40), { EphemeralDisk: { Sticky: true, SizeMB: 20 } })];
  const sizes = (): number[] => services.map((one) => statSync(fileOf(one, "alloc/data/file")).size / MB);
  server.assign(...services);
  await until(() => sizes().join() === "170,40" && reserveMB() === 50, "the files");
  const other = `while fallocate -l ${stepMB}M ${dataDir}/other.$((i=i+1)); do sleep 0.1; done 2>/dev/null`;
  await promisify(execFile)("sh", ["-c", other]);

  await until(() => reserveMB() < 50 && freeMB() >= 12 && isLow(), "the agent to use its reserve");
  expect(sizes()).toEqual([170, 40]);
  expect(services.map(({ ID }) => server.updates.get(ID)?.ClientStatus)).toEqual(["running", "running"]);
});

test("a service that has just written keeps its files when another program fills the disk during a measurement", async () => {
  await startNode();
  await until(() => reserveMB() === 50, "the reserve");
  const go = join(scratch, "go");
  const grow = (mb: number): string => `fallocate -l ${mb}M ../alloc/data/file`;
  const row = service(`${grow(70)}; until [ -e ${go} ]; do sleep 0.1; done; ${grow(170)}; sleep 3600`);
  const sizeMB = (): number => (statSync(fileOf(row, "alloc/data/file"), { throwIfNoEntry: false })?.size ?? 0) / MB;
  // A measurement ends with this write, which takes long on a busy disk.
  jest.spyOn(UsageBaselines.prototype, "save").mockImplementation(async () => {
    if (sizeMB() === 70) writeFileSync(go, "");
    if (sizeMB() === 170 && freeMB() > 100) disk.fill();
  });
  server.assign(row);

  await until(() => reserveMB() < 50 && freeMB() >= 12 && isLow(), "the agent to use its reserve");
  expect([sizeMB(), server.updates.get(row.ID)?.ClientStatus]).toEqual([170, "running"]);
  expect(logText()).not.toContain("stopping an allocation");
});

test("an agent starts on a full disk, and stops the task that takes whatever is freed", async () => {
  await (await openDataDirectory(dataDir)).close();
  const first = await startNode();
  const database = await startDatabase();
  const go = join(scratch, "go");
  const writer = service(
    `until [ -e ${go} ]; do sleep 0.1; done; exec 3>${volumes}/cache/file; ${WRITE}`,
    withVolume("cache"),
  );
  server.assign(writer);
  await server.status(writer.ID, "running");
  await first.stop({ leaveTasksRunning: true });
  writeFileSync(go, "");
  await until(() => freeMB() < 1, "a full disk");
  disk.fill();

  const locked = await openDataDirectory(dataDir);
  try {
    // A process loses its locks on a file when it opens and closes that file, so the kernel's list is the witness.
    expect(readFileSync("/proc/locks", "utf8")).toContain(`:${statSync(join(dataDir, "lock/LOCK")).ino} `);
    await startNode();
    expect(await evictionOf(writer)).toContain("The allocation was filling it");
    await until(() => freeMB() > 5, "room for the agent");
    expect(server.updates.get(database.ID)?.ClientStatus).toBe("running");
  } finally {
    await locked.close();
  }
});

test("the next agent finishes an eviction", async () => {
  const first = await startNode();
  const poststop = shellTask(`touch ${scratch}/ran`, {
    Name: "after",
    Lifecycle: { Hook: "poststop", Sidecar: false },
  });
  const writer = service(`echo $$ >cache; sleep 3600; ${WRITE}`, {}, [poststop]);
  server.assign(writer);
  await server.status(writer.ID, "running");
  const pid = await until(() => readFileSync(fileOf(writer, "t/cache"), "utf8").trim(), "the task's PID");
  const runner = first.allocation(writer.ID);
  const evicting = runner?.evict({ Type: EVICTED, DisplayMessage: "the reason" });
  runner?.detach();
  await Promise.all([evicting, first.stop({ leaveTasksRunning: true })]);
  expect(existsSync(`/proc/${pid}`)).toBe(true);

  await startNode();
  expect(await evictionOf(writer)).toBe("the reason");
  await until(() => !existsSync(`/proc/${pid}`) && !existsSync(fileOf(writer, "t")), "the end of the eviction");
  expect(existsSync(join(scratch, "ran"))).toBe(false);
});

test("a development agent keeps no reserve, and stops nothing", async () => {
  await startNode({ gc_interval: "100ms" });
  const writer = service("cat /dev/zero >cache; sleep 3600");
  server.assign(writer);
  await until(() => freeMB() < 5, "the task to fill the disk");
  disk.fill();
  await until(() => server.node?.Attributes["unique.storage.full"], "a full disk");

  expect((await server.status(writer.ID, "running")).TaskStates?.["t"]?.Failed).toBe(false);
  expect([isLow(), existsSync(join(dataDir, "reserve"))]).toEqual([false, false]);
});
