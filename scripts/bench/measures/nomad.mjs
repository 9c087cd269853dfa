// Steppe against the `nomad` on the PATH, over plain HTTP and without ACLs.
import { pause, registration, seedJobs, seededId } from "../api.mjs";
import { alternate, count, readRate } from "../beside.mjs";
import { NOMAD } from "../cluster.mjs";
import { firstRegistrations, jobPaths, jobReads, registrations, settle } from "../job-loads.mjs";
import { residentMiB } from "../processes.mjs";
import { measureOutage } from "./failover.mjs";
import { firstWrite } from "./start.mjs";
import { watch } from "./watchers.mjs";

export const name = "nomad";

export async function run(context) {
  await alternate(context, { peer: NOMAD, stage: manyJobs });
  await alternate(context, { peer: NOMAD, stage: fewJobs });
}

async function fewJobs(cluster, sizes, record) {
  const { few, watchers, seconds } = sizes;
  const startedAt = performance.now();
  await cluster.start({ wait: false });
  record("start", "start three empty servers and write", "ms", await firstWrite(cluster.servers[0], startedAt));
  const [leader, follower] = await cluster.leaderFirst();
  await settle(startedAt);
  record("memory.empty", "memory of the leader, empty", "MiB", residentMiB(leader.process.pid));

  await firstRegistrations(leader.address, sizes, record);
  await jobReads(leader.address, follower.address, sizes, record);
  const stale = await readRate(follower.address, 64, seconds, jobPaths(few, "?stale"));
  record("read.stale", "read one job at a follower, stale", "/s", stale);
  record("list.few", `list ${count(few)} jobs`, "/s", await readRate(leader.address, 16, seconds, ["/v1/jobs"]));

  const change = registration(seededId(1), { meta: { changed: "yes" } });
  const woken = await watch(leader.address, `/v1/job/${seededId(1)}`, watchers, change);
  if (woken.length < watchers) throw new Error(`${watchers - woken.length} of ${watchers} watchers got no answer`);
  record("watch", `${count(watchers)} watchers see a change`, "ms", Math.max(...woken));

  await registrations(leader.address, sizes, record);
  record("failover", "no writes after the leader is killed", "ms", (await measureOutage(cluster, 0)).outageMs);
}

async function manyJobs(cluster, { many, seconds }, record) {
  await cluster.start();
  await seedJobs((await cluster.leaderFirst())[0].address, 0, many);
  await pause(seconds * 1000);
  const [leader] = await cluster.leaderFirst();
  record("memory.many", `memory of the leader, ${count(many)} jobs`, "MiB", residentMiB(leader.process.pid));
  // Long runs, because the slower program finishes only a few requests a second.
  record("list.many", `list ${count(many)} jobs`, "/s", await readRate(leader.address, 16, 2 * seconds, ["/v1/jobs"]));
  // wrk does not wait for its last responses, and the server may still be building them.
  await pause(seconds * 1000);
  // Every expression is new, so that no cache has its result.
  let serial = 0;
  const filter = () => `/v1/jobs?filter=${encodeURIComponent(`Name matches "seed-[0-9]+(99|x${serial++})$"`)}`;
  const filtered = await readRate(leader.address, 16, 2 * seconds, Array.from({ length: 5000 * seconds }, filter));
  record("filter", `filter ${count(many)} jobs by a regular expression`, "/s", filtered);
}
