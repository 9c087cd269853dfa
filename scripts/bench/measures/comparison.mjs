// This checkout against another program, BENCH_AGENT. A shared machine's speed can change by half within seconds, so runs
// one after the other cannot show a difference of a tenth. Here both clusters get the same load at the same time on the
// same processor, and the figure is requests per processor second.
import { execFileSync } from "node:child_process";

import { steppe } from "../../prepare.mjs";
import { registration, seedJobs, seededId, untilEvaluated } from "../api.mjs";
import { agentScript, Cluster } from "../cluster.mjs";
import { Skipped } from "../context.mjs";
import { closedLoop, getLoad } from "../load.mjs";
import { cpuMs } from "../processes.mjs";
import { formatFigure, median } from "../statistics.mjs";
import { waitForRegion } from "./reads.mjs";

export const name = "comparison";
export const onlyByName = true;
const JOBS = 1000;
/** Many short rounds: their median ignores one with a large garbage collection. */
const [ROUNDS, SECONDS] = [9, 2];

const listJobPaths = (query) => Array.from({ length: 500 }, (_, i) => `/v1/job/${seededId(i)}${query}`);
const FILTERS = Array.from({ length: 4000 }, (_, i) => encodeURIComponent(`Name matches "seed-[0-9]+(99|x${i})$"`));

const get = (server, connections, paths, headers) => (side, seconds) =>
  getLoad(side[server].address, { connections, seconds, paths, headers });

async function register(side, seconds) {
  const make = () => registration(`new-${side.registered++}`);
  const load = await closedLoop(side.leader.address, { connections: 64, total: 250 * seconds, maxMs: 60_000, make });
  await untilEvaluated(side.leader.address);
  return load;
}

const LOADS = {
  "read one job": get("leader", 64, listJobPaths("")),
  "the same, stale": get("follower", 64, listJobPaths("?stale")),
  "the same, forwarded": get("follower", 64, listJobPaths("")),
  "the same, consistent": get("follower", 64, listJobPaths("?consistent")),
  "the same, from another region": get("remote", 32, listJobPaths("?region=global")),
  "list 1,000 jobs": get("leader", 16, ["/v1/jobs"]),
  "the same with gzip": get("leader", 16, ["/v1/jobs"], { "Accept-Encoding": "gzip" }),
  "a page of 100": get("leader", 16, ["/v1/jobs?per_page=100"]),
  "a new regular expression": get(
    "leader",
    16,
    FILTERS.map((filter) => `/v1/jobs?filter=${filter}`),
  ),
  "register jobs": register,
};

export async function run(context) {
  if (agentScript === steppe) throw new Skipped("set BENCH_AGENT to the other checkout's packages/cli/bin/steppe.js");
  const clusters = [];
  try {
    const sides = [];
    for (const script of [agentScript, steppe]) sides.push(await startSide(context, script, clusters));
    printRow("requests per processor second", "other", "this", "ratio (range)");
    for (const [label, load] of Object.entries(LOADS)) {
      const measureBoth = () => Promise.all(sides.map((side) => measure(side, load, SECONDS)));
      // V8 optimizes during the first round.
      await measureBoth();
      const rounds = [];
      while (rounds.length < ROUNDS) rounds.push(await measureBoth());
      const ratios = rounds.map(([other, own]) => own / other);
      const rates = sides.map((_, side) => formatFigure(median(rounds.map((round) => round[side])), ""));
      const [ratio, low, high] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((one) =>
        one.toFixed(2),
      );

      printRow(label, ...rates, `${ratio} (${low} to ${high})`);
    }
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.remove()));
  }
}

const printRow = (label, other, own, ratio) =>
  console.log(`${label.padEnd(30)}${other.padStart(8)}${own.padStart(8)}  ${ratio}`);

/** Starts three servers with jobs, and one of another region. Adds both clusters to `clusters`. */
async function startSide({ basePort, directory }, script, clusters) {
  const start = (options) => {
    const place = { name: `side${clusters.length}`, basePort: basePort + 100 * clusters.length, directory };
    clusters.push(new Cluster({ ...place, script, ...options }));
    return clusters.at(-1).start();
  };
  const servers = await (await start({ count: 3 })).leaderFirst();
  const [remote] = (await start({ count: 1, region: "other", join: servers.map(({ serf }) => serf) })).servers;
  const [leader, follower] = servers;
  await seedJobs(leader.address, 0, JOBS);
  await waitForRegion(remote.address, listJobPaths("?region=global")[0]);
  const processIds = [...servers, remote].map((server) => server.process.pid);
  for (const id of processIds) execFileSync("taskset", ["--all-tasks", "--cpu-list", "--pid", "0", String(id)]);
  return { leader, follower, remote, processIds, registered: 0 };
}

async function measure(side, load, seconds) {
  const readUsedMs = () => side.processIds.reduce((sum, id) => sum + cpuMs(id), 0);
  const beforeMs = readUsedMs();
  const { count } = await load(side, seconds);
  return (1000 * count) / (readUsedMs() - beforeMs);
}
