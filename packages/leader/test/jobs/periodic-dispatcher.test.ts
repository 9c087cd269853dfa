import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { canonicalizeJob, type Job } from "@steppe/structs";

import { LeaderLoops } from "../../src/leader-loops.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { TestLeader } from "../fixtures.js";
import { until } from "../../../../test/support/until.js";

let clock: ManualClock;
let leader: TestLeader;
let loops: LeaderLoops;
beforeEach(() => {
  clock = new ManualClock();
  leader = new TestLeader(clock);
  loops = new LeaderLoops(leader);
  loops.start();
});
afterEach(() => loops.stop());

const periodic = (change: object = {}): Job =>
  canonicalizeJob(
    {
      ID: "cron",
      Type: "batch",
      Datacenters: ["*"],
      Periodic: { Specs: ["*/10 * * * *"], ...change },
      TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }] }],
    },
    { nowNs: clock.nowMs() * 1e6 },
  );

const register = (job: Job): void => leader.applyNow("jobRegister", { job, evaluation: null });
const children = (): string[] => leader.state.byIndex("jobs", "byParent", "default\0cron").map(({ ID }) => ID);
const TEN_MINUTES_MS = 600_000;
const nameAt = (ms: number): string => `cron/periodic-${ms / 1000}`;

describe("a periodic job", () => {
  test("has a child for each of its times, named after it", async () => {
    const startMs = clock.nowMs();
    register(periodic());
    clock.advance(TEN_MINUTES_MS);
    await until(
      () => children().length === 1 && loops.periodic.dueMs("default", "cron") !== startMs + TEN_MINUTES_MS,
      "one",
    );
    clock.advance(TEN_MINUTES_MS);
    await until(() => children().length === 2, "two");
    expect(children()).toEqual([nameAt(startMs + TEN_MINUTES_MS), nameAt(startMs + 2 * TEN_MINUTES_MS)]);
    const evaluation = leader.state.byIndex("evaluations", "byJob", `default\0${children()[0]}`)[0];
    expect(evaluation).toMatchObject({ TriggeredBy: "periodic-job", Type: "batch" });
  });

  test("does not overlap where it must not, and comes up when the last one is over", async () => {
    const startMs = clock.nowMs();
    register(periodic({ ProhibitOverlap: true }));
    clock.advance(TEN_MINUTES_MS);
    await until(() => children().length === 1, "one");
    const launch = (): number => (leader.state.get("periodicLaunches", "default\0cron")?.Launch ?? 0) / 1e6;
    await until(() => (loops.periodic.dueMs("default", "cron") ?? 0) === startMs + 2 * TEN_MINUTES_MS, "due again");
    clock.advance(TEN_MINUTES_MS);
    await until(() => launch() === startMs + 2 * TEN_MINUTES_MS, "skipped");
    expect(children()).toHaveLength(1);
  });

  test("is left alone when it is stopped, disabled, or forgotten", async () => {
    register(periodic());
    expect(loops.periodic.size).toBe(1);
    register(periodic({ Enabled: false }));
    expect(loops.periodic.size).toBe(0);
    register(periodic());
    leader.applyNow("jobDeregister", {
      namespace: "default",
      jobID: "cron",
      purge: true,
      evaluation: null,
      submitTimeNs: 0,
    });
    expect(loops.periodic.size).toBe(0);
    clock.advance(TEN_MINUTES_MS);
    await new Promise((resolve) => setImmediate(resolve));
    expect(children()).toEqual([]);
  });
});

describe("a new leader", () => {
  test("makes up for the first launch that was missed, once", async () => {
    const startMs = clock.nowMs();
    register(periodic());
    loops.stop();
    clock.advance(5 * TEN_MINUTES_MS);
    loops.start();
    clock.advance(1);
    await until(() => children().length === 1, "caught up");
    expect(children()).toEqual([nameAt(startMs + TEN_MINUTES_MS)]);
    await until(() => loops.periodic.dueMs("default", "cron") === startMs + 6 * TEN_MINUTES_MS, "then goes on");
  });

  test("launches nothing that was launched", async () => {
    const startMs = clock.nowMs();
    register(periodic());
    clock.advance(TEN_MINUTES_MS);
    await until(() => children().length === 1, "one");
    loops.stop();
    loops.start();
    expect(loops.periodic.dueMs("default", "cron")).toBe(startMs + 2 * TEN_MINUTES_MS);
  });

  test("a launch that the log did not take is tried again", async () => {
    register(periodic());
    leader.broken = true;
    clock.advance(TEN_MINUTES_MS);
    await new Promise((resolve) => setTimeout(resolve, 50));
    leader.broken = false;
    clock.advance(2000);
    await until(() => children().length === 1, "launched");
  });
});
