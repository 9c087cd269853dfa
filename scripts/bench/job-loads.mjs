// The reads and writes of jobs that are measured beside Nomad twice: with and without TLS and ACLs.
import { pause, registration, seededId, untilEvaluated } from "./api.mjs";
import { count, readRate, writeRate, writers } from "./beside.mjs";

export const jobPaths = (jobs, query = "") => Array.from({ length: jobs }, (_, i) => `/v1/job/${seededId(i)}${query}`);

/** The same for all programs, and longer than any of them takes to elect a leader. */
const IDLE_AFTER_START_MS = 3000;

/** Waits until the servers that were started at `startedAt` have finished starting. */
export const settle = (startedAt) => pause(Math.max(0, startedAt + IDLE_AFTER_START_MS - performance.now()));

/** Registers the jobs that the reads need, on servers that have just started. */
export async function firstRegistrations(leader, { few }, record) {
  const make = (i) => registration(seededId(i));
  const rate = await writeRate(leader, { connections: 64, total: few, maxMs: 300_000, make });
  record("register.first", `register the first ${count(few)} jobs after a start`, "/s", rate);
  await untilEvaluated(leader);
}

export async function jobReads(leader, follower, { few, seconds }, record) {
  const rate = (address) => readRate(address, 64, seconds, jobPaths(few));
  record("read.leader", "read one job", "/s", await rate(leader));
  record("read.forwarded", "read one job through a follower", "/s", await rate(follower));
}

/** These stand for servers that have run for a while, so a load that is not measured comes first. */
export async function registrations(leader, { seconds }, record) {
  await writeRate(leader, { connections: 64, maxMs: seconds * 1000, make: (i) => registration(`warm-${i}`) });
  await untilEvaluated(leader);
  for (const connections of [64, 16, 1]) {
    const make = (i) => registration(`new-${connections}-${i}`);
    const rate = await writeRate(leader, { connections, maxMs: seconds * 1000, make });
    record(`register.${connections === 1 ? "one" : connections}`, `register jobs, ${writers(connections)}`, "/s", rate);
    await untilEvaluated(leader);
  }
}
