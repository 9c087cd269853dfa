// A large fleet on three servers: filling it, a system job on all nodes, and the loss of the leader.
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { checkedGet, pause } from "../api.mjs";
import { Cluster } from "../cluster.mjs";
import { requestOnce } from "../connection.mjs";
import { Skipped } from "../context.mjs";
import { Fleet } from "../fleet/fleet.mjs";
import { serviceJob, systemJob } from "../fleet/jobs.mjs";
import { cpuMs, endProcess, isRunning, residentMiB, startProcess } from "../processes.mjs";

export const name = "fleet";
export const onlyByName = true;
const JOB_SIZE = 100;
const JOBS_AT_ONCE = 8;
/** Nodes start to query for work in steps of this many allocations, while few enough others are not yet reported. */
const DELIVERY_STEP = 2000;
const DELIVERY_BACKLOG_MAX = 6000;
const BUSY_LOOPS = 4;
const REQUEST_MAX_MS = 600_000;

export async function run(context) {
  if (context.addresses !== undefined) throw new Skipped("needs servers of its own, which --addr does not give");
  const sizes = fleetSizes(context.sizes.fleet);
  const script = fileURLToPath(new URL("../fleet/probed-server.mjs", import.meta.url));
  const { basePort, directory, nodes } = context;
  const cluster = new Cluster({ name: "fleet", count: 3, basePort, directory, script, node: nodes[0].path });
  let fleet;
  try {
    await cluster.start();
    const servers = cluster.servers.map(({ address }) => new URL(address).host);
    context.say(`registering ${sizes.nodes} nodes`);
    fleet = new Fleet({ nodes: sizes.nodes, servers, tasksMax: Math.ceil(sizes.allocationsPerNode * 1.1) });
    await fleet.until("registered", sizes.nodes);
    const setup = { context, cluster, fleet, ...sizes };
    const emptyBytes = await place(setup);
    await deliver(setup, emptyBytes);
    await rest(setup);
    await runSystemJob(setup, "system");
    await besideBusyLoops(context, () => runSystemJob(setup, "busy"));
    await restart(setup, await killLeader(setup), emptyBytes);
  } finally {
    await fleet?.stop();
    await cluster.remove();
  }
}

function fleetSizes(defaults) {
  const given = process.env.BENCH_FLEET?.split(",").map(Number);
  if (given === undefined) return defaults;
  if (given.length !== 3 || !given.every((size) => Number.isInteger(size) && size > 0))
    throw new Error("BENCH_FLEET must be three positive numbers, such as 5000,20,360");
  const [nodes, allocationsPerNode, watchSeconds] = given;
  return { nodes, allocationsPerNode, watchSeconds };
}

/** Fills the fleet with service jobs, before its nodes query for work. Returns the heap of a follower before that. */
async function place(setup) {
  const { context, cluster, fleet, nodes, allocationsPerNode } = setup;
  const note = `${nodes} nodes with ${allocationsPerNode} allocations each`;
  context.record("fleet.share", { values: [(100 * Math.max(...(await fleet.nodesByServer()))) / nodes], note });
  const [leader, follower] = await cluster.leaderFirst();
  const emptyBytes = await probe(follower, "heap");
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
  const { ms, stallMs } = await observe(setup, () => Promise.all(Array.from({ length: JOBS_AT_ONCE }, placeJobs)));
  context.record("fleet.place", { values: [(total / ms) * 1000], note });
  context.record("fleet.place.stall", { values: [stallMs] });
  return emptyBytes;
}

async function untilPlaced(server, { ID, TaskGroups: [{ Name, Count }] }) {
  for (let index = 0; ;) {
    const { json } = await untilAccepted(server, "GET", `/v1/job/${ID}/summary?index=${index}&wait=30s`);
    if (json.Summary[Name].Starting >= Count) return;
    index = json.ModifyIndex;
  }
}

async function deliver(setup, emptyBytes) {
  const { context, cluster, fleet, nodes, allocationsPerNode } = setup;
  const total = nodes * allocationsPerNode;
  const { ms, stallMs } = await observe(setup, async () => {
    for (let released = 0; released < total; released += DELIVERY_STEP) {
      if (released % 50_000 === 0) context.say(`starting allocations: ${released} of ${total}`);
      await fleet.until("reported", released - DELIVERY_BACKLOG_MAX);
      await fleet.watchAssignments(Math.min(1, (released + DELIVERY_STEP) / total));
    }
    await fleet.until("reported", total);
  });
  context.record("fleet.deliver", { values: [(total / ms) * 1000] });
  context.record("fleet.deliver.stall", { values: [stallMs] });
  const [leader, follower] = await cluster.leaderFirst();
  context.record("fleet.memory", { values: [residentMiB(leader.process.pid)] });
  context.record("fleet.allocation", { values: [((await probe(follower, "heap")) - emptyBytes) / total] });
  context.record("fleet.heap", { values: [(await probe(leader, "heap")) / 2 ** 20] });
}

async function rest({ context, cluster, watchSeconds }) {
  const [{ process: leader }] = await cluster.leaderFirst();
  // A node renews its query for work once a minute.
  const restMs = Math.min(60, watchSeconds) * 1000;
  const beforeMs = cpuMs(leader.pid);
  await pause(restMs);
  context.record("fleet.rest", { values: [(100 * (cpuMs(leader.pid) - beforeMs)) / restMs] });
}

/** The time includes the ten seconds after which an allocation counts as healthy. */
async function runSystemJob(setup, id) {
  const { context, cluster, fleet, nodes } = setup;
  const [leader] = await cluster.leaderFirst();
  const { reported } = await fleet.counts();
  const seen = await observe(setup, async () => {
    await submit(leader, systemJob(id));
    await fleet.until("reported", reported + nodes);
  });
  context.record(`fleet.${id}`, { values: [seen.ms] });
  context.record(`fleet.${id}.stall`, { values: [seen.stallMs] });
  context.record(`fleet.${id}.heartbeat`, { values: [seen.heartbeatMs] });
  context.record(`fleet.${id}.twice`, { values: [seen.sentTwice] });
  context.record(`fleet.${id}.elections`, { values: [seen.elections] });
}

async function besideBusyLoops({ directory }, work) {
  const start = () => startProcess(process.execPath, ["-e", "for (;;);"], join(directory, "busy.log"));
  const loops = Array.from({ length: BUSY_LOOPS }, start);
  try {
    await work();
  } finally {
    await Promise.all(loops.map((loop) => endProcess(loop, "SIGKILL")));
  }
}

/** Returns the killed server. */
async function killLeader(setup) {
  const { context, cluster, watchSeconds } = setup;
  const [leader, follower] = await cluster.leaderFirst();
  const kill = async () => {
    const beganAt = performance.now();
    await cluster.kill(leader);
    await submit(follower, serviceJob("first-write", 0));
    context.record("fleet.kill", { values: [performance.now() - beganAt] });
    context.say(`watching the fleet for ${watchSeconds} s`);
    await pause(watchSeconds * 1000);
  };
  const { stallMs, sentTwice } = await observe(setup, kill, { expectsFailures: true });
  context.record("fleet.kill.stall", { values: [stallMs] });
  context.record("fleet.kill.twice", { values: [sentTwice] });
  context.record("fleet.kill.down", { values: [await countMarkedDown(follower)], note: `in ${watchSeconds} s` });
  return leader;
}

async function restart({ context, cluster, fleet }, server, emptyBytes) {
  const beganAt = performance.now();
  cluster.startServer(server);
  await untilAccepted(server, "GET", "/v1/job/first-write?consistent");
  context.record("fleet.restart", { values: [performance.now() - beganAt] });
  const { reported } = await fleet.counts();
  context.record("fleet.restart.allocation", { values: [((await probe(server, "heap")) - emptyBytes) / reported] });
}

/** Runs `work`, and returns what the servers and the nodes saw meanwhile. */
async function observe({ context, cluster, fleet }, work, { expectsFailures = false } = {}) {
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
  const [failures, elections] = [after.failures - before.failures, after.term - before.term];
  if (failures + elections > 0 && !expectsFailures)
    context.warn(`${failures} requests of nodes failed, and there were ${elections} elections`);
  return { ...after, ms, elections, sentTwice: after.sentTwice - before.sentTwice };
}

/** Includes nodes that have come back since. */
async function countMarkedDown({ address }) {
  const { json: nodes } = await checkedGet(address, "/v1/nodes");
  let count = 0;
  for (const { ID } of nodes.filter(({ CreateIndex, ModifyIndex }) => ModifyIndex > CreateIndex)) {
    const { json } = await checkedGet(address, `/v1/node/${ID}`);
    if (json.Events.some(({ Message }) => Message === "Node heartbeat missed")) count++;
  }
  return count;
}

async function probe({ address }, figure) {
  const url = `http://127.0.0.1:${Number(new URL(address).port) + 5}`;
  return (await requestOnce(url, "GET", `/${figure}`, { timeoutMs: REQUEST_MAX_MS })).json;
}

const submit = (server, Job) => untilAccepted(server, "PUT", "/v1/jobs", JSON.stringify({ Job }));

async function untilAccepted({ address }, method, path, body) {
  for (const deadline = performance.now() + REQUEST_MAX_MS; ; await pause(20)) {
    const answer = await requestOnce(address, method, path, { body, timeoutMs: 60_000 }).catch((error) => ({ error }));
    if (answer.status === 200) return answer;
    if (answer.status === 400 || performance.now() > deadline)
      throw new Error(`${method} ${path}: ${answer.error ?? answer.body}`);
  }
}
