import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { RegionCalls } from "@steppe/pipeline";
import type { Deployment, Job } from "@steppe/structs";

import { until } from "../../../../test/support/until.js";
import { LeaderLoops } from "../../src/leader-loops.js";
import { MultiregionWatcher } from "../../src/deployments/multiregion-watcher.js";
import { makeJob, TestLeader } from "../fixtures.js";

const PENDING = "Deployment is pending, waiting for peer region";

let leader: TestLeader;
let loops: LeaderLoops;
/** What region `us` answers to everything that it is asked. */
let answer: (path: string) => { status: number; body?: unknown };
let questions = 0;

const regions: RegionCalls = {
  names: () => ["eu", "us"],
  call: (_, { url }) =>
    Promise.resolve().then(() => {
      questions++;
      const { status, body } = answer(url);
      return { status, text: JSON.stringify(body ?? null), index: 1 };
    }),
};

beforeEach(() => {
  leader = new TestLeader();
  loops = new LeaderLoops(leader);
  loops.add([new MultiregionWatcher(leader, { regions, region: "eu", tokenFor: () => "", intervalMs: 10 })]);
  loops.start();
  leader.addNode();
});
afterEach(() => loops.stop());

const deployment = (): Deployment | undefined => [...leader.state.scan("deployments")][0];
const saying = (description: string) =>
  until(() => deployment()?.StatusDescription === description, `"${description}", not ${JSON.stringify(deployment())}`);

function multiregionJob(): Job {
  const Regions = ["us", "eu"].map((Name) => ({ Name, Count: 1, Datacenters: null, NodePool: "", Meta: null }));
  const update = { MaxParallel: 1, MinHealthyTime: 1e8, HealthyDeadline: 60e9, ProgressDeadline: 0 };
  const job = makeJob({ count: 1, group: { Update: update } });
  return { ...job, Multiregion: { Strategy: { MaxParallel: 1, OnFailure: "" }, Regions, Hash: "h" } } as Job;
}

test("a deployment that waits says which region holds it up, and why, as long as that is so", async () => {
  answer = () => ({ status: 403 });
  leader.register(multiregionJob());
  await saying(`${PENDING}: region us refuses the token of region eu: set acl.replication_token in eu`);
  answer = () => {
    throw new Error(`10.0.0.${questions} does not answer`);
  };
  await saying(`${PENDING}: region us does not answer`);
  const [index, from] = [leader.state.index, questions];
  await until(() => questions > from + 50, "many more looks");
  expect(leader.state.index).toBe(index);
  expect(leader.warnings.filter((text) => text.includes("does not answer"))).toHaveLength(1);
  answer = () => ({ status: 404 });
  await saying(`${PENDING}: region us does not have this version of the job: run the job again`);
  // It has the job now, and its turn is first.
  const Versions = [{ Version: 0, Stop: false, Multiregion: { Hash: "h" } }];
  const deployments = [{ JobVersion: 0, Status: "running" }];
  answer = (path) => ({ status: 200, body: path.includes("/versions") ? { Versions } : deployments });
  await saying(PENDING);
  expect(deployment()?.Status).toBe("pending");
});
