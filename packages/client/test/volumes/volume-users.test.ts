import { existsSync } from "node:fs";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import type { Allocation, Node, TaskGroup } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import type { NodeRequest } from "../../src/http/message.js";
import type { TaskEnvironment } from "../../src/tasks/task-environment.js";
import { hostMounts } from "../../src/hooks/volumes/host-mounts.js";
import { volumeOperations } from "../../src/http/volume-operations.js";
import { HostVolumes } from "../../src/volumes/host-volumes.js";
import type { VolumeUser } from "../../src/volumes/volume-users.js";
import { startClient, startServer, stopAgents } from "../agents.js";
import { allocation, mockTask, temporaryDirectory } from "../fixtures.js";

afterEach(stopAgents);

const ID = "0a1b2c3d-0000-4000-8000-000000000001";
const group = (request: object) =>
  ({ Volumes: { v: { Type: "host", Source: "data", ReadOnly: false, ...request } } }) as unknown as TaskGroup;
const writer = (CreateIndex: number): Allocation =>
  allocation([mockTask({ run_for: "1h" })], { CreateIndex, group: group({ AccessMode: "single-node-single-writer" }) });

async function openVolumes(dataDir: string, users: VolumeUser[] = []) {
  const volumes = await HostVolumes.open({
    directory: join(dataDir, "client", "state"),
    volumesDirectory: join(dataDir, "host_volumes"),
    onChange: () => undefined,
    runners: () => users,
  });
  return (operation: string, fields: object = {}) => {
    const bytes = Buffer.from(JSON.stringify({ ID, Name: "data", PluginID: "mkdir", ...fields }));
    const request = { readBody: () => Promise.resolve(bytes) } as unknown as NodeRequest;
    return volumeOperations(volumes)[`${operation}NodeVolume`]!(request);
  };
}

test("a single writer starts only when the earlier writer's tasks have ended", async () => {
  const [server, dataDir] = [await startServer(), await temporaryDirectory()];
  const order = await openVolumes(dataDir);
  await order("create");
  await startClient(() => [server.address], dataDir);
  const [first, second] = [writer(1), writer(2)];
  server.assign(first);
  await server.status(first.ID, "running");
  server.assign(second);
  const events = async (status: string) =>
    Object.values((await server.status(second.ID, status)).TaskStates ?? {}).flatMap((task) => task.Events ?? []);
  await until(async () => (await events("pending")).some(({ Message }) => Message.includes(first.ID)), "the wait");
  server.assign({ ...first, DesiredStatus: "stop" });
  const startedAt = (await events("running")).find(({ Type }) => Type === "Started")?.Time;
  const [ended] = Object.values((await server.status(first.ID, "complete")).TaskStates ?? {});
  expect(startedAt).toBeGreaterThanOrEqual(ended!.Events!.at(-1)!.Time);
});

test("the node keeps the files of a volume while an allocation has it", async () => {
  const dataDir = await temporaryDirectory();
  const users = [{ allocation: writer(1), terminal: false, done: Promise.resolve() }];
  const order = await openVolumes(dataDir, users);
  await order("create");
  await expect(order("delete")).rejects.toThrow("still in use");
  expect(existsSync(join(dataDir, "host_volumes", ID))).toBe(true);
  users[0]!.terminal = true;
  await order("delete");
  expect(existsSync(join(dataDir, "host_volumes", ID))).toBe(false);
});

test("the node does not replace a registered directory with an empty one", async () => {
  const dataDir = await temporaryDirectory();
  const order = await openVolumes(dataDir);
  await order("register", { HostPath: dataDir });
  await expect(order("create")).rejects.toThrow("would replace");
});

test("a task mounts the per_alloc volume of its allocation's index", () => {
  const HostVolumes = Object.fromEntries(["data", "data[2]"].map((Name) => [Name, { Name, Path: `/srv/${Name}` }]));
  const task = mockTask({}, { VolumeMounts: [{ Volume: "v", Destination: "/data" }] as never });
  const environment = { interpolate: (text: string) => text } as TaskEnvironment;
  const mounts = hostMounts(
    { Name: "web.g[2]" },
    group({ PerAlloc: true }),
    task,
    { HostVolumes } as Node,
    environment,
  );
  expect(mounts).toMatchObject([{ hostPath: "/srv/data[2]" }]);
});
