// For jest, with NODE_OPTIONS=--experimental-vm-modules; vitest and node:test have the same functions.
import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

let cluster;

beforeAll(async () => {
  cluster = await createCluster({ servers: 1, nodes: 1 });
}, 300_000);

afterAll(() => cluster?.stop());

test("a periodic job is launched every hour", async () => {
  const task = { Name: "main", Driver: "mock_driver", Config: { run_for: "10ms" } };
  await cluster.api.put("/v1/jobs", {
    Job: {
      ID: "report",
      Type: "batch",
      Datacenters: ["*"],
      TaskGroups: [{ Name: "report", Tasks: [task] }],
      Periodic: { Enabled: true, SpecType: "cron", Spec: "0 * * * *", TimeZone: "UTC" },
    },
  });
  await cluster.clock.advance("2h");
  const launches = await cluster.until(async () => {
    const { data } = await cluster.api.get("/v1/jobs", { prefix: "report/periodic-" });
    return data.length >= 2 && data;
  });
  expect(launches.length).toBeGreaterThanOrEqual(2);
}, 300_000);
