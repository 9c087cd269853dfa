import { describe, expect, test } from "@jest/globals";

import { golden, goldenTest, jobInput, shapeOf, TestServer, uuid } from "../fixture.js";

const scaling = { Min: 1, Max: 5, Enabled: true, Policy: { k: "v" } };

async function scaled(id = "web"): Promise<TestServer> {
  const server = new TestServer();
  const [group] = jobInput(id).TaskGroups ?? [];
  await server.ask("PUT", "/v1/jobs", {
    Job: jobInput(id, { TaskGroups: [{ ...group, Count: 2, Scaling: scaling }] }),
  });
  return server;
}

const scale = (server: TestServer, body: object, id = "web") =>
  server.ask("PUT", `/v1/job/${id}/scale`, { Target: { Group: "g" }, ...body });

test("a scaled group has the count, the job a new version, and both say why", async () => {
  const server = await scaled();
  const answer = (await scale(server, { Count: 3, Message: "up", Meta: { by: "me" } })).json as { EvalID: string };
  expect((await server.get("/v1/job/web")).json).toMatchObject({ Version: 1, TaskGroups: [{ Count: 3 }] });
  expect((await server.get(`/v1/evaluation/${answer.EvalID}`)).json).toMatchObject({ TriggeredBy: "job-scaling" });
  expect((await server.get("/v1/job/web/scale")).json).toMatchObject({
    JobID: "web",
    TaskGroups: {
      g: {
        Desired: 3,
        Events: [{ Count: 3, PreviousCount: 2, Message: "up", Meta: { by: "me" }, EvalID: answer.EvalID }],
      },
    },
  });
});

test("without a count only the event is kept, the newest first, twenty of them", async () => {
  const server = await scaled();
  for (let n = 0; n < 22; n++) await scale(server, { Message: `no ${n}`, Error: true });
  const { TaskGroups } = (await server.get("/v1/job/web/scale")).json as {
    TaskGroups: Record<string, { Events: { Message: string; EvalID: null }[] }>;
  };
  expect(TaskGroups["g"]?.Events).toHaveLength(20);
  expect(TaskGroups["g"]?.Events[0]).toMatchObject({ Message: "no 21", EvalID: null });
  expect((await server.get("/v1/job/web")).json).toMatchObject({ Version: 0 });
});

test("what allocations there are is counted", async () => {
  const server = await scaled();
  const job = server.state.get("jobs", "default\0web");
  if (job) server.place(job, uuid("a"), uuid("b"));
  expect((await server.get("/v1/job/web/scale")).json).toMatchObject({ TaskGroups: { g: { Placed: 1, Running: 0 } } });
});

test("policies come and go with the jobs, and stay as they are when something else changes", async () => {
  const server = await scaled();
  const list = async () => (await server.get("/v1/scaling/policies")).json as { ID: string; ModifyIndex: number }[];
  const [policy] = await list();
  expect(policy).toMatchObject({ Enabled: true, Target: { Namespace: "default", Job: "web", Group: "g" } });
  await scale(server, { Count: 4 });
  expect(await list()).toEqual([policy]);
  const full = (await server.get(`/v1/scaling/policy/${policy?.ID}`)).json;
  expect(full).toMatchObject({ ...policy, Min: 1, Max: 5, Policy: { k: "v" } });
  expect((await server.get("/v1/scaling/policies?job=other")).json).toEqual([]);
  await server.ask("DELETE", "/v1/job/web");
  expect(await list()).toMatchObject([{ ID: policy?.ID, Enabled: false }]);
  await server.ask("DELETE", "/v1/job/web?purge=true");
  expect(await list()).toEqual([]);
});

test("a job whose ID has a slash has a scale of its own", async () => {
  const server = await scaled("team/web");
  expect((await server.get("/v1/job/team/web/scale")).json).toMatchObject({ JobID: "team/web" });
  expect((await scale(server, { Count: 1 }, "team/web")).status).toBe(200);
});

test.each([
  [{ Count: -1 }, "scaling action count can't be negative"],
  [{ Count: 0 }, "group count was less than scaling policy minimum: 0 < 1"],
  [{ Count: 2, Error: true }, "scaling action should not contain count if error is true"],
])("refused: %j", async (body, text) => {
  const answer = await scale(await scaled(), body);
  expect([answer.status, answer.text]).toEqual([400, text]);
});

describe("as recorded", () => {
  for (const [name, status] of [
    ["scale-no-group", 400],
    ["scale-no-target", 400],
    ["scale-over-max", 400],
    ["scale-unknown-job", 404],
    ["job-none-scale", 404],
    ["scaling-policy-404", 404],
  ] as const) {
    goldenTest(name, async () => {
      const { request, body } = golden(name);
      const server = new TestServer();
      await server.ask("PUT", "/v1/jobs", golden("register").request.body);
      const answer = await server.ask(request.method, request.url, request.body);
      expect([answer.status, answer.text]).toEqual([status, body]);
    });
  }
  for (const name of ["scale", "job-scale", "scaling-policies"]) {
    goldenTest(name, async () => {
      const { request, body } = golden(name);
      const server = new TestServer();
      await server.ask("PUT", "/v1/jobs", golden("register").request.body);
      const answer = await server.ask(request.method, request.url, request.body);
      expect(shapeOf(answer.json)).toEqual(shapeOf(JSON.parse(body)));
    });
  }
});

test("a scaled job still has the text that it was written as", async () => {
  const server = new TestServer();
  const Submission = { Source: 'job "web" {}', Format: "hcl2", VariableFlags: { n: "2" } };
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web"), Submission });
  await scale(server, { Count: 3 });
  expect((await server.get("/v1/job/web/submission?version=1")).json).toMatchObject({ ...Submission, Version: 1 });
});

test.each([
  ["rename", ["h"], '"h" counts as the new name of "g", and takes over its sticky disks'],
  ["split", ["h", "i"], '"h" starts with empty disks'],
])("a %s says what becomes of the disks, and a count for the old name gets advice", async (_, names, warning) => {
  const server = new TestServer();
  const group = { ...jobInput("web").TaskGroups?.[0], EphemeralDisk: { Sticky: true }, Update: { Canary: 1 } };
  const run = (...groups: string[]) =>
    server.ask("PUT", "/v1/jobs", {
      Job: jobInput("web", {
        TaskGroups: groups.map((Name) => ({ ...group, Name, Tasks: [{ ...group.Tasks[0], Name }] })),
      }),
    });
  await run("g");
  server.place(server.state.get("jobs", "default\0web"), uuid("a"), uuid("b"));
  expect((await run(...names)).json).toMatchObject({ Warnings: expect.stringContaining(warning) });
  expect(await scale(server, { Count: 3 })).toMatchObject({
    status: 400,
    text: expect.stringContaining("revert the job to version 0"),
  });
});

test.each([
  ["db", true, 400],
  ["new-db", true, 200],
  ["db", false, 200],
])("a task that leaves its sticky disk, as %s in a group with sticky = %s, gets %i", async (name, Sticky, status) => {
  const server = new TestServer();
  const [task] = jobInput("web").TaskGroups[0].Tasks;
  const group = (Name, tasks, EphemeralDisk = { Sticky: true }) => ({
    Name,
    EphemeralDisk,
    Tasks: tasks.map((each) => ({ ...task, Name: each })),
  });
  const run = (...TaskGroups) => server.ask("PUT", "/v1/jobs", { Job: jobInput("web", { TaskGroups }) });
  await run(group("a", ["web", "db"]));
  const response = await run(group("a", ["web"]), group("b", [name], { Sticky }));
  expect([response.status, response.text.includes("would lose its files")]).toEqual([status, status === 400]);
});
