import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";

interface Row {
  readonly NodeName: string;
  readonly TaskGroup: string;
  readonly ClientStatus: string;
}

const PLAN: AgentPlan[] = [
  { name: "s", region: "global", role: "server" },
  { name: "a", region: "global", role: "client" },
  { name: "b", region: "global", role: "client" },
];
let cluster: Processes;

beforeAll(async () => {
  const client = { drain_on_shutdown: { deadline: "5m" } };
  cluster = await Processes.layOut(PLAN, { client, config: { leave_on_terminate: true } });
  cluster.start("s");
  cluster.start("a");
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("s", 1);
});
afterAll(() => cluster.dispose());

test("an agent that is to drain its node stops when its allocations have moved", async () => {
  const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1h" }, Resources: { CPU: 20, MemoryMB: 10 } };
  const migrate = { MaxParallel: 1, MinHealthyTime: 1e8, HealthyDeadline: 300e9, HealthCheck: "task_states" };
  const TaskGroups = [
    { Name: "stop-first", Count: 1, Tasks: [task], Migrate: migrate },
    { Name: "start-first", Count: 1, Tasks: [task], Migrate: { ...migrate, StartFirst: true } },
  ];
  const body = { Job: { ID: "web", Name: "web", Datacenters: ["dc1"], TaskGroups } };
  await cluster.json("s", "/v1/jobs", { method: "PUT", body });
  const groups = async (node: string, ...statuses: string[]): Promise<string[]> => {
    const rows = await cluster.json<Row[]>("s", "/v1/job/web/allocations");
    const found = rows.filter(({ NodeName, ClientStatus }) => NodeName === node && statuses.includes(ClientStatus));
    return found.map(({ TaskGroup }) => TaskGroup).sort();
  };
  await until(async () => (await groups("a", "running")).length === 2, "both groups on a");
  cluster.start("b");
  await cluster.waitForNodes("s", 2);

  expect(await cluster.kill("a", "SIGTERM")).toBe(0);
  expect(await groups("b", "running")).toContain("start-first");
  expect(await groups("a", "complete")).toEqual(["start-first", "stop-first"]);
  // The other replacement waits for its predecessor to stop, so it can start after the agent has exited.
  expect(await groups("b", "pending", "running")).toEqual(["start-first", "stop-first"]);
  await until(async () => (await groups("b", "running")).length === 2, "both groups on b");
});
