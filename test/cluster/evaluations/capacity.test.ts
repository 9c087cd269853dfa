// Tags: never-repeat
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { THREE_SERVERS } from "../../../cluster/topology.mjs";
import { makeNode } from "../../../packages/scheduler/test/fixtures.js";
import { seededRandom } from "../../../packages/shared/src/index.js";
import { overcommitments } from "../../../packages/sim/src/capacity.js";
import type { Allocation } from "../../../packages/structs/src/index.js";
import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";

const random = seededRandom(1);
const nodes = Array.from({ length: 200 }, () => makeNode(random, { Datacenter: "dc1", NodePool: "default" }));
let cluster: Processes;

beforeAll(async () => {
  // The nodes have no agents, so nothing sends their heartbeats.
  cluster = await Processes.layOut(THREE_SERVERS as AgentPlan[], { server: { min_heartbeat_ttl: "10m" } });
  cluster.startAll();
});

afterAll(() => cluster.dispose());

/** Registers eleven jobs at once that all want port 8080, and checks each state that a follower of the list sees. */
async function compete(server: string, version: number): Promise<string[]> {
  const register = (n: number) => {
    const Tasks = [{ Name: "t", Driver: "raw_exec", Config: { command: `/bin/v${version}` } }];
    const Networks = [{ ReservedPorts: [{ Label: "http", Value: 8080 }] }];
    const group = { Name: "g", Count: n < 2 ? nodes.length : 10, Update: { MaxParallel: 0 }, Networks, Tasks };
    const Job = { ID: `job-${n}`, Datacenters: ["dc1"], TaskGroups: [group] };
    return cluster.json(server, "/v1/jobs", { method: "PUT", body: { Job } });
  };
  await Promise.all(Array.from({ length: 11 }, (_, n) => register(n)));
  const violations: string[] = [];
  await until(async () => {
    const pending = await cluster.json<unknown[]>(server, "/v1/evaluations?status=pending");
    const allocs = await cluster.json<(Allocation & { JobVersion: number })[]>(
      server,
      "/v1/allocations?resources=true",
    );
    violations.push(...overcommitments(nodes, allocs));
    const placed = allocs.filter((alloc) => alloc.DesiredStatus === "run" && alloc.JobVersion === version);
    return pending.length === 0 && placed.length >= nodes.length;
  }, "every node to be in use");
  return violations;
}

test("large plans that compete never overfill a node, also when a new leader replaces all their allocations", async () => {
  const leader = await cluster.waitForLeader("global");
  await Promise.all(
    nodes.map(async (Node) => {
      const response = await fetch(`http://${cluster.agent(leader).http}/v1/node/${Node.ID}/register`, {
        method: "PUT",
        body: JSON.stringify({ Node }),
        headers: { "x-steppe-node-secret": Node.SecretID },
      });
      expect([response.status, await response.text()]).toEqual([200, expect.any(String)]);
    }),
  );
  expect(await compete(leader, 0)).toEqual([]);
  await cluster.kill(leader, "SIGKILL");
  expect(await compete(await cluster.waitForLeader("global"), 1)).toEqual([]);
});
