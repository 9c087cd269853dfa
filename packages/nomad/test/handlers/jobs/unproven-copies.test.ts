// What the next release does with copies that a failed deployment has left running, and that have never been healthy.
import { afterEach, describe, expect, test } from "@jest/globals";
import { PROJECT_META } from "@steppe/structs";

import { BeatingCluster, jobOf } from "../nodes/beating-cluster.js";

const SYSTEM = { Type: "system" };
const SOON = { ReschedulePolicy: { Unlimited: true, Delay: 5e9, DelayFunction: "constant" } };
const LATE = { ReschedulePolicy: { Unlimited: true, Delay: 600e9, DelayFunction: "constant" } };

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

function version(RELEASE: string, group = {}, fields = {}) {
  const job = jobOf("web", { Update: { MaxParallel: 1 }, ...group }, fields);
  job.TaskGroups[0].Tasks = job.TaskGroups[0].Tasks.map((task) => ({ ...task, Env: { RELEASE } }));
  return job;
}

const copiesOf = (release: string) =>
  cluster.live("web").filter(({ Job }) => Job.TaskGroups[0].Tasks[0].Env.RELEASE === release);
const idsOf = (release: string): string[] => copiesOf(release).map(({ ID }) => ID);
const deployment = async () => (await cluster.server.get("/v1/job/web/deployment")).json;
const tagged = { Services: [{ Name: "web", Provider: "nomad", Tags: ["next"] }] };

interface Condition {
  readonly status?: string;
  readonly Health: string;
  readonly verdict?: boolean;
}
const BRIEFLY_UP = { Health: "starting", verdict: false };
const WITHOUT_VERDICT = { Health: "starting" };
const HANGING = { Health: "unhealthy", verdict: false };
const RESTARTING = { ...HANGING, status: "pending" };
const FAILED = { ...HANGING, status: "failed" };
const RECOVERED = { Health: "healthy", verdict: false };
const HEALTHY = { Health: "healthy", verdict: true };

async function report(copies: object[], { status = "running", Health, verdict }: Condition): Promise<void> {
  const Timestamp = new Date(cluster.clock.nowMs()).toISOString();
  const TaskStates = { t: { State: status === "failed" ? "dead" : status, Health } };
  const judged = verdict !== undefined && { DeploymentStatus: { Healthy: verdict, Timestamp } };
  for (const alloc of copies) await cluster.report(alloc, status, { TaskStates, ...judged });
  await cluster.pass(2);
}

async function run(Job: object): Promise<void> {
  expect((await cluster.server.ask("PUT", "/v1/jobs", { Job, RetryFailed: true })).status).toBe(200);
  await cluster.pass(2);
}

async function fail(condition: Condition, copies = copiesOf("new")): Promise<void> {
  await report(copies, condition);
  const { ID } = await deployment();
  await cluster.server.ask("PUT", `/v1/deployment/fail/${ID}`, { DeploymentID: ID });
  await cluster.pass(1);
}

async function failRelease(condition: Condition, group = {}, fields = {}): Promise<void> {
  cluster = await BeatingCluster.start();
  await cluster.run(version("old", group, fields));
  await run(version("new", group, fields));
  await fail(condition);
}

describe.each([
  ["a service", { Count: 3 }, {}],
  ["a system job", {}, SYSTEM],
])("in %s", (_, group, fields) => {
  describe.each([
    ["is briefly up", BRIEFLY_UP],
    ["is briefly up and has no verdict", WITHOUT_VERDICT],
    ["hangs", HANGING],
    ["waits for its restart", RESTARTING],
  ])("a copy that %s is replaced before any that serves", (_, condition) => {
    test.each([
      ["the same file", () => ({})],
      ["a change in place", () => tagged],
      ["other tasks", (step: number) => ({ Meta: { step: String(step) } })],
    ])("by %s", async (_, change) => {
      await failRelease(condition, group, fields);
      const serving = idsOf("old");
      for (const step of [1, 2]) {
        const [broken] = idsOf("new");
        await run(version("new", { ...group, ...change(step) }, fields));
        expect(idsOf("old")).toEqual(serving);
        expect(idsOf("new")).toEqual([expect.not.stringMatching(broken)]);
        await fail(condition);
      }
    });
  });

  test("other tasks begin with the copy that is briefly up, and not with one that has passed", async () => {
    cluster = await BeatingCluster.start();
    await cluster.run(version("old", group, fields));
    await run(version("new", group, fields));
    const [passed] = idsOf("new");
    await report(copiesOf("new"), HEALTHY);
    const others = copiesOf("new").filter(({ ID }) => ID !== passed);
    await fail(BRIEFLY_UP, others);
    await run(version("next", group, fields));
    expect([idsOf("old").length, idsOf("new"), idsOf("next").length]).toEqual([1, [passed], 1]);
  });

  test("a copy that is healthy by now is updated in place", async () => {
    await failRelease(RECOVERED, group, fields);
    const [recovered] = idsOf("new");
    await run(version("new", group, fields));
    expect(idsOf("new")).toContain(recovered);
  });

  test("the retry of a first release needs no canary, and replaces one copy at a time", async () => {
    const job = version("new", { ...group, Update: { MaxParallel: 1, Canary: 1 } }, fields);
    cluster = await BeatingCluster.start();
    await run(job);
    await fail(HANGING);
    const hanging = idsOf("new");
    await run(job);
    for (const count of [1, 2, 3]) {
      const replacements = copiesOf("new").filter(({ ID }) => !hanging.includes(ID));
      expect(replacements).toHaveLength(count);
      await report(replacements, HEALTHY);
    }
    expect(await deployment()).toMatchObject({ JobVersion: 1, Status: "successful" });
  });

  test("the copy of a superseded deployment stays, until a deployment has failed with it", async () => {
    cluster = await BeatingCluster.start();
    await cluster.run(version("old", group, fields));
    await run(version("new", group, fields));
    await report(copiesOf("new"), { Health: "unhealthy" });
    const [hanging] = idsOf("new");
    const next = version("new", { ...group, ...tagged }, fields);
    await run(next);
    expect(idsOf("new")).toEqual([hanging]);
    await fail(HANGING);
    await run(next);
    expect(idsOf("new")).toEqual([expect.not.stringMatching(hanging)]);
  });
});

test.each([1, 3])("none of %d unproven copies is rescheduled after the retry has failed", async (Count) => {
  cluster = await BeatingCluster.start();
  for (const _ of [1, 2]) {
    await run(version("new", { Count, ...SOON }));
    await fail(BRIEFLY_UP);
  }
  await report(copiesOf("new"), FAILED);
  await cluster.pass(30);
  expect(idsOf("new")).toEqual([]);
  await cluster.server.ask("PUT", "/v1/job/web/evaluate", { JobID: "web", EvalOptions: { ForceReschedule: true } });
  await cluster.pass(2);
  expect(idsOf("new")).toHaveLength(Count);
});

test("a file with a lower count replaces the failed copy that stays, in a deployment", async () => {
  cluster = await BeatingCluster.start();
  await run(version("new", { Count: 2, ...LATE }));
  await fail(FAILED);
  await run(version("new", { Count: 1, ...LATE }));
  expect(await deployment()).toMatchObject({ JobVersion: 1, Status: "running" });
  await report(copiesOf("new"), HEALTHY);
  expect([(await deployment()).Status, idsOf("new").length]).toEqual(["successful", 1]);
});

test.each([
  ["has recovered", RECOVERED],
  ["is still recovering", HANGING],
])("`job scale` does not restart a database that %s", async (_, condition) => {
  await failRelease(condition, { EphemeralDisk: { Sticky: true } });
  const [database] = idsOf("new");
  await cluster.server.ask("PUT", "/v1/job/web/scale", { Target: { Group: "g" }, Count: 2 });
  await cluster.pass(2);
  expect(idsOf("new")).toHaveLength(2);
  expect(idsOf("new")).toContain(database);
});

test("a corrected check reaches the copies in place, and stops none that serves", async () => {
  const checked = (Path: string) => ({
    Count: 3,
    Networks: [{ DynamicPorts: [{ Label: "http" }] }],
    Services: [
      {
        Name: "web",
        Provider: "nomad",
        PortLabel: "http",
        Checks: [{ Type: "http", Path, Interval: 5e9, Timeout: 2e9 }],
      },
    ],
  });
  await failRelease(WITHOUT_VERDICT, checked("/wrong"));
  const before = [idsOf("old"), idsOf("new")];
  await run(version("new", checked("/right")));
  expect([idsOf("old"), idsOf("new")]).toEqual(before);
  expect(copiesOf("new")[0].Job.Version).toBe(2);
});

test("a failed change in place is undone in place", async () => {
  cluster = await BeatingCluster.start();
  await cluster.run(version("new", { Count: 2 }));
  const before = idsOf("new");
  await run(version("new", { Count: 2, ...tagged }));
  await fail(HANGING);
  await run(version("new", { Count: 2 }));
  expect(idsOf("new")).toEqual(before);
});

test("a copy of a Compose project is updated in place", async () => {
  const project = { Meta: { [PROJECT_META]: "web" } };
  await failRelease(HANGING, {}, project);
  const before = idsOf("new");
  await run(version("new", tagged, project));
  expect([idsOf("new"), copiesOf("new")[0].Job.Version]).toEqual([before, 2]);
});
