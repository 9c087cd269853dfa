import { describe, expect, test } from "@jest/globals";
import { type Allocation, canonicalizeJob, type Deployment, type Evaluation, type Job } from "@steppe/structs";

import { allocationProblems } from "../../../src/handlers/allocations/allocation-problems.js";
import { withCrashingUntil } from "../../../src/handlers/allocations/crash.js";
import { healthOf, type JobFacts } from "../../../src/handlers/jobs/job-health.js";

const NOW_MS = Date.parse("2026-05-01T12:00:00Z");
const agoNs = (seconds: number): number => (NOW_MS - seconds * 1000) * 1e6;

const job = (more: object = {}): Job =>
  ({
    ...canonicalizeJob({ ID: "web", TaskGroups: [{ Name: "g", Count: 1, Tasks: [{ Name: "t", Driver: "mock" }] }] }),
    ...{ Status: "running", Version: 3, ...more },
  }) as Job;

const event = (Type: string, seconds: number, more: object = {}) => ({
  ...{ Type, Time: agoNs(seconds), ExitCode: 0, Signal: 0, Details: {}, DisplayMessage: Type, ...more },
});

/** An allocation whose task has these events. */
const allocation = (ClientStatus: string, Restarts = 0, Events: object[] = [], more: object = {}): Allocation =>
  ({
    ...{ ID: "a1", Name: "web.g[0]", DesiredStatus: "run", ClientStatus, Job: job() },
    TaskStates: { t: { State: ClientStatus === "pending" ? "pending" : "running", Restarts, Events } },
    ...more,
  }) as unknown as Allocation;

const state = (facts: Partial<JobFacts>): string[] => {
  const found = healthOf({
    ...{ job: job(), allocations: [], deployment: undefined, evaluations: [], lastRun: undefined, nowMs: NOW_MS },
    ...facts,
  });
  return [found.State, found.Description];
};

const deployment = (Status: string, group: object = {}): Deployment =>
  ({ JobVersion: 3, Status, StatusDescription: "why", TaskGroups: { g: { DesiredCanaries: 0, ...group } } }) as never;

const ended = (seconds: number, ExitCode = 1) => event("Terminated", seconds, { ExitCode });

describe("how a job is", () => {
  test("a migration that is recorded as run is complete, although its last allocation has failed", () => {
    const migration = job({ Type: "batch", Status: "dead", Meta: { compose_project: "shop" } });
    const record = { ...migration, Version: 4, TaskGroups: [{ ...migration.TaskGroups[0], Count: 0 }] };
    const allocations = [allocation("failed", 0, [ended(30)], { Job: migration })];
    expect([migration, record].map((job) => state({ job, allocations })[0])).toEqual(["failed", "complete"]);
  });

  test("a copy that has outlived its replacement counts, and not twice while both run", () => {
    const old = allocation("running", 0, [], { NextAllocation: "a2" });
    for (const [ClientStatus, DesiredStatus] of [
      ["failed", "stop"],
      ["running", "run"],
    ])
      expect(state({ allocations: [old, allocation(ClientStatus, 0, [], { ID: "a2", DesiredStatus })] })).toEqual([
        "healthy",
        "",
      ]);
    const both = [old, allocation("running", 0, [], { ID: "a2" })];
    const TaskGroups = [{ ...job().TaskGroups[0], Count: 2 }];
    expect(state({ job: job({ TaskGroups }), allocations: both })[1]).toMatch(/^1 of 2 run/);
  });

  test("a copy that has missed its healthy_deadline is well once it serves, unless its deployment depends on it", () => {
    const late = (Health?: string) =>
      allocation("running", 0, [], {
        ...{ TaskGroup: "g", DeploymentID: "d1", DeploymentStatus: { Healthy: false }, CreateIndex: 5 },
        TaskStates: { t: { State: "running", Restarts: 0, Events: [], Health } },
      });
    const health = (Health: string | undefined, status: string, CreateIndex = 4) =>
      healthOf({
        ...{ job: job(), allocations: [late(Health)], evaluations: [], lastRun: undefined, nowMs: NOW_MS },
        deployment: { ...deployment(status), ID: "d1", CreateIndex },
      });
    // A failed deployment does not keep a copy from being rescheduled that has run before it.
    expect(health("healthy", "failed", 6).Unhealthy).toEqual({});
    expect(health("healthy", "successful")).toMatchObject({ State: "healthy", Description: "" });
    expect(health("healthy", "successful").Unhealthy).toEqual({});
    for (const [reported, status] of [
      ["unhealthy", "successful"],
      [undefined, "successful"],
      ["healthy", "running"],
      ["healthy", "failed"],
    ] as const)
      expect(health(reported, status)).toMatchObject({ Unhealthy: { g: 1 }, Problems: [{ Kind: "unhealthy" }] });
  });

  test("a service whose deployment has failed before its first placement does not pass for stopped", () => {
    expect(state({ job: job({ Status: "dead" }), deployment: deployment("failed") })).toEqual([
      "degraded",
      "its deployment failed: why",
    ]);
  });

  test("a system job that runs on no node is not healthy, unless its count is 0", () => {
    expect(state({ job: job({ Type: "system" }) })).toEqual(["pending", "no eligible node suits it"]);
    const TaskGroups = [{ ...job().TaskGroups[0], Count: 0 }];
    expect(state({ job: job({ Type: "system", TaskGroups }) })[0]).toBe("healthy");
  });

  test("a batch job is judged by the run of its newest version", () => {
    const version = (JobModifyIndex: number) => job({ Type: "batch", Status: "dead", JobModifyIndex });
    const run = (status: string, index: number) => allocation(status, 0, [], { ID: `a${index}`, Job: version(index) });
    expect(state({ job: version(2), allocations: [run("failed", 1), run("complete", 2)] })[0]).toBe("complete");
    expect(state({ job: version(2), allocations: [run("complete", 1), run("failed", 2)] })[0]).toBe("failed");
  });

  test("the cause of a crash is the latest, and that of the allocation that it names", () => {
    const crash = (ID: string, seconds: number, code: number) =>
      allocation("pending", 2, [ended(seconds, code), event("Restarting", seconds)], { ID, Name: ID });
    expect(state({ allocations: [crash("a", 3, 7), crash("b", 2, 9)] })[1]).toBe(
      "b and 1 more restarted 2 times: t exited with code 9",
    );
  });

  test("a service that ends and is started again and again is crashing, also while it runs or waits", () => {
    const running = allocation("running", 218, [event("Started", 25), ended(20, 3), event("Started", 4)]);
    expect(state({ allocations: [running], deployment: deployment("failed") })).toEqual([
      "crashing",
      "web.g[0] restarted 218 times: t exited with code 3",
    ]);
    const waiting = allocation("pending", 1, [ended(2), event("Restarting", 2)]);
    expect(state({ allocations: [waiting] })[0]).toBe("crashing");
  });

  test("allocations that run but are not well are counted by group, also while others of the job are well", () => {
    const of = (TaskGroup: string, Healthy: boolean, Restarts = 0) =>
      allocation("running", Restarts, [ended(20)], {
        ID: `${TaskGroup}${Healthy}`,
        TaskGroup,
        DeploymentStatus: { Healthy },
      });
    const allocations = [of("a", false), of("a", true), of("b", true, 9), of("c", true)];
    const facts = {
      job: job(),
      allocations,
      deployment: undefined,
      evaluations: [],
      lastRun: undefined,
      nowMs: NOW_MS,
    };
    expect(healthOf(facts).Unhealthy).toEqual({ a: 1, b: 1 });
  });

  test("a failure of yesterday, a restart that somebody asked for, and a single one do not speak against it", () => {
    for (const alloc of [
      allocation("running", 5, [ended(90_000), event("Started", 89_999)]),
      allocation("running", 5, [event("Restart Signaled", 9), ended(8, 143), event("Started", 7)]),
      allocation("running", 1, [ended(60), event("Started", 59)]),
    ])
      expect(state({ allocations: [alloc] })).toEqual(["healthy", ""]);
  });

  test("what is moved from node to node is crashing, and what is given up has failed", () => {
    const tracker = { RescheduleTracker: { Events: [{ RescheduleTime: agoNs(30) }, { RescheduleTime: agoNs(5) }] } };
    expect(state({ allocations: [allocation("running", 0, [], tracker)] })[0]).toBe("crashing");
    expect(state({ allocations: [allocation("failed", 0, [ended(5)], { ...tracker, TaskGroup: "g" })] })[0]).toBe(
      "crashing",
    );
    expect(state({ allocations: [allocation("failed", 0, [ended(5)])] })).toEqual(["failed", "t exited with code 1"]);
  });

  test("a crash says until when it counts, for the job and for the allocation", () => {
    const crashed = allocation("running", 3, [ended(60), event("Started", 59)]);
    const at = (nowMs: number) => healthOf({ ...NOTHING, job: job(), allocations: [crashed], nowMs });
    const { State, ValidUntil = 0 } = at(NOW_MS);
    expect([State, ValidUntil]).toEqual(["crashing", agoNs(60 - 600)]);
    expect(withCrashingUntil({ ID: "a1" }, crashed)).toEqual({ ID: "a1", CrashingUntil: ValidUntil });
    expect(at(ValidUntil / 1e6)).toEqual({ ...at(NOW_MS + 9e6), State: "healthy", Description: "" });
    expect(withCrashingUntil({ ID: "a1" }, allocation("running"))).toEqual({ ID: "a1" });
  });

  test("a crashing job has recovered a minute after its last failure, unless it lacks a copy", () => {
    const after = (seconds: number, Count = 1) => {
      const allocations = [allocation("running", 3, [ended(seconds), event("Started", seconds - 1)])];
      const TaskGroups = [{ ...job().TaskGroups[0], Count }];
      return healthOf({ ...NOTHING, job: job({ TaskGroups }), allocations, nowMs: NOW_MS }).Recovered;
    };
    expect([after(59), after(61), after(61, 2)]).toEqual([undefined, true, undefined]);
  });

  test("a roll-out, canaries that wait, and a roll-out that failed", () => {
    const allocations = [allocation("running")];
    expect(state({ allocations, deployment: deployment("running") })).toEqual(["deploying", "why"]);
    const canaries = { DesiredCanaries: 1, HealthyAllocs: 1, Promoted: false };
    expect(state({ allocations, deployment: deployment("running", canaries) })[0]).toBe("waits for promotion");
    expect(state({ allocations, deployment: deployment("failed") })).toEqual([
      "degraded",
      "its deployment failed: why",
    ]);
  });

  test("what has no place is pending or degraded, with its reason", () => {
    const metric = { ConstraintFiltered: { "${attr.kernel.name} = plan9": 2 } };
    const evaluations = [
      { Status: "blocked", CreateIndex: 5, FailedTGAllocs: { g: metric } },
    ] as unknown as Evaluation[];
    const reason = "cannot place group g: ${attr.kernel.name} = plan9 on 2 nodes";
    expect(state({ evaluations, deployment: deployment("running") })).toEqual(["pending", reason]);
    const two = job({ TaskGroups: [{ ...job().TaskGroups[0], Count: 2 }] });
    expect(state({ job: two, allocations: [allocation("running")], evaluations })).toEqual([
      "degraded",
      `1 of 2 run: ${reason}`,
    ]);
  });

  test("a crash does not hide a group that has no place", () => {
    const FailedTGAllocs = { db: { ConstraintFiltered: { "missing compatible host volumes": 2 } } };
    const evaluations = [{ Status: "blocked", CreateIndex: 5, FailedTGAllocs }] as unknown as Evaluation[];
    const allocations = [allocation("pending", 3, [ended(30), ended(20), ended(10)])];
    expect(state({ allocations, evaluations })).toEqual([
      "crashing",
      expect.stringMatching(/restarted 3 times: .*; cannot place group db: missing compatible host volumes/),
    ]);
  });

  test("what has come to its end says how", () => {
    const batch = (more: object) => job({ Type: "batch", Status: "dead", ...more });
    expect(state({ job: batch({}), allocations: [allocation("complete")] })[0]).toBe("complete");
    const DesiredTransition = { Migrate: true, MigrateDisablePlacement: true };
    const drained = allocation("complete", 0, [], {
      DesiredStatus: "stop",
      DesiredTransition,
      NodeName: "n1",
      Job: job(),
    });
    expect(state({ job: batch({}), allocations: [drained] })).toEqual([
      "failed",
      "web.g[0] was stopped on n1 before it had finished",
    ]);
    expect(state({ job: batch({}), allocations: [allocation("failed", 0, [ended(9)])] })[0]).toBe("failed");
    expect(state({ job: batch({ Stop: true }), allocations: [allocation("failed")] })[0]).toBe("stopped");
    const periodic = job({ Type: "batch", Periodic: { Enabled: true } });
    const lastRun = healthOf({ ...{ job: batch({}), allocations: [allocation("failed", 0, [ended(9)])] }, ...NOTHING });
    expect(state({ job: periodic, lastRun })[0]).toBe("degraded");
  });
});

describe("an allocation that is placed and does not work", () => {
  const saying = (Type: string, DisplayMessage: string) => event(Type, 5, { DisplayMessage });
  const missing = saying("Template", "Missing: nomad.var.block(nomad/jobs/web)");

  test.each([
    missing,
    saying("Driver", "Downloading image"),
    saying("Downloading Artifacts", "Client is downloading artifacts"),
    saying("Waiting for Volume", "Waiting for allocation a0 to end: volume data allows one writer"),
  ])("a task that waits is pending, with the reason: $DisplayMessage", (last) => {
    const allocations = [allocation("pending", 0, [event("Received", 9), last])];
    const expected = ["pending", `web.g[0]: t is waiting: ${last.DisplayMessage}`];
    expect(state({ allocations })).toEqual(expected);
    expect(state({ allocations, deployment: deployment("running") })).toEqual(expected);
  });

  test("the reason stays after the deployment has failed", () => {
    const allocations = [allocation("pending", 0, [missing, event("Alloc Unhealthy", 1)])];
    expect(state({ allocations, deployment: deployment("failed") })).toEqual([
      "degraded",
      "its deployment failed: why; web.g[0]: t is waiting: Missing: nomad.var.block(nomad/jobs/web)",
    ]);
  });

  const withHook = (Lifecycle: object, hookState: string, main: object) => {
    const Job = job({ TaskGroups: [{ Name: "g", Count: 1, Tasks: [{ Name: "t" }, { Name: "hook", Lifecycle }] }] });
    const TaskStates = { t: { Restarts: 0, ...main }, hook: { State: hookState, Restarts: 0, Events: [] } };
    return state({ job: Job, allocations: [allocation("running", 0, [], { Job, TaskGroup: "g", TaskStates })] });
  };

  test("a running sidecar or prestart task does not hide it, and a poststop task is not waiting", () => {
    expect(withHook({ Hook: "prestart", Sidecar: true }, "running", { State: "pending", Events: [missing] })).toEqual([
      "pending",
      "web.g[0]: t is waiting: Missing: nomad.var.block(nomad/jobs/web)",
    ]);
    expect(withHook({ Hook: "prestart" }, "running", { State: "pending" })).toEqual([
      "pending",
      "web.g[0]: the prestart task hook has not finished",
    ]);
    expect(withHook({ Hook: "poststop" }, "pending", { State: "running" })).toEqual(["healthy", ""]);
  });

  test("a check that fails after the deployment degrades the job", () => {
    const Checks = [{ Name: "alive", Status: "critical", Output: "connection\nrefused\n" }];
    const services = [{ AllocID: "a1", ServiceName: "api", Checks }] as never;
    expect(state({ allocations: [allocation("running")], services, deployment: deployment("successful") })).toEqual([
      "degraded",
      '1 of 1 is unhealthy: web.g[0]: check "alive" of service api fails: connection refused',
    ]);
  });

  test.each([
    ["<HTML><HEAD>", ""],
    ["the database is down", " Output: the database is down"],
  ])("a failed HTTP check gives its URL and status, and its body unless that is HTML: %s", (body, shown) => {
    const request = "HTTP GET http://10.0.0.1:80/up: 503 Service Unavailable";
    const Checks = [{ Name: 'service: "api" check', Status: "critical", Output: `${request} Output: ${body}` }];
    const services = [{ AllocID: "a1", ServiceName: "api", Checks }] as never;
    expect(state({ allocations: [allocation("running")], services, deployment: deployment("successful") })[1]).toBe(
      `1 of 1 is unhealthy: web.g[0]: the check of service api fails: ${request}${shown}`,
    );
  });

  test("a first failure that waits for its replacement says so", () => {
    const waiting = allocation("failed", 0, [ended(5, 3)], { TaskGroup: "g", FollowupEvalID: "e1" });
    expect(state({ allocations: [waiting] })[1]).toBe("web.g[0] will be rescheduled: t exited with code 3");
  });

  test("a replacement that runs is not blamed for the failures before it", () => {
    const Events = [60, 30].map((seconds) => ({ RescheduleTime: agoNs(seconds) }));
    const allocations = [
      allocation("failed", 0, [ended(35, 3)], { ID: "a1", NextAllocation: "a2" }),
      allocation("running", 0, [], { ID: "a2", PreviousAllocation: "a1", RescheduleTracker: { Events } }),
    ];
    expect(allocationProblems({ job: job(), allocations, nowMs: agoNs(0) / 1e6 })).toMatchObject([
      { AllocID: "a2", Message: "t exited with code 3 in an earlier allocation; this one has not failed" },
    ]);
  });

  test.each([
    ["the failed deployment", "d3", 3, true],
    ["an earlier attempt at the same tasks", "d2", 3, true],
    ["a failed deployment that a version without one has followed", "d3", 4, false],
  ])(
    "a recovered copy of %s is a problem only if it would not be rescheduled",
    (_, DeploymentID, Version, isListed) => {
      const recovered = allocation("running", 0, [], {
        ...{ TaskGroup: "g", DeploymentID, CreateIndex: 10, Job: job({ JobModifyIndex: 9 }) },
        DeploymentStatus: { Healthy: false },
        TaskStates: { t: { State: "running", Health: "healthy" } },
      });
      const over = { ...deployment("failed"), ID: "d3", CreateIndex: 10 };
      const facts = { job: job({ Version }), allocations: [recovered], deployment: over, nowMs: NOW_MS };
      expect(allocationProblems(facts).map(({ Message }) => Message)).toEqual(
        isListed ? [expect.stringContaining("it works now, but would not be rescheduled")] : [],
      );
    },
  );

  test("a service that the scheduler has given up has failed, however often it was rescheduled", () => {
    const more = {
      TaskGroup: "g",
      FollowupEvalID: "e1",
      RescheduleTracker: { Events: [{ RescheduleTime: agoNs(30) }] },
    };
    const givenUp = allocation("failed", 2, [ended(5, 3)], more);
    const failed = ["failed", "t exited with code 3"];
    const over = { ...deployment("failed"), ID: "d1", CreateIndex: 10 };
    const createdAt = (CreateIndex: number) => [{ ...givenUp, DeploymentID: "d1", CreateIndex }];
    expect(state({ allocations: createdAt(10), deployment: over })).toEqual(failed);
    // The scheduler still replaces a copy that ran before the deployment.
    expect(state({ allocations: createdAt(9), deployment: over })[0]).toBe("crashing");
    expect(state({ allocations: [givenUp], job: job({ Status: "dead" }) })).toEqual(failed);
    expect(withCrashingUntil({}, givenUp)).toEqual({});
    const two = job({ TaskGroups: [{ Name: "g", Count: 2, ReschedulePolicy: { Attempts: 0 } }] });
    expect(state({ job: two, allocations: [givenUp, allocation("running", 0, [], { ID: "a2" })] })).toEqual([
      "degraded",
      "1 of 2 run: web.g[0]: t exited with code 3; the allocation will not be rescheduled",
    ]);
  });
});

const NOTHING = { deployment: undefined, evaluations: [], lastRun: undefined, nowMs: NOW_MS };

test("a task that runs again after its crashes says since when", () => {
  const Events = [ended(90), event("Started", 85), ended(80), event("Restarting", 80), event("Started", 76)];
  const message = (State: string) => {
    const TaskStates = { t: { State, Restarts: 2, Events, StartedAt: "2026-05-01T11:58:44.123Z" } };
    const allocations = [allocation("running", 2, [], { TaskStates })];
    return allocationProblems({ job: job(), allocations, deployment: undefined, nowMs: NOW_MS })[0]?.Message;
  };
  expect(message("running")).toBe("t exited with code 1; it has run again since 2026-05-01T11:58:44Z");
  Events.pop();
  expect(message("pending")).toBe("t exited with code 1; it is being restarted");
});

test.each([
  ["unknown", ["deploying", "web.g[0] has not passed its checks yet"]],
  ["starting", ["healthy", ""]],
])("outside a deployment, a copy whose health is %s makes the job %j", (Health, expected) => {
  const TaskStates = { t: { State: "running", Restarts: 0, Events: [], Health } };
  expect(state({ allocations: [allocation("running", 0, [], { TaskStates })] })).toEqual(expected);
});
