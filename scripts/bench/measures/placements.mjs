// Placements per second: the scheduler alone at several numbers of nodes, through the log of a server with simulated nodes, and
// on a development agent whose one node really runs them (with the mock driver).
import { randomUUID } from "node:crypto";
import { mkdirSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";

import { checkedGet, eventLoopHoldMs, nodeRegistration, pause, registration } from "../api.mjs";
import { agentScript } from "../cluster.mjs";
import { requestOnce } from "../connection.mjs";
import { closedLoop } from "../load.mjs";
import { endProcess, residentMiB, startProcess } from "../processes.mjs";
import { root } from "../../prepare.mjs";

export const name = "placements";
const MAX_MS = 300_000;

export async function run(context) {
  await measureScheduler(context);
  await measureServer(context);
  await measureAgent(context);
}

/** No log, no disk, no network: what the choice itself costs. */
async function measureScheduler(context) {
  const { measurePlacements } = await import(join(root, "packages/scheduler/bench/place.mjs"));
  const { placements, placementNodes } = context.sizes;
  for (const nodes of placementNodes) {
    const values = await context.repeat(`place.alone.${nodes}`, () =>
      Promise.resolve(1e6 / measurePlacements(nodes, placements, "service").perSecond),
    );
    context.record(`place.alone.${nodes}`, { values });
  }
}

/** One server with nodes that only exist in its state. */
async function measureServer(context) {
  const { placements, nodes, jobs } = context.sizes;
  const measure = async (cluster) => {
    const [server] = await cluster.leaderFirst();
    context.say(`registering ${nodes} nodes`);
    const ids = Array.from({ length: nodes }, () => randomUUID());
    await closedLoop(server.address, {
      connections: 16,
      total: nodes,
      maxMs: MAX_MS,
      make: (i) => nodeRegistration(ids[i], i),
    });
    await eventLoopHoldMs(server.address);
    const placed = (count) => untilCounted(server.address, count);
    let beganAt = performance.now();
    const { method, path, body } = registration("one", { count: placements });
    await requestOnce(server.address, method, path, { body, timeoutMs: MAX_MS });
    await placed(placements);
    context.record("place.one", { values: [(placements / (performance.now() - beganAt)) * 1000] });
    const many = Math.min(jobs, placements / 10);
    beganAt = performance.now();
    await closedLoop(server.address, {
      connections: 64,
      total: many,
      maxMs: MAX_MS,
      make: (i) => registration(`many-${i}`, { count: 10 }),
    });
    await placed(placements + many * 10);
    context.record("place.many", { values: [((many * 10) / (performance.now() - beganAt)) * 1000] });
    context.record("place.hold", { values: [(await eventLoopHoldMs(server.address)) ?? 0] });
    context.record("place.memory", { values: [residentMiB(server.process.pid)] });
  };
  // Nobody sends the nodes' heartbeats.
  await context.withOwnCluster(1, measure, { settings: { heartbeat_grace: "24h" } });
}

/** One node that runs everything, in the agent that schedules it. */
async function measureAgent(context) {
  const { agentTasks: tasks, directory } = { ...context.sizes, directory: join(context.directory, "dev") };
  mkdirSync(directory, { recursive: true });
  const port = await freePort();
  const address = `http://127.0.0.1:${port}`;
  const script = [agentScript, "agent", "-dev", `-http-port=${port}`, `-data-dir=${directory}`];
  const agent = startProcess(process.execPath, script, join(context.directory, "dev.log"));
  try {
    await untilReady(address);
    const { method, path, body } = registration("tasks", { count: tasks, cpu: 1 });
    const beganAt = performance.now();
    await requestOnce(address, method, path, { body });
    await untilCounted(address, tasks);
    context.record("place.agent.placed", { values: [performance.now() - beganAt] });
    await untilCounted(address, tasks, ["Running"]);
    context.record("place.agent.running", { values: [performance.now() - beganAt] });
  } finally {
    await endProcess(agent);
  }
}

async function untilReady(address) {
  const deadline = performance.now() + 60_000;
  while (performance.now() < deadline) {
    const nodes = await requestOnce(address, "GET", "/v1/nodes", { timeoutMs: 2000 }).catch(() => undefined);
    if (nodes?.json?.[0]?.Status === "ready") return;
    await pause(100);
  }
  throw new Error("the development agent has no ready node");
}

/** Resolves when so many allocations of all jobs are in one of these states. */
async function untilCounted(address, wanted, states = ["Starting", "Running"]) {
  const deadline = performance.now() + MAX_MS;
  let last = 0;
  while (performance.now() < deadline) {
    const { json } = await checkedGet(address, "/v1/jobs");
    last = 0;
    for (const { JobSummary } of json) for (const state of states) last += JobSummary?.Summary?.g?.[state] ?? 0;
    if (last >= wanted) return;
    await pause(20);
  }
  throw new Error(`${last} of ${wanted} allocations were ${states.join(" or ")} in time`);
}

function freePort() {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", reject);
    server.listen(0, "127.0.0.1", () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });
}
