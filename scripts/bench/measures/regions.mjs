// Reads that one region forwards to another, beside the `nomad` on the PATH: three servers have the jobs, and the
// load goes to the only server of a second region.
import { seedJobs, untilEvaluated } from "../api.mjs";
import { alternate } from "../beside.mjs";
import { Cluster, NOMAD } from "../cluster.mjs";
import { jobPaths } from "../job-loads.mjs";
import { getLoad } from "../load.mjs";
import { cpuMs } from "../processes.mjs";
import { waitForRegion } from "./reads.mjs";

export const name = "regions";
const JOBS = 100;
const CONNECTIONS = 64;
/** In multiples of the run's `seconds`. */
const LENGTH = 3;
/** In multiples of the run's `few`. A compiler optimizes code after a number of calls, however long they take. */
const WARM_UP_READS = 20;

export async function run(context) {
  await alternate(context, { peer: NOMAD, stage: (cluster, sizes, record) => stage(context, cluster, sizes, record) });
}

async function stage({ basePort, directory }, cluster, { seconds, few }, record) {
  await cluster.start();
  const { script, node, servers } = cluster;
  const place = { name: "other", region: "other", basePort: basePort + 100, directory };
  const other = new Cluster({ ...place, count: 1, script, node, join: servers.map(({ serf }) => serf) });
  try {
    await other.start();
    const [leader] = await cluster.leaderFirst();
    await seedJobs(leader.address, 0, JOBS);
    await untilEvaluated(leader.address);
    const [entry] = other.servers;
    const usedMs = () => [...servers, entry].reduce((sum, server) => sum + cpuMs(server.process.pid), 0);
    for (const [id, label, query] of [
      ["default", "read one job in another region", "?region=global"],
      ["stale", "read one job in another region, stale", "?region=global&stale"],
    ]) {
      const load = { connections: CONNECTIONS, seconds: LENGTH * seconds, paths: jobPaths(JOBS, query) };
      await waitForRegion(entry.address, load.paths[0]);
      for (let reads = 0; reads < WARM_UP_READS * few;) reads += (await getLoad(entry.address, load)).count;
      const beforeMs = usedMs();
      const { perSecond, count } = await getLoad(entry.address, load);
      const thousandMs = (1000 * (usedMs() - beforeMs)) / count;
      record(`region.read.${id}`, label, "/s", perSecond);
      record(`region.cost.${id}`, `${label}: processor time of 1,000`, "ms", thousandMs);
    }
  } finally {
    await other.remove();
  }
}
