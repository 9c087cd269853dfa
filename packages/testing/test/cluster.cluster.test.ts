import { existsSync } from "node:fs";
import { dirname } from "node:path";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { type Cluster, createCluster } from "../src/index.js";
import { freePorts } from "../../../test/support/ports.js";

const mockTask = (Config: object) => ({ Name: "main", Driver: "mock_driver", Config });
const job = (ID: string, Count: number, Config: object) => ({
  Job: { ID, Datacenters: ["*"], TaskGroups: [{ Name: "g", Count, Tasks: [mockTask(Config)] }] },
});

describe("three servers and two nodes", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await createCluster({ servers: 3, nodes: 2 });
  });
  afterAll(() => cluster.stop());

  const running = (ID: string, count: number) =>
    cluster.until(async () => {
      const allocations = await cluster.allocations(ID);
      return allocations.filter((one) => one.ClientStatus === "running").length === count && allocations;
    });

  test("a job runs, and still does after the leader was stopped and started again", async () => {
    await cluster.api.put("/v1/jobs", job("web", 4, { run_for: "24h" }));
    await running("web", 4);
    const leader = await cluster.leader();
    await leader.stop();
    const next = await cluster.leader();
    expect(next.name).not.toBe(leader.name);
    await leader.start();
    await cluster.until(async () => (await leader.api.get<unknown[]>("/v1/jobs?stale")).data.length === 1);
    expect((await running("web", 4)).length).toBe(4);
  });

  test("an hour passes at once, and no node that lives is taken for lost", async () => {
    const before = cluster.clock.nowMs();
    await cluster.clock.advance("1h");
    expect(cluster.clock.nowMs() - before).toBeGreaterThanOrEqual(3_600_000);
    const { data } = await cluster.api.get<{ Name: string; Status: string; StatusDescription: string }[]>("/v1/nodes");
    expect(data.map(({ Name, Status }) => [Name, Status]).sort()).toEqual([
      ["node-1", "ready"],
      ["node-2", "ready"],
    ]);
    const { data: events } = await cluster.api.get<{ Events: { Message: string }[] }[]>("/v1/nodes");
    expect(JSON.stringify(events)).not.toContain("missed");
  });

  test("a node that has stopped is lost when its time is over, and its work goes elsewhere", async () => {
    const [first] = cluster.nodes;
    await first?.stop();
    await cluster.clock.advance("2m");
    const allocations = await cluster.until(async () => {
      const all = await cluster.allocations("web");
      return all.length === 4 && all.every((one) => one.NodeName === "node-2" && one.ClientStatus === "running") && all;
    });
    expect(allocations.length).toBe(4);
    await first?.start();
    await cluster.until(async () => {
      const { data } = await cluster.api.get<{ Status: string }[]>("/v1/nodes");
      return data.every((node) => node.Status === "ready");
    });
  });
});

test("the metrics of a node say whether it takes work", async () => {
  await using cluster = await createCluster({ nodes: 1 });
  const [node] = cluster.nodes;
  const labels = async () => {
    const answer = await node?.api.get<{ Gauges: { Name: string; Labels: Record<string, string> }[] }>("/v1/metrics");
    return answer?.data.Gauges.find(({ Name }) => Name === "nomad.client.uptime")?.Labels;
  };
  expect(await labels()).toMatchObject({ node_status: "ready", node_scheduling_eligibility: "eligible" });
  const { data: nodes } = await cluster.api.get<{ ID: string }[]>("/v1/nodes");
  await cluster.api.put(`/v1/node/${nodes[0]?.ID}/eligibility`, { Eligibility: "ineligible" });
  await cluster.clock.advance("30s");
  await cluster.until(async () => (await labels())?.["node_scheduling_eligibility"] === "ineligible");
});

test("a new cluster schedules as its configuration says", async () => {
  const scheduler = { scheduler_algorithm: "spread" as const, preemption_config: { batch_scheduler_enabled: true } };
  await using cluster = await createCluster({
    nodes: 0,
    configuration: { server: { default_scheduler_config: scheduler } },
  });
  const config = await cluster.until(async () => {
    const path = "/v1/operator/scheduler/configuration";
    const { data } = await cluster.api.get<{ SchedulerConfig: { SchedulerAlgorithm: string } }>(path);
    return data.SchedulerConfig.SchedulerAlgorithm === "spread" && data.SchedulerConfig;
  });
  expect(config).toMatchObject({ PreemptionConfig: { BatchSchedulerEnabled: true, SystemSchedulerEnabled: true } });
});

test("every server has the Controller and the Consul API, the first one at the ports that are configured", async () => {
  const [controller, consul, dns] = [await freePorts(), await freePorts(), await freePorts()];
  const configuration = {
    controller_api: { enabled: true, port: controller },
    consul_api: { enabled: true, port: consul, dns: { port: dns } },
  };
  await using cluster = await createCluster({ servers: 3, nodes: 1, configuration });
  const [first] = cluster.servers;
  expect([first?.controllerAddress, first?.consulAddress]).toEqual([controller, consul].map((port) => `http://127.0.0.1:${port}`)); // prettier-ignore
  for (const { controllerAddress, consulAddress } of cluster.servers)
    for (const url of [`${controllerAddress}/hosts`, `${consulAddress}/v1/status/leader`])
      expect((await fetch(url)).status).toBe(200);
});

test("with ACLs the cluster has a management token, and others need one", async () => {
  await using cluster = await createCluster({ nodes: 0, acl: true });
  expect((await cluster.api.get<unknown[]>("/v1/acl/tokens")).data).toHaveLength(1);
  expect((await fetch(`${cluster.address}/v1/acl/tokens`)).status).toBe(403);
});

test("the end of a cluster leaves nothing behind, and may be asked for twice", async () => {
  const cluster = await createCluster({ nodes: 1 });
  const { data } = await cluster.api.get<{ config: { DataDir: string } }>("/v1/agent/self");
  const directory = dirname(data.config.DataDir);
  expect(existsSync(directory)).toBe(true);
  await cluster.stop();
  await cluster.stop();
  expect(existsSync(directory)).toBe(false);
  await expect(fetch(`${cluster.address}/v1/jobs`)).rejects.toThrow();
});

test("what cannot be is refused with a line that says why", async () => {
  await expect(createCluster({ servers: 0 })).rejects.toThrow(
    "createCluster: servers must be a whole number from 1 to 7, not 0",
  );
  const misspelt = { server: 3 } as object;
  await expect(createCluster(misspelt)).rejects.toThrow("createCluster has no option server. It has: servers, nodes");
  await using cluster = await createCluster({ nodes: 0 });
  await expect(cluster.clock.advance("soon")).rejects.toThrow('"1h30m", not "soon"');
  await expect(cluster.until(() => false, { timeoutMs: 50 })).rejects.toThrow("not fulfilled within 0.05 s");
});
