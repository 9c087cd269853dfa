// Releases that keep the broken tasks of a failed one, and change something else.
import { afterEach, describe, expect, test } from "@jest/globals";

import { BeatingCluster, jobOf } from "../nodes/beating-cluster.js";

const NEVER = { ReschedulePolicy: { Attempts: 0, Unlimited: false } };
const ONCE = { ReschedulePolicy: { Attempts: 1, Unlimited: false, Interval: 3600e9, Delay: 5e9 } };
const LATE = { ReschedulePolicy: { Unlimited: true, Delay: 600e9, DelayFunction: "constant" } };
const SYSTEM = { Type: "system" };

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

function version(RELEASE: string, group: object, fields = {}) {
  const job = jobOf("web", { Update: { MaxParallel: 1 }, ...group }, fields);
  job.TaskGroups[0].Tasks = job.TaskGroups[0].Tasks.map((task) => ({ ...task, Env: { RELEASE } }));
  return job;
}

const copiesOf = (release: string) =>
  cluster.live("web").filter(({ Job }) => Job.TaskGroups[0].Tasks[0].Env.RELEASE === release);
const deployment = async () => (await cluster.server.get("/v1/job/web/deployment")).json;

/** Gives the copies of the new tasks this outcome for ten seconds, and returns the status of the deployment. */
async function release(job: object, ClientStatus: string, Healthy = false): Promise<string> {
  await cluster.register(job);
  for (let second = 0; second < 10; second++) {
    const DeploymentStatus = { Healthy, Timestamp: new Date(cluster.clock.nowMs()).toISOString() };
    for (const alloc of copiesOf("new")) await cluster.report(alloc, ClientStatus, { DeploymentStatus });
    for (const alloc of copiesOf("old").filter((one) => one.ClientStatus === "pending"))
      await cluster.report(alloc, "running", { DeploymentStatus: { ...DeploymentStatus, Healthy: true } });
    await cluster.pass(1);
  }
  const { ID, Status } = await deployment();
  if (!Healthy) await cluster.server.ask("PUT", `/v1/deployment/fail/${ID}`, { DeploymentID: ID });
  await cluster.pass(1);
  return Status;
}

const tagged = (step: number) => ({ Services: [{ Name: "web", Provider: "nomad", Tags: [`step-${step}`] }] });
const CHANGES: [string, (step: number) => object][] = [
  ["nothing", () => ({})],
  ["`meta`", (step) => ({ Meta: { step: String(step) } })],
  ["a tag", tagged],
  ["the `update` block", (step) => ({ Update: { MaxParallel: 1, MinHealthyTime: step * 1e9 } })],
];

describe.each([
  ["2 copies that are never rescheduled", { Count: 2, ...NEVER }, {}, "failed"],
  ["3 copies that are never rescheduled", { Count: 3, ...NEVER }, {}, "failed"],
  ["3 copies with one attempt", { Count: 3, ...ONCE }, {}, "failed"],
  ["3 copies with a long delay", { Count: 3, ...LATE }, {}, "failed"],
  ["3 copies with the default policy", { Count: 3 }, {}, "failed"],
  ["3 copies that run unhealthy", { Count: 3, ...NEVER }, {}, "running"],
  ["a system job", {}, SYSTEM, "failed"],
  ["a system job that runs unhealthy", {}, SYSTEM, "running"],
])("after a failed release of %s", (_, group, fields, status) => {
  const counts = "Count" in group ? [["the count", (step: number) => ({ Count: group.Count + (step % 2) })]] : [];
  test.each([...CHANGES, ...counts])("releases that change %s stop no further old copy", async (_, change) => {
    cluster = await BeatingCluster.start();
    const { length } = await cluster.run(version("old", group, fields));
    await release(version("new", group, fields), status);
    const serving = [copiesOf("old").length];
    for (const step of [1, 2, 3]) {
      await release(version("new", { ...group, ...change(step) }, fields), status);
      serving.push(copiesOf("old").length);
    }
    // The node of a system job's failed copy gets the old version back.
    const lost = fields === SYSTEM && status === "failed" ? 0 : 1;
    expect(serving).toEqual(Array(4).fill(length - lost));
  });
});

test.each([NEVER, LATE])("once the cause is gone, such a release ends with all copies: %j", async (policy) => {
  const group = { Count: 3, ...policy };
  cluster = await BeatingCluster.start();
  await cluster.run(version("old", group));
  await release(version("new", group), "failed");
  expect(await release(version("new", { ...group, ...tagged(1) }), "running", true)).toBe("successful");
  expect([copiesOf("old").length, copiesOf("new").length]).toEqual([0, 3]);
});

test("it also replaces a failed copy that is left when the last old one has gone by itself", async () => {
  const group = { Count: 3, ...NEVER };
  cluster = await BeatingCluster.start();
  await cluster.run(version("old", group));
  await release(version("new", { ...group, Update: { MaxParallel: 2 } }), "failed");
  await cluster.register(version("new", group));
  await cluster.server.ask("PUT", `/v1/allocation/${copiesOf("old")[0].ID}/stop`);
  expect(await release(version("new", group), "running", true)).toBe("successful");
  expect(copiesOf("new")).toHaveLength(3);
});

test("a release that stops no copy leaves a failed one to its `reschedule` block", async () => {
  const group = { Count: 2, ...NEVER };
  cluster = await BeatingCluster.start();
  await cluster.report((await cluster.run(version("new", group)))[0], "failed");
  expect(await release(version("new", { ...group, ...tagged(1) }), "running", true)).toBe("successful");
  expect(copiesOf("new")).toHaveLength(1);
});

describe.each([
  ["the same count", 3, 2],
  ["a higher count", 4, 3],
])("after a failed release with %s", (_, Count, serving) => {
  test.each([
    ["is not rescheduled", NEVER],
    ["is due for its reschedule", {}],
  ])("whose failed copy %s, later releases stop no further old copy", async (_, policy) => {
    cluster = await BeatingCluster.start();
    await cluster.run(version("old", { Count: 3, ...policy }));
    for (const step of [0, 1, 2, 3]) {
      await release(version("new", { Count, ...policy, ...tagged(step) }), "failed");
      expect([step, copiesOf("old").length]).toEqual([step, serving]);
      await cluster.pass(130);
    }
  });
});

test.each([
  ["has no verdict", undefined, 1],
  ["is unhealthy", false, 1],
  ["is healthy", true, 0],
])(
  "while the first new copy %s, the replacement of an old one has its own version if need be",
  async (_, Healthy, old) => {
    cluster = await BeatingCluster.start();
    const verdict = (isHealthy: boolean) => ({
      DeploymentStatus: { Healthy: isHealthy, Timestamp: new Date(cluster.clock.nowMs()).toISOString() },
    });
    await cluster.register(version("old", { Count: 2 }));
    for (const alloc of copiesOf("old")) await cluster.report(alloc, "running", verdict(true));
    await cluster.pass(1);
    await cluster.register(version("new", { Count: 2 }));
    const [last] = copiesOf("old");
    await cluster.report(copiesOf("new")[0], "running", Healthy === undefined ? {} : verdict(Healthy));
    await cluster.server.ask("PUT", `/v1/allocation/${last.ID}/stop`);
    await cluster.pass(3);
    expect(copiesOf("old").filter(({ ID }) => ID !== last.ID)).toHaveLength(old);
  },
);
