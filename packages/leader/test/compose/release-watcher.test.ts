import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { Allocation, Job } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { isGarbageDeployment } from "../../src/cluster/garbage.js";
import { LeaderLoops } from "../../src/leader-loops.js";
import { makeJob, TestLeader } from "../fixtures.js";

let clock: ManualClock;
let leader: TestLeader;
let loops: LeaderLoops;
beforeEach(() => {
  clock = new ManualClock();
  leader = new TestLeader(clock);
  loops = new LeaderLoops(leader, { failoverHeartbeatTTLMs: 3600e3 });
  leader.addNode();
  loops.start();
});
afterEach(() => loops.stop());

const UPDATE = { MaxParallel: 9, MinHealthyTime: 1e8, HealthyDeadline: 300e9, ProgressDeadline: 600e9 };
const RELEASE = { Released: ["api", "web"], DownBefore: ["web"] };

function project({ api = 1, web = 1, apiCount = 1, webCount = 1, Canary = 0 }, ComposeRelease?: object): Job {
  const versionOf = (image: number, count: number): Job =>
    makeJob({ count, group: { Update: { ...UPDATE, Canary } }, task: { Config: { command: `/bin/v${image}` } } });
  const TaskGroups = [
    { ...versionOf(api, apiCount).TaskGroups[0], Name: "api" },
    { ...versionOf(web, webCount).TaskGroups[0], Name: "web" },
  ];
  return { ...makeJob(), Meta: { compose_project: "web" }, TaskGroups, ...(ComposeRelease && { ComposeRelease }) };
}

const latest = () => [...leader.state.scanIndex("deployments", "byCreate")].at(-1);
const copiesOf = (group: string): Allocation[] =>
  leader.live(project({})).filter(({ TaskGroup }) => TaskGroup === group);

async function run(job: Job, ...healthyGroups: string[]): Promise<void> {
  leader.register(job);
  await clock.pass(1000);
  leader.report(healthyGroups.flatMap(copiesOf), "running", true);
  await clock.pass(3000);
}

/** A release of `api` while the checks of `web` fail, and the version with which the command accepts it. */
async function releaseInPart(): Promise<void> {
  await run(project({}), "api", "web");
  await run(project({ api: 2 }, RELEASE), "api");
  expect(latest()).toMatchObject({ JobVersion: 1, Status: "running" });
  await run(project({ api: 2 }), "api");
}

const ENDED = { Status: "cancelled", StatusDescription: "Finished, except for web" };

test("the deployment of a release that is healthy in part ends, and does not make its version stable", async () => {
  await releaseInPart();
  expect(latest()).toMatchObject({ JobVersion: 2, ...ENDED });
  expect(leader.state.get("jobs", "default\0web")?.Stable).toBe(false);
});

test("the collector keeps that deployment for as long as its version", async () => {
  await releaseInPart();
  const ended = latest();
  const isGarbage = (deployment) =>
    isGarbageDeployment(leader.state, deployment, { thresholds: { deploymentMs: 0 }, nowMs: clock.nowMs() });
  for (let api = 3; api <= 9; api++) {
    expect(isGarbage(ended)).toBe(false);
    await run(project({ api }), "api", "web");
    const stopped = [...leader.state.scan("allocations")].filter(({ DesiredStatus }) => DesiredStatus === "stop");
    leader.report(stopped, "complete");
    expect(isGarbage({ ...ended, StatusDescription: "" })).toBe(true);
  }
  expect(isGarbage(ended)).toBe(true);
});

test("the deployment of a new count after it ends too, once the new copies are healthy", async () => {
  await releaseInPart();
  await run(project({ api: 2, apiCount: 2 }));
  expect(latest()).toMatchObject({ JobVersion: 3, Status: "running" });
  leader.report(copiesOf("api"), "running", true);
  await clock.pass(3000);
  expect(latest()).toMatchObject({ JobVersion: 3, ...ENDED });
});

test.each([
  ["ends without a service whose node has just failed", "unknown", ENDED],
  ["waits for a service that has crashed since", "pending", { Status: "running" }],
])("a new count after a healthy release %s", async (_name, status, outcome) => {
  const release = { Released: ["api", "web"] };
  await run(project({}, release), "api", "web");
  await run(project({ apiCount: 2 }, release), "api");
  expect(latest()).toMatchObject({ JobVersion: 1, Status: "running" });
  leader.report(copiesOf("web"), status);
  await clock.pass(3000);
  expect(latest()).toMatchObject({ JobVersion: 1, ...outcome });
});

test("a new count of the service that is down has to become healthy", async () => {
  await releaseInPart();
  await run(project({ api: 2, webCount: 2 }), "api");
  expect(latest()).toMatchObject({ JobVersion: 3, Status: "running" });
});

test("a deployment goes on while the service that is down has canaries, because only it can promote them", async () => {
  await run(project({ Canary: 1 }), "api", "web");
  await run(project({ web: 2, Canary: 1 }, RELEASE), "api");
  await run(project({ web: 2, Canary: 1 }), "api");
  expect(latest()).toMatchObject({ JobVersion: 2, Status: "running" });
});
