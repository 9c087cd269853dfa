import { afterEach, expect, test } from "@jest/globals";
import { LOG_VERSION } from "@steppe/state";
import { NODE_FEATURES } from "@steppe/structs";

import { A, BeatingCluster, jobOf } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

const RETRY = { RetryFailed: true };

let cluster: BeatingCluster;
let pullStatus: string;
afterEach(() => cluster.loops.stop());

const version = (image: string) =>
  jobOf("web", { Tasks: [{ Name: "t", Driver: "docker", Config: { image }, Resources: { CPU: 10, MemoryMB: 10 } }] });
const send = async (path: string, fields = {}, image = "app:2") =>
  (await cluster.server.ask("PUT", path, { Job: version(image), ...fields })).json;
const plan = (fields?: object, image?: string) => send("/v1/job/web/plan", fields, image);

/** Resolves with the job's version, the status of its newest deployment, and the images of its copies. */
async function run(fields?: object): Promise<unknown[]> {
  await send("/v1/jobs", fields);
  await cluster.pass(3);
  const read = async (path: string) => (await cluster.server.get(`/v1/job/web${path}`)).json;
  const images = cluster.live("web").map(({ Job }) => Job.TaskGroups[0].Tasks[0].Config.image);
  return [(await read("")).Version, (await read("/deployment")).Status, ...images];
}

async function failRelease(logVersion = LOG_VERSION): Promise<void> {
  pullStatus = "failed";
  cluster = await BeatingCluster.start({ nodes: [], logVersion });
  cluster.server.context.nodeAgents = {
    serve: () => Promise.resolve({ status: 200, headers: {}, body: JSON.stringify({ Status: pullStatus }) }),
  };
  cluster.nodes.push(A);
  const Attributes = { "kernel.name": "linux", "steppe.features": NODE_FEATURES.join() };
  await addWorker(cluster.server, A, { Drivers: { docker: { Detected: true, Healthy: true } }, Attributes });
  await cluster.run(version("app:1"));
  await run();
  const { ID, Status } = (await cluster.server.get("/v1/job/web/deployment")).json;
  if (Status !== "failed") await cluster.server.ask("PUT", `/v1/deployment/fail/${ID}`, { DeploymentID: ID });
}

test("with `RetryFailed`, an unchanged job tries its failed release again, and its plan says so", async () => {
  await failRelease();
  expect(await run(RETRY)).toEqual([2, "failed", "app:1"]);
  pullStatus = "present";
  expect(await plan(RETRY)).toMatchObject({
    FailedRelease: { Version: 2, IsRetried: true },
    Annotations: { DesiredTGUpdates: { g: { DestructiveUpdate: 1 } } },
  });
  expect(await plan(RETRY, "app:3")).not.toHaveProperty("FailedRelease");
  for (const _ of [1, 2]) expect(await run(RETRY)).toEqual([3, "running", "app:2"]);
  expect(await plan(RETRY)).not.toHaveProperty("FailedRelease");
});

test("without it, an unchanged job changes nothing, as in Nomad", async () => {
  await failRelease();
  pullStatus = "present";
  expect(await plan()).not.toHaveProperty("FailedRelease");
  expect(await run()).toEqual([1, "failed", "app:1"]);
});

test("two retries at the same time make one version", async () => {
  await failRelease();
  const { context } = cluster.server;
  const { propose } = context;
  context.propose = (name, payload) => {
    context.propose = propose;
    return send("/v1/jobs", RETRY).then(() => propose(name, payload));
  };
  expect(await run(RETRY)).toEqual([2, "failed", "app:1"]);
});

test("beside an older server nothing is tried again, and the plan says so", async () => {
  await failRelease(8);
  expect((await plan(RETRY)).FailedRelease).toEqual({ Version: 1, IsRetried: false });
  expect((await run(RETRY)).slice(0, 2)).toEqual([1, "failed"]);
});

test.each([
  ["that is never rescheduled", { ReschedulePolicy: { Attempts: 0, Unlimited: false } }, 1],
  ["that waits for its delay", { ReschedulePolicy: { Unlimited: true, Delay: 600e9, DelayFunction: "constant" } }, 1],
  ["that is a canary", { Update: { Canary: 1 } }, 2],
])("a retry replaces a failed copy %s, and stops no further old one", async (_, fields, oldCopies) => {
  cluster = await BeatingCluster.start();
  const release = (number: string) => {
    const job = jobOf("web", { Count: 2, ...fields });
    job.TaskGroups[0].Tasks = job.TaskGroups[0].Tasks.map((task) => ({ ...task, Env: { RELEASE: number } }));
    return { Job: job, ...RETRY };
  };
  await cluster.run(release("1").Job);
  for (const number of [1, 2, 3]) {
    const { Annotations } = (await cluster.server.ask("PUT", "/v1/job/web/plan", release("2"))).json;
    if (number > 1) expect(Annotations.DesiredTGUpdates.g.DestructiveUpdate).toBe(0);
    await cluster.server.ask("PUT", "/v1/jobs", release("2"));
    await cluster.pass(3);
    const live = cluster.live("web").sort((a, b) => b.Job.Version - a.Job.Version);
    expect(live.map(({ Job }) => Job.Version)).toEqual([number, ...Array(oldCopies).fill(0)]);
    const DeploymentStatus = { Healthy: false, Timestamp: new Date(cluster.clock.nowMs()).toISOString() };
    await cluster.report(live[0], "failed", { DeploymentStatus });
    const { ID } = (await cluster.server.get("/v1/job/web/deployment")).json;
    await cluster.server.ask("PUT", `/v1/deployment/fail/${ID}`, { DeploymentID: ID });
    await cluster.pass(3);
  }
});
