// Tags: never-repeat
import { afterAll, expect, test } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";

import { addEngines, addWork, countWork, listWork } from "../../support/controller/fleet-account.js";
import { CALM, SimulatedFleet } from "../../support/controller/simulated-fleet.js";
import { until } from "../../support/until.js";
import { freePorts } from "../../support/ports.js";

/**
 * 200 hosts and 1,000 engine instances against a real server. Time is scaled: a host reports every second rather than every five. Nothing
 * is said of how fast this is, only of what it comes to.
 */
const [HOSTS, INSTANCES, ITEMS, ENGINES] = [200, 1000, 2000, 4];
const HEARTBEAT_MS = 1000;

let cluster: Cluster | undefined;
let fleet: SimulatedFleet | undefined;

afterAll(async () => {
  await fleet?.stop();
  await cluster?.stop();
});

test("whatever hosts do, the state converges and every work item is completed once", async () => {
  const controller = await freePorts();
  const address = `http://127.0.0.1:${controller}`;
  cluster = await createCluster({
    ...{ servers: 1, nodes: 0 },
    configuration: {
      controller_api: {
        ...{ enabled: true, port: controller, heartbeat_interval: "1s", missed_heartbeats: 15, silence_timeout: "40s" },
        ...{ check_in_interval: "5s", missed_check_ins: 4, work_lease: "15s" },
      },
    },
  });
  const chaos = { vanish: 0.01, crash: 0.005, repeat: 0.03, stranger: 0.02, late: 0.05, lost: 0.05 };
  fleet = new SimulatedFleet({
    ...{ controllers: [address], hosts: HOSTS, heartbeatMs: HEARTBEAT_MS, pollMs: 2000, chaos, seed: 7 },
  });
  const running = fleet;
  running.start();
  const engines = await addEngines(running, { engines: ENGINES, instances: INSTANCES });
  await addWork(running, engines, ITEMS);
  const seen = new Map<string, unknown>();
  await until(async () => {
    for (const { workItem, status, taskOutput } of await listWork(running, engines)) {
      if (status !== "complete") continue;
      const known = seen.get(workItem.internalTaskID);
      // Once complete, an item stays what it was completed with.
      if (known !== undefined) expect(taskOutput).toBe(known);
      seen.set(workItem.internalTaskID, taskOutput);
    }
    await new Promise((resolve) => setTimeout(resolve, 1000));
    return seen.size === ITEMS;
  }, "all work to be done");
  running.chaos = CALM;
  await until(() => converged(running), "the hosts to run what is desired and nothing else");
  expect(await countWork(running, engines)).toMatchObject({ complete: ITEMS, failed: 0, leased: 0, queued: 0 });
  for (const { workItem, taskOutput } of await listWork(running, engines)) {
    expect(taskOutput).toBe(seen.get(workItem.internalTaskID));
    // Several may have done it, one after another's lease: who is on record is one of them.
    expect([...(running.sent.get(workItem.internalTaskID) ?? [])]).toContain(taskOutput);
  }
  // A launch whose container is gone before any report or registration of it was answered can't be told from one whose order was lost on its
  // way: that one is started again. No other is.
  expect(running.startedAgain.map((launchID) => running.stories.get(launchID))).toEqual([]);
  expect(running.failures).toEqual([]);
});

/** What the hosts run is what the servers want to run, launch by launch. */
async function converged(running: SimulatedFleet): Promise<boolean> {
  const api = (cluster as Cluster).api;
  const { data } = await api.get<{ ID: string; DesiredStatus: string; ClientStatus: string }[]>("/v1/allocations");
  const wanted = data.filter((alloc) => alloc.DesiredStatus === "run" && alloc.ClientStatus === "running");
  const pending = data.some((alloc) => alloc.DesiredStatus === "run" && alloc.ClientStatus === "pending");
  const run = running.hosts.flatMap((host) => host.containers.map(({ launchID }) => launchID)).sort();
  const strangers = running.hosts.some((host) => host.strangers > 0);
  const same = JSON.stringify(run) === JSON.stringify(wanted.map(({ ID }) => ID).sort());
  return same && !pending && !strangers && wanted.length === INSTANCES;
}
