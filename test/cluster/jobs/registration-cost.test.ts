// Tags: guard
// The work of one registration on real servers, from the request until its evaluation is complete and on the disk.
// A feature that needs more raises the count here and in docs/internals/benchmarks.md.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const JOBS = 100;
const PREFIX = "counted-";
const SERVERS = ["a", "b", "c"];
/** The calls of Raft, the storage and HTTP depend on timing, so they are left out. */
const COUNTED_PACKAGES = /packages\/(structs|state|scheduler|leader|nomad|consul|controller|access|template)\//;
/** The bundle would not show a function's package. */
const PROGRAM = fileURLToPath(new URL("../../../packages/cli/dist/process.js", import.meta.url));
const COUNTER = new URL("../../support/processes/work-counter.mjs", import.meta.url).href;

const GROUP = {
  Name: "web",
  Count: 0,
  Networks: [{ DynamicPorts: [{ Label: "http" }] }],
  Services: [{ Provider: "nomad", PortLabel: "http", Checks: [{ Type: "tcp", Interval: 1e10, Timeout: 2e9 }] }],
  Tasks: [{ Name: "server", Driver: "docker", Config: { image: "shop:1", ports: ["http"] }, Env: { MODE: "live" } }],
};

let cluster: Processes;
let roles: { leader: string; follower: string };
const fileOf = (name: string): string => join(cluster.directory, `${name}.counts`);

beforeAll(async () => {
  cluster = await Processes.layOut(
    SERVERS.map((name) => ({ name, region: "global", role: "server" })),
    { config: { acl: { enabled: true } }, server: { state_comparison_interval: "0s" } },
  );
  for (const name of SERVERS)
    cluster.start(name, {
      program: PROGRAM,
      preload: [COUNTER],
      env: { COUNTED_TEXT: PREFIX, COUNTS_FILE: fileOf(name) },
    });
  const leader = await cluster.waitForLeader("global");
  const [follower, observer] = SERVERS.filter((name) => name !== leader);
  roles = { leader, follower };
  cluster.token = (await cluster.json(leader, "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
  await cluster.json(observer, "/v1/jobs?consistent");
  for (let number = 0; number < JOBS; number++) {
    const body = { Job: { ID: `${PREFIX}${1000 + number}`, TaskGroups: [GROUP] } };
    const { EvalID } = await cluster.json(leader, "/v1/jobs", { method: "PUT", body });
    await until(async () => (await cluster.json(observer, `/v1/evaluation/${EvalID}?stale`)).Status === "complete");
  }
  await cluster.json(follower, "/v1/namespaces?consistent");
  // A server writes its rows when it stops. In the other order, the follower could become the leader.
  for (const name of [follower, leader]) await cluster.kill(name, "SIGTERM");
});
afterAll(() => cluster?.dispose());

const sum = (counts: number[]): number => counts.reduce((total, count) => total + count, 0);
const namesOf = (period: object, pattern: RegExp): string[] => Object.keys(period).filter((name) => pattern.test(name));

function costOn(server: string) {
  const { encoded, decoded, periods } = JSON.parse(readFileSync(fileOf(server), "utf8"));
  const share = (count: number): number => Math.round(count / JOBS);
  const callsOf = (pattern: RegExp): number =>
    share(sum(periods.flatMap((period) => namesOf(period, pattern).map((name) => period[name]))));
  // The minimum over several registrations leaves out what timers call, which depends on the machine's speed.
  const fewestCalls = (name: string): number => Math.min(...periods.map((period) => period[name] ?? 0));
  return {
    entries: callsOf(/ decodeCommand$/),
    rowWrites: callsOf(/\/transaction.js write$/),
    jobRowWrites: callsOf(/\/derived.js jobChanged$/),
    storedRows: callsOf(/ rowText$/),
    jobsEncoded: share(encoded.jobs),
    jobsDecoded: share(decoded.jobs),
    bytesEncoded: share(encoded.bytes),
    bytesDecoded: share(decoded.bytes),
    calls: sum(namesOf(periods[0], COUNTED_PACKAGES).map(fewestCalls)),
  };
}

test.each([
  ["leader", 2, { bytesEncoded: 9800, bytesDecoded: 5390, calls: 2000 }],
  ["follower", 1, { bytesEncoded: 4800, bytesDecoded: 5040, calls: 525 }],
])("a registration costs the %s what is recorded", (role, jobs, recorded) => {
  const cost = costOn(roles[role]);
  console.log(role, JSON.stringify(cost));
  expect(cost).toMatchObject({
    entries: 2,
    rowWrites: 6,
    jobRowWrites: 2,
    storedRows: 4,
    jobsEncoded: jobs,
    jobsDecoded: jobs,
  });
  // A few rows are stored twice on a slow machine. A count that falls is recorded too, so that it stays low.
  const changed = Object.entries(recorded).filter(([name, count]) => Math.abs(cost[name] / count - 1) > 0.08);
  expect(changed.map(([name, count]) => `${name}: ${cost[name]} instead of ${count}`)).toEqual([]);
});
