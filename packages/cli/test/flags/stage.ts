import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createCluster } from "@steppe/testing";

import type { Caller, Stage } from "./caller.js";

const environment = { ...process.env };
const started = process.cwd();

/** Starts a cluster with ACLs and much room, and has this process call it from an empty directory. */
export async function startStage(steppe: Caller, more: object = {}): Promise<Stage> {
  const client = { cpu_total_compute: 40_000, memory_total_mb: 81_920, disk_total_mb: 500_000 };
  const cluster = await createCluster({ servers: 1, nodes: 2, acl: true, configuration: { client, ...more } });
  process.chdir(mkdtempSync(join(tmpdir(), "steppe-stage-")));
  Object.assign(process.env, { NOMAD_ADDR: cluster.address, NOMAD_TOKEN: cluster.token });
  return { steppe, cluster };
}

export async function stopStage(stage: Stage | undefined): Promise<void> {
  process.chdir(started);
  process.env = environment;
  await stage?.cluster.stop();
}
