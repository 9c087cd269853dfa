import { expect, test } from "@jest/globals";

import { judgeVersion } from "../../src/release/rollout.js";
import { assess } from "../../src/release/servers.js";
import { Situation } from "../../src/release/situation.js";
import { clusterWith, wantedOf } from "./projects.js";

const VERDICT = { Canary: true, Healthy: true, Timestamp: "2026-01-01T00:00:10Z" };
const CRASHED = { Restarts: 1, LastRestart: "2026-01-01T00:00:12Z" };
const file = (tag: number, more: string) => [
  `web: { image: "site:${tag}", x-https: "shop.example.com:80", ${more} }`,
  `worker: { image: "app:${tag}" }`,
];

/** A release in which `web` has an old copy and a healthy canary. */
function startRelease(more = "") {
  const observed = clusterWith([file(2, more), file(1, more)], { isStable: false });
  const main = observed.jobs.get("shop");
  const [version] = main.versions;
  version.ComposeRelease = { Released: ["web", "worker"] };
  const copyOf = (fields) => ({ ...main.allocations[0], TaskStates: { web: { Health: "healthy" } }, ...fields });
  const old = copyOf({ ID: "old", JobVersion: 0 });
  const canary = copyOf({ ID: "new", CreateIndex: 101, DeploymentStatus: VERDICT });
  main.allocations.splice(0, 1, old, canary);
  const TaskGroups = { web: { DesiredCanaries: 1 }, worker: { DesiredCanaries: 0 } };
  main.deployments.push({ ID: "d", JobVersion: 1, JobCreateIndex: version.CreateIndex, Status: "running", TaskGroups });
  const own = { released: ["web", "worker"] };
  return {
    main,
    old: old.TaskStates.web,
    canary: canary.TaskStates.web,
    promotesAt: (...seconds: number[]) =>
      seconds.map((at) => !assess(main, { watchedMs: at * 1000, own }).observesCanaries),
    commandAt(seconds: number) {
      const situation = new Situation(wantedOf(file(2, more)), observed, { watchedMs: seconds * 1000, own }, {});
      const verdict = judgeVersion(situation, version);
      return { step: verdict.kind ?? verdict, text: situation.notes.map(({ text }) => text).join("\n") };
    },
  };
}

test.each([
  ["", 15],
  ["deploy: { update_config: { monitor: 60s } }", 15],
  ["deploy: { update_config: { monitor: 1s } }", 3],
])("with %j the old copy stays for %d seconds beside a healthy new one", (more, seconds) => {
  const { promotesAt, commandAt } = startRelease(more);
  expect(commandAt(0).text).toContain(`stays for ${seconds} s`);
  expect(promotesAt(seconds - 0.1, seconds)).toEqual([false, true]);
});

test("after a crash it stays until the new one has been healthy for 30 seconds, however long that one starts", () => {
  const { promotesAt, canary } = startRelease();
  promotesAt(0);
  Object.assign(canary, CRASHED, { Health: "starting" });
  promotesAt(5);
  canary.Health = "healthy";
  expect(promotesAt(60, 89, 90)).toEqual([false, false, true]);
});

test("the time begins when the canaries of all services are healthy, because none gets requests before", () => {
  const { promotesAt, main } = startRelease();
  main.deployments[0].TaskGroups.worker.DesiredCanaries = 1;
  promotesAt(0);
  main.allocations.at(-1).DeploymentStatus = VERDICT;
  expect(promotesAt(40, 54, 55)).toEqual([false, false, true]);
});

test("a check that fails now and then does not begin the time again", () => {
  const { promotesAt, canary } = startRelease();
  promotesAt(0);
  canary.Health = "unhealthy";
  promotesAt(10);
  canary.Health = "healthy";
  expect(promotesAt(15)).toEqual([true]);
});

test.each(["unhealthy", "unknown"])("a new copy that is %s after it was healthy fails after 20 seconds", (Health) => {
  const { commandAt, canary, main } = startRelease();
  Object.assign(canary, { Health, StartedAt: "2026-01-01T00:00:00Z" });
  main.allocations.at(-1).TaskStates.worker.StartedAt = canary.StartedAt;
  expect([commandAt(0).step, commandAt(20).step]).toEqual(["wait", "wait"]);
  expect(commandAt(21)).toEqual({ step: "failed", text: expect.stringContaining("web was healthy, and now") });
});

test("an old copy that fails is not kept", () => {
  const { promotesAt, old } = startRelease();
  Object.assign(old, { Health: "unhealthy", StartedAt: "2026-01-01T00:00:00Z" });
  expect(promotesAt(0)).toEqual([true]);
});

test("an old copy is not kept with a password that its database has dropped", () => {
  const { promotesAt, main } = startRelease();
  main.versions[0].ComposeRelease.IsPasswordChange = true;
  expect(promotesAt(0)).toEqual([true]);
});

test("the command waits as long before it promotes beside a service that stays down", () => {
  const { commandAt, main } = startRelease();
  main.deployments[0].TaskGroups.other = { DesiredCanaries: 1 };
  expect([0, 14, 15].map((seconds) => commandAt(seconds).step)).toEqual(["wait", "wait", "promote"]);
});

test("a service that waits for the room of the old copy gets that time too", () => {
  const { commandAt, main } = startRelease();
  main.allocations.pop();
  main.evaluations.push({ Status: "blocked", FailedTGAllocs: { worker: {} } });
  expect([0, 60, 61].map((seconds) => commandAt(seconds).step)).toEqual(["wait", "wait", "failed"]);
});
