// A large fleet on three servers: filling it, a system job on all nodes, and the loss of the leader.
import { join } from "node:path";

import { checkedGet, pause } from "../api.mjs";
import {
  deliver,
  observe,
  place,
  probe,
  sizesFrom,
  submit,
  untilAccepted,
  withFleet,
} from "../fleet/fleet-cluster.mjs";
import { serviceJob, systemJob } from "../fleet/jobs.mjs";
import { cpuMs, endProcess, residentMiB, startProcess } from "../processes.mjs";

export const name = "fleet";
export const onlyByName = true;
const BUSY_LOOPS = 4;

export async function run(context) {
  await withFleet(context, { servers: 3, ...sizesFrom("BENCH_FLEET", context.sizes.fleet) }, async (setup) => {
    const emptyBytes = await fill(setup);
    await rest(setup);
    await runSystemJob(setup, "system");
    await besideBusyLoops(context, () => runSystemJob(setup, "busy"));
    await restart(setup, await killLeader(setup), emptyBytes);
  });
}

/** Returns the heap of a follower without allocations. */
async function fill(setup) {
  const { context, cluster, fleet, nodes, allocationsPerNode } = setup;
  const total = nodes * allocationsPerNode;
  const note = `${nodes} nodes with ${allocationsPerNode} allocations each`;
  context.record("fleet.share", { values: [(100 * Math.max(...(await fleet.nodesByServer()))) / nodes], note });
  const emptyBytes = await probe((await cluster.leaderFirst())[1], "heap");
  for (const [id, step] of Object.entries({ place, deliver })) {
    const { ms, stallMs } = await step(setup);
    context.record(`fleet.${id}`, { values: [(total / ms) * 1000], note });
    context.record(`fleet.${id}.stall`, { values: [stallMs] });
  }
  const [leader, follower] = await cluster.leaderFirst();
  context.record("fleet.memory", { values: [residentMiB(leader.process.pid)] });
  context.record("fleet.allocation", { values: [((await probe(follower, "heap")) - emptyBytes) / total] });
  context.record("fleet.heap", { values: [(await probe(leader, "heap")) / 2 ** 20] });
  return emptyBytes;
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
