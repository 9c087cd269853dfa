import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { until } from "../../../../test/support/until.js";
import { running, type Stage } from "../flags/caller.js";

let count = 0;

/** A new name, which is the prefix of no other. */
export const newName = (stem: string): string => `${stem}-${++count}-x`;

export interface JobOptions {
  readonly id?: string;
  readonly namespace?: string;
  /** Further fields of the group. */
  readonly group?: object;
  /** Further fields of the job. */
  readonly job?: object;
  readonly release?: string;
}

export async function registerJob(stage: Stage, options: JobOptions = {}): Promise<string> {
  const { id = newName("job"), namespace = stage.namespace, group, job, release = "1" } = options;
  const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1h" }, Env: { release } };
  const TaskGroups = [{ Name: "g", Update: { MaxParallel: 0 }, Tasks: [task], ...group }];
  const Job = { ID: id, Namespace: namespace, Datacenters: ["dc1"], TaskGroups, ...job };
  await stage.cluster.api.put("/v1/jobs", { Job });
  return id;
}

export async function runningJob(stage: Stage, options: JobOptions = {}) {
  const job = await registerJob(stage, options);
  const [allocation] = await running(stage, job, 1);
  return { job, allocation: allocation.ID };
}

/** A job whose deployment has a healthy canary. */
export async function jobWithCanary(stage: Stage) {
  const { job } = await runningJob(stage);
  const Update = { MaxParallel: 1, Canary: 1, MinHealthyTime: 0, HealthCheck: "task_states" };
  await registerJob(stage, { id: job, release: "2", group: { Update } });
  const deployment = await until(async () => {
    const latest = await stage.steppe.json(`job deployments -latest ${job}`);
    return latest?.TaskGroups?.g?.HealthyAllocs === 1 && (latest.ID as string);
  }, "a healthy canary");
  return { job, deployment };
}

/** Creates or registers a host volume, and writes a file into it. */
export async function hostVolume({ steppe, namespace }: Stage, verb: "create" | "register", fields: object) {
  writeFileSync("volume.json", JSON.stringify({ type: "host", namespace, ...fields }));
  const id = (await steppe.ok(`volume ${verb} volume.json`)).split(" ").at(-1)!;
  const { HostPath: path, NodeID: node } = await steppe.json(`volume status ${id}`);
  const file = join(path, "table.db");
  writeFileSync(file, "rows");
  return { id, path: path as string, node: node as string, file };
}

export const CSI_MODES = { AccessMode: "single-node-writer", AttachmentMode: "file-system" };

/** Needs the plugin of `withFakeNode`. */
export async function csiVolume({ cluster, namespace }: Stage, ID: string, Name = ID): Promise<void> {
  const volume = { ID, Name, Namespace: namespace, PluginID: "disks", RequestedCapabilities: [CSI_MODES] };
  await cluster.api.put(`/v1/volume/csi/${ID}/create`, { Volumes: [volume] });
}
