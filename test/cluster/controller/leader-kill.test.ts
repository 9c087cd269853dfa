// Tags: never-repeat
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { addEngines, addWork, countWork, listWork } from "../../support/controller/fleet-account.js";
import { CALM, SimulatedFleet } from "../../support/controller/simulated-fleet.js";
import { IS_SOAK } from "../../support/search.js";
import { until } from "../../support/until.js";

const SERVERS = ["one", "two", "three"];
const plan: AgentPlan[] = SERVERS.map((name) => ({ name, region: "global", role: "server" }));
/** The soak tier runs this at full size, which takes minutes of both processors. */
const [HOSTS, INSTANCES, ITEMS] = IS_SOAK ? [200, 1000, 4000] : [20, 60, 600];

let cluster: Processes;
let fleet: SimulatedFleet;

beforeAll(async () => {
  const controller = {
    ...{ heartbeat_interval: "1s", missed_heartbeats: 60, check_in_interval: "5s", missed_check_ins: 12 },
    work_lease: "60s",
  };
  cluster = await Processes.layOut(plan, { controller });
  cluster.startAll();
  await cluster.waitForLeader("global");
  fleet = new SimulatedFleet({
    controllers: cluster.agents.map((agent) => `http://${agent.controller}`),
    ...{ hosts: HOSTS, heartbeatMs: 1000, pollMs: 1000, chaos: { ...CALM, lost: 0.05 }, seed: 11 },
  });
});

afterAll(async () => {
  await fleet.stop();
  await cluster.dispose();
});

test("the leader is killed while hosts and instances work: nothing is lost, and nothing is launched twice", async () => {
  fleet.start();
  const engines = await addEngines(fleet, { engines: 2, instances: INSTANCES });
  await until(() => Promise.resolve(fleet.registered === INSTANCES), "all instances to be registered");
  await addWork(fleet, engines, ITEMS);
  const complete = async (): Promise<number> => (await countWork(fleet, engines))["complete"] ?? 0;
  await until(async () => (await complete()) > ITEMS / 10, "the work to be under way");
  const before = new Map((await listWork(fleet, engines)).map((item) => [item.workItem.internalTaskID, item]));
  await cluster.kill(await cluster.waitForLeader("global"), "SIGKILL");
  await until(async () => (await complete()) === ITEMS, "all work to be done");
  for (const { workItem, taskOutput } of await listWork(fleet, engines)) {
    const known = before.get(workItem.internalTaskID);
    if (known?.status === "complete") expect(taskOutput).toBe(known.taskOutput);
  }
  expect([...fleet.starts.values()].filter((count) => count > 1)).toEqual([]);
  // Whoever ran before the failover runs on: a new leader gives everybody their whole time anew.
  expect(fleet.starts.size).toBe(INSTANCES);
  expect(fleet.failures).toEqual([]);
  expect(await countWork(fleet, engines)).toMatchObject({ complete: ITEMS, failed: 0 });
});

test("every server answers: reads by their consistency mode, writes through the leader", async () => {
  const leader = await cluster.waitForLeader("global");
  const follower = cluster.running().find(({ name }) => name !== leader);
  const ask = (query: string) => fetch(`http://${follower?.controller}/hosts${query}`);
  for (const [query, knownLeader] of [
    ["", "true"],
    ["?stale", "true"],
    ["?consistent", "true"],
  ] as const) {
    const answer = await ask(query);
    expect([answer.status, answer.headers.get("x-steppe-known-leader")]).toEqual([200, knownLeader]);
    const { result } = (await answer.json()) as { result: object[] };
    expect(result).toHaveLength(HOSTS);
  }
  const made = await fetch(`http://${follower?.controller}/edge/v1/engine/create?region=global`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: "{}",
  });
  expect(made.status).toBe(201);
  const elsewhere = await fetch(`http://${follower?.controller}/hosts?region=mars`);
  expect([elsewhere.status, (await elsewhere.json()) as object]).toMatchObject([404, { ErrorId: "noRegionPath" }]);
});
