import { afterAll, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";

interface SimulatedFleet {
  until(name: "registered" | "reported", wanted: number): Promise<void>;
  watchAssignments(share: number): Promise<void>;
  counts(): Promise<object>;
  stop(): Promise<void>;
}

// The benchmark's fleet is plain JavaScript. Its nodes talk to the servers with the node agent's own code.
const { Fleet } = (await import("../../../scripts/bench/fleet/fleet.mjs" as string)) as {
  Fleet: new (options: { nodes: number; servers: string[]; tasksMax: number }) => SimulatedFleet;
};
const { serviceJob } = (await import("../../../scripts/bench/fleet/jobs.mjs" as string)) as {
  serviceJob: (id: string, count: number) => object;
};

const NODES = 60;
const SERVERS = ["s1", "s2", "s3"];
let cluster: Processes;
let fleet: SimulatedFleet | undefined;

afterAll(async () => {
  await fleet?.stop();
  await cluster.dispose();
});

async function blockingQueriesAt(server: string): Promise<number> {
  const { Gauges } = await cluster.json<{ Gauges: { Name: string; Value: number }[] }>(server, "/v1/metrics");
  return Gauges.find(({ Name }) => Name === "steppe.http.blocking_queries")?.Value ?? 0;
}

test("followers hold the nodes' queries, and failures of servers make none send a list twice or an old one", async () => {
  const plan = SERVERS.map((name) => ({ name, region: "global", role: "server" as const }));
  cluster = await Processes.layOut(plan, {
    config: { limits: { http_max_conns_per_client: 0 } },
    server: { heartbeat_grace: "1h" },
  });
  cluster.startAll();
  const leader = await cluster.waitForLeader("global");
  const [follower = "", survivor = ""] = SERVERS.filter((name) => name !== leader);
  const nodes = new Fleet({ nodes: NODES, servers: SERVERS.map((name) => cluster.agent(name).http), tasksMax: 3 });
  fleet = nodes;
  await nodes.until("registered", NODES);
  await nodes.watchAssignments(1);
  const runJob = async (nth: number): Promise<void> => {
    const body = { Job: serviceJob(`job-${nth}`, NODES) };
    await until(() => cluster.json(survivor, "/v1/jobs", { method: "PUT", body }), "the job to be registered");
    await nodes.until("reported", nth * NODES);
  };

  await runJob(1);
  const waitingAtFollowers = async () => (await blockingQueriesAt(follower)) + (await blockingQueriesAt(survivor));
  await until(waitingAtFollowers, "queries that wait at the followers");

  // The follower misses a job. When it returns, nodes that already run that job turn to it.
  await cluster.kill(follower, "SIGKILL");
  await runJob(2);
  await cluster.kill(leader, "SIGKILL");
  cluster.start(follower);
  await runJob(3);

  expect(await nodes.counts()).toMatchObject({ sentTwice: 0, outdated: 0 });
}, 300_000);
