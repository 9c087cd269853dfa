// A new count must not make a version stable whose tasks have only ever failed, or a revert would return to them.
import { expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";

import { makeJob } from "./fixtures.js";
import { Cluster } from "./released-job.js";

const [GROUP] = makeJob({ group: { Update: { MaxParallel: 3 } } }).TaskGroups;
const groupOf = (Name: string, Count: number, RELEASE: string) => ({
  ...GROUP,
  Name,
  Count,
  // Such a group keeps a failed version, because its data may no longer suit the old one.
  EphemeralDisk: { ...GROUP.EphemeralDisk, Sticky: true },
  Tasks: [{ ...GROUP.Tasks[0], Env: { RELEASE } }],
});
const jobWith = (count: number, release: string, webCount = 1) => ({
  job: { TaskGroups: [groupOf("db", count, release), groupOf("web", webCount, "a")] },
});

/** The copies of `web` become healthy, and the first `healthy` ones of `db`. The others get `status`. */
function report(cluster: Cluster, status: string, healthy = 0): void {
  for (const alloc of cluster.live()) {
    const isHealthy = alloc.TaskGroup === "web" || healthy-- > 0;
    cluster.report(alloc, isHealthy ? "running" : status, isHealthy);
  }
}

function afterFailure(status: string, { count = 1, healthy = 0, logVersion = undefined } = {}): Cluster {
  const cluster = new Cluster(jobWith(count, "a"), 3);
  cluster.logVersion = logVersion ?? cluster.logVersion;
  cluster.release("", jobWith(count, "b"));
  report(cluster, status, healthy);
  cluster.setDeployment("failed");
  return cluster;
}

/** Returns the status of the new count's deployment, and whether its version is stable. */
function scale(cluster: Cluster, group: string, count: number, healthy = 0): [string, boolean] {
  cluster.scale(count, group);
  report(cluster, "running", healthy);
  cluster.evaluateJob();
  return [cluster.deployment().Status, cluster.store.get("jobs", jobKey("default", "web")).Stable];
}

test.each([
  ["whose copy has failed", "failed", "web", 2],
  ["that is scaled to 0", "running", "db", 0],
])("a group %s leaves the version unstable (%s, %s=%d)", (_, status, group, count) => {
  const cluster = afterFailure(status);
  expect(scale(cluster, group, count)).toEqual(["successful", false]);
  expect(scale(cluster, "web", 3)).toEqual(["successful", false]);
});

test("the same count makes no version", () => {
  expect(scale(afterFailure("failed"), "db", 1)).toEqual(["failed", false]);
});

test("a new count leaves the version unstable beside a group of which only the surviving copy is judged", () => {
  expect(scale(afterFailure("failed", { count: 3, healthy: 1 }), "web", 2, 1)).toEqual(["successful", false]);
});

test("a copy that still runs has to prove itself again", () => {
  expect(scale(afterFailure("running", { count: 2 }), "db", 1)).toEqual(["running", false]);
  expect(scale(afterFailure("running", { count: 2 }), "db", 1, 1)).toEqual(["successful", true]);
});

test("a group that has been idle is not proven by that", () => {
  const cluster = new Cluster(jobWith(0, "b"), 3);
  cluster.scale(1, "db");
  report(cluster, "failed");
  cluster.setDeployment("failed");
  expect(scale(cluster, "web", 2)).toEqual(["successful", false]);
});

test("a group that has worked, or has never been meant to run, does not keep a new count from being stable", () => {
  expect(scale(new Cluster(jobWith(1, "a"), 3), "db", 0)).toEqual(["successful", true]);
  expect(scale(new Cluster(jobWith(0, "a", 0), 3), "web", 1)).toEqual(["successful", true]);
});

test("a release beside the failed group becomes stable, so that a revert does not undo it", () => {
  const cluster = afterFailure("running");
  cluster.release("", jobWith(0, "b", 2));
  cluster.becomeHealthy();
  expect(cluster.store.get("jobs", jobKey("default", "web")).Stable).toBe(true);
});

test("the entries of 0.3.0 replay as they were applied", () => {
  expect(scale(afterFailure("failed", { logVersion: 8 }), "web", 2)).toEqual(["successful", true]);
});
