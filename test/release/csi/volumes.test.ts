import { execFile, execFileSync, spawnSync } from "node:child_process";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { killProcessesOf } from "../../support/leaks.mjs";
import { ROOT } from "../../support/manual/blocks.js";
import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { CsiCluster, missingForCsi, MOUNT_PASSWORD, PASSWORD, volumeRequest } from "../../support/csi/cluster.js";
import {
  EXTERNAL_ID,
  type Fault,
  faultName,
  prepareFaults,
  PUBLISH_STEPS,
  RELEASE_STEPS,
  runFault,
  runLostNode,
  VOLUME,
} from "../../support/csi/faults.js";
import { type PluginJob, type Runtime, userJob } from "../../support/csi/jobs.js";
import { summary } from "../../support/csi/storage.js";

const GIB = 2 ** 30;

/** The soak tier has every fault at every step. */
const FAULTS: readonly Fault[] = [
  { step: "NodeStageVolume", what: "Internal" },
  { step: "NodePublishVolume", what: "the task's agent", stopped: true },
  { step: "NodeUnstageVolume", what: "the plugin" },
  { step: "ControllerPublishVolume", what: "the leader", stopped: true },
];

const on = (node: string, ...methods: readonly string[]): string[] => methods.map((method) => `${node} ${method}`);

unlessMissing(missingForCsi ?? missingForEngines).describe("CSI, with the Kubernetes project's mock driver", () => {
  const engines = new Engines();
  let cluster: CsiCluster;
  let docker: Runtime;
  let podman: Runtime;
  let monoliths: readonly PluginJob[];

  beforeAll(async () => {
    await engines.start();
    const { username, password } = engines.credentials;
    const config = (more: string): string =>
      `image = "${engines.image}"\nnetwork_mode = "host"\nauth {\nusername = "${username}"\npassword = "${password}"\n${more}}`;
    docker = { driver: "docker", config: config("") };
    podman = { driver: "podman", config: config("tls_verify = false\n") };
    const allowed = { allow_caps: ["all"], volumes: [{ enabled: true }] };
    const node = (name: string, plugin: object) =>
      ({ name, region: "global", role: "client", config: { plugin: [plugin] } }) as const;
    cluster = await CsiCluster.start([
      { name: "s", region: "global", role: "server" },
      node("n1", { docker: [{ config: [{ ...allowed, endpoint: engines.endpoint("docker") }] }] }),
      node("n2", { podman: [{ config: [{ ...allowed, socket_path: engines.endpoint("podman") }] }] }),
    ]);
    monoliths = [
      { id: "in-docker", plugin: "boxed", type: "monolith", nodes: ["n1"], runtime: docker },
      { id: "in-podman", plugin: "boxed", type: "monolith", nodes: ["n2"], runtime: podman },
    ];
    await Promise.all([prepareFaults(cluster), ...monoliths.slice(0, 1).map((job) => cluster.runPlugin(job))]);
  });

  afterEach(() => {
    cluster.storage.heal();
    cluster.storage.take();
  });

  afterAll(async () => {
    await cluster.dispose().finally(() => engines.stop());
  });

  test("a volume's whole life makes the specification's calls in order, and it is not deleted while in use", async () => {
    const { storage } = cluster;
    storage.take();
    expect(await cluster.awaitEvent("in-docker", /^Plugin/)).toBe("Plugin became healthy: plugin: boxed");
    const create = ["PUT", "/v1/volume/csi/data/create"] as const;
    const sized = (bytes: number) =>
      volumeRequest("data", "boxed", { Name: "disk", RequestedCapacityMin: bytes, Parameters: { tier: "fast" } });
    const snapshot = { Snapshots: [{ SourceVolumeID: "data", PluginID: "boxed", Name: "nightly" }] };
    /** The request fails while the driver's method does, and succeeds when it is repeated. */
    const failOnce = async (method: string, ...request: [string, string, unknown?]): Promise<string> => {
      storage.fail(method, "Internal");
      const { status, text } = await cluster.request(...request);
      expect([status >= 400, text]).toEqual([true, expect.stringContaining("failed on purpose")]);
      expect(text).not.toContain("sesame");
      storage.heal();
      return await cluster.succeed(...request);
    };

    await failOnce("CreateVolume", ...create, sized(GIB));
    const { ExternalID: volume_id } = await cluster.volume("data");
    const { ID } = await cluster.runUser({ id: "db", volume: "data", nodes: ["n1"], runtime: docker }, volume_id);
    const refusal = await cluster.request("DELETE", "/v1/volume/csi/data/delete");
    expect([refusal.status >= 400, refusal.text]).toEqual([true, expect.stringContaining("in use")]);
    await failOnce("ControllerExpandVolume", ...create, sized(3 * GIB));
    await storage.awaitCall("NodeExpandVolume", "OK");
    expect((await cluster.volume("data")).Capacity).toBe(3 * GIB);
    const taken = await failOnce("CreateSnapshot", "PUT", "/v1/volumes/snapshot", snapshot);
    const snapshotId = (JSON.parse(taken) as { Snapshots: { ID: string }[] }).Snapshots[0]?.ID ?? "";
    expect(await failOnce("ListSnapshots", "GET", "/v1/volumes/snapshot?plugin_id=boxed")).toContain(`"${snapshotId}"`);
    await failOnce("DeleteSnapshot", "DELETE", `/v1/volumes/snapshot?plugin_id=boxed&snapshot_id=${snapshotId}`);
    expect(await failOnce("ListVolumes", "GET", "/v1/volumes/external?plugin_id=boxed")).toContain(`"${volume_id}"`);
    await cluster.stop("db");
    await cluster.expectReleased("data");
    const life = storage.take();

    await cluster.succeed(...create, sized(4 * GIB));
    await cluster.runUser({ id: "larger", volume: "data", nodes: ["n1"] }, volume_id);
    const offline = storage.take();
    expect(summary(offline)).toEqual(on("n1", "ControllerExpandVolume", ...PUBLISH_STEPS, "NodeExpandVolume"));
    expect(offline.at(-1)?.request).toMatchObject({ capacity_range: { required_bytes: String(4 * GIB) } });
    await cluster.stop("larger");
    await cluster.expectReleased("data");
    storage.take();

    await failOnce("DeleteVolume", "DELETE", "/v1/volume/csi/data/delete");
    expect((await cluster.request("GET", "/v1/volume/csi/data")).status).toBe(404);

    const calls = [...life, ...storage.take()].filter(({ outcome }) => outcome === "OK");
    expect(summary(calls)).toEqual([
      ...on("n1", "CreateVolume", ...PUBLISH_STEPS, "ControllerExpandVolume", "NodeExpandVolume"),
      ...on("n1", "CreateSnapshot", "ListSnapshots", "DeleteSnapshot", "ListVolumes", ...RELEASE_STEPS, "DeleteVolume"),
    ]);
    const secrets = { password: PASSWORD };
    const volume_capability = {
      mount: { fs_type: "ext4", mount_flags: ["noatime", `pass=${MOUNT_PASSWORD}`] },
      access_mode: { mode: "SINGLE_NODE_WRITER" },
    };
    const staging_target_path = "/local/csi/staging/default/data/rw-file-system-single-node-writer";
    const target_path = `/local/csi/per-alloc/${ID}/data/rw-file-system-single-node-writer`;
    const used = { volume_id, volume_capability, secrets, volume_context: { name: "disk" } };
    const staged = { ...used, staging_target_path, publish_context: { device: "/dev/mock", readonly: "false" } };
    const capacity_range = { required_bytes: String(3 * GIB) };
    expect(Object.fromEntries(calls.map(({ method, request }) => [method, request]))).toMatchObject({
      CreateVolume: { name: "disk", volume_capabilities: [volume_capability], parameters: { tier: "fast" }, secrets },
      ControllerPublishVolume: { ...used, node_id: "storage-n1" },
      NodeStageVolume: staged,
      NodePublishVolume: { ...staged, target_path },
      ControllerExpandVolume: { volume_id, capacity_range, secrets },
      NodeExpandVolume: { volume_id, capacity_range, staging_target_path, volume_path: target_path },
      CreateSnapshot: { source_volume_id: volume_id, name: "nightly", secrets },
      NodeUnpublishVolume: { volume_id, target_path },
      NodeUnstageVolume: { volume_id, staging_target_path },
      ControllerUnpublishVolume: { volume_id, node_id: "storage-n1", secrets },
      DeleteVolume: { volume_id, secrets },
    });
  });

  test("a drain moves a database to another node with its data, and a forced one moves it back", async () => {
    const { storage } = cluster;
    await Promise.all(monoliths.map((job) => cluster.runPlugin(job)));
    await cluster.succeed("PUT", "/v1/volume/csi/moving", volumeRequest("moving", "boxed", { ExternalID: "2" }));
    const job = { id: "mover", volume: "moving", reschedules: true };
    const script =
      "echo $NOMAD_JOB_ID@$NODE after $(cat /data/rows | busybox wc -l) >>/data/rows; exec busybox sleep 3600";
    await cluster.runUser({ ...job, script, nodes: ["n1"] }, "2");
    await cluster.submit(userJob({ ...job, script, nodes: ["n1", "n2"] }));
    for (const [rows, from, to, Deadline] of [
      [1, "n1", "n2", 3600e9],
      [2, "n2", "n1", -1],
    ] as const) {
      storage.take();
      const path = `/v1/node/${await cluster.nodeId(from)}`;
      await cluster.succeed("POST", `${path}/drain`, { DrainSpec: { Deadline } });
      await cluster.awaitRow("2", `mover@${to} after ${rows}`);
      // Either node's controller may get a call, and the drained one may stop in the middle of it.
      const steps = storage
        .take()
        .map(({ node, method }) => (method.startsWith("Node") ? `${node} ${method}` : method));
      expect([...new Set(steps)]).toEqual([
        ...on(from, "NodeUnpublishVolume", "NodeUnstageVolume"),
        "ControllerUnpublishVolume",
        "ControllerPublishVolume",
        ...on(to, "NodeStageVolume", "NodePublishVolume"),
      ]);
      await until(async () => !(await cluster.get<{ Drain: boolean }>(path)).Drain, `the end of the drain of ${from}`);
      await cluster.succeed("POST", `${path}/eligibility`, { Eligibility: "eligible" });
      await cluster.awaitPlugins();
    }
    await cluster.stop("mover");
    await cluster.expectReleased("moving");
  });

  test("two allocations share a staged volume, and a reader cannot write", async () => {
    const { storage } = cluster;
    const accessMode = "multi-node-single-writer";
    const RequestedCapabilities = [{ AccessMode: accessMode, AttachmentMode: "file-system" }];
    const volume = volumeRequest("shared", "boxed", { ExternalID: "3", RequestedCapabilities });
    await cluster.send("PUT", "/v1/volume/csi/shared", volume);
    const job = { volume: "shared", nodes: ["n2"], runtime: podman, accessMode };
    await cluster.runUser({ ...job, id: "writer" }, "3");
    const script =
      "(echo intruder >>/data/rows; cat /data/rows) >/local/out 2>&1; echo end >>/local/out; exec busybox sleep 3600";
    await cluster.submit(userJob({ ...job, id: "reader", readOnly: true, script }));
    const { ID } = await cluster.awaitAllocation("reader", "running");
    const output = join(cluster.agents.agent("n2").dataDir, "alloc", ID, "t/local/out");
    await until(() => readFileSync(output, "utf8").endsWith("end\n"));
    expect(readFileSync(output, "utf8")).toMatch(/Read-only file system\nwriter@n2\nend/);
    expect(storage.take().at(-1)?.request).toMatchObject({ readonly: true });

    await cluster.stop("writer");
    await until(async () => (await cluster.claims("shared")).length === 1, "the writer's release");
    expect(summary(storage.take())).toEqual(on("n2", "NodeUnpublishVolume"));
    await cluster.stop("reader");
    await cluster.expectReleased("shared");
  });

  test("a writer can join a reader on its node if the volume allows several writers", async () => {
    const accessMode = "multi-node-multi-writer";
    const RequestedCapabilities = [{ AccessMode: accessMode, AttachmentMode: "file-system" }];
    await cluster.send(
      "PUT",
      "/v1/volume/csi/shared",
      volumeRequest("shared", "boxed", { ExternalID: "3", RequestedCapabilities }),
    );
    const job = { volume: "shared", nodes: ["n1"], accessMode, script: "exec busybox sleep 3600" };
    for (const id of ["early", "late"]) {
      await cluster.submit(userJob({ ...job, id, readOnly: id === "early" }));
      await cluster.awaitAllocation(id, "running");
    }
    for (const id of ["early", "late"]) await cluster.stop(id);
    await cluster.expectReleased("shared");
  });

  test("a node plugin alone mounts a share, for a writer after a reader that has staged it read-only", async () => {
    await cluster.runPlugin({ id: "shares", plugin: "shares", type: "node", kind: "shares", nodes: ["n1"] });
    const modes = ["multi-node-reader-only", "multi-node-multi-writer"];
    const RequestedCapabilities = modes.map((AccessMode) => ({ AccessMode, AttachmentMode: "file-system" }));
    const volume = volumeRequest("site", "shares", { ExternalID: "3", RequestedCapabilities });
    await cluster.succeed("PUT", "/v1/volume/csi/site", volume);
    const job = { volume: "site", nodes: ["n1"] };
    const script = "exec busybox sleep 3600";
    await cluster.submit(userJob({ ...job, id: "visitor", accessMode: modes[0], readOnly: true, script }));
    await cluster.awaitAllocation("visitor", "running");
    await cluster.runUser({ ...job, id: "editor", accessMode: modes[1] }, "3");
    for (const id of ["visitor", "editor"]) await cluster.stop(id);
    await cluster.expectReleased("site");
    const calls = cluster.storage.take().filter(({ kind }) => kind === "shares");
    expect(calls.filter(({ method }) => method === "NodeStageVolume")).toHaveLength(2);
    expect(calls.filter(({ method }) => !method.startsWith("Node"))).toEqual([]);
  });

  test("a local disk is created on the required node, and mounts after its file is sent again", async () => {
    const nodes = ["n1", "n2"];
    await cluster.runPlugin({ id: "local", plugin: "local", type: "monolith", kind: "local", nodes });
    // One of the two is not the first controller.
    for (const host of nodes) {
      const id = `disk-of-${host}`;
      const RequestedTopologies = { Required: [{ Segments: { host } }] };
      const volume = volumeRequest(id, "local", { RequestedTopologies, Context: { note: "x" } });
      for (const _ of [1, 2]) await cluster.succeed("PUT", `/v1/volume/csi/${id}/create`, volume);
      const { NodeName } = await cluster.runUser({ id, volume: id, nodes }, (await cluster.volume(id)).ExternalID);
      await cluster.stop(id);
      await cluster.expectReleased(id);
      await cluster.succeed("DELETE", `/v1/volume/csi/${id}/delete`);
      const calls = cluster.storage.take().filter(({ method }) => /^(Create|Delete)Volume/.test(method));
      expect([NodeName, ...summary(calls)]).toEqual([host, ...on(host, "CreateVolume", "DeleteVolume")]);
    }
  });

  test("the samples run with the manual's commands", async () => {
    const { storage, agents } = cluster;
    const steppe = async (...words: string[]): Promise<string> => {
      const env = { ...process.env, NOMAD_ADDR: `http://${agents.agent("s").http}` };
      const program = join(ROOT, "packages/cli/bin/steppe.js");
      return (await promisify(execFile)(process.execPath, [program, ...words], { cwd: ROOT, env })).stdout;
    };
    // On one node, because only the instance that has created a volume knows it.
    const plugin = readFileSync(join(ROOT, "cluster/jobs/csi-mock.nomad.hcl"), "utf8")
      .replaceAll("/var/lib/csi-mock", storage.directory)
      .replace("meta {", 'constraint {\nattribute = "${node.unique.name}"\nvalue = "n2"\n}\nmeta {');
    await cluster.submit(plugin);
    await until(
      async () => (await cluster.get<{ ControllersHealthy: number }>("/v1/plugin/csi/mock")).ControllersHealthy,
    );
    expect(await steppe("volume", "create", "cluster/jobs/diary.volume.hcl")).toContain("diary");
    await steppe("job", "run", "-detach", "cluster/jobs/diary.nomad.hcl");
    const { ExternalID } = await cluster.volume("diary");
    await until(() => storage.read(ExternalID, "starts").includes("started on n2"), "the diary's first line");
    expect(await steppe("volume", "status", "-type", "csi", "diary")).toContain("single-node-writer");
    await cluster.stop("diary");
    await cluster.expectReleased("diary");
    await steppe("volume", "delete", "-type", "csi", "diary");
    await cluster.stop("csi-mock");
  });

  test("a container without privileges writes to a block device", async () => {
    const { storage } = cluster;
    const image = join(storage.directory, "disk");
    writeFileSync(image, Buffer.alloc(2 ** 20));
    const device = execFileSync("losetup", ["--find", "--show", image], { encoding: "utf8" }).trim();
    try {
      const attachmentMode = "block-device";
      const RequestedCapabilities = [{ AccessMode: "single-node-writer", AttachmentMode: attachmentMode }];
      const fields = { ExternalID: "1", RequestedCapabilities, MountOptions: null };
      await cluster.send("PUT", "/v1/volume/csi/raw", volumeRequest("raw", "boxed", fields));
      symlinkSync(device, join(storage.directory, "data/1.device"));
      for (const [node, runtime] of [
        ["n1", docker],
        ["n2", podman],
      ] as const) {
        const script = "test -b /data && echo $NODE | busybox dd of=/data conv=fsync; exec busybox sleep 3600";
        await cluster.submit(userJob({ id: "raw", volume: "raw", nodes: [node], runtime, script, attachmentMode }));
        await until(() => readFileSync(image, "latin1").startsWith(`${node}\n`), `the write of ${node}`);
        await cluster.stop("raw");
        await cluster.expectReleased("raw");
      }
    } finally {
      execFileSync("losetup", ["--detach", device]);
    }
  });

  test("restarts of the plugin and the agent cause no call, and after a reboot the volume is mounted again", async () => {
    const { storage, agents } = cluster;
    const { dataDir } = agents.agent("n1");
    await cluster.runUser({ id: "steady", volume: VOLUME, nodes: ["n1"] }, EXTERNAL_ID);
    const rows = (): string[] => storage.read(EXTERNAL_ID, "rows").filter((row) => row.startsWith("steady@"));
    process.kill(storage.take().at(-1)?.pid ?? NaN, "SIGKILL");
    await agents.kill("n1", "SIGKILL");
    await cluster.restart("n1");
    const { ID } = await cluster.awaitAllocation("steady", "running");
    const restart = { method: "PUT", body: {} };
    await until(
      async () => (await agents.request("n1", `/v1/client/allocation/${ID}/restart`, restart)).status === 200,
    );
    await until(() => rows().length === 2, "the restarted task's row");
    expect(storage.take()).toEqual([]);
    const search = spawnSync("grep", ["-rlsD", "skip", "sesame", dataDir], { encoding: "utf8" });
    expect([search.stdout, agents.log("n1").includes("sesame")]).toEqual(["", false]);

    await agents.kill("n1", "SIGKILL");
    killProcessesOf(ID);
    for (const point of cluster
      .mounts("n1")
      .filter((each) => each.includes("/csi/"))
      .reverse())
      execFileSync("umount", ["--lazy", point]);
    await cluster.restart("n1");
    await until(() => rows().length === 3, "the row of the task after the reboot");
    expect(summary(storage.take()).slice(-2)).toEqual(on("n1", "NodeStageVolume", "NodePublishVolume"));
    await cluster.stop("steady");
    await cluster.expectReleased(VOLUME);
  });

  test("a volume that cannot be unpublished stays attached and claimed, and keeps its data through a collection", async () => {
    const { storage, agents } = cluster;
    const { ID } = await cluster.runUser({ id: "stuck", volume: VOLUME, nodes: ["n1"] }, EXTERNAL_ID);
    storage.take();
    storage.fail("NodeUnpublishVolume", "Internal");
    await cluster.stop("stuck");
    await cluster.awaitEvent("stuck", /^Releasing Volume: .*NodeUnpublishVolume failed/);
    await until(async () => (await agents.request("n1", `/v1/client/allocation/${ID}/gc`)).status === 200);
    await cluster.succeed("DELETE", "/v1/job/stuck?purge=true");
    await cluster.succeed("PUT", "/v1/system/gc");
    await agents.kill("n1", "SIGKILL");
    const failures = new Set(summary(storage.take()));
    await cluster.restart("n1");
    await storage.awaitCall("NodeUnpublishVolume", "Internal");
    expect(failures).toEqual(new Set(on("n1", "NodeUnpublishVolume: Internal")));
    expect(await cluster.claims(VOLUME)).toEqual([ID]);
    expect(storage.read(EXTERNAL_ID, "rows")).toContain("stuck@n1");
    storage.heal();
    await cluster.expectReleased(VOLUME);
  });

  test("only servers can call a node's plugin", async () => {
    const body = { PluginID: "split", Method: "DeleteVolume", Request: { volume_id: "3" } };
    const path = `/v1/client/csi-controller?node_id=${await cluster.nodeId("n2")}`;
    for (const agent of ["n2", "s"])
      expect((await cluster.agents.request(agent, path, { method: "PUT", body })).status).toBe(404);
    expect(cluster.storage.take()).toEqual([]);
  });

  for (const fault of FAULTS) test(faultName(fault), () => runFault(cluster, fault));

  test("`volume detach` is the way out after a lost node, which cleans up when it returns", () =>
    runLostNode(cluster, (nodeId) => cluster.succeed("PUT", `/v1/node/${nodeId}/purge`)));
});
