import { afterEach, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { decode, DISK_ATTRIBUTES, NETWORK_ATTRIBUTES, TaskEventSchema } from "@steppe/structs";

import { secretOf, uuid } from "../handlers/fixture.js";
import { batchJob, NODE, parentJob } from "../handlers/jobs/history-cluster.js";
import { addWorker } from "../handlers/scheduling.js";
import { ProblemCluster, serviceJob } from "./problem-cluster.js";

let site: ProblemCluster;
const start = async (options = {}): Promise<ProblemCluster> => (site = await ProblemCluster.start(options));

afterEach(() => site.stop());

/** Reports the state of the task of the job's only allocation. */
async function report(id: string, State: string, events: object[], Restarts = 0): Promise<void> {
  const { server, clock } = site.cluster;
  const [{ ID }] = server.state.byIndex("allocations", "byJob", jobKey("default", id));
  const Events = events.map((event) => decode(TaskEventSchema, { Time: clock.nowMs() * 1e6, ...event }));
  const Allocs = [{ ID, ClientStatus: State, TaskStates: { t: { State, Events, Restarts } } }];
  await server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
}

const WITHOUT_DEPLOYMENT = { Update: { MaxParallel: 0 } };
const BY_POLICY = { Type: "Restarting", RestartReason: "Restart within policy" };

test("a slow start is no problem for ten minutes, and a missing variable is one at once", async () => {
  const { cluster } = await start();
  for (const id of ["pulls", "lacks"]) await cluster.register(serviceJob(id, WITHOUT_DEPLOYMENT));
  expect(await site.summaries()).toEqual([]);
  await report("pulls", "pending", [{ Type: "Driver", DisplayMessage: "Downloading image" }]);
  await report("lacks", "pending", [{ Type: "Template", DisplayMessage: "Missing: nomad.var.block(x)" }]);
  await site.pass(560);
  expect(await site.summaries()).toEqual(["critical: Job lacks has a task that cannot start (0 of 1 healthy)"]);
  await report("lacks", "running", [{ Type: "Started" }]);
  await site.pass(60);
  expect(await site.problems()).toMatchObject([
    { ID: "job/default/pulls", Command: "steppe job status pulls", Detail: expect.stringContaining("Downloading") },
  ]);
});

test("a failing check is excused at a copy's start, but not after an update in place", async () => {
  const { cluster } = await start();
  await cluster.register(serviceJob("web"));
  await report("web", "running", [{ Type: "Started" }]);
  const [{ ID }] = cluster.server.state.byIndex("allocations", "byJob", jobKey("default", "web"));
  const Checks = [{ ID: "c", Name: "c", Type: "http", Status: "critical", Output: "" }];
  const row = {
    ID,
    AllocID: ID,
    ServiceName: "web",
    NodeID: NODE,
    Namespace: "default",
    JobID: "web",
    Tags: [],
    Checks,
  };
  cluster.server.apply("servicesUpdate", { nodeID: NODE, upserts: [row], deletes: [] });
  expect(await site.summaries()).toEqual([]);
  await cluster.register(serviceJob("web", { Priority: 60 }));
  expect(await site.summaries()).toEqual(["critical: Job web fails a health check (0 of 1 healthy)"]);
});

test("a release whose canary has no room is listed and sent, although the old version serves", async () => {
  const { cluster, receiver } = await start();
  await site.setUpAlerts();
  await cluster.register(serviceJob("web", WITHOUT_DEPLOYMENT));
  await report("web", "running", [{ Type: "Started" }]);
  await cluster.register(serviceJob("web", { MemoryMB: 9_000_000, Update: { MaxParallel: 1, Canary: 1 } }));
  await site.pass(180);
  expect(await site.problems()).toMatchObject([{ Detail: expect.stringContaining("memory") }]);
  expect(receiver.alerts).toEqual(["WARNING: Job web cannot be placed (1 of 1 healthy)"]);
});

test.each([
  [1, "critical: Job shop cannot be placed (1 of 2 healthy, none of db)"],
  [0, undefined],
])("a job with a healthy group, and %d copies of a group without a node, is listed as %s", async (Count, summary) => {
  const { cluster } = await start();
  const job = serviceJob("shop", WITHOUT_DEPLOYMENT);
  const [huge] = serviceJob("shop", { ...WITHOUT_DEPLOYMENT, MemoryMB: 9_000_000 }).TaskGroups;
  await cluster.register({ ...job, TaskGroups: [...job.TaskGroups, { ...huge, Name: "db", Count }] });
  await report("shop", "running", [{ Type: "Started" }]);
  await site.pass(60);
  expect(await site.summaries()).toEqual(summary ? [summary] : []);
});

test("a task that crashed only at its start is listed but not sent, and one that crashes again is sent", async () => {
  const { cluster, receiver } = await start();
  await site.setUpAlerts();
  await cluster.register(serviceJob("web", WITHOUT_DEPLOYMENT));
  const CRASH = [{ Type: "Terminated", ExitCode: 1 }, BY_POLICY, { Type: "Started" }];
  await report("web", "running", CRASH, 2);
  await site.pass(240);
  expect(await site.summaries()).toEqual(["warning: Job web has crashed in the last ten minutes"]);
  expect(receiver.alerts).toEqual([]);
  await report("web", "running", CRASH, 3);
  await site.pass(10);
  expect(receiver.alerts).toEqual(["CRITICAL: Job web is crashing (0 of 1 healthy)"]);
  await cluster.register(serviceJob("web", { ...WITHOUT_DEPLOYMENT, Priority: 60 }));
  expect(await site.summaries()).toEqual([]);
});

test.each([
  ["exits with 0 at once", [{ Type: "Terminated" }]],
  [
    "is restarted by its check",
    [
      { Type: "Restart Signaled", RestartReason: 'healthcheck: check "c" unhealthy' },
      { Type: "Terminated", Signal: 2 },
    ],
  ],
])("a service that %s, again and again, is listed and sent", async (_, exit) => {
  const { cluster, receiver } = await start();
  await site.setUpAlerts();
  await cluster.register(serviceJob("web", WITHOUT_DEPLOYMENT));
  const events = [{ Type: "Started" }, ...exit, BY_POLICY];
  for (let restarts = 1; restarts <= 9; restarts++) {
    await report("web", "pending", events, restarts);
    await site.pass(15);
    expect(await site.summaries()).toEqual(["critical: Job web is crashing (0 of 1 healthy)"]);
  }
  expect(receiver.alerts).toEqual(["CRITICAL: Job web is crashing (0 of 1 healthy)"]);
});

test("a failed run is its parent's problem until a run succeeds", async () => {
  const { cluster } = await start();
  await cluster.register(parentJob("backup"));
  await cluster.runAll("backup", [0, 3]);
  expect(await site.summaries()).toEqual(["warning: Job backup has failed in its last run"]);
  await cluster.runAll("backup", [0]);
  expect(await site.summaries()).toEqual([]);
});

test("a launch that finds no room for its image is listed with that cause, and sent", async () => {
  const { cluster, receiver } = await start();
  await site.setUpAlerts();
  await cluster.register(batchJob("report", { Periodic: { Enabled: true, SpecType: "cron", Spec: "0 0 29 2 *" } }));
  await cluster.ok("PUT", "/v1/job/report/periodic/force");
  await cluster.clock.pass(10);
  const [{ ID }] = cluster.server.state.byIndex("jobs", "byParent", jobKey("default", "report"));
  const reason = "No room for `report:1`";
  await cluster.report(ID, "failed", [{ Type: "Driver Failure", DriverError: reason, DisplayMessage: reason }]);
  await site.pass(180);
  expect(await site.problems()).toMatchObject([{ Detail: expect.stringContaining(reason) }]);
  expect(receiver.alerts).toEqual(["WARNING: Job report has failed in its last run"]);
});

test.each([{ ProhibitOverlap: true }, { MaxRunning: 1 }])(
  "a run that hangs is sent once it holds back launches for unusually long, with %j",
  async (limit) => {
    const { cluster, receiver } = await start();
    await site.setUpAlerts();
    const Periodic = { Enabled: true, SpecType: "cron", Spec: "*/5 * * * *", ...limit };
    await cluster.register(batchJob("report", { Periodic }));
    const oldestRun = () =>
      cluster.server.state
        .byIndex("jobs", "byParent", jobKey("default", "report"))
        .find(({ Status }) => Status !== "dead")?.ID;
    const startRun = async (): Promise<string> => {
      while (!oldestRun()) await site.pass(5);
      await site.pass(5);
      await cluster.report(oldestRun(), "running", [{ Type: "Started" }]);
      return oldestRun();
    };
    const usual = await startRun();
    await site.pass(540);
    expect(await site.problems()).toEqual([]);
    await cluster.exit(usual, 0);
    const hanging = await startRun();
    await site.pass(720);
    expect(await site.problems()).toEqual([]);
    await site.pass(600);
    expect(receiver.alerts).toEqual(["WARNING: Job report has a run that does not end, so later ones do not start"]);
    expect(await site.problems()).toMatchObject([{ Detail: expect.stringContaining(`job stop ${hanging}`) }]);
  },
);

test("an outage by crashes ends before the problem does, and only another outage is sent again", async () => {
  const { cluster, receiver } = await start();
  await site.setUpAlerts();
  await cluster.register(serviceJob("web", WITHOUT_DEPLOYMENT));
  await report("web", "running", [{ Type: "Started" }]);
  await cluster.register(serviceJob("web", { ...WITHOUT_DEPLOYMENT, Meta: { version: "2" } }));
  const crash = async (State: string, restarts: number): Promise<void> => {
    const { server, clock } = cluster;
    const events = [
      { Type: "Terminated", ExitCode: 1 },
      BY_POLICY,
      ...(State === "running" ? [{ Type: "Started" }] : []),
    ];
    const Events = events.map((event) => decode(TaskEventSchema, { Time: clock.nowMs() * 1e6, ...event }));
    const Allocs = server.state
      .byIndex("allocations", "byJob", jobKey("default", "web"))
      .map(({ ID, DesiredStatus }) =>
        DesiredStatus === "run"
          ? { ID, ClientStatus: State, TaskStates: { t: { State, Events, Restarts: restarts } } }
          : { ID, ClientStatus: "complete" },
      );
    await server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
    await site.pass(200);
  };
  const labels = () => receiver.alerts.map((text) => text.split(":")[0]);
  await crash("pending", 3);
  await crash("running", 4);
  expect(await site.summaries()).toEqual(["warning: Job web has crashed in the last ten minutes"]);
  await crash("running", 5);
  expect(labels()).toEqual(["CRITICAL", "NOW WARNING"]);
  await crash("pending", 6);
  expect(labels()).toEqual(["CRITICAL", "NOW WARNING", "NOW CRITICAL"]);
});

test("a one-off command is a problem only if it was detached", async () => {
  const { cluster } = await start();
  for (const [id, Meta] of Object.entries({ killed: { compose_attached: "true" }, detached: {} })) {
    await cluster.register(batchJob(id, { Meta: { compose_one_off: "web", ...Meta } }));
    await cluster.exit(id, 137);
  }
  expect(await site.summaries()).toEqual(["warning: Job detached has failed"]);
});

test("a node that is down is a problem, unless it was drained or has been set up anew", async () => {
  const { server, clock } = (await start()).cluster;
  for (const id of ["b", "c", "d"]) await addWorker(server, uuid(id));
  await addWorker(server, uuid("e"), { Name: "node-d" });
  await site.cluster.ok("PUT", `/v1/node/${uuid("c")}/drain`, { DrainSpec: { Deadline: -1 } });
  await site.pass(5);
  for (const id of ["b", "c", "d"])
    server.apply("nodeStatusUpdate", { nodeID: uuid(id), status: "down", nowMs: clock.nowMs(), evaluations: [] });
  expect(await site.problems()).toMatchObject([{ ID: "node/node-b", Command: "steppe node status bbbbbbbb" }]);
});

test("disks, clocks and the network are judged from what the nodes report", async () => {
  const { server, clock } = (await start()).cluster;
  const { address, unreachable } = NETWORK_ATTRIBUTES;
  const member = (lost: string, more = {}) => ({ Attributes: { [address]: "10.0.0.1", [unreachable]: lost, ...more } });
  // Node a runs an older release, and does not take part in the probes.
  await addWorker(server, uuid("b"), member(`${NODE},${uuid("c")}`, { [DISK_ATTRIBUTES.low]: "/data" }));
  await addWorker(server, uuid("c"), member(uuid("b"), { [DISK_ATTRIBUTES.full]: "true" }));
  // The leader's own clock is an hour behind, like node a's.
  for (const [id, offsetMs] of Object.entries({ a: 0, b: 3_600_000, c: 3_609_000 })) {
    const body = { Status: "ready", Report: { TimeMs: clock.nowMs() + offsetMs } };
    await server.ask("PUT", `/v1/node/${uuid(id)}/heartbeat`, body, secretOf(uuid(id)));
  }
  expect(await site.summaries()).toEqual([
    "critical: The disk of node-c is full, so the node takes no new work",
    "critical: The cluster network carries no packets between node-b and node-c: UDP port 4649 must be open",
    "warning: The disk of node-b is nearly full, so the node takes no new work",
    "warning: The clock of node-a is 60 minutes behind the other machines",
  ]);
});

test("a port on an address that its machine has lost is a problem", async () => {
  const { server } = (await start()).cluster;
  await addWorker(server, uuid("b"), { Attributes: { [NETWORK_ATTRIBUTES.lostAddresses]: "10.0.0.2" } });
  expect(await site.summaries()).toEqual([
    "warning: Allocations on node-b have ports on an address that the machine has lost",
  ]);
});

test("a name server that a node cannot start is a problem", async () => {
  const { server } = (await start()).cluster;
  const { address, nameServerFailure } = NETWORK_ATTRIBUTES;
  await addWorker(server, uuid("b"), { Attributes: { [address]: "10.0.0.1", [nameServerFailure]: "it has exited" } });
  expect(await site.summaries()).toEqual(["critical: The name server of the containers on node-b does not work"]);
});

test("so is a standby that a node cannot start", async () => {
  const { server } = (await start()).cluster;
  await addWorker(server, uuid("b"), { Attributes: { [NETWORK_ATTRIBUTES.standbyFailure]: "exit code 1" } });
  expect(await site.summaries()).toEqual(["warning: The standby of the agent on node-b does not run"]);
});

test("a team sees its own jobs, and only a management token sets up alerts", async () => {
  const { cluster, receiver } = await start({ acl: true });
  const { server } = cluster;
  await cluster.ok("PUT", "/v1/namespace/shop", { Name: "shop" });
  for (const Namespace of ["default", "shop"])
    await cluster.register(serviceJob("it's-huge", { MemoryMB: 1e6, Namespace }));
  site.loopErrors = { drainer: "no" };
  await site.pass(5);
  const seenWith = async (Rules: string) => {
    await cluster.ok("PUT", "/v1/acl/policy/p", { Name: "p", Rules });
    const { SecretID } = (await cluster.ok("PUT", "/v1/acl/token", { Type: "client", Policies: ["p"] })) as never;
    const token = { "x-nomad-token": SecretID };
    expect((await server.ask("PUT", "/v1/alerts", { Webhook: receiver.webhook }, token)).status).toBe(403);
    expect((await server.ask("DELETE", "/v1/alerts", undefined, token)).status).toBe(403);
    return (await server.get("/v1/problems", token)).json;
  };
  expect(await seenWith('namespace "shop" { policy = "write" }')).toMatchObject({
    IsPartial: true,
    Problems: [{ Namespace: "shop", Command: "steppe job status -namespace=shop 'it'\\''s-huge'" }],
  });
  expect(await seenWith('operator { policy = "write" }')).toMatchObject({ Problems: [{ ID: "loop/drainer" }] });
  expect(await cluster.ok("GET", "/v1/problems")).toMatchObject({ IsPartial: false, Problems: { length: 3 } });
  expect([(await server.get("/v1/problems")).status, receiver.messages]).toEqual([403, []]);
});
