#!/usr/bin/env node
// `npm run cluster`: two federated regions on loopback as separate processes. State is kept in data/cluster, so that a
// second start finds it; `npm run cluster -- --fresh` begins anew.
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { layOut, TWO_REGIONS } from "../cluster/topology.mjs";
import { request, startAgent, stopAgents, stopOnSignals, waitFor } from "./agent-process.mjs";
import { prepare, root } from "./prepare.mjs";

await prepare();

const directory = join(root, "data/cluster");
if (process.argv.includes("--fresh")) rmSync(directory, { recursive: true, force: true });
const agents = layOut(TWO_REGIONS, { directory, basePort: 4700, client: { stop_tasks_on_shutdown: true } });
const stopping = stopOnSignals(() => console.log("\nStopping all agents and their tasks ..."));

console.log(`Starting ${agents.length} agents; their state is in data/cluster ...`);
let ready = false;
for (const agent of agents) {
  const pidFile = join(directory, `${agent.name}.pid`);
  const { pid } = startAgent(["agent", `-config=${agent.file}`], {
    onExit: (code) => {
      rmSync(pidFile, { force: true });
      if (stopping()) return;
      console.error(code === null ? `${agent.name} was killed.` : `${agent.name} exited with code ${code}.`);
      if (!ready) void stopAgents().then(() => process.exit(1));
    },
  });
  writeFileSync(pidFile, `${pid}\n`);
}

const first = agents[0].http;
const clients = agents.filter((agent) => agent.role === "client");
const inBothRegions = (path) =>
  Promise.all(["global", "eu"].map((region) => request(first, `${path}?region=${region}`)));
const leaders = await waitFor("the cluster", async () => {
  const nodes = (await inBothRegions("/v1/nodes")).flat();
  return (
    nodes.filter((node) => node.Status === "ready").length === clients.length && inBothRegions("/v1/status/leader")
  );
});
ready = true;

console.log("\n  REGION  ROLE    NAME             HTTP                    RPC");
for (const agent of agents) {
  const note = leaders.includes(agent.rpc) ? "  leader" : "";
  console.log(
    `  ${agent.region.padEnd(6)}  ${agent.role.padEnd(6)}  ${agent.name.padEnd(15)}  http://${agent.http.padEnd(15)}  ${agent.rpc}${note}`,
  );
}
console.log(`
Try next, in another terminal:
  curl -X PUT -d @cluster/jobs/hello.json http://${first}/v1/jobs
  curl -i 'http://${agents[1].http}/v1/job/hello/allocations?stale&pretty'
  curl 'http://${first}/v1/nodes?region=eu'
  curl -X PUT -d hello http://${agents[0].consul}/v1/kv/greeting    (the Consul API)

The web interface is at http://${first}/ui/. Ctrl-C stops all agents and their tasks.`);
