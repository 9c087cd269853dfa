// The test is the nodes. The ingress and `health=passing` choose their instances by the same function.
import { afterEach, expect, test } from "@jest/globals";
import { isCanary } from "@steppe/structs";

import { BeatingCluster, jobOf } from "../nodes/beating-cluster.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const Update = { Canary: 2, AutoPromote: true, MinHealthyTime: 5e9, HealthyDeadline: 300e9, ProgressDeadline: 600e9 };
const RELEASE = { Meta: { compose_project: "web" }, ComposeRelease: { Released: ["g"] } };
const versionOf = (TAG: string, fields: object) =>
  jobOf("web", { Count: 3, Update, Tasks: [{ Name: "t", Driver: "mock_driver", Env: { TAG } }] }, fields);

const canaries = () => cluster.live("web").filter(isCanary);
const now = () => new Date(cluster.clock.nowMs()).toISOString();

async function report(alloc, state: object = {}): Promise<void> {
  const { ID, NodeID } = alloc;
  const TaskStates = { t: { State: "running", Health: "healthy", StartedAt: now(), ...state } };
  await cluster.report(alloc, "running", { TaskStates, DeploymentStatus: { Healthy: true, Timestamp: now() } });
  const row = { ID, AllocID: ID, ServiceName: "web", NodeID, Namespace: "default", JobID: "web", Port: 80 };
  const upserts = [{ ...row, Datacenter: "dc1", Address: "", Tags: [] }];
  cluster.server.apply("servicesUpdate", { nodeID: NodeID, upserts, deletes: [] });
}

/** The version of each of the three copies that gets requests. */
async function versions(query = ""): Promise<string> {
  const { json } = await cluster.server.get(`/v1/service/web?health=passing&${query}`);
  const chosen = json.map(({ AllocID }) => cluster.server.state.get("allocations", AllocID));
  return chosen
    .sort((a, b) => a.Name.localeCompare(b.Name))
    .map(({ Job }) => Job.Version)
    .join();
}

/** Leaves the second version with one healthy canary of two. */
async function release(fields: object = RELEASE): Promise<void> {
  cluster = await BeatingCluster.start();
  await cluster.register(versionOf("1", fields));
  for (const alloc of cluster.live("web")) await report(alloc);
  await cluster.pass(2);
  await cluster.register(versionOf("2", fields));
  await report(canaries()[0]);
  await cluster.pass(20);
}

test("healthy canaries take the requests of the copies that they replace, which run for 15 more seconds", async () => {
  await release();
  expect(await versions()).toBe("0,0,0");
  await report(canaries()[1]);
  const woken = versions(`index=${cluster.server.state.index}`);
  await cluster.pass(14);
  expect([await woken, cluster.live("web").length, canaries().length]).toEqual(["1,1,0", 5, 2]);
  await cluster.pass(3);
  expect(canaries()).toEqual([]);
});

test("the old copies get no request between the promotion and their stop", async () => {
  await release();
  await report(canaries()[1]);
  await cluster.pass(2);
  cluster.loops.stop();
  cluster.server.apply("deploymentPromote", { deploymentID: canaries()[0].DeploymentID, groups: null, nowNs: 1e18 });
  expect([canaries(), cluster.live("web").length, await versions()]).toEqual([[], 5, "1,1,0"]);
});

test("an old copy takes its requests back while the new one is down, also under a new leader", async () => {
  await release();
  await report(canaries()[1]);
  await cluster.pass(10);
  cluster.elect();
  const [first] = canaries().sort((a, b) => a.Name.localeCompare(b.Name));
  await report(first, { State: "pending", Health: "unhealthy", Restarts: 1, LastRestart: now() });
  await cluster.pass(10);
  expect(await versions()).toBe("0,1,0");
});

test.each(["fail", "pause"])("the old copies take all requests back at `deployment %s`", async (action) => {
  await release();
  await report(canaries()[1]);
  await cluster.pass(2);
  const { DeploymentID } = canaries()[0];
  await cluster.server.ask("PUT", `/v1/deployment/${action}/${DeploymentID}`, { DeploymentID, Pause: true });
  expect(await versions()).toBe("0,0,0");
});

test("the canaries of another job are promoted at once", async () => {
  await release({});
  await report(canaries()[1]);
  await cluster.pass(1);
  expect(canaries()).toEqual([]);
});
