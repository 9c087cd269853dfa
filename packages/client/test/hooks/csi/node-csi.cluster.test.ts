import { existsSync, symlinkSync } from "node:fs";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import type { Allocation, Task } from "@steppe/structs";

import { until } from "../../../../../test/support/until.js";
import type { NodeResponse } from "../../../src/http/message.js";
import type { ClientConfig } from "../../../src/config/config.js";
import { MountJournal } from "../../../src/hooks/csi/mount-journal.js";
import { Mounter } from "../../../src/hooks/csi/mounter.js";
import { CsiDirectories } from "../../../src/hooks/csi/paths.js";
import { VolumeLocks } from "../../../src/hooks/csi/volume-locks.js";
import { startClient, startServer, stopAgents } from "../../agents.js";
import { allocation, mockTask, recordingLogger, temporaryDirectory } from "../../fixtures.js";
import { ScriptedPlugin } from "./scripted-plugin.js";

const plugins: ScriptedPlugin[] = [];

afterEach(async () => {
  for (const { handlers } of plugins) delete handlers.NodeUnpublishVolume;
  await stopAgents();
  for (const plugin of plugins.splice(0)) plugin.close();
});

const FOREVER = { run_for: "1h" };
const USE = {
  Namespace: "default",
  VolumeID: "data",
  PluginID: "p",
  ExternalID: "7",
  AccessMode: "single-node-writer",
  AttachmentMode: "file-system",
  ReadOnly: false,
};
const ARGUMENTS = {
  Capability: {
    mount: { fs_type: "", mount_flags: ["ro,password=in-a-flag"] },
    access_mode: { mode: "SINGLE_NODE_WRITER" },
  },
  PublishContext: {},
  Context: {},
  Secrets: { key: "in-a-secret" },
};

const pluginAllocation = (HealthTimeout: number): Allocation => {
  const CSIPluginConfig = { ID: "p", Type: "monolith", MountDir: "", StagePublishBaseDir: "", HealthTimeout };
  return allocation([mockTask(FOREVER, { CSIPluginConfig })], { type: "system" });
};

function userAllocation(): Allocation {
  const VolumeMounts = [{ Volume: "v", Destination: "/data" }] as Task["VolumeMounts"];
  const Volumes = { v: { Name: "v", Type: "csi", Source: "data" } } as never;
  return allocation([mockTask(FOREVER, { VolumeMounts })], { type: "service", group: { Volumes } });
}

/** A node whose servers grant every claim. `plugin.calls` also gets the releases that reach the servers. */
async function startNode(settings: ClientConfig = {}) {
  const server = await startServer();
  const dataDir = await temporaryDirectory();
  const { logger, lines } = recordingLogger();
  const config = { options: { "driver.allowlist": "mock_driver" }, cni_path: dataDir, ...settings };
  const client = await startClient(() => [server.address], dataDir, config, logger);
  const plugin = new ScriptedPlugin();
  plugins.push(plugin);
  server.csi = (action, { AllocID }) => {
    if (action === "release") plugin.calls.push("release");
    return { Status: "ready", Mount: { ...USE, ...ARGUMENTS, AllocID } };
  };
  const events = (id: string): string =>
    (server.updates.get(id)?.TaskStates?.["t"]?.Events ?? []).map((e) => `${e.Type}: ${e.DisplayMessage}`).join("\n");
  const runPlugin = async (): Promise<Allocation> => {
    const row = pluginAllocation(3600e9);
    server.assign(row);
    await server.status(row.ID, "running");
    await plugin.listen(
      path.join(new CsiDirectories(path.join(dataDir, "client/csi")).socket(row.ID, "t"), "csi.sock"),
    );
    await until(() => server.node?.CSINodePlugins?.["p"]);
    return row;
  };
  const run = async (status = "running"): Promise<Allocation> => {
    const row = userAllocation();
    server.assign(row);
    await server.status(row.ID, status);
    return row;
  };
  const call = async (route: string, body: object): Promise<unknown> => {
    const readBody = () => Promise.resolve(Buffer.from(JSON.stringify(body)));
    const request = { method: "PUT", path: `/v1/client/csi-${route}`, query: new Map(), readBody, signal: undefined };
    return JSON.parse((((await client.serve(request)) as NodeResponse).body as Buffer).toString()) as unknown;
  };
  return { server, client, plugin, dataDir, lines, events, runPlugin, run, call };
}

const failure = (code: number, details: string): Error => Object.assign(new Error(details), { code, details });

test("a plugin is in the node's row from its first good probe until it is stopped", async () => {
  const { server, dataDir, events, runPlugin } = await startNode();
  const { ID } = await runPlugin();
  const common = { AllocID: ID, PluginID: "p", Healthy: true, Provider: "scripted", RequiresControllerPlugin: true };
  const NodeInfo = { ID: "here", MaxVolumes: 2, AccessibleTopology: { Segments: { zone: "a" } } };
  expect(server.node).toMatchObject({
    CSINodePlugins: { p: { ...common, NodeInfo: { ...NodeInfo, RequiresNodeStageVolume: false } } },
    CSIControllerPlugins: { p: { ...common, ControllerInfo: { SupportsExpand: true, SupportsClone: false } } },
  });
  await until(() => events(ID).includes("Plugin became healthy: plugin: p"));
  server.stop(ID);
  await until(() => Object.keys({ ...server.node?.CSINodePlugins, ...server.node?.CSIControllerPlugins }).length === 0);
  await until(() => !existsSync(new CsiDirectories(path.join(dataDir, "client/csi")).socket(ID, "t")));
});

test("a plugin that does not become healthy within health_timeout fails with the reason", async () => {
  const { server, events } = await startNode();
  const row = pluginAllocation(1e6);
  server.assign(row);
  await server.status(row.ID, "failed");
  expect(events(row.ID)).toContain("CSI plugin p is not healthy after 1ms: Probe failed: nothing listens");
  expect(server.node?.CSINodePlugins).toEqual({});
});

test("an allocation says what it waits for, and a stopping agent keeps the plugin until the volume is unpublished", async () => {
  const { server, client, plugin, events, runPlugin } = await startNode();
  const grant = server.csi;
  server.csi = () => ({ Status: "waiting", Message: "it has another writer" });
  const row = userAllocation();
  server.assign(row);
  await until(() => events(row.ID).includes("Waiting for CSI volume data: it has another writer"));
  server.csi = grant;
  await until(() => events(row.ID).includes('the node plugin "p" is not running on this node'));
  const { ID } = await runPlugin();
  await server.status(row.ID, "running");
  let stateOfPlugin: string | undefined;
  plugin.handlers.NodeUnpublishVolume = () => {
    // The first attempt fails, so that a plugin that is not kept has time to exit.
    if (plugin.calls.length === 2) throw failure(13, "busy");
    stateOfPlugin = client.allocation(ID)?.tasks.get("t")?.state.State;
    return {};
  };
  await client.stop({ leaveTasksRunning: false });
  expect(stateOfPlugin).toBe("running");
  expect(plugin.calls.slice(0, 3)).toEqual(["NodePublishVolume", "NodeUnpublishVolume", "NodeUnpublishVolume"]);
});

test("drain_on_shutdown waits until the servers have the release", async () => {
  const { server, client, plugin, runPlugin, run } = await startNode({
    drain_on_shutdown: { ignore_system_jobs: true },
  });
  await runPlugin();
  const { ID } = await run();
  server.failures.set("PUT csi", { status: 500, times: 2 });
  server.eligibility = "ineligible";
  const drained = client.drain();
  server.stop(ID);
  await drained;
  expect(plugin.calls).toEqual(["NodePublishVolume", "NodeUnpublishVolume", "release"]);
});

test("a second writer waits for the first, even if the servers have granted both claims", async () => {
  const { server, plugin, events, runPlugin, run, call } = await startNode();
  await runPlugin();
  const first = await run();
  const second = userAllocation();
  server.assign(second);
  await until(() => events(second.ID).includes(`allocation ${first.ID} still has it mounted for writing`));
  const release = (): Promise<unknown> => call("release", { ...USE, AllocID: first.ID });
  expect(await release()).toMatchObject({ Error: { Code: "FAILED_PRECONDITION" } });
  // NOT_FOUND counts as success.
  plugin.handlers.NodeUnpublishVolume = () => Promise.reject(failure(5, "7"));
  server.stop(first.ID);
  await server.status(second.ID, "running");
  expect(await release()).toEqual({ Response: { Users: [second.ID] } });
  const calls = plugin.calls.filter((name) => name !== "release");
  expect(calls).toEqual(["NodePublishVolume", "NodeUnpublishVolume", "NodePublishVolume"]);
});

test("a writer does not get a reader's staging path, and the last user unstages both", async () => {
  const { server, plugin, runPlugin, run } = await startNode();
  const staged = new Set<unknown>();
  let unstagings = 0;
  plugin.handlers.NodeGetCapabilities = () => ({ capabilities: [{ rpc: { type: "STAGE_UNSTAGE_VOLUME" } }] });
  plugin.handlers.NodeStageVolume = (request) => void staged.add(request["staging_target_path"]);
  // Like Ceph's driver for block devices, it cannot free the device while another path has it mounted.
  plugin.handlers.NodeUnstageVolume = (request) => {
    unstagings++;
    staged.delete(request["staging_target_path"]);
    return staged.size > 0 ? Promise.reject(failure(13, "device busy")) : {};
  };
  await runPlugin();
  const released = new Set<unknown>();
  const runWith = (mount_flags: string[]): Promise<Allocation> => {
    const Capability = { ...ARGUMENTS.Capability, mount: { fs_type: "", mount_flags } };
    server.csi = (action, { AllocID }) => {
      if (action === "release") released.add(AllocID);
      const Mount = { ...USE, ...ARGUMENTS, AllocID, Capability, AccessMode: "multi-node-multi-writer" };
      return { Status: "ready", Mount };
    };
    return run();
  };
  const reader = await runWith(["noatime,ro"]);
  const writer = await runWith([]);
  expect([...staged].map((staging) => path.basename(String(staging)).slice(0, 2))).toEqual(["ro", "rw"]);
  server.stop(reader.ID);
  await until(() => released.has(reader.ID));
  expect(unstagings).toBe(0);
  server.stop(writer.ID);
  await until(() => released.has(writer.ID));
  expect(staged.size).toBe(0);
});

test("a node tells the servers whether a released volume has other users", async () => {
  const { server, runPlugin, run, call } = await startNode();
  const isUnused = new Map<unknown, unknown>();
  server.csi = (action, { AllocID, IsUnused }) => {
    if (action === "release") isUnused.set(AllocID, IsUnused);
    return { Status: "ready", Mount: { ...USE, ...ARGUMENTS, AllocID, AccessMode: "multi-node-multi-writer" } };
  };
  await runPlugin();
  const [first, last] = [await run(), await run()];
  server.stop(first.ID);
  await until(() => isUnused.has(first.ID));
  expect(await call("release", { ...USE, AllocID: first.ID })).toEqual({ Response: { Users: [last.ID] } });
  expect(await call("release", { ...USE, AllocID: "other", ExternalID: "8" })).toEqual({ Response: { Users: [] } });
  server.stop(last.ID);
  await until(() => isUnused.has(last.ID));
  expect([...isUnused.values()]).toEqual([false, true]);
});

test("a volume is unstaged at the path in the journal, where an older agent has put a writer on a reader's", async () => {
  const root = await temporaryDirectory();
  const plugin = new ScriptedPlugin();
  plugins.push(plugin);
  await plugin.listen(path.join(root, "csi.sock"));
  const unstaged: unknown[] = [];
  plugin.handlers.NodeUnstageVolume = (request) => void unstaged.push(request["staging_target_path"]);
  const journal = await MountJournal.open(path.join(root, "journal.json"));
  const use = { ...USE, AllocID: "writer", AccessMode: "multi-node-multi-writer" };
  const staging = "staging/default/data/ro-file-system-multi-node-reader-only";
  await journal.put({ use, staging, step: "mounted" });
  const fingerprint = { NodeInfo: { RequiresNodeStageVolume: true } };
  const running = { find: () => ({ socketDirectory: root, mountsDirectory: "/csi", fingerprint }) } as never;
  const { signal } = new AbortController();
  const directories = new CsiDirectories(root);
  await new Mounter({ directories, journal, plugins: running, locks: new VolumeLocks(), signal }).unpublish(use);
  expect([unstaged, journal.records]).toEqual([[`/csi/${staging}`], []]);
});

test("a failed publish is undone before the claim is released, and its message has no secret", async () => {
  const { plugin, lines, events, runPlugin, run } = await startNode();
  await runPlugin();
  plugin.handlers.NodePublishVolume = () => Promise.reject(failure(13, "mount -o password=in-a-flag -k in-a-secret"));
  const { ID } = await run("failed");
  expect(events(ID)).toContain(
    "Setup Failure: cannot mount CSI volume data: NodePublishVolume failed: mount -o password=<redacted> -k <redacted> (INTERNAL)",
  );
  await until(() => plugin.calls.includes("release"));
  expect(plugin.calls).toEqual(["NodePublishVolume", "NodeUnpublishVolume", "release"]);
  expect(lines.join("\n")).not.toContain("in-a-");
});

test.each([
  ["nothing", (): void => undefined],
  ["a link", (target: string): void => symlinkSync(path.dirname(target), target)],
])("no task starts if the plugin has left %s at the target path", async (_name, publish) => {
  const { plugin, events, runPlugin, run } = await startNode();
  await runPlugin();
  plugin.handlers.NodePublishVolume = ({ target_path }) => void publish(target_path);
  expect(events((await run("failed")).ID)).toContain("is missing on the node, or is a link");
});

test("a controller gets the calls for one volume one after another, and only those of its service", async () => {
  const { plugin, runPlugin, call } = await startNode();
  const controller = (Method: string, volume_id: string): Promise<unknown> =>
    call("controller", { PluginID: "p", Method, Request: { volume_id } });
  expect(await controller("DeleteVolume", "7")).toMatchObject({ Error: { Code: "UNAVAILABLE" } });
  await runPlugin();
  let finish: (response: object) => void = () => undefined;
  plugin.handlers.ControllerExpandVolume = () => new Promise((resolve) => (finish = resolve));
  const results = Promise.all([
    controller("ControllerExpandVolume", "7"),
    controller("ControllerUnpublishVolume", "7"),
  ]);
  await until(() => plugin.calls.length > 0);
  expect(await controller("DeleteVolume", "8")).toEqual({ Response: {} });
  expect(plugin.calls).toEqual(["ControllerExpandVolume", "DeleteVolume"]);
  finish({ capacity_bytes: 2 ** 50 + 1 });
  expect(await results).toEqual([{ Response: { capacity_bytes: 2 ** 50 + 1 } }, { Response: {} }]);
  for (const method of ["NodeUnpublishVolume", "constructor"])
    expect(await controller(method, "7")).toMatchObject({ Error: { Code: "UNIMPLEMENTED" } });
});

test("a call to a controller that waits while the agent stops gets a status on which the server repeats it", async () => {
  const { client, plugin, runPlugin, call } = await startNode();
  await runPlugin();
  plugin.handlers.ControllerExpandVolume = () => new Promise(() => undefined);
  const results = ["ControllerExpandVolume", "ControllerPublishVolume"].map((Method) =>
    call("controller", { PluginID: "p", Method, Request: { volume_id: "7" } }),
  );
  await until(() => plugin.calls.length > 0);
  await client.stop({ leaveTasksRunning: true });
  expect(await Promise.all(results)).toMatchObject([
    { Error: { Code: "CANCELLED" } },
    { Error: { Code: "CANCELLED" } },
  ]);
});
