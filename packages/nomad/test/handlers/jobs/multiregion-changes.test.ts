import { beforeEach, describe, expect, test } from "@jest/globals";
import { LOG_VERSIONS_KEY } from "@steppe/peers";
import { seededRandom, systemClock } from "@steppe/shared";
import { deploymentOf, LOG_VERSION } from "@steppe/state";

import { MultiregionChangeLoop } from "../../../src/handlers/jobs/multiregion-loop.js";
import { multiregionProblems } from "../../../src/problems/multiregion-problems.js";
import { TestServer, uuid } from "../fixture.js";
import { addWorker, settle } from "../scheduling.js";

const ALL = ["us", "eu", "ap"];
const ROOT = uuid("7");
const BLOCKS = {
  us: { Count: 1, Meta: { db: "us-db", only: "us" }, Datacenters: ["dc1", "us-1"], NodePool: "all" },
  eu: { Count: 3 },
  ap: { Count: 2, Meta: { db: "ap-db" } },
};

let servers: Record<string, TestServer>;
let names: string[];
/** Each matches `REGION METHOD URL` of the calls that get this fault. */
let faults: { lost?: RegExp; unanswered?: RegExp; unknown?: RegExp };
let aheadMs: number;

function federate(acl = false): void {
  [names, faults, aheadMs] = [ALL, {}, 0];
  const call = async (region, { method = "GET", url, body, token }) => {
    const line = `${region} ${method} ${url}`;
    if (faults.lost?.test(line)) throw new Error("no route");
    if (faults.unknown?.test(line)) return { status: 404, text: "not found", index: 0 };
    const { status, text } = await servers[region].ask(method, url, body, { "x-nomad-token": token });
    if (faults.unanswered?.test(line)) throw new Error("no response");
    return { status, text, index: 0 };
  };
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs };
  const context = { regions: { names: () => names, call } };
  servers = Object.fromEntries(ALL.map((name) => [name, new TestServer(clock, { acl, context })]));
  for (const region of ALL) Object.assign(servers[region].context.config, { region });
}
beforeEach(() => federate());

/** Lets a new leader of each region poll for some minutes. */
async function runLoops(): Promise<void> {
  const keys: string[] = [];
  const queue = { has: () => false, enqueue: (key) => keys.push(key), signal: new AbortController().signal };
  const loops = names.map((name) => new MultiregionChangeLoop(servers[name].context, () => ROOT));
  for (const loop of loops) loop.start(queue);
  for (let poll = 0; poll < 7; poll++, aheadMs += 30_000)
    for (const loop of loops) {
      await loop.reconcile([""], queue);
      for (const key of keys.splice(0)) await loop.reconcile([key], queue);
    }
}

const file = (V: string, { regions = ALL, group = "g", ...more } = {}) => ({
  ID: "web",
  Meta: { db: "shared" },
  Multiregion: { Strategy: { MaxParallel: 1 }, Regions: regions.map((Name) => ({ Name, ...BLOCKS[Name] })) },
  TaskGroups: [{ Name: group, Count: 0, Tasks: [{ Name: group, Driver: "mock_driver", Env: { V } }] }],
  ...more,
});
const ask = (region, method, path, body?, token = ROOT) =>
  servers[region].ask(method, path, body, { "x-nomad-token": token });
const run = (Job, more = {}, region = "us") => ask(region, "PUT", "/v1/jobs", { Job, ...more });
const scale = (region, Count) => ask(region, "PUT", "/v1/job/web/scale", { Target: { Group: "g" }, Count });
const jobIn = (region) => servers[region].state.get("jobs", "default\0web");
const releaseOf = (job) => job?.TaskGroups[0].Tasks[0].Env.V ?? "none";
const releases = () => ALL.map((name) => (jobIn(name)?.Stop ? "stopped" : releaseOf(jobIn(name)))).join(" ");
const problems = (region) =>
  multiregionProblems(servers[region].state, Date.now() + 60_000).map(({ Summary }) => Summary);

async function expectInTheEnd(wanted: string): Promise<void> {
  faults = { unknown: faults.unknown };
  await runLoops();
  expect([releases(), names.flatMap(problems)]).toEqual([wanted, []]);
}

describe("a registration", () => {
  test.each(["service", "batch"])("of a %s job that is refused changes no region", async (Type) => {
    await run(file("1", { Type }));
    expect((await run(file("2", { Type }), { EnforceIndex: true, JobModifyIndex: 999 })).status).toBe(409);
    await ask("ap", "PUT", "/v1/operator/scheduler/configuration", { RejectJobRegistration: true });
    expect((await run(file("2", { Type }))).status).toBe(403);
    await expectInTheEnd("1 1 1");
  });

  test.each(["lost", "unanswered"])("is undone if the call to one region is %s", async (fault) => {
    faults = { [fault]: /^ap|finish/ };
    expect(await run(file("1", { Type: "batch" }))).toMatchObject({
      status: 502,
      text: expect.stringContaining("changed in no region"),
    });
    await expectInTheEnd("none none none");
  });

  test("that is committed reaches a region later, keeps its new count, and is a problem until then", async () => {
    await run(file("1"));
    faults = { lost: /^ap.*finish|^us/ };
    expect((await run(file("2"))).json.Warnings).toContain("Region ap registers the job when it can");
    await runLoops();
    expect(releases()).toBe("2 2 1");
    expect(problems("us")).toEqual(["Job web has a new version that is not confirmed in region ap"]);
    expect(problems("ap")).toEqual(["Job web has a version from region us that is not registered yet"]);
    expect((await run(file("3"))).status).toBe(409);
    await scale("ap", 7);
    await expectInTheEnd("2 2 2");
    expect(jobIn("ap").TaskGroups[0].Count).toBe(7);
  });

  test("does not start a job that its region has stopped since", async () => {
    faults = { lost: /^ap.*finish/ };
    await run(file("1"));
    await ask("ap", "DELETE", "/v1/job/web");
    await expectInTheEnd("1 1 none");
  });

  test.each([
    [/^ap.*finish/, "1 1 1"],
    [/finish/, "1 none none"],
  ])("ends in one way if its coordinator is retired (%s)", async (lost, wanted) => {
    faults = { lost };
    await run(file("1"));
    names = ["eu", "ap"];
    await expectInTheEnd(wanted);
  });

  test.each([
    ["lost", "1 1 1"],
    ["unanswered", "2 2 2"],
  ])("follows an older region whose call is %s", async (fault, wanted) => {
    faults.unknown = /^eu.*v1\/multiregion/;
    expect((await run(file("1"))).status).toBe(200);
    faults[fault] = /^eu PUT \/v1\/jobs/;
    expect((await run(file("2"))).status).toBe(502);
    await expectInTheEnd(wanted);
  });

  test.each(["eu", "ap"])("changes nothing if %s refuses it, of two older regions", async (region) => {
    faults.unknown = /v1\/multiregion/;
    const job = file("1");
    job.Multiregion.Regions[ALL.indexOf(region)].NodePool = "missing";
    expect((await run(job)).status).toBe(400);
    await expectInTheEnd("none none none");
  });
});

describe("a stop", () => {
  test.each(["us", "ap"])("reaches a region that is removed by a request to %s", async (region) => {
    await run(file("1"));
    await run(file("2", { regions: ["us", "eu"] }), {}, region);
    expect(releases()).toBe("2 2 stopped");
    const start = await run({ ...jobIn("ap"), Stop: false }, {}, "ap");
    expect(start.text).toContain("run the job's file instead");
    await expectInTheEnd("2 2 stopped");
  });

  test("reaches a removed region that was down, also after a purge of the others", async () => {
    await run(file("1"));
    faults = { lost: /^ap/ };
    expect((await run(file("2", { regions: ["us", "eu"] }))).json.Warnings).toContain("may still run there");
    await ask("us", "DELETE", "/v1/job/web?global=true&purge=true");
    expect(problems("us")).toEqual(["Job web was stopped, but may still run in region ap"]);
    await expectInTheEnd("none none stopped");
  });

  test("covers a region that was added after the version to which this one has returned", async () => {
    await run(file("1", { regions: ["us", "eu"] }));
    await run(file("2"));
    await ask("us", "PUT", "/v1/job/web/revert", { JobID: "web", JobVersion: 0 });
    await ask("us", "DELETE", "/v1/job/web?global=true");
    expect(releases()).toBe("stopped stopped stopped");
  });

  test.each([
    ["returns", "none none none", () => undefined],
    ["is retired", "none none 1", () => (names = ["us", "eu"])],
    ["gets the job again", "1 1 1", () => run(file("1"), {}, "eu")],
  ])("that has missed a region ends when that %s", async (_, wanted, next) => {
    await run(file("1"));
    faults = { lost: /^ap/ };
    expect((await ask("us", "DELETE", "/v1/job/web?global=true&purge=true")).status).toBe(502);
    faults = {};
    await next();
    await expectInTheEnd(wanted);
  });
});

test("with ACLs no secret is stored, and a local token finishes and stops nothing of others", async () => {
  federate(true);
  for (const name of ALL) await servers[name].ask("PUT", "/v1/acl/bootstrap", { BootstrapSecret: ROOT });
  const localToken = async (region) =>
    (await ask(region, "PUT", "/v1/acl/token", { Type: "management" })).json.SecretID;
  faults = { lost: /^ap.*finish/ };
  await run(file("1"));
  const rows = [...servers.ap.state.scan("preparedJobs"), ...servers.us.state.scan("multiregionChanges")];
  expect(JSON.stringify(rows)).not.toContain(ROOT);
  const path = `/v1/multiregion/finish?job=web&change=${rows[0].ChangeID}`;
  expect((await ask("ap", "PUT", path, undefined, await localToken("ap"))).status).toBe(403);
  await expectInTheEnd("1 1 1");
  faults = { lost: /DELETE/ };
  await ask("us", "DELETE", "/v1/job/web?global=true", undefined, await localToken("us"));
  await runLoops();
  expect(releases()).toBe("stopped 1 1");
  await ask("us", "DELETE", "/v1/job/web?global=true");
  await expectInTheEnd("stopped stopped stopped");
});

describe("a job that is read and written back", () => {
  const values = () => ALL.map(jobIn).map((job) => [job.TaskGroups[0].Count, job.Meta, job.Datacenters, job.NodePool]);

  test.each(ALL)("from %s leaves each region its values", async (region) => {
    const job = file("1");
    job.TaskGroups[0].Scaling = { Min: 0, Max: 9 };
    await run(job);
    await scale("eu", 5);
    const [jobs, before] = [ALL.map(jobIn), values()];
    const read = (await ask(region, "GET", "/v1/job/web")).json;
    // Nomad's clients drop the field.
    delete read.Multiregion.Hash;
    expect((await ask(region, "PUT", "/v1/job/web/plan", { Job: read, Diff: true })).json.Diff.Type).toBe("None");
    expect((await run(read, { Region: "us" })).status).toBe(200);
    expect(ALL.map(jobIn)).toEqual(jobs);
    read.TaskGroups[0].Tasks[0].Env.V = "2";
    await run(read, {}, region);
    expect([releases(), values()]).toEqual(["2 2 2", before]);
    read.Multiregion.Regions[1].Count = 4;
    expect((await run(read, {}, region)).status).toBe(400);
  });
});

describe("a region whose first version has run", () => {
  // With a new source for each run, the scheduler would repeat its IDs.
  const random = seededRandom(3);
  const deployment = () => deploymentOf(servers.us.state, jobIn("us"));
  const wanted = () => [...servers.us.state.scan("allocations")].filter(({ DesiredStatus }) => DesiredStatus === "run");
  const copies = () => (settle(servers.us, random), wanted().map(({ Job }) => releaseOf(Job)));
  async function setStatus(Status, StatusDescription = "") {
    settle(servers.us, random);
    servers.us.apply("deploymentStatusUpdate", {
      update: { DeploymentID: deployment().ID, Status, StatusDescription },
    });
    await ask("us", "PUT", "/v1/job/web/evaluate");
  }
  beforeEach(async () => {
    await addWorker(servers.us, uuid("a"));
    await run(file("1"));
    await setStatus("running");
    await setStatus("successful");
  });

  test("plans the next one as if its turn had come", async () => {
    const Job = file("1");
    Job.Multiregion.Regions[0].Datacenters = ["nowhere"];
    expect(copies()).toEqual(["1"]);
    expect((await ask("us", "PUT", "/v1/job/web/plan", { Job })).json.FailedTGAllocs).toHaveProperty("g");
  });

  test("scales alone", async () => {
    await scale("us", 2);
    expect(copies()).toEqual(["1", "1"]);
  });

  test("replaces a copy with that version before its turn, and scales it if another region holds it up", async () => {
    await run(file("2"));
    const [{ ID }] = wanted();
    await ask("us", "PUT", `/v1/allocation/${ID}/stop`);
    expect([copies(), wanted()[0].PreviousAllocation]).toEqual([["1"], ID]);
    expect((await scale("us", 2)).status).toBe(400);
    await setStatus("pending", `${deployment().StatusDescription}: region ap does not answer`);
    expect((await scale("us", 2)).json.Warnings).toContain("waits for another region, so the job returns to version 0");
    expect(copies()).toEqual(["1", "1"]);
  });

  test("keeps a removed group until its turn, which the same file gets again after a failure elsewhere", async () => {
    const next = file("2", { group: "a" });
    next.TaskGroups.push(...file("2", { group: "b" }).TaskGroups);
    await run(next);
    expect(copies()).toEqual(["1"]);
    await setStatus("failed", "Failed because of an error in peer region");
    expect(copies()).toEqual(["1"]);
    await run(next);
    await setStatus("running");
    expect(copies()).toEqual(["2", "2"]);
  });

  describe("and whose next one has failed", () => {
    const RETRY = { RetryFailed: true };
    const versions = () => ALL.map((name) => jobIn(name).Version);
    const plan = async (Job) => (await ask("us", "PUT", "/v1/job/web/plan", { Job, ...RETRY })).json;
    const working = () => (
      settle(servers.us, random),
      wanted().filter(({ ClientStatus }) => ClientStatus !== "failed")
    );
    function report(release, ClientStatus) {
      const { ID, NodeID } = working().find(({ Job }) => releaseOf(Job) === release);
      const update = { ID, NodeID, ClientStatus, DeploymentStatus: { Healthy: ClientStatus === "running" } };
      servers.us.apply("allocClientUpdate", { allocs: [update], evaluations: [], nowNs: 1 });
    }
    async function fail(fields = {}, logVersion = LOG_VERSION) {
      servers.us.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: logVersion } });
      report("1", "running");
      const Job = file("2");
      Object.assign(Job.TaskGroups[0], fields);
      await run(Job);
      await setStatus("running");
      report("2", "failed");
      await setStatus("failed", "Failed due to unhealthy allocations");
      return Job;
    }

    test.each([
      ["that is never rescheduled", { ReschedulePolicy: { Attempts: 0, Unlimited: false } }, []],
      ["that is due to be rescheduled", {}, []],
      ["that is a canary", { Update: { Canary: 1 } }, ["1"]],
    ])("tries the same file again, and replaces a failed copy %s only in its turn", async (_, fields, old) => {
      const Job = await fail(fields);
      await run(Job);
      expect(versions()).toEqual([1, 1, 1]);
      expect((await plan(Job)).FailedRelease).toEqual({ Version: 1, IsRetried: true });
      for (const _ of [1, 2]) await run(Job, RETRY, "eu");
      expect(versions()).toEqual([2, 1, 1]);
      expect([working().map((one) => releaseOf(one.Job)), deployment().Status]).toEqual([old, "pending"]);
      await setStatus("running");
      expect(working().filter((one) => releaseOf(one.Job) === "2")).toMatchObject([{ DeploymentID: deployment().ID }]);
    });

    test("tries nothing while a region is cut off, and learns of a committed retry by itself", async () => {
      const Job = await fail();
      faults = { lost: /^ap/ };
      expect([(await run(Job, RETRY)).status, versions()]).toEqual([502, [1, 1, 1]]);
      faults = { lost: /^us.*finish/ };
      await run(Job, RETRY, "eu");
      expect(versions()).toEqual([1, 1, 1]);
      await expectInTheEnd("2 2 2");
      expect(versions()).toEqual([2, 1, 1]);
    });

    test("tries it again beside a region that cannot prepare a copy", async () => {
      const Job = await fail();
      faults = { unknown: /^ap.*multiregion\// };
      await run(Job, RETRY);
      expect(versions()).toEqual([2, 1, 1]);
    });

    test.each([
      ["beside an older server", 8, (Job) => Job],
      ["for a job that is written back", LOG_VERSION, () => jobIn("us")],
    ])("tries nothing %s, and its plan says so", async (_, logVersion, jobOf) => {
      const Job = jobOf(await fail({}, logVersion));
      expect((await plan(Job)).FailedRelease).toEqual({ Version: 1, IsRetried: false });
      expect([(await run(Job, RETRY)).status, versions()]).toEqual([200, [1, 1, 1]]);
    });
  });
});
