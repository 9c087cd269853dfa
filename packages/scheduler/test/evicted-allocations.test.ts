import { expect, test } from "@jest/globals";
import { type Allocation, lastFailure, type ReschedulePolicy, type RescheduleTracker } from "@steppe/structs";

import { nextTracker, rescheduleDecision } from "../src/reconciliation/reschedule.js";

/** That of a service from a Compose file. */
const POLICY: ReschedulePolicy = {
  Attempts: 0,
  Interval: 0,
  Unlimited: true,
  Delay: 5e9,
  DelayFunction: "exponential",
  MaxDelay: 60e9,
};
const EVICTED = "Disk Resources Exceeded";

function failed(type: string, atMs: number, tracker: RescheduleTracker | null = null): Allocation {
  const Events = [
    { Type: type, Time: 1, DisplayMessage: "it filled the disk" },
    { Type: "Terminated", Time: 2, ExitCode: 137, Signal: 9 },
  ];
  const TaskStates = { t: { State: "dead", Failed: true, FinishedAt: new Date(atMs).toISOString(), Events } };
  return {
    ID: "a",
    Job: { Type: "service" },
    ClientStatus: "failed",
    TaskStates,
    RescheduleTracker: tracker,
  } as unknown as Allocation;
}

/** The seconds before each replacement of allocations that fail after these numbers of minutes. */
function delaysAfter(type: string, runMinutes: readonly number[], policy = POLICY): number[] {
  let nowMs = 1_800_000_000_000;
  let tracker: RescheduleTracker | null = null;
  return runMinutes.map((minutes) => {
    const failedMs = nowMs + minutes * 60_000;
    const allocation = failed(type, failedMs, tracker);
    const decision = rescheduleDecision(allocation, policy, failedMs, "eval");
    nowMs = decision.kind === "later" ? decision.atMs : Infinity;
    tracker = nextTracker(allocation, policy, nowMs);
    return (nowMs - failedMs) / 1000;
  });
}

test("a job that keeps filling disks waits longer each time, until it has run for an hour", () => {
  expect(delaysAfter("Started", [10, 10, 10])).toEqual([5, 5, 5]);
  expect(delaysAfter(EVICTED, [10, 10, 10, 10, 10, 10, 61])).toEqual([30, 120, 480, 1920, 3600, 3600, 30]);
});

test("a policy with a longer delay, or without attempts, still applies", () => {
  expect(delaysAfter(EVICTED, [1], { ...POLICY, Delay: 600e9 })).toEqual([600]);
  expect(rescheduleDecision(failed(EVICTED, 1), { ...POLICY, Unlimited: false }, 1, "eval")).toEqual({ kind: "never" });
});

test("the cause of the failure is the disk, not the signal", () => {
  expect(lastFailure([failed(EVICTED, 1)])?.Message).toBe("t: it filled the disk");
});
