// Releases that no command watches. The test is the node, and reports the health of the copies.
import { afterEach, describe, expect, test } from "@jest/globals";
import { jobKey } from "@steppe/state";
import { terminalStatus } from "@steppe/structs";

import { secretOf } from "../handlers/fixture.js";
import { batchJob, NODE } from "../handlers/jobs/history-cluster.js";
import { ProblemCluster } from "./problem-cluster.js";

let site: ProblemCluster;
afterEach(() => site.stop());

const group = (Name: string, LOGIN: string, fields = {}) => ({
  Name,
  // An unhealthy copy that is never replaced fails its deployment at once.
  ReschedulePolicy: { Attempts: 0, Unlimited: false },
  Update: { MaxParallel: 1, HealthyDeadline: 300e9, ProgressDeadline: 600e9 },
  Tasks: [{ Name: "t", Driver: "mock_driver", Env: { LOGIN }, Resources: { CPU: 1, MemoryMB: 10 } }],
  ...fields,
});

const rowsOf = <Table extends "allocations" | "deployments">(table: Table) =>
  site.cluster.server.state.byIndex(table, "byJob", jobKey("default", "shop"));
const currentJob = () => site.cluster.server.state.get("jobs", jobKey("default", "shop"));
const logins = () => currentJob().TaskGroups.map(({ Name, Tasks }) => `${Name} ${Tasks[0].Env.LOGIN}`);

/** A copy that is `starting` fails its check, and has no verdict yet. */
async function report(healthOf: Record<string, "healthy" | "starting" | "unhealthy">): Promise<void> {
  const { server, clock } = site.cluster;
  const send = async (Allocs: object[]): Promise<void> => {
    await server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
    await site.pass(1);
  };
  const stopped = rowsOf("allocations").filter(({ DesiredStatus }) => DesiredStatus === "stop");
  await send(stopped.map(({ ID, TaskStates }) => ({ ID, ClientStatus: "complete", TaskStates })));
  const live = rowsOf("allocations").filter((one) => !terminalStatus(one) && healthOf[one.TaskGroup]);
  const StartedAt = new Date(clock.nowMs()).toISOString();
  await send(
    live.map(({ ID, TaskGroup }) => {
      const Healthy = healthOf[TaskGroup] === "healthy";
      const TaskStates = { t: { State: "running", StartedAt, Health: Healthy ? "healthy" : "unhealthy" } };
      const verdict = healthOf[TaskGroup] !== "starting" && { DeploymentStatus: { Healthy, Timestamp: StartedAt } };
      return { ID, ClientStatus: "running", TaskStates, ...verdict };
    }),
  );
}

describe("a job with auto_revert", () => {
  async function releaseTwice(): Promise<void> {
    site = await ProblemCluster.start();
    await site.setUpAlerts();
    const release = (login: string) =>
      site.cluster.register({ ID: "shop", TaskGroups: [group("web", login, { Update: { AutoRevert: true } })] });
    await release("old");
    await report({ web: "healthy" });
    await release("new");
  }

  test("is listed and sent after its revert, although it is healthy, and ends after ten minutes", async () => {
    await releaseTwice();
    await report({ web: "unhealthy" });
    await report({ web: "healthy" });
    await site.pass(180);
    expect(logins()).toEqual(["web old"]);
    expect(await site.problems()).toMatchObject([
      { Detail: expect.stringContaining("unhealthy allocations"), Command: "steppe job deployments shop" },
    ]);
    expect(site.cluster.server.state.get("jobs", jobKey("default", "shop")).Stable).toBe(true);
    expect(site.receiver.alerts).toEqual([
      "WARNING: Job shop has a failed deployment of version 1, which was reverted",
    ]);
    await site.pass(450);
    expect(await site.problems()).toEqual([]);
  });

  test("is critical while the revert's copy does not work", async () => {
    await releaseTwice();
    await report({ web: "unhealthy" });
    await report({ web: "starting" });
    await site.pass(180);
    expect(site.receiver.alerts).toEqual(["CRITICAL: Job shop has not recovered yet (0 of 1 healthy)"]);
  });

  test("is not listed while a good release starts", async () => {
    await releaseTwice();
    await report({ web: "starting" });
    await site.pass(180);
    expect(await site.problems()).toEqual([]);
  });

  test("is no longer listed once another version runs", async () => {
    await releaseTwice();
    await report({ web: "unhealthy" });
    await site.cluster.register({ ID: "shop", TaskGroups: [group("web", "corrected")] });
    await report({ web: "healthy" });
    expect(await site.problems()).toEqual([]);
  });

  test("is not listed if a user has failed the deployment", async () => {
    await releaseTwice();
    const { ID } = rowsOf("deployments").find(({ JobVersion }) => JobVersion === 1);
    await site.cluster.ok("PUT", `/v1/deployment/fail/${ID}`, {});
    await report({ web: "healthy" });
    expect([logins(), await site.problems()]).toEqual([["web old"], []]);
  });
});

test("an outage ends when a copy works, and not when a new version begins", async () => {
  site = await ProblemCluster.start();
  await site.setUpAlerts();
  const release = (login: string) => site.cluster.register({ ID: "shop", TaskGroups: [group("web", login)] });
  await release("old");
  await report({ web: "healthy" });
  await site.cluster.exit("shop", 1);
  await site.pass(140);
  expect(site.receiver.alerts).toEqual([expect.stringMatching(/^CRITICAL/)]);
  await release("new");
  await report({ web: "starting" });
  await site.pass(180);
  expect([site.receiver.alerts.length, await site.summaries()]).toEqual([
    1,
    ["critical: Job shop has not recovered yet (0 of 1 healthy)"],
  ]);
  await report({ web: "healthy" });
  await site.pass(90);
  expect(site.receiver.alerts.at(-1)).toMatch(/^ENDED/);
});

describe("a release whose command has not reached a schedule", () => {
  const schedule = (revision: string) =>
    site.cluster.register(
      batchJob("shop-report-schedule", {
        Periodic: { Enabled: true, SpecType: "cron", Spec: "0 0 29 2 *" },
        Meta: { compose_project: "shop", compose_revision: revision },
      }),
    );

  test("a user's revert to an automatic one has the schedules of that time, and not the last release's", async () => {
    site = await ProblemCluster.start();
    const release = (login: string, revision?: string) =>
      site.cluster.register({
        ID: "shop",
        Meta: { compose_project: "shop" },
        ComposeRelease: revision && { Released: ["web"], Schedules: { "shop-report-schedule": revision } },
        TaskGroups: [group("web", login)],
      });
    await release("first", "1");
    await schedule("1");
    await report({ web: "healthy" });
    await release("broken", "2");
    await release("first");
    await release("third", "3");
    await schedule("3");
    await site.cluster.ok("PUT", "/v1/job/shop/revert", { JobID: "shop", JobVersion: 2 });
    expect(currentJob().ComposeRelease).toMatchObject({
      Released: ["web"],
      Schedules: { "shop-report-schedule": "1" },
    });
  });

  test.each([
    ["runs it again", "2"],
    ["chooses another version", "0"],
  ])("is sent after ten minutes, and ends when the user %s", async (_name, revision) => {
    site = await ProblemCluster.start();
    await site.setUpAlerts();
    await schedule("1");
    await site.cluster.register({
      ID: "shop",
      Meta: { compose_project: "shop" },
      ComposeRelease: { Released: ["web"], Schedules: { "shop-report-schedule": "2" } },
      TaskGroups: [group("web", "new")],
    });
    await report({ web: "healthy" });
    await site.pass(560);
    expect(await site.problems()).toEqual([]);
    await site.pass(200);
    expect(site.receiver.alerts).toEqual(["WARNING: Job shop has a release that has not reached its schedules"]);
    await schedule(revision);
    await site.pass(30);
    expect(await site.problems()).toEqual([]);
  });
});

describe("an outage that outlasts its deployment", () => {
  /** The node gives no second verdict. */
  async function reportChecks(Health: string): Promise<void> {
    const Allocs = rowsOf("allocations")
      .filter((one) => !terminalStatus(one))
      .map(({ ID, TaskStates }) => ({ ID, ClientStatus: "running", TaskStates: { t: { ...TaskStates.t, Health } } }));
    await site.cluster.server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
    await site.pass(200);
  }

  test.each([
    ["a copy that has run before", group("web", "old", { Update: { MinHealthyTime: 1e9 } }), "ENDED", "CRITICAL"],
    ["a new copy", group("web", "new"), "NOW WARNING", "NOW CRITICAL"],
  ])("ends when %s works, and the next one is sent", async (_name, next, recovery, relapse) => {
    site = await ProblemCluster.start();
    await site.setUpAlerts();
    await site.cluster.register({ ID: "shop", TaskGroups: [group("web", "old")] });
    await report({ web: "healthy" });
    await site.cluster.register({ ID: "shop", TaskGroups: [next] });
    await report({ web: "unhealthy" });
    await site.pass(180);
    await reportChecks("healthy");
    expect((await site.problems()).map(({ Summary, Detail }) => `${Summary} ${Detail}`)).toEqual(
      recovery === "ENDED" ? [] : [expect.stringMatching(/1 of 1 healthy.*it works now, but/)],
    );
    await reportChecks("unhealthy");
    expect(site.receiver.alerts.map((text) => text.split(":")[0])).toEqual(["CRITICAL", recovery, relapse]);
  });

  test("is not named as the cause when a copy that has run before it crashes later", async () => {
    site = await ProblemCluster.start();
    await site.cluster.register({ ID: "shop", TaskGroups: [group("web", "old")] });
    await report({ web: "healthy" });
    await site.cluster.register({ ID: "shop", TaskGroups: [group("web", "old", { Update: { MinHealthyTime: 1e9 } })] });
    await report({ web: "unhealthy" });
    await reportChecks("healthy");
    const Time = site.cluster.clock.nowMs() * 1e6;
    const Events = [
      { Type: "Terminated", ExitCode: 1, Time },
      { Type: "Restarting", RestartReason: "Restart within policy", Time },
    ];
    const [{ ID }] = rowsOf("allocations");
    const Allocs = [{ ID, ClientStatus: "pending", TaskStates: { t: { State: "pending", Restarts: 3, Events } } }];
    await site.cluster.server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
    expect(await site.summaries()).toEqual(["critical: Job shop is crashing (0 of 1 healthy)"]);
  });
});

describe("the revert of a Compose release that has changed a password", () => {
  /** `web` works with the new value, and `worker` fails the release. */
  async function revert(newWeb = {}, webHealth: "healthy" | "starting" = "healthy", seconds = 0): Promise<void> {
    site = await ProblemCluster.start();
    const release = (login: string, web = {}) =>
      site.cluster.register({
        ID: "shop",
        Meta: { compose_project: "shop" },
        ComposeRelease: { Released: ["web", "worker"] },
        TaskGroups: [group("web", login, web), group("worker", login)],
      });
    await release("old");
    await report({ web: "healthy", worker: "healthy" });
    await release("new", newWeb);
    await report({ web: webHealth });
    await site.pass(seconds);
    if (currentJob().Version === 1) await report({ worker: "unhealthy" });
    expect(logins()).toEqual(["web old", "worker old"]);
  }

  test("goes forward when its checks have failed for much longer than the new copy has needed", async () => {
    await revert();
    await report({ web: "starting", worker: "starting" });
    await site.pass(25);
    expect(currentJob().Version).toBe(2);
    await site.pass(20);
    expect(logins()).toEqual(["web new", "worker old"]);
    await report({ web: "healthy", worker: "healthy" });
    expect(await site.problems()).toMatchObject([
      { Summary: expect.stringContaining("a mix of two releases"), Detail: expect.stringContaining("no longer works") },
    ]);
  });

  const Checks = [{ Type: "script", Command: "login", TaskName: "t", Interval: 10e9, Timeout: 1e9 }];
  const CHECKED = { Services: [{ Name: "web", Provider: "nomad", Checks }] };

  test.each([
    [30, "web new"],
    [70, "web old"],
  ])("after %d seconds in which a service has not become healthy, ends with %s", async (seconds, web) => {
    await revert(CHECKED, "starting", seconds);
    await report({ web: "starting", worker: "healthy" });
    await site.pass(140);
    expect(logins()).toEqual([web, "worker old"]);
  });

  test.each([
    ["healthy", 3, "web new"],
    ["starting", 4, "web old"],
  ] as const)("ends, if the untried version is %s, with version %d and %s", async (health, version, web) => {
    await revert(CHECKED, "starting", 30);
    await report({ web: "starting", worker: "healthy" });
    await site.pass(70);
    await report({ web: health, worker: "healthy" });
    await site.pass(50);
    expect(logins()).toEqual(["web new", "worker old"]);
    await site.pass(20);
    await report({ web: health, worker: "healthy" });
    await site.pass(300);
    expect([currentJob().Version, logins()]).toEqual([version, [web, "worker old"]]);
  });

  test("lets an untried version go on starting when another service fails the deployment", async () => {
    await revert(CHECKED, "starting", 30);
    await report({ web: "starting", worker: "healthy" });
    await site.pass(70);
    await report({ web: "starting" });
    await report({ worker: "unhealthy" });
    expect(logins()).toEqual(["web new", "worker old"]);
  });

  test("goes forward when its deployment fails, and only once", async () => {
    await revert();
    await report({ web: "unhealthy", worker: "healthy" });
    expect(logins()).toEqual(["web new", "worker old"]);
    await report({ web: "unhealthy" });
    await site.pass(300);
    expect(currentJob().Version).toBe(3);
  });

  test.each([
    ["the old values work", { web: "healthy", worker: "healthy" }],
    ["only a service fails that has not worked with the new ones", { web: "healthy", worker: "unhealthy" }],
  ] as const)("stays if %s", async (_name, health) => {
    await revert();
    await report(health);
    await site.pass(300);
    expect(currentJob().Version).toBe(2);
  });

  test("does not go forward to a service name that another namespace has taken since", async () => {
    const Services = [{ Name: "orders", Provider: "nomad" }];
    await revert({ Services });
    await site.cluster.ok("PUT", "/v1/namespace", { Name: "other" });
    await site.cluster.register({ ID: "api", Namespace: "other", TaskGroups: [group("api", "", { Services })] });
    await report({ web: "unhealthy", worker: "healthy" });
    expect(currentJob().Version).toBe(2);
    expect(rowsOf("deployments").map(({ StatusDescription }) => StatusDescription)).toContainEqual(
      expect.stringContaining("not rolling forward: another namespace has the service name orders"),
    );
  });
});
