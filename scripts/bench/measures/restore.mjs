// The restore of a large snapshot into one new server.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";

import { root } from "../../prepare.mjs";
import { alternateBuilds } from "../builds.mjs";
import { Cluster } from "../cluster.mjs";
import { checkRunning, sizesFrom } from "../fleet/fleet-cluster.mjs";
import { cpuMs } from "../processes.mjs";

export const name = "restore";
export const onlyByName = true;

/** No node agent runs, and the allocations must not count as lost. */
const settings = { num_schedulers: 0, heartbeat_grace: "24h", failover_heartbeat_ttl: "24h" };

export async function run(context) {
  const { basePort, directory } = context;
  const { allocations } = sizesFrom("BENCH_RESTORE", context.sizes.restore);
  const [node, file] = [context.nodes[0].path, join(directory, "restore.snap")];
  const execute = (...args) => promisify(execFile)(node, args);
  await execute(join(root, "test/support/measurements/large-archive.mjs"), "build", file, String(allocations));
  await alternateBuilds(context, `${allocations} allocations`, async (script) => {
    const cluster = new Cluster({ name, count: 1, basePort, directory, script, node, settings });
    const [server] = cluster.servers;
    try {
      await cluster.start();
      const [beganAt, beforeMs] = [performance.now(), cpuMs(server.process?.pid)];
      await execute(script, "operator", "snapshot", "restore", `-address=${server.address}`, file);
      const [durationMs, processorMs] = [performance.now() - beganAt, cpuMs(server.process?.pid) - beforeMs];
      await checkRunning(server, allocations);
      return { "restore.duration": durationMs, "restore.processor": processorMs };
    } finally {
      await cluster.kill(server);
      await cluster.remove();
    }
  });
}
