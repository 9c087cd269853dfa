// Servers with a simulated fleet: starting them, filling them with running allocations, and watching them meanwhile.
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { checkedGet, pause } from "../api.mjs";
import { Cluster } from "../cluster.mjs";
import { requestOnce } from "../connection.mjs";
import { Skipped } from "../context.mjs";
import { connectionsMax, isRunning } from "../processes.mjs";
import { Fleet } from "./fleet.mjs";
import { serviceJob } from "./jobs.mjs";

const JOB_SIZE = 100;
const JOBS_AT_ONCE = 8;
/** Nodes start to query for work in steps of this many allocations, while few enough others are not yet reported. */
const DELIVERY_STEP = 2000;
const DELIVERY_BACKLOG_MAX = 6000;
const REQUEST_MAX_MS = 600_000;
/** A node holds two, and a server keeps a fifth of its connections from nodes. */
const CONNECTIONS_PER_NODE = 2.5;
const LOG_END_CHARACTERS = 2000;

/** The defaults, or the numbers that this environment variable lists in their order. */
export function sizesFrom(variable, defaults) {
  const names = Object.keys(defaults);
  const given = process.env[variable]?.split(",").map(Number) ?? Object.values(defaults);
  if (given.length !== names.length || !given.every((size) => Number.isInteger(size) && size > 0))
    throw new Error(`${variable} must be ${names.length} positive numbers, such as ${Object.values(defaults)}`);
  return Object.fromEntries(names.map((name, at) => [name, given[at]]));
}

/** Servers that `probe` can ask. `options` are those of a `Cluster`. */
export function probedCluster({ basePort, directory, nodes }, options) {
  const script = fileURLToPath(new URL("probed-server.mjs", import.meta.url));
  return new Cluster({ basePort, directory, script, node: nodes[0].path, ...options });
}

/** Runs `use(setup)` when all nodes have registered. The other functions of this file take that `setup`. */
export async function withFleet(context, sizes, use) {
  if (context.addresses !== undefined) throw new Skipped("needs servers of its own, which --addr does not give");
  const connections = Math.ceil((CONNECTIONS_PER_NODE * sizes.nodes) / sizes.servers);
  if (connections > connectionsMax())
    throw new Error(`each server needs ${connections} connections: raise ulimit -n, or use fewer nodes`);
  const cluster = probedCluster(context, { name: "fleet", count: sizes.servers });
  let fleet;
  try {
    await cluster.start();
    const servers = cluster.servers.map(({ address }) => new URL(address).host);
    context.say(`registering ${sizes.nodes} nodes`);
    fleet = new Fleet({ nodes: sizes.nodes, servers, tasksMax: Math.ceil(sizes.allocationsPerNode * 1.1) });
    await fleet.until("registered", sizes.nodes);
    await use({ context, cluster, fleet, ...sizes });
  } catch (error) {
    // The logs are deleted with the cluster.
    for (const { name, log } of cluster.servers.filter(({ process }) => process !== undefined))
      context.say(`the end of the log of ${name}:\n${readFileSync(log, "utf8").slice(-LOG_END_CHARACTERS)}\n`);
    throw error;
  } finally {
    await fleet?.stop();
    await cluster.remove();
  }
}

/** Fills the fleet with service jobs, before its nodes query for work. Returns what `observe` does. */
export async function place(setup) {
  const { context, cluster, nodes, allocationsPerNode } = setup;
  const [leader] = await cluster.leaderFirst();
  const total = nodes * allocationsPerNode;
  let submitted = 0;
  const placeJobs = async () => {
    while (submitted < total) {
      if (submitted % 50_000 === 0) context.say(`placing allocations: ${submitted} of ${total}`);
      const job = serviceJob(`service-${submitted}`, Math.min(JOB_SIZE, total - submitted));
      submitted += JOB_SIZE;
      await submit(leader, job);
      await untilPlaced(leader, job);
    }
  };
  return observe(setup, () => Promise.all(Array.from({ length: JOBS_AT_ONCE }, placeJobs)));
}

async function untilPlaced(server, { ID, TaskGroups: [{ Name, Count }] }) {
  for (let index = 0; ;) {
    const { json } = await untilAccepted(server, "GET", `/v1/job/${ID}/summary?index=${index}&wait=30s`);
    if (json.Summary[Name].Starting >= Count) return;
    index = json.ModifyIndex;
  }
}

/** Lets the nodes fetch their allocations, and report them as running. Returns what `observe` does. */
export function deliver(setup) {
  const { context, fleet, nodes, allocationsPerNode } = setup;
  const total = nodes * allocationsPerNode;
  return observe(setup, async () => {
    for (let released = 0; released < total; released += DELIVERY_STEP) {
      if (released % 50_000 === 0) context.say(`starting allocations: ${released} of ${total}`);
      await fleet.until("reported", released - DELIVERY_BACKLOG_MAX);
      await fleet.watchAssignments(Math.min(1, (released + DELIVERY_STEP) / total));
    }
    await fleet.until("reported", total);
  });
}

/** Runs `work`, and returns what the servers and the nodes saw meanwhile. */
export async function observe({ context, cluster, fleet }, work, { expectsFailures = false } = {}) {
  const sample = async () => {
    const running = cluster.servers.filter((server) => isRunning(server.process));
    const stallMs = Math.max(...(await Promise.all(running.map((server) => probe(server, "stall")))));
    const terms = await Promise.all(running.map(({ address }) => checkedGet(address, "/v1/agent/self")));
    const term = Math.max(...terms.map(({ json }) => Number(json.stats.raft.term)));
    return { stallMs, term, heartbeatMs: await fleet.takeSlowestHeartbeatMs(), ...(await fleet.counts()) };
  };
  const before = await sample();
  const beganAt = performance.now();
  await work();
  const ms = performance.now() - beganAt;
  const after = await sample();
  if (after.outdated > 0) throw new Error(`nodes received ${after.outdated} lists that were older than earlier ones`);
  const elections = after.term - before.term;
  if (!expectsFailures) {
    if (elections > 0) context.warn(`there were ${elections} elections`);
    for (const [reason, count] of Object.entries(after.failures)) {
      const added = count - (before.failures[reason] ?? 0);
      if (added > 0) context.warn(`${added} requests of nodes failed: ${reason}`);
    }
  }
  return { ...after, ms, elections, sentTwice: after.sentTwice - before.sentTwice };
}

export async function probe({ address }, figure) {
  const url = `http://127.0.0.1:${Number(new URL(address).port) + 5}`;
  return (await requestOnce(url, "GET", `/${figure}`, { timeoutMs: REQUEST_MAX_MS })).json;
}

export const submit = (server, Job) => untilAccepted(server, "PUT", "/v1/jobs", JSON.stringify({ Job }));

export async function untilAccepted({ address }, method, path, body) {
  for (const deadline = performance.now() + REQUEST_MAX_MS; ; await pause(20)) {
    const answer = await requestOnce(address, method, path, { body, timeoutMs: 60_000 }).catch((error) => ({ error }));
    if (answer.status === 200) return answer;
    if (answer.status === 400 || performance.now() > deadline)
      throw new Error(`${method} ${path}: ${answer.error ?? answer.body}`);
  }
}

export async function checkRunning(server, total) {
  const { json: jobs } = await untilAccepted(server, "GET", "/v1/jobs");
  const groups = jobs.flatMap(({ JobSummary }) => Object.values(JobSummary.Summary));
  const running = groups.reduce((sum, { Running }) => sum + Running, 0);
  if (running !== total) throw new Error(`${running} of ${total} allocations are running`);
}
