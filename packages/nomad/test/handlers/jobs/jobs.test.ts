import { describe, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";
import type { Job } from "@steppe/structs";

import { golden, goldenTest, jobInput, shapeOf, TestServer } from "../fixture.js";
import { addWorker, settle } from "../scheduling.js";

const register = (server: TestServer, id: string, extra = {}, request = {}) =>
  server.ask("PUT", "/v1/jobs", { Job: jobInput(id, extra), ...request });

test("`summary=false` lists the jobs without their summaries, and changes no other list", async () => {
  const server = new TestServer();
  await register(server, "web", { Meta: { team: "shop" } });
  const list = async (query: string) => (await server.get(`/v1/jobs?${query}`)).json;
  expect(await list("summary=false")).toMatchObject([{ ID: "web", JobSummary: null, Meta: null }]);
  expect(await list("summary=false&meta=true")).toMatchObject([{ JobSummary: null, Meta: { team: "shop" } }]);
  expect(await list("summary=true")).toMatchObject([{ JobSummary: { JobID: "web" }, Meta: null }]);
  expect(await list("")).toMatchObject([{ JobSummary: { JobID: "web" }, Meta: null }]);
});

describe("registering", () => {
  test("answers with the evaluation; the job can be read under its ModifyIndex", async () => {
    const server = new TestServer();
    const answer = await register(server, "web");
    expect(answer.status).toBe(200);
    const index = (answer.json as { Index: number }).Index;
    expect(answer.json).toMatchObject({
      EvalCreateIndex: index,
      JobModifyIndex: index,
      Warnings: "",
      KnownLeader: false,
    });
    expect(answer.headers).toMatchObject({ "X-Nomad-Index": String(index) });
    const read = await server.get("/v1/job/web");
    expect(read.headers).toMatchObject({ "X-Nomad-Index": String(index), "X-Nomad-Knownleader": "true" });
    expect(read.json).toMatchObject({ ID: "web", Version: 0, Status: "pending", JobModifyIndex: index });
    const evaluations = (await server.get("/v1/job/web/evaluations")).json;
    expect(evaluations).toMatchObject([{ TriggeredBy: "job-register", Status: "pending", JobModifyIndex: index }]);
  });

  test("the same job again keeps its version but is evaluated", async () => {
    const server = new TestServer();
    const first = (await register(server, "web")).json as { EvalID: string; JobModifyIndex: number };
    const again = (await register(server, "web")).json as { EvalID: string; JobModifyIndex: number };
    expect(again.EvalID).not.toBe(first.EvalID);
    expect(again.JobModifyIndex).toBe(first.JobModifyIndex);
    expect((await server.get("/v1/job/web")).json).toMatchObject({ Version: 0 });
    await register(server, "web", { Priority: 60 });
    const versions = (await server.get("/v1/job/web/versions")).json as { Versions: Job[]; Diffs: null };
    expect(versions.Versions.map((job) => [job.Version, job.Priority])).toEqual([
      [1, 60],
      [0, 50],
    ]);
  });

  test("periodic and parameterized jobs are not evaluated", async () => {
    const server = new TestServer();
    const periodic = await register(server, "cron", { Type: "batch", Periodic: { Spec: "@daily" } });
    expect(periodic.json).toMatchObject({ EvalID: "", EvalCreateIndex: 0 });
    const parameterized = await register(server, "param", { Type: "batch", ParameterizedJob: {} });
    expect(parameterized.json).toMatchObject({ EvalID: "", EvalCreateIndex: 0 });
    expect((await server.get("/v1/jobs")).json).toMatchObject([
      { ID: "cron", Periodic: true },
      { ID: "param", ParameterizedJob: true },
    ]);
  });

  test("a job that waits for others says for what; one that closes a circle is refused, and why names the condition", async () => {
    const server = new TestServer();
    const web = await register(server, "web", { DependsOn: [{ Job: "db" }] });
    expect(web.json).toMatchObject({
      Warnings: expect.stringContaining('waits for job "db" to be healthy') as unknown as string,
    });
    const db = await register(server, "db", { DependsOn: [{ Job: "web" }] });
    expect(db.status).toBe(400);
    expect(db.text).toMatch(/cycle.*db\/g -> web\/g -> db\/g/);
    const { Groups } = (await server.get("/v1/job/web/why")).json as {
      Groups: { Awaits: object[]; Summary: string }[];
    };
    expect(Groups[0]).toMatchObject({ Awaits: [{ JobID: "db", Reason: "the job is not registered" }] });
    expect(Groups[0]?.Summary).toMatch(/waits? for job db to be healthy \(the job is not registered\)/);
    const plan = await server.ask("PUT", "/v1/job/web/plan", { Job: jobInput("web", { DependsOn: [{ Job: "db" }] }) });
    expect(plan.json).toMatchObject({ FailedTGAllocs: null, AwaitedJobs: [{ JobID: "db", Condition: "healthy" }] });
  });

  test("a new version reports that it waits only if it does, and names the version that runs", async () => {
    const server = new TestServer();
    const random = seededRandom(3);
    await addWorker(server, "aaaaaaaa-0000-4000-8000-000000000001");
    const version = (RELEASE: string, Count: number) => ({
      DependsOn: [{ Job: "db" }],
      TaskGroups: [{ Name: "g", Count, Tasks: [{ Name: "t", Driver: "mock_driver", Env: { RELEASE } }] }],
    });
    await register(server, "web", { ...version("1", 1), DependsOn: [] });
    settle(server, random);
    expect((await register(server, "web", version("1", 2))).text).not.toContain("waits");
    settle(server, random);
    expect((await register(server, "web", version("2", 2))).text).toContain(
      "to be healthy: the job is not registered; version 1 runs until then",
    );
    settle(server, random);
    expect((await server.get("/v1/job/web/why")).text).toContain(
      "the new version waits for job db to be healthy (the job is not registered); the group stays on version 1",
    );
    expect((await server.ask("PUT", "/v1/job/web/scale", { Target: { Group: "g" }, Count: 3 })).status).toBe(200);
    settle(server, random);
    expect([...server.state.scan("allocations")].map(({ Job }) => Job.Version)).toEqual([1, 1, 1]);
  });

  test("a template that names an unknown function is refused", async () => {
    const task = { Name: "t", Driver: "mock_driver", Templates: [{ DestPath: "x", EmbeddedTmpl: "\n{{ nope 1 }}" }] };
    const Job = jobInput("web", { TaskGroups: [{ Name: "g", Tasks: [task] }] });
    const server = new TestServer();
    const said = 'Task group g, task t, template 1: line 2: function "nope" not defined';
    const refused = await server.ask("PUT", "/v1/jobs", { Job });
    expect([refused.status, refused.text]).toEqual([400, expect.stringContaining(said)]);
    expect((await server.ask("PUT", "/v1/validate/job", { Job })).json).toMatchObject({ ValidationErrors: [said] });
  });

  test("EnforceIndex: 0 means that it must not exist", async () => {
    const server = new TestServer();
    const enforce = (index: number) => register(server, "web", {}, { EnforceIndex: true, JobModifyIndex: index });
    const { JobModifyIndex } = (await enforce(0)).json as { JobModifyIndex: number };
    const refused = await enforce(0);
    expect([refused.status, refused.text]).toEqual([409, "Enforcing job modify index 0: job already exists"]);
    expect((await enforce(JobModifyIndex)).status).toBe(200);
    expect((await enforce(999)).text).toContain("job exists with conflicting job modify index");
  });

  test("what the server decides is not taken from the client", async () => {
    const server = new TestServer();
    await register(server, "web", { Status: "dead", Version: 7, CreateIndex: 9, Stable: true });
    expect((await server.get("/v1/job/web")).json).toMatchObject({ Status: "pending", Stable: false, Version: 0 });
  });

  test("a job that is registered as stopped stays stopped, with a warning", async () => {
    const server = new TestServer();
    const answer = await server.ask("PUT", "/v1/jobs", { Job: jobInput("web", { Stop: true }) });
    expect(answer.json).toMatchObject({ Warnings: expect.stringContaining("nothing runs") });
    expect((await server.get("/v1/job/web")).json).toMatchObject({ Stop: true, Version: 0 });
  });

  test("the query's namespace beats the job's", async () => {
    const server = new TestServer();
    const answer = await server.ask("PUT", "/v1/jobs?namespace=default", { Job: jobInput("a", { Namespace: "nope" }) });
    expect(answer.status).toBe(200);
  });
});

describe("refusals as recorded", () => {
  const cases: [string, number][] = [
    ["jobs-no-job", 400],
    ["jobs-no-id", 400],
    ["jobs-no-body", 400],
    ["jobs-bad-json", 400],
    ["jobs-wrong-type", 400],
    ["jobs-id-mismatch", 400],
    ["jobs-eval-priority", 400],
    ["jobs-system-scaling", 400],
    ["jobs-id-only", 400],
    ["jobs-bad-namespace", 400],
    ["job-purge-bad", 400],
    ["versions-bad-bool", 400],
    ["jobs-meta-bad-bool", 400],
    ["job-404", 404],
    ["job-none-summary", 404],
    ["job-none-versions", 404],
    ["job-405", 405],
  ];
  for (const [name, status] of cases) {
    goldenTest(name, async () => {
      const { request, body } = golden(name);
      const answer = await new TestServer().ask(request.method, request.url, request.body);
      expect([answer.status, answer.text]).toEqual([status, body]);
    });
  }
});

describe("shapes as recorded", () => {
  for (const name of ["register", "register-batch", "register-system", "register-param", "register-periodic"]) {
    goldenTest(name, async () => {
      const { request, body } = golden(name);
      const answer = await new TestServer().ask(request.method, request.url, request.body);
      expect(Object.keys(answer.json as object)).toEqual(Object.keys(JSON.parse(body) as object));
      expect((answer.json as { Warnings: string }).Warnings).toBe((JSON.parse(body) as { Warnings: string }).Warnings);
    });
  }

  const after: [string, string][] = [
    ["job", "/v1/job/web"],
    ["job-summary", "/v1/job/web/summary"],
    ["job-none-deployment", "/v1/job/none/deployment"],
    ["job-none-deployments", "/v1/job/none/deployments"],
    ["job-none-allocations", "/v1/job/none/allocations"],
    ["job-none-evaluations", "/v1/job/none/evaluations"],
  ];
  for (const [name, url] of after) {
    goldenTest(name, async () => {
      const server = new TestServer();
      await server.ask("POST", "/v1/jobs", golden("register").request.body);
      const answer = await server.get(url);
      expect(answer.status).toBe(200);
      expect(shapeOf(answer.json)).toEqual(shapeOf(JSON.parse(golden(name).body)));
    });
  }

  for (const name of ["validate-ok", "validate-errors"]) {
    goldenTest(name, async () => {
      const { request, body } = golden(name);
      const answer = await new TestServer().ask(request.method, request.url, request.body);
      expect(answer.text).toBe(body);
    });
  }
});

describe("stopping and evaluating", () => {
  test("stop keeps the job, purge forgets it, what is not there has been stopped", async () => {
    const server = new TestServer();
    await register(server, "web");
    const stopped = await server.ask("DELETE", "/v1/job/web");
    expect(stopped.json).toMatchObject({ VolumeEvalID: "", VolumeEvalIndex: 0, JobModifyIndex: expect.any(Number) });
    expect((await server.get("/v1/job/web")).json).toMatchObject({ Stop: true, Version: 1 });
    await server.ask("DELETE", "/v1/job/web?purge=true");
    expect((await server.get("/v1/job/web")).status).toBe(404);
    const nothing = await server.ask("DELETE", "/v1/job/web");
    expect(nothing.headers).toMatchObject({ "X-Nomad-Index": "0" });
    expect(nothing.json).toMatchObject({ EvalID: "", Index: 0 });
  });

  test("an id may contain slashes", async () => {
    const server = new TestServer();
    await register(server, "a/b");
    expect((await server.get("/v1/job/a%2Fb/summary")).json).toMatchObject({ JobID: "a/b" });
    expect((await server.get("/v1/job/a/b")).json).toMatchObject({ ID: "a/b" });
  });

  test("evaluate", async () => {
    const server = new TestServer();
    await register(server, "web");
    const answer = await server.ask("PUT", "/v1/job/web/evaluate");
    const { EvalID } = answer.json as { EvalID: string };
    expect((await server.get(`/v1/evaluation/${EvalID}`)).json).toMatchObject({ JobID: "web", Status: "pending" });
    expect((await server.ask("PUT", "/v1/job/none/evaluate")).status).toBe(404);
    await register(server, "cron", { Type: "batch", Periodic: { Spec: "@daily" } });
    expect((await server.ask("PUT", "/v1/job/cron/evaluate")).text).toBe("can't evaluate periodic job");
  });
});
