// A container fills the ext4 file system that Steppe and Docker share, with the settings of `cluster init`.
import { afterAll, afterEach, beforeAll, expect } from "@jest/globals";
import type { Allocation, Node } from "@steppe/structs";

import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForMachines);
const VOLUMES = "/var/lib/steppe/host_volumes";
let cluster: ProductionCluster;
/** The leader at the start, which runs all jobs. */
let machine: Machine;
let database: Allocation;

interface JobParts {
  readonly group?: string;
  readonly task?: string;
  readonly config?: string;
}

const job = (name: string, script: string, { group = "", task = "", config = "" }: JobParts = {}): string => `
job "${name}" {
  constraint {
    attribute = "\${node.unique.name}"
    value     = "${machine.name}"
  }
  group "${name}" {
    # On a busy host a replacement would begin before the commands have shown the failure.
    reschedule {
      delay = "1h"
    }
    ${group}
    task "app" {
      driver = "docker"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "${script}"]
        ${config}
      }
      ${task}
    }
  }
}`;

const withVolume = (name: string): JobParts => ({
  group: `volume "v" {\n type = "host"\n source = "${name}"\n }`,
  task: 'volume_mount {\n volume = "v"\n destination = "/data"\n }',
});

/** Writes 200 MB each second, at full speed, once the file `go` exists. */
const writing = (target: string): string =>
  "echo the cause >&2; until [ -e /alloc/go ]; do sleep 0.2; done; " +
  `while sleep 1; do dd if=/dev/zero bs=1M count=200 2>/dev/null ${target}; done`;

const allocationsOf = (name: string): Promise<Allocation[]> => cluster.request(`/v1/job/${name}/allocations`);
const freeMB = async (): Promise<number> =>
  Number(await machine.type("df -m --output=avail /var/lib/steppe | tail -1"));
const letWrite = ({ ID }: Allocation): Promise<string> => machine.type(`touch /var/lib/steppe/alloc/${ID}/alloc/go`);

async function ownNode(): Promise<Node> {
  const { ID } = (await cluster.request<Node[]>("/v1/nodes")).find(({ Name }) => Name === machine.name) ?? {};
  return await cluster.request(`/v1/node/${ID}`);
}

async function run(name: string, script: string, parts?: JobParts): Promise<Allocation> {
  await cluster.runJob(job(name, script, parts));
  return await until(async () => (await allocationsOf(name)).find(({ ClientStatus }) => ClientStatus === "running"));
}

/** Waits for the allocation's failure, checks that the commands show the cause, and stops its job. */
async function expectEviction({ ID, JobID }: Allocation, cause: RegExp): Promise<void> {
  await until(async () => (await cluster.request<Allocation>(`/v1/allocation/${ID}`)).ClientStatus === "failed");
  for (const command of [`alloc status ${ID}`, `job status ${JobID}`, `job why ${JobID} || true`])
    expect(await cluster.desk.type(`steppe ${command}`)).toMatch(cause);
  await cluster.waitUntilHealthy();
  expect(await cluster.desk.type(`steppe alloc logs -stderr ${ID}`)).toContain("the cause");
  await cluster.desk.type(`steppe job stop ${JobID}`);
}

beforeAll(async () => {
  if (missingForMachines) return;
  cluster = await ProductionCluster.start({ setup: "commands", diskMB: 1500 });
  machine = await cluster.leader();
  const { ID } = await ownNode();
  for (const name of ["database", "cache"])
    await cluster.desk.type(
      "steppe volume create -",
      `type = "host"\nname = "${name}"\nplugin_id = "mkdir"\nnode_id = "${ID}"`,
    );
  const write = "dd if=/dev/zero of=/data/rows bs=1M conv=notrunc";
  const script = `${write} count=350; while sleep 0.5; do ${write} count=2; done 2>/dev/null`;
  database = await run("database", script, withVolume("database"));
  await until(async () => (await freeMB()) < 950, "the database's file");
});

afterEach(async () => {
  await machine.type(`rm -f ${VOLUMES}/*/cache`);
  await until(async () => (await freeMB()) > 800 && !(await ownNode()).Attributes["unique.storage.low"], "room");
  expect(await allocationsOf("database")).toMatchObject([
    { ID: database.ID, ClientStatus: "running", TaskStates: { app: { Restarts: 0 } } },
  ]);
});

afterAll(() => cluster?.destroy());

const EXCESS = /disk had only \d+ MB free. The allocation used \d+ MB, and its ephemeral_disk allows 300 MB/;
const GROWTH = /disk had only \d+ MB free. The allocation was filling it/;
const UNLIMITED_LOG = { config: 'logging {\n config {\n max-size = "100g"\n }\n }' };

test.each<[string, string, JobParts]>([
  ["data", ">>/alloc/data/cache", {}],
  ["layer", ">>/cache", {}],
  ["log", "| base64 -w 4000", UNLIMITED_LOG],
])("a task that fills its %s is stopped, and its files are freed", async (name, target, parts) => {
  const writer = await run(name, writing(target), parts);
  await letWrite(writer);
  await expectEviction(writer, EXCESS);
});

test("a task that fills a volume is stopped, the files stay, and the node says why it takes no work", async () => {
  const writer = await run("volume", writing(">>/data/cache"), withVolume("cache"));
  await letWrite(writer);
  await expectEviction(writer, GROWTH);

  expect(Number(await machine.type(`du -m ${VOLUMES}/*/cache | cut -f1`))).toBeGreaterThan(500);
  const status = await cluster.desk.type(`steppe node status ${(await ownNode()).ID}`);
  expect(status).toContain("The disk of /var/lib/steppe is nearly full");
  await cluster.runJob(job("late", "sleep 3600"));
  await until(async () => /disk/.test(await cluster.desk.type("steppe job why late || true")), "the reason to wait");
  expect(await allocationsOf("late")).toEqual([]);
  await cluster.desk.type("steppe job stop -purge late");
});

test.each<[string, string, JobParts, RegExp]>([
  ["layer", "/cache", {}, EXCESS],
  ["volume", "/data/cache", withVolume("cache"), GROWTH],
])("an agent starts on a disk that a task keeps full through its %s", async (name, file, parts, cause) => {
  const script = writing("").replace(
    /while sleep 1.*/,
    `while :; do cat /dev/zero >>${file}; sleep 0.01; done 2>/dev/null`,
  );
  const writer = await run(`full-${name}`, script, parts);
  await machine.type("systemctl stop steppe");
  await letWrite(writer);
  await until(async () => (await machine.type("stat -f -c %a /var/lib/steppe")).trim() === "0", "a full disk");

  await machine.type("systemctl start steppe");
  expect(await machine.type("journalctl --unit=steppe --lines=100")).toContain("the disk of /var/lib/steppe is full");
  await expectEviction(writer, cause);
});
