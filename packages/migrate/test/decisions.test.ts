import { expect, test } from "@jest/globals";
import { StatusError } from "@steppe/shared";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { ClusterApi } from "../src/clusters.js";
import { startJob, waitUntilHealthy } from "../src/job-runs.js";
import { Report } from "../src/report.js";
import { meshSplit, sharedVolume } from "../src/switch-checks.js";

function meshJob(ID: string, Proxy: object = {}) {
  const Services = [{ Name: ID, PortLabel: "80", Connect: { SidecarService: { Proxy } } }];
  const Tasks = [{ Name: "t", Driver: "docker", Config: { image: "a" } }];
  const TaskGroups = [{ Name: "g", Networks: [{ Mode: "bridge" }], Services, Tasks }];
  return canonicalizeJob(decodeJob({ ID, TaskGroups }), { namespace: "default", uuid: () => "id" });
}

test("a job in the mesh is tied to its callers and its upstreams, and to no other", () => {
  const [api, other] = [meshJob("api"), meshJob("other")];
  const web = meshJob("web", { Upstreams: [{ DestinationName: "api", LocalBindPort: 1 }] });
  const all = [api, other, web];
  expect(meshSplit(api, all)).toContain("with default/web fail");
  expect(meshSplit(web, all)).toContain("with default/api fail");
  expect(meshSplit(other, all)).toBeUndefined();
  expect(meshSplit(meshJob("any", { TransparentProxy: {} }), all)).toContain("default/api, default/other, default/web");
});

test("Nomad gets a job without the sidecar and the constraints that Steppe has added", async () => {
  const job = meshJob("api");
  const bodies = [];
  const nomad = new ClusterApi("Nomad", "", (_method, _path, body) => {
    bodies.push(body);
    return Promise.resolve({ text: "{}", headers: {} });
  });
  await startJob(nomad, { job, submission: undefined }, undefined);
  expect(JSON.stringify(job)).toMatch(/steppe\.features.*mesh_proxy|mesh_proxy.*steppe\.features/);
  expect(JSON.stringify(bodies[0])).not.toMatch(/steppe\.features|mesh_proxy/);
  expect(bodies[0].Job.TaskGroups[0].Tasks).toMatchObject([{ Name: "t" }]);
});

test("a plugin's job is not healthy before its cluster has heard of the plugin", async () => {
  const Tasks = [{ Name: "t", CSIPluginConfig: { ID: "disks", Type: "node" } }];
  const job = {
    ID: "csi",
    Namespace: "default",
    Type: "system",
    Version: 0,
    Stop: false,
    TaskGroups: [{ Count: 1, Tasks }],
  };
  const plugin = { ControllersHealthy: 1, NodesHealthy: 0 };
  const answers = {
    "/v1/job/csi": job,
    "/v1/job/csi/allocations": [{ JobVersion: 0, DesiredStatus: "run", ClientStatus: "running" }],
    "/v1/job/csi/deployments": [{ JobVersion: 0, Status: "successful" }],
    "/v1/plugin/csi/disks": plugin,
  };
  const nomad = new ClusterApi("Nomad", "", (_method, path) =>
    Promise.resolve({ text: JSON.stringify(answers[path.split("?")[0]]), headers: {} }),
  );
  const wait = () => waitUntilHealthy(nomad, job, { timeoutMs: 0, promotes: false });
  await expect(wait()).rejects.toThrow("its CSI plugin disks is not healthy in Nomad");
  plugin.NodesHealthy = 1;
  await expect(wait()).resolves.toBeUndefined();
});

test("the report begins with decisions, and has one line for warnings that differ only in names", () => {
  const report = new Report();
  for (let n = 0; n < 85; n++) report.note("warning", "jobs", `j${n}`, `group "g${n}" has no shutdown_delay`);
  report.note("decision", "jobs", "shop", "its deployment has failed");
  const lines = [];
  const line = (text = "") => lines.push(text);
  report.print({ line, heading: line, note: line, table: () => undefined });
  expect(lines.filter(Boolean)).toEqual([
    "To decide before a switch",
    "- jobs, shop: its deployment has failed",
    "Warnings",
    '- jobs, j0, j1, j2, j3, j4 and 80 more: group "..." has no shutdown_delay',
  ]);
});

test("a job is tied to another that may attach its CSI volume, unless the mode is for many nodes", () => {
  const using = (ID: string, AccessMode: string, Source = "disk") => ({
    ID,
    Namespace: "default",
    TaskGroups: [{ Volumes: { data: { Type: "csi", Source, AccessMode } } }],
  });
  const [alone, many] = ["single-node-writer", "multi-node-multi-writer"];
  expect(sharedVolume(using("db", alone), [using("db", alone), using("backup", alone)])).toContain("default/backup");
  expect(sharedVolume(using("db", alone), [using("other", alone, "second")])).toBeUndefined();
  expect(sharedVolume(using("a", many), [using("b", many)])).toBeUndefined();
});

test.each([
  ["rpc error: failed to get conn: connection refused", 2],
  ["10.0.0.1:4646 in region global has taken this request and does not answer", 2],
  ["rpc error: 1 error occurred: Missing job ID", 1],
])("after %j a write is sent %i times", async (message, wanted) => {
  let count = 0;
  const api = new ClusterApi("Steppe", "", () =>
    count++ === 0 ? Promise.reject(new StatusError(500, message)) : Promise.resolve({ text: "{}", headers: {} }),
  );
  await api.send("PUT", "/v1/var/a").catch(() => undefined);
  expect(count).toBe(wanted);
});
