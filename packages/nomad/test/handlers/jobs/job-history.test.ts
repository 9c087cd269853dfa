import { afterEach, describe, expect, test } from "@jest/globals";

import { textResponse } from "../../../../pipeline/src/messages/response.js";
import { secretOf } from "../fixture.js";
import { reasonForNoLines } from "../../../src/logs/missing-logs.js";
import { batchJob, HistoryCluster, NODE, parentJob } from "./history-cluster.js";

const OUTPUT = { Stdout: "the stdout of the task\n", Stderr: "the stderr of the task\n" };
let cluster: HistoryCluster;
afterEach(() => cluster.loops.stop());

async function start(options = {}): Promise<void> {
  cluster = await HistoryCluster.start(options);
  await cluster.register(parentJob("p"));
}

const results = async (id = "p", namespace = "default") =>
  (await cluster.finished(id, namespace)).map(({ Meta, Status }) => `${Meta.n} ${Status}`);

async function tokenFor(Name: string, Rules: string) {
  await cluster.ok("PUT", `/v1/acl/policy/${Name}`, { Name, Rules });
  const { SecretID } = await cluster.ok("PUT", "/v1/acl/token", { Name, Type: "client", Policies: [Name] });
  return { "x-nomad-token": SecretID };
}

describe("remembered runs", () => {
  test("a collection right after a failure keeps the run and its output, encrypted, and not its payload", async () => {
    await start();
    const Payload = Buffer.from("the payload").toString("base64");
    const child = await cluster.dispatch("p", { Meta: { n: "1" }, Payload });
    await cluster.exit(child, 3);
    expect([cluster.stored(), await results()]).toEqual([[], ["1 failed"]]);
    await cluster.collect();
    const [run] = await cluster.finished("p");
    expect(run).toMatchObject({ ChildID: child, ExitCode: 3, Reason: "t exited with code 3", IsCollected: true });
    expect((run.FinishTime - run.StartTime) / 1e6).toBeCloseTo(9, 1);
    expect(run).not.toHaveProperty("Output");
    expect((await cluster.output(run)).json).toEqual(OUTPUT);
    expect(JSON.stringify(cluster.stored())).not.toMatch(new RegExp(`of the task|${Payload}`));
    const [{ Health }] = await cluster.ok("GET", "/v1/jobs/statuses");
    expect(Health.Description).toBe("its last run has failed: t exited with code 3");
  });

  test("`problems` lists a job from a failed run until a successful one, also with `changes`", async () => {
    await start();
    await cluster.register(parentJob("q"));
    const listed = async (query = ""): Promise<string[]> =>
      (await cluster.ok("GET", `/v1/jobs/statuses?problems=true${query}`)).map(({ ID }: { ID: string }) => ID);
    expect(await listed()).toEqual([]);
    await cluster.runAll("p", [1]);
    expect(await listed()).toEqual(["p"]);
    const { index } = cluster.server.state;
    await cluster.runAll("p", [0]);
    expect(await listed(`&changes=true&index=${index}`)).toEqual([]);
  });

  test("the last failure outlives later successes, and a new leader records no dropped run again", async () => {
    await start({ limits: { runs_per_job: 3 } });
    await cluster.runAll("p", [1, 1, 0, 0, 0, 0]);
    await cluster.clock.pass(300);
    const { index } = cluster.server.state;
    cluster.elect({ runs_per_job: 3 });
    await cluster.clock.pass(300);
    expect([cluster.server.state.index, cluster.stored().length]).toEqual([index, 3]);
    expect(await results()).toEqual(["5 complete", "4 complete", "1 failed"]);
    cluster.elect({ runs_per_job: 1 });
    await cluster.clock.pass(300);
    expect(cluster.stored()).toMatchObject([{ Meta: { n: "1" }, OutputStatus: "stored" }]);
  });

  test("the total limit drops the oldest runs of any job, and a last failure only after 30 days", async () => {
    await start({ limits: { total_runs: 3 } });
    await cluster.register(parentJob("q"));
    await cluster.runAll("p", [1, 0]);
    await cluster.runAll("q", [0, 0, 0]);
    await cluster.collect();
    expect([await results("p"), await results("q")]).toEqual([["0 failed"], ["2 complete", "1 complete"]]);
    const [failure] = cluster.stored();
    const child = cluster.server.state.get("jobs", "default\0q");
    const later = (Version: number) => ({
      run: { ...cluster.stored().at(-1), ID: `late-${Version}`, FinishTime: failure.FinishTime + 31 * 86_400e9 },
      mark: { Namespace: "default", JobID: "q", Version, AllocIndex: 0 },
      jobCreateIndex: child.CreateIndex,
    });
    cluster.server.apply("jobRunsRecord", { records: [1, 2, 3].map(later), limits: { perJob: 50, total: 3 } });
    expect(await results("p")).toEqual([]);
  });

  test("large metadata and binary output stay within the bound of the manual", async () => {
    await start();
    const noise = "\u0001€".repeat(5000);
    cluster.readLog = (type) => Promise.resolve(textResponse(200, `${noise}end of ${type}`));
    const Meta = Object.fromEntries(["n", "a", "b", "c", "d", "e"].map((name) => [name, noise]));
    const child = await cluster.dispatch("p", { Meta, IdPrefixTemplate: "x".repeat(64) });
    await cluster.report(child, "failed", [{ Type: "Driver Failure", DriverError: noise, DisplayMessage: noise }]);
    await cluster.collect();
    const [run] = cluster.stored();
    expect(Buffer.byteLength(JSON.stringify(run))).toBeLessThan(3072 + (4096 * 4) / 3);
    expect(run).toMatchObject({ ExitCode: null, Meta: { n: expect.stringMatching(/€.*…$/) } });
    const { Stdout, Stderr } = (await cluster.output(run)).json;
    expect([Stdout.slice(-14), Stderr.slice(-14)]).toEqual(["€end of stdout", "€end of stderr"]);
    expect(Stdout + Stderr).not.toContain("\uFFFD");
  });

  test("output_bytes limits the output, and 0 turns it off", async () => {
    await start({ limits: { output_bytes: 10 } });
    await cluster.runAll("p", [1]);
    await cluster.collect();
    expect((await cluster.output(cluster.stored()[0])).json).toEqual({ Stdout: "task\n", Stderr: "task\n" });
    cluster.elect({ output_bytes: 0 });
    await cluster.runAll("p", [1]);
    await cluster.collect();
    expect((await cluster.output((await cluster.finished("p"))[0])).status).toBe(404);
  });

  test("a task whose logs are disabled is not said to have written nothing", async () => {
    await start();
    const [group] = batchJob("").TaskGroups;
    const Tasks = group.Tasks.map((task) => ({ ...task, LogConfig: { Disabled: true } }));
    await cluster.register(batchJob("quiet", { TaskGroups: [{ ...group, Tasks }] }));
    await cluster.exit("quiet", 3);
    const allocations = [...cluster.server.state.scan("allocations")];
    expect(reasonForNoLines(allocations, { group: "", task: "" })).toContain("disabled = true");
    await cluster.collect();
    expect(await cluster.finished("quiet")).toMatchObject([{ Status: "failed", OutputStatus: "none" }]);
  });

  test("a run whose node is lost, and then purged, is remembered without output", async () => {
    await start();
    await cluster.report(await cluster.dispatch("p"), "running", [{ Type: "Started" }]);
    await cluster.ok("PUT", `/v1/node/${NODE}/purge`);
    await cluster.clock.pass(10);
    await cluster.ok("DELETE", `/v1/job/${[...cluster.server.state.scan("allocations")][0].JobID}`);
    for (const ms of [0, 1000]) await cluster.clock.pass(ms);
    await cluster.collect();
    expect(await cluster.finished("p")).toMatchObject([
      { Status: "failed", Reason: "node node-a was lost", OutputStatus: "unavailable", IsCollected: true },
    ]);
  });

  test("a silent node is retried, and does not prevent a collection", async () => {
    await start();
    const { readLog } = cluster;
    cluster.readLog = () => Promise.resolve(textResponse(502, "starting"));
    await cluster.runAll("p", [1]);
    await cluster.clock.pass(300);
    expect(cluster.stored()).toMatchObject([{ OutputStatus: "pending" }]);
    cluster.readLog = readLog;
    await cluster.clock.pass(15_000);
    cluster.readLog = () => new Promise(() => {});
    await cluster.runAll("p", [2]);
    const collection = cluster.collect();
    for (const ms of [0, 5000, 15_000]) await cluster.clock.pass(ms);
    await collection;
    expect(await cluster.finished("p")).toMatchObject([
      { ExitCode: 2, OutputStatus: "unavailable", IsCollected: true },
      { ExitCode: 1, OutputStatus: "stored", IsCollected: true },
    ]);
  });

  test("the output survives a rotation, the removal of the old key, and a restore", async () => {
    await start();
    await cluster.runAll("p", [1]);
    await cluster.collect();
    const [run] = cluster.stored();
    const oldKey = `/v1/operator/keyring/key/${run.Output.KeyID}`;
    await cluster.server.makeRootKey();
    expect((await cluster.server.ask("DELETE", oldKey)).text).toContain("the output of 1 failed runs");
    await cluster.clock.pass(2000);
    await cluster.ok("DELETE", oldKey);
    const snapshot = (await cluster.server.get("/v1/operator/snapshot")).raw;
    await cluster.ok("DELETE", "/v1/job/p?purge=true");
    expect(cluster.stored()).toEqual([]);
    await cluster.ok("PUT", "/v1/operator/snapshot", snapshot);
    expect((await cluster.output(run)).json).toEqual(OUTPUT);
  });

  test("while a server is older, runs are listed and collected but not stored", async () => {
    await start({ logVersion: 5 });
    await cluster.runAll("p", [1]);
    await cluster.clock.pass(300);
    expect([await results(), cluster.stored()]).toEqual([["0 failed"], []]);
    await cluster.collect();
    expect(await results()).toEqual([]);
    await cluster.runAll("p", [0]);
    cluster.setLogVersion(7);
    for (const ms of [0, 300]) await cluster.clock.pass(ms);
    expect(cluster.stored()).toMatchObject([{ Status: "complete" }]);
    const stop = { namespace: "default", jobID: "p", purge: false, evaluation: null, submitTimeNs: 1, submitter: "x" };
    cluster.server.apply("jobDeregister", stop, 5);
    expect(cluster.server.state.count("versionSubmitters")).toBe(0);
  });

  test("each version of a batch job is a run, which outlives the job until a purge", async () => {
    await start();
    for (const [n, code] of [1, 0].entries()) {
      await cluster.register(batchJob("b", { Meta: { n: String(n) } }));
      await cluster.exit("b", code);
    }
    await cluster.ok("DELETE", "/v1/job/b");
    await cluster.clock.pass(10);
    await cluster.collect();
    expect(await cluster.server.statusOf("GET", "/v1/job/b")).toBe(404);
    expect(await results("b")).toEqual(["1 complete", "0 failed"]);
    await cluster.ok("DELETE", "/v1/job/b?purge=true");
    expect([cluster.stored(), cluster.server.state.count("runMarks")]).toEqual([[], 0]);
  });

  test("a purge forgets a child's run, and a parent that returns does not adopt its earlier children", async () => {
    await start();
    await cluster.runAll("p", [1, 1]);
    await cluster.clock.pass(300);
    await cluster.ok("DELETE", `/v1/job/${(await cluster.finished("p"))[0].ChildID}?purge=true`);
    expect(cluster.stored()).toMatchObject([{ Meta: { n: "0" }, IsLastFailure: true }]);
    await cluster.runAll("p", [1]);
    await cluster.ok("DELETE", "/v1/job/p?purge=true");
    await cluster.register(parentJob("p"));
    await cluster.collect();
    expect(cluster.stored()).toEqual([]);
  });

  test("waiting runs are listed in their order, and one that is cancelled is stopped", async () => {
    await start();
    await cluster.register(parentJob("q", { ParameterizedJob: { MaxRunning: 1, MetaRequired: ["n"] } }));
    for (const n of ["c", "b", "a", "d"]) await cluster.dispatch("q", { Meta: { n } });
    const { Running, Waiting } = await cluster.ok("GET", "/v1/job/q/runs");
    expect([Running, Waiting].map((runs) => runs.map(({ Meta }) => Meta.n))).toEqual([["c"], ["b", "a", "d"]]);
    expect(Waiting[0].Reason).toContain("max_running is 1");
    await cluster.ok("PUT", "/v1/job/q/queue/cancel");
    for (const ms of [0, 1000]) await cluster.clock.pass(ms);
    await cluster.collect();
    expect((await results("q")).sort()).toEqual(["a stopped", "b stopped", "d stopped"]);
  });

  test("namespaces are separate, the output needs read-logs, and a namespace's deletion leaves nothing", async () => {
    await start({ acl: true });
    await cluster.ok("PUT", "/v1/namespace/team", { Name: "team" });
    await cluster.register(parentJob("p", { Namespace: "team" }));
    await cluster.runAll("p", [1, 0]);
    await cluster.runAll("p", [2], "team");
    await cluster.ok("DELETE", "/v1/job/p?namespace=team");
    await cluster.collect();
    const [[, other], [own]] = [await cluster.finished("p"), await cluster.finished("p", "team")];
    const reader = await tokenFor("reader", 'namespace "team" { policy = "read" }');
    const writer = await tokenFor("writer", 'namespace "team" { policy = "write" }');
    const statuses = async (token) => [
      await cluster.server.statusOf("GET", "/v1/job/p/runs?namespace=team", undefined, token),
      (await cluster.output(own, token)).status,
      await cluster.server.statusOf("GET", "/v1/job/p/runs", undefined, token),
      await cluster.server.statusOf("GET", "/v1/job/p/timeline", undefined, token),
      (await cluster.output(other, token)).status,
      (await cluster.output({ ...other, Namespace: "*" }, token)).status === 200,
    ];
    expect(await statuses(reader)).toEqual([200, 403, 403, 403, 403, false]);
    expect(await statuses(writer)).toEqual([200, 200, 403, 403, 403, false]);
    await cluster.ok("DELETE", "/v1/namespace/team");
    expect(cluster.stored().map(({ Namespace }) => Namespace)).toEqual(["default", "default"]);
  });
});

test("a timeline has versions with submitters, scaling, kills and lost nodes, also after a collection", async () => {
  await start({ acl: true });
  const root = cluster.token;
  const alice = await tokenFor("alice", 'namespace "default" { policy = "write" }');
  cluster.token = alice;
  const Tasks = [{ Name: "t", Driver: "mock_driver" }];
  await cluster.register({ ID: "web", TaskGroups: [{ Name: "g", Tasks }] });
  await cluster.clock.pass(1000);
  const killed = { Type: "Terminated", ExitCode: 137, Details: { oom_killed: "true" } };
  await cluster.report("web", "running", [{ Type: "Started" }, killed, { Type: "Restarting" }, { Type: "Started" }]);
  await cluster.ok("PUT", `/v1/deployment/fail/${(await cluster.ok("GET", "/v1/job/web/deployment")).ID}`, {});
  await cluster.clock.pass(1000);
  await cluster.server.ask("PUT", `/v1/node/${NODE}/heartbeat`, { Status: "down" }, secretOf(NODE));
  await cluster.clock.pass(1000);
  await cluster.ok("PUT", "/v1/job/web/scale", { Count: 0, Target: { Group: "g" }, Message: "night" });
  await cluster.clock.pass(1000);
  const timeline = async () =>
    (await cluster.ok("GET", "/v1/job/web/timeline"))
      .filter(({ Message }) => !Message.startsWith("Deployment of version 1"))
      .map(({ Kind, Message, Submitter }) => `${Kind}: ${Message}${Submitter.replace(/(.*) \(\w{8}\)/, " by $1")}`);
  const expected = [
    "scaling: Group g scaled from 1 to 0 (version 1): night by alice",
    "node: Node node-a was lost, and web.g[0] with it",
    "deployment: Deployment of version 0 failed: Deployment marked as failed",
    "out-of-memory: web.g[0] on node-a: t exceeded its memory limit, and was killed; restarting",
    "deployment: Deployment of version 0 started",
    "version: Version 0 submitted by alice",
  ];
  expect(await timeline()).toEqual(expected);
  await cluster.collect();
  const { state } = cluster.server;
  expect([state.count("allocations"), await timeline()]).toEqual([0, expected]);
  cluster.token = root;
  for (const id of ["web", "p"]) await cluster.ok("DELETE", `/v1/job/${id}?purge=true`);
  expect([state.count("collectedEvents"), state.count("versionSubmitters")]).toEqual([0, 0]);
});
