// The largest state: a fleet in which every allocation runs, its snapshot, and the restore into a new server.
import { execFile } from "node:child_process";
import { statSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { pause } from "../api.mjs";
import { agentScript } from "../cluster.mjs";
import {
  checkRunning,
  deliver,
  observe,
  place,
  probe,
  probedCluster,
  sizesFrom,
  withFleet,
} from "../fleet/fleet-cluster.mjs";
import { residentMiB } from "../processes.mjs";

export const name = "capacity";
export const onlyByName = true;

export async function run(context) {
  const sizes = sizesFrom("BENCH_CAPACITY", context.sizes.capacity);
  const total = sizes.nodes * sizes.allocationsPerNode;
  const file = join(context.directory, "capacity.snap");
  await withFleet(context, sizes, async (setup) => {
    const { cluster } = setup;
    const note = `${total} allocations on ${sizes.nodes} nodes and ${sizes.servers} servers`;
    const record = (id, value, { stallMs, elections }) => {
      context.record(`capacity.${id}`, { values: [value], note });
      context.record(`capacity.${id}.stall`, { values: [stallMs] });
      context.record(`capacity.${id}.elections`, { values: [elections] });
      const memory = cluster.servers.map((server) => residentMiB(server.process.pid));
      context.record(`capacity.${id}.memory`, { values: [Math.max(...memory)] });
    };
    for (const [id, step] of Object.entries({ place, deliver })) {
      const seen = await step(setup);
      record(id, (total / seen.ms) * 1000, seen);
    }
    const [leader] = await cluster.leaderFirst();
    await checkRunning(leader, total);
    const resting = await observe(setup, () => pause(context.sizes.capacityRestSeconds * 1000));
    record("rest", resting.ms, resting);
    context.say("saving a snapshot");
    const saving = await observe(setup, () => snapshot(cluster, "save", leader, file));
    record("save", saving.ms, saving);
    context.record("capacity.file", { values: [statSync(file).size / 2 ** 20] });
  });
  await restore(context, file, total);
}

async function restore(context, file, total) {
  // The nodes are gone, and their allocations must not count as lost.
  const settings = { heartbeat_grace: "24h", failover_heartbeat_ttl: "24h" };
  const cluster = probedCluster(context, { name: "restored", count: 1, settings });
  try {
    const [server] = (await cluster.start()).servers;
    context.say("restoring it into a new server");
    const beganAt = performance.now();
    await snapshot(cluster, "restore", server, file);
    context.record("capacity.restore", { values: [performance.now() - beganAt] });
    context.record("capacity.restore.stall", { values: [await probe(server, "stall")] });
    context.record("capacity.restore.memory", { values: [residentMiB(server.process.pid)] });
    await checkRunning(server, total);
    context.record("capacity.heap", { values: [(await probe(server, "heap")) / 2 ** 20] });
  } finally {
    await cluster.remove();
  }
}

const snapshot = ({ node }, verb, { address }, file) =>
  promisify(execFile)(node, [agentScript, "operator", "snapshot", verb, `-address=${address}`, file]);
