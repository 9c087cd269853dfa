import { afterEach, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { NODE_FEATURES, PROJECT_META } from "@steppe/structs";

import { A, B, BeatingCluster, C, jobOf } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

const D = "dddddddd-0000-4000-8000-000000000000";
const Drivers = { docker: { Detected: true, Healthy: true }, mock_driver: { Detected: true, Healthy: true } };
const WAIT = "an old copy of group g stays until the new node has pulled the images";
const FAILURE = "Failed before it replaced an old copy of group g: the new node cannot get app:2: denied";
const onNode = (RTarget: string, Weight = 100) => ({
  Affinities: [{ LTarget: "${node.unique.id}", Operand: "=", RTarget, Weight }],
});

let cluster: BeatingCluster;
let pulls: { node: string; Image: string; Policy: string }[];
/** By node or by policy. The default is `failed`. */
let statuses: Record<string, string>;
afterEach(() => cluster.loops.stop());

function version(image: string, group = {}, fields = {}, Driver = "docker") {
  const Tasks = [{ Name: "t", Driver, Config: { image }, Resources: { CPU: 10, MemoryMB: 10 } }];
  return jobOf("web", { Tasks, ...group }, fields);
}

async function join(id: string, features = NODE_FEATURES): Promise<void> {
  cluster.nodes.push(id);
  const Attributes = { "kernel.name": "linux", "steppe.features": features.join() };
  await addWorker(cluster.server, id, { Drivers, Attributes });
}

/** Runs the first version on A. */
async function start(job = version("app:1"), features = NODE_FEATURES): Promise<void> {
  [pulls, statuses] = [[], {}];
  cluster = await BeatingCluster.start({ nodes: [] });
  cluster.server.context.nodeAgents = {
    serve: ({ ID }, request) => {
      pulls.push({ node: ID, ...JSON.parse(request.body.toString()) });
      const Status = statuses[pulls.at(-1).Policy] ?? statuses[ID] ?? "failed";
      return Promise.resolve({ status: 200, headers: {}, body: JSON.stringify({ Status, Error: "denied" }) });
    },
  };
  await join(A, features);
  await cluster.run(job);
}

async function release(job = version("app:2"), seconds = 3): Promise<void> {
  await cluster.register(job);
  await cluster.pass(seconds);
}

const images = (): string[] => cluster.live("web").map(({ Job }) => Job.TaskGroups[0].Tasks[0].Config.image);
const nodes = (): string[] => cluster.live("web").map(({ NodeID }) => NodeID);
const deployment = async () => (await cluster.server.ask("GET", "/v1/job/web/deployment")).json;
const notes = async (): Promise<string> => (await cluster.server.ask("GET", "/v1/job/web/why")).json.Notes.join("\n");

async function pause(): Promise<void> {
  const { ID } = await deployment();
  const response = await cluster.server.ask("PUT", `/v1/deployment/pause/${ID}`, { DeploymentID: ID, Pause: true });
  expect(response.status).toBe(200);
}

async function promote(): Promise<void> {
  const { ID } = await deployment();
  const response = await cluster.server.ask("PUT", `/v1/deployment/promote/${ID}`, { DeploymentID: ID, All: true });
  expect(response.status).toBe(200);
  await cluster.pass(3);
}

async function startNewCopies(): Promise<void> {
  const StartedAt = new Date(cluster.clock.nowMs()).toISOString();
  for (const alloc of cluster.live("web").filter(({ ClientStatus }) => ClientStatus === "pending"))
    await cluster.report(alloc, "running", {
      TaskStates: { t: { State: "running", StartedAt, Health: "healthy" } },
      DeploymentStatus: { ...alloc.DeploymentStatus, Healthy: true, Timestamp: StartedAt },
    });
  await cluster.pass(3);
}

test("the last copy serves during a slow pull, also under a new leader and past the progress deadline", async () => {
  const Update = { MinHealthyTime: 1e9, HealthyDeadline: 10e9, ProgressDeadline: 20e9 };
  await start();
  statuses[A] = "pulling";
  await release(version("app:2", { Update }));
  expect([images(), await notes()]).toEqual([["app:1"], expect.stringContaining(WAIT)]);
  cluster.elect();
  await cluster.pass(70);
  expect([images(), (await deployment()).StatusDescription]).toEqual([["app:1"], `Deployment is running; ${WAIT}`]);
  expect(cluster.loops.status().filter(({ repairs }) => repairs > 0)).toEqual([]);
  statuses[A] = "present";
  await cluster.pass(2);
  expect([images(), (await deployment()).StatusDescription]).toEqual([["app:2"], "Deployment is running"]);
});

test("a pull that fails on every node fails the release, and the old copy serves on", async () => {
  await start();
  const [{ ID }] = cluster.live("web");
  for (const id of [B, C]) await join(id);
  await release();
  expect(await deployment()).toMatchObject({ Status: "failed", StatusDescription: FAILURE });
  expect(pulls.map(({ node }) => node).sort()).toEqual([A, B, C]);
  expect(cluster.live("web")).toMatchObject([{ ID, ClientStatus: "running" }]);
  expect(await notes()).toContain(FAILURE);
});

test("`auto_revert` returns to the version that runs, and keeps its copy", async () => {
  const Update = { AutoRevert: true };
  await start(version("app:1", { Update }));
  const [{ ID }] = cluster.live("web");
  await release(version("app:2", { Update }));
  expect(cluster.live("web")).toMatchObject([{ ID, Job: { Version: 2 } }]);
  expect(images()).toEqual(["app:1"]);
});

test("the replacement goes to the node that has pulled", async () => {
  await start();
  await join(B);
  statuses[B] = "pulling";
  await release(version("app:2", onNode(B)));
  statuses[B] = "present";
  await cluster.pass(2);
  expect([images(), nodes(), new Set(pulls.map(({ node }) => node))]).toEqual([["app:2"], [B], new Set([B])]);
});

test("an image that only the old copy's node has is found there", async () => {
  await start();
  for (const id of [B, C]) await join(id);
  statuses[A] = "present";
  await release(version("app:2", onNode(B)));
  expect([images(), nodes(), pulls.map(({ node }) => node)]).toEqual([["app:2"], [A], [B, A]]);
});

test.each(["app", "app:latest", "registry:5000/app"])(
  "%s is pulled again, as its task will, and the node's own image is enough if that fails",
  async (image) => {
    await start();
    statuses = { always: "pulling", never: "present" };
    await release(version(image));
    expect(images()).toEqual(["app:1"]);
    statuses.always = "failed";
    await cluster.pass(2);
    expect(images()).toEqual([image]);
  },
);

test("a renamed group waits too", async () => {
  await start();
  statuses[A] = "pulling";
  await release(version("app:2", { Name: "h" }));
  expect(images()).toEqual(["app:1"]);
  statuses[A] = "present";
  await cluster.pass(2);
  expect(images()).toEqual(["app:2"]);
});

test("of copies that may all be replaced at once, all wait for the first pull, and the last one for its own", async () => {
  const spread = { Count: 3, Update: { MaxParallel: 3 }, Constraints: [{ Operand: "distinct_hosts" }] };
  await start(version("app:1", { ...spread, Count: 1 }));
  for (const id of [B, C]) await join(id);
  await cluster.run(version("app:1", spread));
  statuses = { [A]: "pulling", [B]: "pulling", [C]: "pulling" };
  await release(version("app:2", spread));
  expect(images()).toEqual(["app:1", "app:1", "app:1"]);
  statuses[pulls[0].node] = "present";
  await cluster.pass(2);
  expect(images().sort()).toEqual(["app:1", "app:2", "app:2"]);
});

test.each([
  [2, 2, 1],
  [3, 3, 3],
  [2, 3, 1],
  [2, 5, 2],
  [3, 2, 1],
])("from %i to %i copies with max_parallel = %i, a mistyped tag fails at once", async (before, Count, MaxParallel) => {
  await start(version("app:1", { Count: before }));
  await join(B);
  await release(version("app:2", { Count, Update: { MaxParallel } }));
  expect(await deployment()).toMatchObject({ Status: "failed", StatusDescription: FAILURE });
  expect(images()).toEqual(Array(Math.min(before, Count)).fill("app:1"));
});

test("copies that are replaced together do not all follow the first pull to its node", async () => {
  const group = { Count: 2, Update: { MaxParallel: 2 } };
  await start(version("app:1", group));
  for (const id of [B, C]) await join(id);
  statuses = { missing: "present" };
  await release(version("app:2", group));
  expect([images(), new Set(nodes()).size]).toEqual([["app:2", "app:2"], 2]);
});

test.each([1, 2])("after a promotion, each of %i copies with a sticky disk waits for its own node", async (Count) => {
  const group = { Count, EphemeralDisk: { Sticky: true }, Update: { Canary: 1, MaxParallel: 2 } };
  await start(version("app:1", group));
  const old = cluster.live("web").map(({ ID }) => ID);
  await join(B);
  statuses[B] = "present";
  await release(version("app:2", { ...group, ...onNode(B) }));
  await startNewCopies();
  await promote();
  expect(await deployment()).toMatchObject({ Status: "failed", StatusDescription: FAILURE });
  expect(cluster.live("web").map((one) => one.ID)).toEqual(expect.arrayContaining(old));
});

test.each([0, 3])(
  "with max_parallel = %i, a node too old to pull ahead ends the wait of no other copy",
  async (MaxParallel) => {
    const group = { Count: 3, Update: { MaxParallel }, Constraints: [{ Operand: "distinct_hosts" }] };
    await start(version("app:1", { ...group, Count: 1 }), []);
    for (const id of [B, C]) await join(id);
    await cluster.run(version("app:1", group));
    await release(version("app:2", group));
    expect(images().sort()).toEqual(["app:1", "app:1", "app:2"]);
  },
);

test("while another copy serves, a node's own `latest` is enough, whatever the registry does", async () => {
  await start(version("app:1", { Count: 2 }));
  statuses = { always: "pulling", never: "present" };
  await release(version("app", { Count: 2 }));
  expect(images().sort()).toEqual(["app", "app:1"]);
});

test("each step of a rolling update waits for a pull of its own", async () => {
  await start(version("app:1", { Count: 3 }));
  statuses[A] = "present";
  await release(version("app:2", { Count: 3 }));
  statuses[A] = "pulling";
  await startNewCopies();
  expect([images().sort(), await notes()]).toEqual([["app:1", "app:1", "app:2"], expect.stringContaining(WAIT)]);
  statuses[A] = "present";
  await cluster.pass(2);
  expect(images().sort()).toEqual(["app:1", "app:2", "app:2"]);
});

test("the copies of a later step wait for one pull, and do not all follow it to its node", async () => {
  const group = { Count: 5, Update: { MaxParallel: 2 } };
  await start(version("app:1", group));
  statuses[A] = "present";
  await release(version("app:2", group));
  for (const id of [B, C]) await join(id);
  [pulls, statuses] = [[], { missing: "pulling" }];
  await startNewCopies();
  expect([images().filter((image) => image === "app:1").length, new Set(pulls.map(({ node }) => node)).size]).toEqual([
    3, 1,
  ]);
  statuses.missing = "present";
  await cluster.pass(2);
  expect(
    nodes()
      .filter((id) => id !== A)
      .sort(),
  ).toEqual([B, C]);
});

test.each([1, 2])(
  "with max_parallel = %i, a promotion while the registry is down stops no copy for one that cannot start",
  async (MaxParallel) => {
    const group = { Count: 3, Update: { Canary: 1, MaxParallel }, Constraints: [{ Operand: "distinct_hosts" }] };
    await start(version("app:1", { ...group, Count: 1, Update: {} }));
    for (const id of [B, C]) await join(id);
    await cluster.run(version("app:1", group));
    await join(D);
    statuses[D] = "present";
    await release(version("app:2", group));
    await startNewCopies();
    await promote();
    expect(await deployment()).toMatchObject({ Status: "failed", StatusDescription: FAILURE });
    expect(images().sort()).toEqual(["app:1", "app:1", "app:2"]);
  },
);

test.each([
  [1, 1],
  [2, 1],
  [2, 2],
])("with %i copies and %i canaries, a mistyped tag fails at once", async (Count, Canary) => {
  await start(version("app:1", { Count }));
  await join(B);
  await release(version("app:2", { Count, Update: { Canary } }));
  expect(await deployment()).toMatchObject({ Status: "failed", StatusDescription: FAILURE });
  expect(cluster.server.state.byIndex("allocations", "byJob", jobKey("default", "web"))).toHaveLength(Count);
});

test("canaries begin after the first one's pull, and do not all follow it to its node", async () => {
  await start(version("app:1", { Count: 2 }));
  for (const id of [B, C]) await join(id);
  statuses.missing = "pulling";
  await release(version("app:2", { Count: 2, Update: { Canary: 2 } }));
  expect([images(), await notes()]).toEqual([["app:1", "app:1"], expect.stringContaining(WAIT)]);
  statuses.missing = "present";
  await cluster.pass(2);
  expect(nodes().sort()).toEqual([A, A, B, C]);
});

test.each([
  ["fails a check", "running", { State: "running", Health: "unhealthy" }],
  ["restarts", "pending", { State: "pending" }],
])("the wait goes on while the old copy %s", async (_, status, t) => {
  await start();
  statuses[A] = "pulling";
  await release();
  await cluster.report(cluster.live("web")[0], status, { TaskStates: { t } });
  await cluster.pass(5);
  expect([images(), await notes()]).toEqual([["app:1"], expect.stringContaining(WAIT)]);
  statuses[A] = "present";
  await cluster.pass(2);
  expect(images()).toEqual(["app:2"]);
});

test("the correction of a version that has never worked does not wait", async () => {
  await start();
  statuses[A] = "present";
  await release();
  await cluster.report(cluster.live("web")[0], "pending", { TaskStates: { t: { State: "pending" } } });
  statuses[A] = "pulling";
  await release(version("app:3"));
  expect(images()).toEqual(["app:3"]);
});

test.each([
  ["is stopped by an operator", (id: string) => cluster.server.ask("PUT", `/v1/allocation/${id}/stop`)],
  ["is lost with its node", () => (cluster.cutOff(A), cluster.secondsUntil(A, "down"))],
])("an old copy that %s during the wait returns in its version, and is updated after the pull", async (_, act) => {
  await start();
  for (const id of [B, C]) await join(id);
  statuses = { missing: "pulling" };
  await release();
  const [{ ID }] = cluster.live("web");
  await act(ID);
  await cluster.pass(15);
  expect(cluster.live("web").map((one) => one.ID)).not.toContain(ID);
  expect([images(), await notes()]).toEqual([["app:1"], expect.stringContaining(WAIT)]);
  statuses.missing = "present";
  await cluster.pass(3);
  expect(images()).toEqual(["app:2"]);
});

test.each([
  ["a stop", () => cluster.server.ask("DELETE", "/v1/job/web")],
  ["a return to the old file", () => cluster.register(version("app:1"))],
  ["a pause", pause],
])("%s ends the requests", async (_, act) => {
  await start();
  statuses[A] = "pulling";
  await release();
  expect(pulls).not.toEqual([]);
  await act();
  await cluster.pass(2);
  pulls.length = 0;
  await cluster.pass(5);
  expect([pulls, images().includes("app:2")]).toEqual([[], false]);
});

test.each([
  ["the job is a batch job", {}, { Type: "batch" }, "docker"],
  ["the job is a Compose project", {}, { Meta: { [PROJECT_META]: "web" } }, "docker"],
  ["no task is a container", {}, {}, "mock_driver"],
])("no node is asked if %s", async (_, ...rest) => {
  await start(version("app:1", ...rest));
  await release(version("app:2", ...rest), 0);
  expect([images().includes("app:2"), pulls]).toEqual([true, []]);
});

test("a group that has worked, and is down, is replaced as soon as the pull has ended", async () => {
  await start();
  statuses[A] = "present";
  await cluster.report(cluster.live("web")[0], "pending");
  await release(version("app:2"), 1);
  expect([images(), pulls.length]).toEqual([["app:2"], 1]);
});

test("no node is asked that is too old to pull ahead", async () => {
  await start(version("app:1"), []);
  await release(version("app:2"), 0);
  expect([images(), pulls]).toEqual([["app:2"], []]);
});

test.each([
  [["/var/run/docker.sock:/var/run/docker.sock"], "app:2"],
  [["/srv/data:/data"], "app:1"],
])("beside a prestart task with the volumes %j, %s runs after a failed pull", async (volumes, expected) => {
  await start();
  const job = version("app:2");
  const [main] = job.TaskGroups[0].Tasks;
  const Config = { image: "builder:1", volumes };
  job.TaskGroups[0].Tasks.push({ ...main, Name: "build", Config, Lifecycle: { Hook: "prestart" } });
  await release(job);
  expect(images()).toEqual([expected]);
});

test("the description of a wait does not undo a pause that has overtaken it", async () => {
  await start();
  statuses[A] = "pulling";
  await release(version("app:2"), 1);
  const { context } = cluster.server;
  const propose = context.propose;
  let isOvertaken = false;
  context.propose = async (name, payload) => {
    if (name === "deploymentStatusUpdate" && payload.update.Status === "running" && !isOvertaken) {
      isOvertaken = true;
      await pause();
    }
    return propose(name, payload);
  };
  await cluster.pass(5);
  expect([isOvertaken, (await deployment()).Status]).toEqual([true, "paused"]);
});

test.each([
  ["is stopped by an operator", ({ ID }) => cluster.server.ask("PUT", `/v1/allocation/${ID}/stop`)],
  [
    "has failed",
    (old) => cluster.report(old, "failed", { TaskStates: { t: { State: "dead", StartedAt: "2027-01-01T00:00:00Z" } } }),
  ],
])("an old copy that %s during the wait returns on the node that has its image", async (_, act) => {
  const group = { ...onNode(B), ReschedulePolicy: { Unlimited: true, Delay: 5e9, DelayFunction: "constant" } };
  await start(version("app:1", group));
  await join(B);
  statuses = { missing: "pulling" };
  await release(version("app:2", group));
  const [old] = cluster.live("web");
  await act(old);
  await cluster.pass(15);
  expect(cluster.live("web")).toMatchObject([{ NodeID: A, PreviousAllocation: old.ID, Job: { Version: 0 } }]);
});

test.each([1, 3])(
  "with a higher count and max_parallel = %i, a failed pull fails the deployment",
  async (MaxParallel) => {
    await start();
    await join(B);
    await release(version("app:2", { Count: 3, Update: { MaxParallel } }));
    expect([images(), await deployment()]).toMatchObject([["app:1"], { Status: "failed", StatusDescription: FAILURE }]);
  },
);

test("a copy that joins the only one is placed on the node that has pulled", async () => {
  await start();
  await join(B);
  statuses = { [A]: "pulling", [B]: "pulling" };
  await release(version("app:2", { Count: 2 }));
  expect([images(), (await deployment()).StatusDescription]).toEqual([["app:1"], expect.stringContaining(WAIT)]);
  const [{ node }] = pulls;
  statuses[node] = "present";
  await cluster.pass(2);
  expect(cluster.live("web").filter(({ Job }) => Job.Version === 1)).toMatchObject([{ NodeID: node }]);
  expect(images().sort()).toEqual(["app:1", "app:2"]);
});

test("a higher count alone pulls nothing ahead", async () => {
  await start();
  await release(version("app:1", { Count: 2 }));
  expect([images(), pulls]).toEqual([["app:1", "app:1"], []]);
});
