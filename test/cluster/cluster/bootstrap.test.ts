import { expect, test } from "@jest/globals";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

interface RaftServer {
  readonly Node: string;
  readonly Leader: boolean;
  readonly Voter: boolean;
}

async function withServers(count: number, fn: (cluster: Processes, names: string[]) => Promise<void>): Promise<void> {
  const names = Array.from({ length: count }, (_, i) => `s${i + 1}`);
  const plan = names.map((name): AgentPlan => ({ name, region: "global", role: "server" }));
  const cluster = await Processes.layOut(plan);
  try {
    await fn(cluster, names);
  } finally {
    await cluster.dispose();
  }
}

async function expectVoters(cluster: Processes, names: readonly string[]): Promise<void> {
  const leader = await cluster.waitForLeader("global");
  const { Servers } = await cluster.json<{ Servers: RaftServer[] }>(leader, "/v1/operator/raft/configuration");
  expect(Servers.map(({ Node }) => Node).sort()).toEqual(names.map((name) => `${name}.global`).sort());
  expect(Servers.every(({ Voter }) => Voter)).toBe(true);
  expect(Servers.filter(({ Leader }) => Leader)).toHaveLength(1);
}

test("bootstrap_expect of 1: a server alone leads", () =>
  withServers(1, async (cluster, names) => {
    cluster.startAll();
    await expectVoters(cluster, names);
  }));

test("bootstrap_expect of 3: two servers wait for the third, and no leader is made up meanwhile", () =>
  withServers(3, async (cluster, names) => {
    for (const name of names.slice(0, 2)) cluster.start(name);
    await until(async () => {
      const { Members } = await cluster.json<{ Members: unknown[] }>("s1", "/v1/agent/members");
      return Members.length === 2;
    }, "the two servers to know each other");
    for (let look = 0; look < 20; look++) {
      expect(await cluster.json("s1", "/v1/status/leader")).toBe("");
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    cluster.start("s3");
    await expectVoters(cluster, names);
  }));

test("bootstrap_expect of 5: one cluster of five, which survives the loss of two", () =>
  withServers(5, async (cluster, names) => {
    cluster.startAll();
    await expectVoters(cluster, names);
    const leader = await cluster.waitForLeader("global");
    const lost = [leader, names.find((name) => name !== leader) as string];
    await Promise.all(lost.map((name) => cluster.kill(name, "SIGKILL")));
    const left = await cluster.waitForLeader("global");
    const groups = [{ Name: "g", Count: 0, Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
    const body = { Job: { ID: "after", Datacenters: ["dc1"], TaskGroups: groups } };
    const { JobModifyIndex } = await cluster.json<{ JobModifyIndex: number }>(left, "/v1/jobs", {
      method: "PUT",
      body,
    });
    expect(JobModifyIndex).toBeGreaterThan(1);
  }));
