import { expect, test } from "@jest/globals";
import { type Allocation, decode, TaskStateSchema } from "@steppe/structs";

import { makeJob } from "../../scheduler/test/fixtures.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { HealthMonitor } from "../src/runners/health-monitor.js";
import type { CheckResult } from "../src/tasks/check-result.js";

function watch(Job = makeJob(), confirmRunning = (): Promise<boolean>[] => []) {
  const clock = new ManualClock();
  const now = { State: "running", StartedAt: "2027-01-15T08:00:00Z", check: "success" };
  const monitor = new HealthMonitor({
    owner: { allocation: { Job } as Allocation, group: Job.TaskGroups[0]! },
    states: () => new Map([["t", decode(TaskStateSchema, { State: now.State, StartedAt: now.StartedAt })]]),
    checksHealthy: () => now.check === "success",
    checkResults: () => ({ one: { Mode: "healthiness", Status: now.check } as CheckResult }),
    onChange: () => undefined,
    confirmRunning,
    clock,
  });
  const after = (change: Partial<typeof now>, ms = 0) => {
    Object.assign(now, change);
    monitor.observe();
    clock.advance(ms);
    return monitor.health;
  };
  return { monitor, after, clock };
}

test("an allocation is healthy after min_healthy_time, and needs that time again after a failure or a restart", () => {
  const { after } = watch();
  expect([after({ State: "pending" }), after({ State: "running", check: "pending" })]).toEqual([
    "unhealthy",
    "unknown",
  ]);
  expect([after({ check: "success" }, 9999), after({}, 1)]).toEqual(["starting", "healthy"]);
  expect([after({ check: "failure" }), after({ check: "success" }, 9999), after({}, 1)]).toEqual([
    "unhealthy",
    "starting",
    "healthy",
  ]);
  expect([after({ StartedAt: "2027-01-15T09:00:00Z" }, 9999), after({}, 1)]).toEqual(["starting", "healthy"]);
});

test("checks that start again, after an update in place or a restart of the agent, cost no min_healthy_time", () => {
  const { monitor, after } = watch();
  monitor.trustRunningTasks();
  expect([after({ check: "pending" }), after({ check: "success" })]).toEqual(["unknown", "healthy"]);
});

test("checks that start again leave an allocation unhealthy, until they pass or its task starts again", () => {
  const { after } = watch();
  expect([after({ check: "failure" }), after({ check: "pending" })]).toEqual(["unhealthy", "unhealthy"]);
  expect([after({ check: "success" }), after({ check: "pending" })]).toEqual(["starting", "unknown"]);
  after({ check: "failure" });
  expect(after({ check: "pending", StartedAt: "2027-01-15T09:00:00Z" })).toBe("unknown");
});

test("a container is not healthy until its engine confirms that it runs", async () => {
  let isRunning = false;
  const { after, clock } = watch(makeJob(), () => [Promise.resolve(isRunning)]);
  after({});
  await clock.pass(15_000);
  expect(after({})).toBe("starting");
  isRunning = true;
  await clock.pass(2000);
  expect(after({})).toBe("healthy");
});

test("batch work has no health", () => {
  expect(watch(makeJob({ type: "batch" })).after({}, 60_000)).toBeUndefined();
});
