import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { THREE_SERVERS } from "../../../cluster/topology.mjs";
import { largestLogFile } from "../../support/nemesis/disk.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const plan = THREE_SERVERS as AgentPlan[];

let cluster: Processes;

beforeAll(async () => {
  // The lost server's old identity is to be removed, and the new one given a vote, within the test's patience.
  cluster = await Processes.layOut(plan, { config: { autopilot: { server_stabilization_time: "1s" } } });
  cluster.startAll();
  await cluster.waitForLeader("global");
});

afterAll(() => cluster.dispose());

async function register(id: string): Promise<void> {
  const groups = [{ Name: "g", Count: 0, Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
  const Job = { ID: id, Datacenters: ["dc1"], TaskGroups: groups };
  await until(async () => {
    const running = cluster.running()[0]?.name as string;
    return (await cluster.request(running, "/v1/jobs", { method: "PUT", body: { Job } })).status === 200;
  }, `job ${id}`);
}

const jobIDs = async (name: string): Promise<string[]> =>
  (await cluster.json<{ ID: string }[]>(name, "/v1/jobs?stale")).map((row) => row.ID);

interface RaftServer {
  readonly ID: string;
  readonly Node: string;
  readonly Voter: boolean;
}

test("a log that is damaged in the middle is refused, with what to do; the server comes back from its peers", async () => {
  for (let n = 0; n < 20; n++) await register(`kept-${n}`);
  const leader = await cluster.waitForLeader("global");
  const victim = plan.map(({ name }) => name).find((name) => name !== leader) as string;
  const { dataDir } = cluster.agent(victim);
  await until(async () => (await jobIDs(victim)).length === 20, `${victim} to have all jobs`);
  const before = await cluster.json<{ Servers: RaftServer[] }>(leader, "/v1/operator/raft/configuration");
  const identity = before.Servers.find(({ Node }) => Node === `${victim}.global`)?.ID;
  await cluster.kill(victim, "SIGKILL");

  const file = largestLogFile(dataDir);
  const bytes = readFileSync(file);
  bytes[bytes.byteLength >> 1] = (bytes[bytes.byteLength >> 1] as number) ^ 0x10;
  writeFileSync(file, bytes);
  cluster.start(victim);
  expect(await cluster.ended(victim)).toBe(1);
  expect(cluster.log(victim)).toMatch(
    /Raft log .* is damaged: .*remove this server's data directory to let it catch up/,
  );

  // The others go on; and what the error says is all that there is to do.
  await register("meanwhile");
  rmSync(dataDir, { recursive: true });
  cluster.start(victim);
  await until(async () => (await jobIDs(victim)).length === 21, `${victim} to catch up`);
  const voters = await until(async () => {
    const asked = await cluster.waitForLeader("global");
    const { Servers } = await cluster.json<{ Servers: RaftServer[] }>(asked, "/v1/operator/raft/configuration");
    return Servers.length === 3 && Servers.every(({ Voter }) => Voter) && Servers;
  }, "three servers that vote");
  expect(voters.map(({ Node }) => Node).sort()).toEqual(plan.map(({ name }) => `${name}.global`).sort());
  // A server that forgot its votes must not be taken for the one that gave them.
  expect(voters.map(({ ID }) => ID)).not.toContain(identity);
});

test("a server whose state is damaged rebuilds it from its log, and says so", async () => {
  await register("before-damage");
  // Never the server that the test above replaces, so its log begins with entry 1.
  const victim = plan.at(-1)?.name as string;
  const expected = await until(async () => {
    const ids = await jobIDs(victim);
    return ids.includes("before-damage") && ids;
  }, `${victim} to have all jobs`);
  await cluster.kill(victim, "SIGKILL");
  rmSync(join(cluster.agent(victim).dataDir, "state", "CURRENT"));
  cluster.start(victim);
  await until(async () => (await jobIDs(victim)).length === expected.length, `${victim} to apply its log`);
  expect(cluster.log(victim)).toMatch(/state is damaged: .*rebuilding the state from the Raft log/);
});
