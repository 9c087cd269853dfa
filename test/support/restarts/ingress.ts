import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Site } from "../https/site.js";
import { SEED } from "../search.js";
import { until } from "../until.js";
import { bundleAgent } from "./restarted-node.js";

/**
 * Ends the site's agent on each side of the writes of the ingress's files, while the agent takes
 * over a proxy that serves `domain`. Returns the steps that were tried.
 */
export async function endAgentAtIngressSteps(site: Site, domain: string): Promise<string> {
  const directory = site.file("restarts");
  mkdirSync(directory);
  writeFileSync(join(directory, "tried"), "");
  writeFileSync(join(directory, "phase"), "takeover");
  const program = await bundleAgent(join(directory, "program"));
  const only = `replace (caddy.json|${domain})`;
  const settings = { directory, seed: SEED, share: 1, only, unreachablePorts: [], outageMs: 0, description: "" };
  const tried = (): string => readFileSync(join(directory, "tried"), "utf8");
  await site.kill("agent", "SIGKILL");
  while (!tried().includes("after replace caddy.json")) {
    site.spawnAgent(program, `CRASH_POINTS=${JSON.stringify(settings)}`);
    await until(() => !site.isRunning("agent"), "the agent's end");
  }
  await site.startAgent();
  return tried();
}
