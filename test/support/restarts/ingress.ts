import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Site } from "../https/site.js";
import { SEED } from "../search.js";
import { until } from "../until.js";
import { bundleAgent } from "./restarted-node.js";

/**
 * Ends the site's agent on each side of the standby's recall and of the writes of the ingress's files, while the agent
 * takes over a proxy that serves `domain`. Each agent must leave a standby. Returns the steps that were tried.
 */
export async function endAgentAtIngressSteps(site: Site, domain: string): Promise<string> {
  const directory = site.file("restarts");
  mkdirSync(directory);
  writeFileSync(join(directory, "tried"), "");
  writeFileSync(join(directory, "phase"), "takeover");
  const program = await bundleAgent(join(directory, "program"));
  const only = `recall the standby|replace (caddy.json|${domain})`;
  const [{ ID }] = await site.api<[{ ID: string }]>("/v1/nodes");
  // A recall removes the socket, and only a standby with orders creates it again.
  const hasStandby = async () => (await site.run("test", "-S", `/run/steppe-standby/${ID}`)).code === 0;
  const settings = { directory, seed: SEED, share: 1, only, unreachablePorts: [], outageMs: 0, description: "" };
  const tried = (): string => readFileSync(join(directory, "tried"), "utf8");
  await site.kill("agent", "SIGKILL");
  while (!tried().includes("after replace caddy.json")) {
    site.spawnAgent(program, `CRASH_POINTS=${JSON.stringify(settings)}`);
    await until(() => !site.isRunning("agent"), "the agent's end");
    await until(hasStandby, `a standby after these steps:\n${tried()}`);
  }
  await site.startAgent();
  return tried();
}
