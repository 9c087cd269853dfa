import { execFile } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterEach, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const steppe = (...words: string[]) => promisify(execFile)(process.execPath, [STEPPE, ...words]);

let cluster: Processes;
afterEach(() => cluster.dispose());

async function layOut(...names: string[]): Promise<void> {
  cluster = await Processes.layOut(names.map((name): AgentPlan => ({ name, region: "global", role: "server" })));
}

function startWith(name: string, changes: object = {}): void {
  const { file, config } = cluster.agent(name);
  writeFileSync(file, JSON.stringify({ ...config, ...changes }));
  cluster.start(name);
}

const health = (name: string) => cluster.request(name, "/v1/agent/health");

/** Runs a server as a cluster of its own, as the package's first configuration does, and stops it. */
async function runAlone(name: string, changes: object = {}): Promise<void> {
  startWith(name, { server: { enabled: true, bootstrap_expect: 1 }, ...changes });
  await until(() => identified(name), `the cluster ID of ${name}`);
  await cluster.kill(name, "SIGTERM");
}

async function identified(name: string): Promise<boolean> {
  const { text } = await cluster.request(name, "/v1/operator/autopilot/configuration");
  return /"ModifyIndex":[1-9]/.test(text);
}

test("servers that each founded a cluster say so, and become one cluster by the steps in their message", async () => {
  await layOut("s1", "s2");
  await Promise.all([runAlone("s1"), runAlone("s2")]);
  for (const name of ["s1", "s2"]) startWith(name);

  await until(async () => (await cluster.request("s1", "/v1/operator/autopilot/health")).status === 429, "autopilot");
  const { status, text } = await health("s1");
  expect([status, text]).toEqual([500, expect.stringContaining(`s2.global (${cluster.agent("s2").serf})`)]);
  const { stderr } = await steppe("server", "members", `-address=http://${cluster.agent("s1").http}`);
  expect(stderr).toMatch(/^Warning: .*another cluster.*move its data_dir away/);

  await cluster.kill("s2", "SIGTERM");
  rmSync(cluster.agent("s2").dataDir, { recursive: true });
  cluster.start("s2");
  await until(
    async () => (await cluster.request("s2", "/v1/status/leader")).text.includes(cluster.agent("s1").rpc),
    "s2 to join",
  );
  await until(async () => (await health("s1")).text.includes('"message":"ok"'), "s1 to be healthy");
});

test("a server whose address has changed uses the new one, and writes it to the log", async () => {
  await layOut("s1");
  const { rpc, dataDir } = cluster.agent("s1");
  await runAlone("s1", { advertise: { rpc: rpc.replace("127.0.0.1", "127.0.0.2") } });
  startWith("s1", { log_level: "INFO" });
  await until(() => cluster.log("s1").includes("has moved from"), "the new address to be committed");
  expect(await cluster.json("s1", "/v1/status/leader")).toBe(rpc);
  await cluster.kill("s1", "SIGTERM");
  const { stdout } = await steppe("operator", "raft", "info", dataDir);
  expect(stdout).toContain(rpc);
  expect(stdout).not.toContain("127.0.0.2");
});
