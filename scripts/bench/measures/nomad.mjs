// Steppe against the `nomad` on the PATH. Both get the same configuration and requests on the same machine. They run
// alternately, never at the same time, because an idle cluster still takes processor time from the other.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "../../prepare.mjs";
import { pause, registration, seedJobs, seededId, untilEvaluated } from "../api.mjs";
import { agentScript, Cluster, NOMAD } from "../cluster.mjs";
import { Skipped } from "../context.mjs";
import { closedLoop, getLoad } from "../load.mjs";
import { residentMiB } from "../processes.mjs";
import { measureOutage } from "./failover.mjs";
import { firstWrite } from "./start.mjs";
import { watch } from "./watchers.mjs";

export const name = "nomad";
/** No round starts that would end after this time. */
const BUDGET_MS = 340_000;

export async function run(context) {
  if (context.addresses !== undefined) throw new Skipped("needs servers of its own, which --addr does not give");
  const { stdout, error } = spawnSync(NOMAD, ["version"], { encoding: "utf8" });
  if (error !== undefined) throw new Skipped("there is no nomad on the PATH");
  const rows = new Map();
  const startedAt = performance.now();
  const measureBoth = async (stage, round) => {
    // The order alternates, so that a machine which slows down favours neither program.
    for (const program of round % 2 === 0 ? ["steppe", "nomad"] : ["nomad", "steppe"]) {
      context.say(`${program}: ${stage === manyJobs ? "many" : "few"} jobs, round ${round + 1}`);
      await withCluster(context, program, (cluster) =>
        stage(cluster, context.sizes.beside, (id, label, unit, value) => {
          if (!rows.has(id)) rows.set(id, { id, label, unit, steppe: [], nomad: [] });
          rows.get(id)[program].push(value);
        }),
      );
    }
  };
  await measureBoth(manyJobs, 0);
  for (let round = 0, roundMs = 0; round < context.sizes.repetitions; round++) {
    const before = performance.now();
    if (round > 0 && before - startedAt + roundMs > BUDGET_MS) break;
    await measureBoth(fewJobs, round);
    roundMs = Math.max(roundMs, performance.now() - before);
  }
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  context.beside = {
    versions: { steppe: version, nomad: /v(\S+)/.exec(stdout)?.[1] ?? "of unknown version" },
    rows: [...rows.values()],
  };
}

async function withCluster({ basePort, directory }, program, use) {
  const script = program === "nomad" ? NOMAD : agentScript;
  const cluster = new Cluster({ name: program, count: 3, basePort, directory, script });
  try {
    await use(cluster);
  } finally {
    await Promise.all(cluster.servers.map((server) => server.process && cluster.kill(server)));
    await cluster.remove();
  }
}

const count = (number) => number.toLocaleString("en-US");

/** Requests a second, after a second in which compilers and caches warm up. */
async function rate(server, connections, seconds, makePaths) {
  const paths = makePaths();
  const make = (i) => ({ method: "GET", path: paths[i % paths.length] });
  // Unlike wrk, this waits for its last responses, so that none of them is still in the way of the measurement.
  await closedLoop(server.address, { connections, total: Infinity, maxMs: 1000, make });
  return (await getLoad(server.address, { connections, seconds, paths: makePaths() })).perSecond;
}

async function fewJobs(cluster, { few, watchers, seconds }, record) {
  const startedAt = performance.now();
  await cluster.start({ wait: false });
  record("start", "start three empty servers and write", "ms", await firstWrite(cluster.servers[0], startedAt));
  const [leader, follower] = await cluster.leaderFirst();
  record("memory.empty", "memory of the leader, empty", "MiB", residentMiB(leader.process.pid));

  await seedJobs(leader.address, 0, few);
  const jobs = (query) => () => Array.from({ length: few }, (_, i) => `/v1/job/${seededId(i)}${query}`);
  record("read", "read one job", "/s", await rate(leader, 64, seconds, jobs("")));
  record("read.forwarded", "read one job through a follower", "/s", await rate(follower, 64, seconds, jobs("")));
  record("read.stale", "read one job at a follower, stale", "/s", await rate(follower, 64, seconds, jobs("?stale")));
  record("list.few", `list ${count(few)} jobs`, "/s", await rate(leader, 16, seconds, () => ["/v1/jobs"]));

  const change = registration(seededId(1), { meta: { changed: "yes" } });
  const woken = await watch(leader.address, `/v1/job/${seededId(1)}`, watchers, change);
  if (woken.length < watchers) throw new Error(`${watchers - woken.length} of ${watchers} watchers got no answer`);
  record("watch", `${count(watchers)} watchers see a change`, "ms", Math.max(...woken));

  for (const writers of [1, 64]) {
    const make = (i) => registration(`new-${writers}-${i}`);
    const load = await closedLoop(leader.address, { connections: writers, total: few, maxMs: seconds * 1000, make });
    if (load.failed > 0) throw new Error(`${load.failed} registrations failed: ${load.failures[0].problem}`);
    const label = `register jobs, ${writers} writer${writers === 1 ? "" : "s"}`;
    record(`register.${writers}`, label, "/s", load.perSecond);
    await untilEvaluated(leader.address);
  }
  record("failover", "no writes after the leader is killed", "ms", (await measureOutage(cluster, 0)).outageMs);
}

async function manyJobs(cluster, { many, seconds }, record) {
  await cluster.start();
  await seedJobs((await cluster.leaderFirst())[0].address, 0, many);
  await pause(seconds * 1000);
  const [leader] = await cluster.leaderFirst();
  record("memory.many", `memory of the leader, ${count(many)} jobs`, "MiB", residentMiB(leader.process.pid));
  // Long runs, because requests that are unfinished at the end do not count, which would penalize the slower program.
  record("list.many", `list ${count(many)} jobs`, "/s", await rate(leader, 16, 4 * seconds, () => ["/v1/jobs"]));
  // Every expression is new, so that no cache has its result.
  let serial = 0;
  const filter = () => `/v1/jobs?filter=${encodeURIComponent(`Name matches "seed-[0-9]+(99|x${serial++})$"`)}`;
  const filtered = await rate(leader, 16, 4 * seconds, () => Array.from({ length: 5000 * seconds }, filter));
  record("filter", `filter ${count(many)} jobs by a regular expression`, "/s", filtered);
}
