// A version that has not proven itself must not reach all copies by a way around its deployment.
import { expect, test } from "@jest/globals";
import { makeJob } from "./fixtures.js";
import { Cluster } from "./released-job.js";

test.each([
  ["no new copy is healthy", false, "aaa"],
  ["its new copies become healthy", true, "bbb"],
])("a stop and a start during a rolling update in which %s", (_, isHealthy, releases) => {
  const cluster = new Cluster({ count: 3, group: { Update: { MaxParallel: 1 } } }, 3);
  cluster.release("b");
  if (isHealthy) cluster.becomeHealthy();
  cluster.stopAndStart();
  expect(cluster.releases()).toBe(releases);
});

test("a group that returns to its old version gets that version's meta of the job", () => {
  const [group] = makeJob({ group: { Update: { MaxParallel: 1, Canary: 1 } } }).TaskGroups;
  const TaskGroups = [group, { ...group, Name: "w", Update: { ...group.Update, Canary: 0 } }];
  const [old, next] = [
    { v: "1", removed: "x" },
    { v: "2", added: "y" },
  ];
  const cluster = new Cluster({ job: { TaskGroups, Meta: old } }, 3);
  cluster.release("b", { job: { TaskGroups, Meta: next } });
  cluster.becomeHealthy();
  cluster.setDeployment("failed");
  const job = cluster.stopAndStart();
  expect(job.TaskGroups.map(({ Meta }) => ({ ...job.Meta, ...Meta }))).toEqual([old, next]);
});

test.each([
  ["gets a canary", 1, { Command: "wrong" }, [0, 0, 1]],
  ["is updated in place if only its interval differs", 1, { Interval: 5e9 }, [1, 1]],
  ["is updated in place without canaries", 0, { Command: "wrong" }, [1, 1]],
])("a changed check %s", (_, Canary, change, versions) => {
  const withCheck = (fields: object) => {
    const check = { Name: "c", Type: "script", Command: "right", Interval: 1e9, Timeout: 1e9, ...fields };
    return {
      count: 2,
      group: { Update: { MaxParallel: 1, Canary } },
      task: { Services: [{ Name: "s", Checks: [check] }] },
    };
  };
  const cluster = new Cluster(withCheck({}), 0);
  cluster.addNode({
    Attributes: { "kernel.name": "linux", "consul.version": "1.20.0", "nomad.service_discovery": "true" },
  });
  cluster.evaluateJob();
  cluster.becomeHealthy();
  cluster.release("a", withCheck(change));
  expect(
    cluster
      .live()
      .map(({ Job }) => Job.Version)
      .sort(),
  ).toEqual(versions);
});
