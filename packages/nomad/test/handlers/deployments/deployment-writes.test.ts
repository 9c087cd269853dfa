import { describe, expect, test } from "@jest/globals";
import type { Deployment, Job } from "@steppe/structs";

import { golden, goldenTest, jobInput, TestServer, uuid } from "../fixture.js";

const ID = uuid("d");

/** A job with a stable version 0 and a deployment of version 1. */
async function deployed(change: Partial<Deployment> = {}, group = {}): Promise<TestServer> {
  const server = new TestServer();
  for (const Priority of [50, 60]) await server.ask("PUT", "/v1/jobs", { Job: jobInput("web", { Priority }) });
  await server.ask("PUT", "/v1/job/web/stable", { JobID: "web", JobVersion: 0, Stable: true });
  const job = server.state.get("jobs", "default\0web") as Job;
  const deployment: Deployment = {
    ID,
    Namespace: "default",
    JobID: "web",
    JobVersion: 1,
    JobModifyIndex: job.ModifyIndex,
    JobSpecModifyIndex: job.JobModifyIndex,
    JobCreateIndex: job.CreateIndex,
    IsMultiregion: false,
    TaskGroups: {
      g: {
        AutoRevert: true,
        AutoPromote: false,
        ProgressDeadline: 600e9,
        RequireProgressBy: "2026-01-01T00:00:00Z",
        Promoted: false,
        PlacedCanaries: null,
        DesiredCanaries: 1,
        DesiredTotal: 1,
        PlacedAllocs: 0,
        HealthyAllocs: 0,
        UnhealthyAllocs: 0,
        ...group,
      },
    },
    Status: "running",
    StatusDescription: "Deployment is running but requires manual promotion",
    EvalPriority: 50,
    CreateIndex: 0,
    ModifyIndex: 0,
    CreateTime: 1,
    ModifyTime: 1,
    ...change,
  };
  server.apply("planApply", {
    plans: [
      {
        evalID: "",
        snapshotIndex: 0,
        allocsPlaced: [],
        allocsUpdated: [],
        deployment,
        deploymentUpdates: [],
        evaluations: [],
      },
    ],
  });
  return server;
}

/** Places an allocation that belongs to the deployment, a canary unless told otherwise. */
function placeCanary(server: TestServer, id: string, Healthy: boolean | null): void {
  const job = server.state.get("jobs", "default\0web") as Job;
  server.place(job, id, uuid("b"));
  const status = { Healthy, Timestamp: "2026-01-01T00:00:00Z", Canary: true, ModifyIndex: 0 };
  server.apply("planApply", {
    plans: [
      {
        evalID: "",
        snapshotIndex: 0,
        allocsPlaced: [],
        allocsUpdated: [{ ID: id, DeploymentID: ID, DeploymentStatus: status }],
        deployment: null,
        deploymentUpdates: [],
        evaluations: [],
      },
    ],
  });
}

const write = (server: TestServer, action: string, body: object = {}) =>
  server.ask("PUT", `/v1/deployment/${action}/${ID}`, { DeploymentID: ID, ...body });
const read = async (server: TestServer) => (await server.get(`/v1/deployment/${ID}`)).json as Deployment;

describe("pause and resume", () => {
  test("a promotion does not resume a paused deployment", async () => {
    const server = await deployed({}, { PlacedCanaries: [uuid("1")] });
    placeCanary(server, uuid("1"), true);
    await write(server, "pause", { Pause: true });
    expect((await write(server, "promote", { All: true })).status).toBe(200);
    expect(await read(server)).toMatchObject({ Status: "paused", TaskGroups: { g: { Promoted: true } } });
  });

  test("no evaluation to pause, one to go on, with new deadlines", async () => {
    const server = await deployed();
    const paused = (await write(server, "pause", { Pause: true })).json;
    expect(paused).toMatchObject({ EvalID: "", EvalCreateIndex: 0, RevertedJobVersion: null });
    expect(await read(server)).toMatchObject({ Status: "paused", StatusDescription: "Deployment is paused" });
    const resumed = (await write(server, "pause", { Pause: false })).json as { EvalID: string };
    expect((await server.get(`/v1/evaluation/${resumed.EvalID}`)).json).toMatchObject({ DeploymentID: ID });
    const deployment = await read(server);
    expect(deployment.StatusDescription).toBe("Deployment is running but requires manual promotion");
    expect(Date.parse(deployment.TaskGroups["g"]?.RequireProgressBy ?? "")).toBeGreaterThan(Date.now());
  });
});

describe("promote", () => {
  test("healthy canaries, of all groups or of those that are named", async () => {
    const server = await deployed();
    placeCanary(server, uuid("a"), true);
    expect((await write(server, "promote", { Groups: ["other"] })).status).toBe(400);
    expect((await write(server, "promote")).status).toBe(400);
    expect((await write(server, "promote", { Groups: ["g"] })).status).toBe(200);
    expect(await read(server)).toMatchObject({
      StatusDescription: "Deployment is running",
      TaskGroups: { g: { Promoted: true } },
    });
    expect(server.state.get("allocations", uuid("a"))?.DeploymentStatus?.Canary).toBe(false);
    expect((await write(server, "promote", { All: true })).text).toBe("no canaries to promote");
  });

  test("not while a canary is missing or unhealthy", async () => {
    const server = await deployed({}, { DesiredCanaries: 2 });
    placeCanary(server, uuid("a"), true);
    placeCanary(server, uuid("c"), null);
    const answer = await write(server, "promote", { All: true });
    expect([answer.status, answer.text]).toEqual([400, 'Task group "g" has 1/2 healthy allocations']);
  });
});

describe("fail", () => {
  test("goes back to the stable version", async () => {
    const server = await deployed();
    const answer = await server.ask("PUT", `/v1/deployment/fail/${ID}`);
    expect(answer.json).toMatchObject({ RevertedJobVersion: 0 });
    expect(await read(server)).toMatchObject({
      Status: "failed",
      StatusDescription: "Deployment marked as failed - rolling back to job version 0",
    });
    expect((await server.get("/v1/job/web")).json).toMatchObject({ Version: 2, Priority: 50 });
  });

  test("records the caller's reason, as short text", async () => {
    const server = await deployed({}, { AutoRevert: false });
    await write(server, "fail", { Reason: `web\u001b crashes${"!".repeat(10_000)}` });
    const { StatusDescription } = await read(server);
    expect(StatusDescription).toMatch(/^Deployment marked as failed: web\\\w+ crashes!/);
    expect(StatusDescription.length).toBeLessThan(600);
  });

  test("without auto_revert only ends", async () => {
    const server = await deployed({}, { AutoRevert: false });
    expect((await write(server, "fail")).json).toMatchObject({ RevertedJobVersion: null });
    expect((await server.get("/v1/job/web")).json).toMatchObject({ Version: 1 });
  });
});

describe("health by hand", () => {
  test("counts in the deployment; an unhealthy one fails it", async () => {
    const server = await deployed();
    placeCanary(server, uuid("a"), null);
    expect((await write(server, "allocation-health", { HealthyAllocationIDs: [uuid("a")] })).status).toBe(200);
    expect(await read(server)).toMatchObject({ TaskGroups: { g: { HealthyAllocs: 1 } } });
    const failed = await write(server, "allocation-health", { UnhealthyAllocationIDs: [uuid("a")] });
    expect(failed.json).toMatchObject({ RevertedJobVersion: 0 });
    expect(await read(server)).toMatchObject({ Status: "failed" });
  });

  test("only of the deployment's own allocations", async () => {
    const server = await deployed();
    server.place(server.state.get("jobs", "default\0web") as Job, uuid("a"), uuid("b"));
    expect((await write(server, "allocation-health", { HealthyAllocationIDs: [uuid("a")] })).status).toBe(400);
    expect((await write(server, "allocation-health", { HealthyAllocationIDs: [uuid("9")] })).status).toBe(400);
    expect((await write(server, "allocation-health")).status).toBe(400);
  });
});

test("unblock: only what is blocked", async () => {
  expect((await write(await deployed(), "unblock")).status).toBe(400);
  const server = await deployed({ Status: "blocked" });
  expect((await write(server, "unblock")).status).toBe(200);
  expect(await read(server)).toMatchObject({ Status: "successful" });
});

describe("as recorded", () => {
  const cases: [string, number, string][] = [
    ["deployment-fail-404", 404, "running"],
    ["deployment-pause-mismatch", 400, "running"],
    ["deployment-pause-terminal", 400, "successful"],
    ["deployment-promote-terminal", 400, "successful"],
  ];
  for (const [name, status, of] of cases) {
    goldenTest(name, async () => {
      const { request, body } = golden(name);
      const server = await deployed({ Status: of });
      const url = request.url.replace("df8d439f-2089-21f3-9d86-152ed7c22c06", ID);
      const sent = JSON.parse(JSON.stringify(request.body ?? {}).replace("{dep}", ID)) as object;
      const answer = await server.ask(request.method, url, sent);
      expect([answer.status, answer.text]).toEqual([status, body]);
    });
  }
});
