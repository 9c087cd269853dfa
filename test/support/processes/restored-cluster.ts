// A cluster whose servers a test destroys and restores, and the operator's terminal. Each test lays out its own.
import { rmSync } from "node:fs";

import { afterEach } from "@jest/globals";

import { Terminal } from "../manual/terminal.js";
import { type AgentPlan, Processes } from "./processes.js";

export const server = (name: string): AgentPlan => ({ name, region: "global", role: "server" });

export let cluster: Processes;
export let terminal: Terminal;

export async function layOut(plan: readonly AgentPlan[]): Promise<void> {
  cluster = await Processes.layOut(plan, { server: { min_heartbeat_ttl: "2s", heartbeat_grace: "2m" } });
  terminal = new Terminal({ directory: cluster.directory, env: { NOMAD_ADDR: `http://${cluster.agent("s1").http}` } });
}

export async function destroy(...names: string[]): Promise<void> {
  for (const name of names) {
    await cluster.kill(name, "SIGKILL");
    rmSync(cluster.agent(name).dataDir, { recursive: true });
  }
}

afterEach(async () => {
  await terminal[Symbol.asyncDispose]();
  await cluster.dispose();
});
