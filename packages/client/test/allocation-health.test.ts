import { describe, expect, test } from "@jest/globals";
import type { Task, TaskState } from "@steppe/structs";

import { AllocationHealth, healthRules, type HealthVerdict } from "../src/runners/allocation-health.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { allocation, mockTask } from "./fixtures.js";

const running = (startedAt = "t1"): TaskState =>
  ({ State: "running", Failed: false, StartedAt: startedAt }) as TaskState;
const pending = { State: "pending", Failed: false, StartedAt: null } as TaskState;
const dead = (failed: boolean): TaskState => ({ State: "dead", Failed: failed, StartedAt: "t1" }) as TaskState;

function watch(tasks: Task[] = [mockTask({})], checksHealthy = () => true, handle?: object) {
  const clock = new ManualClock();
  const verdicts: HealthVerdict[] = [];
  const rules = { minHealthyMs: 1_000, deadlineMs: 10_000, checks: true };
  const onVerdict = (verdict: HealthVerdict): void => void verdicts.push(verdict);
  const health = new AllocationHealth({
    rules,
    tasks,
    clock,
    checksHealthy,
    onVerdict,
    confirmRunning: () => (handle ? [handle.isRunning()] : []),
  });
  const observe = (...states: TaskState[]): void =>
    health.observe(new Map(states.map((state, i) => [tasks[i]?.Name ?? "", state])));
  return { clock, verdicts, observe };
}

describe("health", () => {
  test("is given once the tasks have run for long enough, counted from the last restart", () => {
    const { clock, verdicts, observe } = watch();
    observe(pending);
    observe(running());
    clock.advance(900);
    observe(pending);
    observe(running("t2"));
    clock.advance(900);
    observe(running("t2"));
    expect(verdicts).toEqual([]);
    clock.advance(100);
    expect(verdicts).toEqual([{ healthy: true, reason: "" }]);
    observe(dead(true));
    clock.advance(60_000);
    expect(verdicts).toHaveLength(1);
  });

  test("waits until the engine confirms that a container runs", async () => {
    let runs = false;
    const { clock, verdicts, observe } = watch(undefined, undefined, { isRunning: () => Promise.resolve(runs) });
    observe(running());
    await clock.pass(3_000);
    expect(verdicts).toEqual([]);
    runs = true;
    await clock.pass(1_000);
    expect(verdicts).toEqual([{ healthy: true, reason: "" }]);
  });

  test("takes no confirmation from before a restart", async () => {
    const { clock, verdicts, observe } = watch(undefined, undefined, { isRunning: () => Promise.resolve(true) });
    observe(running());
    clock.advance(1_000);
    observe(running("t2"));
    await clock.pass(900);
    expect(verdicts).toEqual([]);
  });

  test("is lost by a failure, a dead task, or the deadline", () => {
    const failing = watch();
    failing.observe(dead(true));
    expect(failing.verdicts).toEqual([{ healthy: false, reason: "Unhealthy because of failed task" }]);
    const ending = watch();
    ending.observe(dead(false));
    expect(ending.verdicts).toEqual([{ healthy: false, reason: "Unhealthy because of dead task" }]);
    const slow = watch();
    slow.observe(pending);
    slow.clock.advance(10_000);
    expect(slow.verdicts).toEqual([
      { healthy: false, reason: "Task not running for min_healthy_time of 1s by healthy_deadline of 10s" },
    ]);
  });

  test("waits for checks, and is counted anew when one fails", () => {
    let passing = false;
    const { clock, verdicts, observe } = watch([mockTask({})], () => passing);
    observe(running());
    clock.advance(2_000);
    passing = true;
    observe(running());
    clock.advance(900);
    passing = false;
    observe(running());
    clock.advance(900);
    expect(verdicts).toEqual([]);
    clock.advance(10_000);
    expect(verdicts).toEqual([{ healthy: false, reason: "Services not healthy by healthy_deadline of 10s" }]);
  });

  test("prestart tasks have to end, their sidecars to run", () => {
    const tasks = [
      mockTask({}, { Name: "main" }),
      mockTask({}, { Name: "init", Lifecycle: { Hook: "prestart", Sidecar: false } }),
      mockTask({}, { Name: "proxy", Lifecycle: { Hook: "prestart", Sidecar: true } }),
      mockTask({}, { Name: "bye", Lifecycle: { Hook: "poststop", Sidecar: false } }),
    ];
    const { clock, verdicts, observe } = watch(tasks);
    observe(running(), dead(false), pending, pending);
    clock.advance(2_000);
    expect(verdicts).toEqual([]);
    observe(running(), dead(false), running(), pending);
    clock.advance(1_000);
    expect(verdicts).toEqual([{ healthy: true, reason: "" }]);
  });
});

test("whose health is judged", () => {
  const rules = (overrides: Parameters<typeof allocation>[1]): unknown => {
    const row = allocation([mockTask({})], overrides);
    const [group] = row.Job.TaskGroups;
    return group && healthRules(row, group);
  };
  const manual = { Update: { HealthCheck: "manual", MinHealthyTime: 1, HealthyDeadline: 1 } as never };
  expect(rules({ type: "batch" })).toBeUndefined();
  expect(rules({ type: "system" })).toBeUndefined();
  expect(rules({ type: "service" })).toEqual({ minHealthyMs: 20, deadlineMs: 30_000, checks: true });
  expect(rules({ type: "system", DeploymentID: "d" })).toEqual({ minHealthyMs: 20, deadlineMs: 30_000, checks: true });
  expect(rules({ type: "service", DeploymentID: "d", group: manual })).toBeUndefined();
  expect(rules({ type: "service", DeploymentID: "d", group: { Update: null } })).toBeUndefined();
});

test.each([
  ["system", { Stagger: 60e9 }, 60_000],
  ["system", { Stagger: 60e9, MinHealthyTime: 2e9 }, 2_000],
  ["system", { Stagger: 600e9 }, 10_000],
  ["system", {}, 10_000],
  ["service", { Stagger: 60e9 }, 10_000],
])("a %s job with the update %j must be healthy for %i ms", (Type, fields, minHealthyMs) => {
  const Update = { Stagger: 30e9, MinHealthyTime: 10e9, HealthyDeadline: 300e9, ...fields };
  expect(healthRules({ DeploymentID: "d", Job: { Type } }, { Update })).toMatchObject({ minHealthyMs });
});

test("an outage of the servers does not count towards the deadline", () => {
  const clock = new ManualClock();
  const verdicts: HealthVerdict[] = [];
  const outageStartMs = clock.monotonicMs() + 4_000;
  new AllocationHealth({
    rules: { minHealthyMs: 1_000, deadlineMs: 10_000, checks: true },
    tasks: [mockTask({})],
    clock,
    checksHealthy: () => true,
    onVerdict: (verdict) => void verdicts.push(verdict),
    outageMs: () => Math.min(Math.max(clock.monotonicMs() - outageStartMs, 0), 60_000),
  }).observe(new Map([[mockTask({}).Name, pending]]));
  clock.advance(69_000);
  expect(verdicts).toEqual([]);
  clock.advance(1_000);
  expect(verdicts).toMatchObject([{ healthy: false }]);
});
