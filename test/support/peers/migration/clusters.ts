// The clusters of a migration, and the command between them.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

import { createCluster } from "@steppe/testing";

import { until } from "../../until.js";
import { startPeer } from "../peer.js";
import { Target } from "../target.js";

const STEPPE = fileURLToPath(new URL("../../../../packages/cli/bin/steppe.js", import.meta.url));
export const NOMAD_TOKEN = "0c6f0b1e-52d3-4c57-9a0e-6d1f3b7a8e01";
export const CONSUL_TOKEN = "7a2e9c44-1b6d-4f0a-8c35-e90d5a4b2f02";
export const SECOND_NS = 1e9;

export function startNomad(config: object = {}): Promise<Target> {
  return startPeer("nomad", { acl: { enabled: true }, ...config }, { token: NOMAD_TOKEN });
}

export function startConsul(): Promise<Target> {
  const acl = { enabled: true, default_policy: "deny", tokens: { master: CONSUL_TOKEN, agent: CONSUL_TOKEN } };
  return startPeer("consul", { primary_datacenter: "dc1", acl }, { token: CONSUL_TOKEN });
}

/** Steppe in this process. Consul's API is below `/consul`. */
export async function startNewCluster(options: Parameters<typeof createCluster>[0] = {}): Promise<Target> {
  const cluster = await createCluster({ acl: true, ...options });
  const target = new Target(cluster.address, () => cluster.stop());
  target.token = cluster.token ?? "";
  return target;
}

export interface Clusters {
  readonly here: Pick<Target, "address" | "token">;
  readonly nomad?: Target;
  readonly consul?: Target;
}

/** Starts `steppe migrate`, with the clusters in its environment. */
export function startMigrate({ here, nomad, consul }: Clusters, ...words: string[]) {
  const env = {
    PATH: process.env["PATH"],
    NOMAD_ADDR: here.address,
    NOMAD_TOKEN: here.token,
    STEPPE_MIGRATE_FROM: nomad?.address,
    STEPPE_MIGRATE_TOKEN: nomad?.token,
    STEPPE_MIGRATE_CONSUL: consul?.address,
    STEPPE_MIGRATE_CONSUL_TOKEN: consul?.token,
  };
  const child = spawn(process.execPath, [STEPPE, "migrate", ...words], { env, stdio: ["ignore", "pipe", "pipe"] });
  let text = "";
  for (const output of [child.stdout, child.stderr]) output.on("data", (chunk) => (text += chunk));
  const ended = once(child, "close").then(([code]) => ({ code: code as number | null, text }));
  const stop = (signal: NodeJS.Signals = "SIGTERM") => (child.kill(signal), ended);
  return { ended, stop, text: () => text, [Symbol.asyncDispose]: async () => void (await stop()) };
}

export const migrate = (clusters: Clusters, ...words: string[]) => startMigrate(clusters, ...words).ended;

export async function startMirror(clusters: Clusters) {
  const mirror = startMigrate(clusters, "mirror");
  await until(() => mirror.text().includes("Steppe to Nomad"), "the mirror's first round");
  return mirror;
}

/** A write that must succeed, whatever its response is. */
export async function write(target: Target, line: string, body?: unknown): Promise<void> {
  const text = await target.text(line, body);
  if (!text.startsWith("20")) throw new Error(`${line}: ${text}`);
}

/** A service whose task does nothing, and is healthy at once. */
export function mockJob(ID: string, group: object = {}, job: object = {}, Config: object = { run_for: "1h" }) {
  const Tasks = [{ Name: "t", Driver: "mock_driver", Config, Resources: { CPU: 10, MemoryMB: 16 } }];
  const Update = { MinHealthyTime: SECOND_NS / 10 };
  const isBatch = (job as { Type?: string }).Type === "batch";
  const TaskGroups = [{ Name: "g", Tasks, EphemeralDisk: { SizeMB: 150 }, ...(!isBatch && { Update }), ...group }];
  return { ID, Datacenters: ["*"], TaskGroups, ...job };
}

export async function deployed(target: Target, id: string): Promise<void> {
  await until(
    async () => (await target.json(`GET /v1/job/${id}/deployment`))?.Status === "successful",
    `${id} deployed`,
  );
}

/** A value without what differs between clusters by design. */
export function withoutIndexes(value: unknown, ...more: string[]): unknown {
  const isLeftOut = (key: string): boolean =>
    /^(Create|Modify|JobModify|Raft)Index$|^Hash$/.test(key) || more.includes(key);
  return JSON.parse(JSON.stringify(value, (key, field: unknown) => (isLeftOut(key) ? undefined : field)));
}

/** `[copied, updated, deleted, unchanged, not copied]` of a row of the report. */
export function countsOf(report: string, title: string): number[] | undefined {
  return new RegExp(`^${title} {2,}([\\d ]+)$`, "m").exec(report)?.[1]?.trim().split(/ +/).map(Number);
}
