import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const PLAN: AgentPlan[] = [
  { name: "s", region: "global", role: "server" },
  { name: "a", region: "global", role: "client" },
];
/** A web server that is ill as soon as the file `ill` is in the allocation's shared directory. */
const SERVER = `const fs=require("fs");require("http").createServer((q,r)=>{const ill=fs.existsSync(process.env.NOMAD_ALLOC_DIR+"/ill");
r.statusCode=ill?500:200;r.end(ill?"ill":"well")}).listen(process.env.NOMAD_PORT_http,process.env.NOMAD_IP_http)`;

let cluster: Processes;

beforeAll(async () => {
  cluster = await Processes.layOut(PLAN);
  cluster.startAll();
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("s", 1);
});

afterAll(() => cluster.dispose());

const check = { Type: "http", Path: "/", Interval: 1e9, Timeout: 1e9 };
const job = (id: string, service: object, task: object = {}) => ({
  Job: {
    ID: id,
    Name: id,
    Datacenters: ["dc1"],
    Update: { MaxParallel: 1, MinHealthyTime: 1e8, HealthyDeadline: 4e9, ProgressDeadline: 60e9 },
    TaskGroups: [
      {
        Name: "g",
        Count: 1,
        Networks: [{ DynamicPorts: [{ Label: "http" }] }],
        Services: [
          { Name: `${id}-svc`, Provider: "nomad", PortLabel: "http", Tags: ["a", "${NOMAD_TASK_NAME}"], ...service },
        ],
        RestartPolicy: { Attempts: 3, Interval: 60e9, Delay: 1e8, Mode: "fail" },
        Tasks: [
          {
            Name: "t",
            Driver: "raw_exec",
            Config: { command: process.execPath, args: ["-e", SERVER] },
            Resources: { CPU: 50, MemoryMB: 32 },
            ...task,
          },
        ],
      },
    ],
  },
});

interface Row {
  readonly ID: string;
  readonly ClientStatus: string;
  readonly DeploymentStatus: { Healthy: boolean | null } | null;
  readonly TaskStates: Record<string, { Restarts: number; Events: { DisplayMessage: string }[] }> | null;
}
interface Instance {
  readonly ID: string;
  readonly Address: string;
  readonly Port: number;
  readonly Tags: string[];
}
const register = (body: object) =>
  until(() => cluster.json("s", "/v1/jobs", { method: "PUT", body }), "an accepted job");
const allocation = (id: string, holds: (row: Row) => boolean, what: string) =>
  until(async () => (await cluster.json<Row[]>("s", `/v1/job/${id}/allocations`)).find(holds), what);
const instances = (name: string) => cluster.json<Instance[]>("s", `/v1/service/${name}`);

describe("a service with a check", () => {
  let row: Row;

  test("is registered with its address, and its check makes the deployment healthy", async () => {
    await register(job("web", { Checks: [check] }));
    row = await allocation("web", (found) => found.DeploymentStatus?.Healthy === true, "a healthy allocation");
    const [found] = await instances("web-svc");
    expect(found).toMatchObject({
      ID: `_nomad-task-${row.ID}-group-g-web-svc-http`,
      Tags: ["a", "t"],
      AllocID: row.ID,
      JobID: "web",
    });
    expect(Object.keys(found ?? {})).not.toContain("Checks");
    expect(await (await fetch(`http://${found?.Address}:${found?.Port}/`)).text()).toBe("well");
    expect(await cluster.json("s", "/v1/services")).toEqual([
      { Namespace: "default", Services: [{ ServiceName: "web-svc", Tags: ["a", "t"] }] },
    ]);
    for (const path of ["/v1/job/web/services", `/v1/allocation/${row.ID}/services`, "/v1/service/web-svc?choose=1|k"])
      expect(await cluster.json("s", path)).toEqual([found]);
    expect((await cluster.request("s", "/v1/service/web-svc?choose=x")).status).toBe(400);
  });

  test("shows what its check finds, at every agent", async () => {
    for (const path of [`/v1/client/allocation/${row.ID}/checks`, `/v1/allocation/${row.ID}/checks`]) {
      const results = await cluster.json<Record<string, object>>("s", path);
      expect(Object.values(results)).toEqual([
        expect.objectContaining({
          Service: "web-svc",
          Status: "success",
          StatusCode: 200,
          Mode: "healthiness",
          Output: "nomad: http ok",
        }),
      ]);
    }
  });

  test("is gone as soon as the job is stopped", async () => {
    await cluster.request("s", "/v1/job/web", { method: "DELETE" });
    await until(async () => (await instances("web-svc")).length === 0, "no instance");
  });
});

test("a failing check makes an allocation unhealthy", async () => {
  await register(
    job("ill", {
      Checks: [{ ...check, Path: "/", Method: "GET", Type: "script", Command: "/bin/false", TaskName: "t" }],
    }),
  );
  const row = await allocation("ill", (found) => found.DeploymentStatus?.Healthy === false, "an unhealthy allocation");
  const texts = row.TaskStates?.["t"]?.Events.map((event) => event.DisplayMessage).join();
  expect(texts).toContain("Services not healthy by healthy_deadline of 4s");
  await cluster.request("s", "/v1/job/ill", { method: "DELETE" });
});

test("check_restart restarts a task whose check fails", async () => {
  const restart = { Limit: 2, Grace: 1e8 };
  const fails = { ...check, CheckRestart: restart, Type: "tcp", PortLabel: "1", Name: "nobody" };
  await register(job("restarts", { Checks: [fails] }));
  const row = await allocation("restarts", (found) => (found.TaskStates?.["t"]?.Restarts ?? 0) > 0, "a restart");
  const texts = row.TaskStates?.["t"]?.Events.map((event) => event.DisplayMessage);
  expect(texts).toContain('healthcheck: check "nobody" unhealthy');
  await cluster.request("s", "/v1/job/restarts", { method: "DELETE" });
});

test("an instance can be taken away by hand; one that is not there is 404", async () => {
  await register(job("hand", {}));
  const [found] = await until(async () => {
    const rows = await instances("hand-svc");
    return rows.length > 0 ? rows : undefined;
  }, "an instance");
  const remove = () => cluster.request("s", `/v1/service/hand-svc/${found?.ID}`, { method: "DELETE" });
  expect((await remove()).status).toBe(200);
  expect(await instances("hand-svc")).toEqual([]);
  expect([(await remove()).status, (await remove()).text]).toEqual([404, "service registration not found"]);
});
