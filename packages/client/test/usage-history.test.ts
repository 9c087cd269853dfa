import { expect, test } from "@jest/globals";
import { type Clock, systemClock } from "@steppe/shared";
import { sumUsageHistories } from "@steppe/structs";

import type { AllocationRunner } from "../src/runners/allocation-runner.js";
import { UsageSampler } from "../src/usage/usage-sampler.js";
import { UsageHistory, UsageRing } from "../src/usage/usage-history.js";
import { quietLogger } from "./fixtures.js";

const MINUTE_NS = 60e9;

test("a ring keeps twelve hours, and says where nothing was measured", () => {
  const ring = new UsageRing();
  for (let slot = 1000; slot < 1800; slot++) if (slot !== 1790) ring.record(slot, slot, 2 * slot);
  const { Start, CPU, Memory } = ring.read();
  expect(Start).toBe(1080 * MINUTE_NS);
  expect(CPU).toHaveLength(720);
  expect([CPU?.[0], CPU?.at(-1), Memory?.at(-1)]).toEqual([1080, 1799, 3598]);
  expect(CPU?.indexOf(null)).toBe(1790 - 1080);
  ring.record(5000, 1, 1);
  expect(ring.read().CPU?.filter((value) => value !== null)).toEqual([1]);
  // The clock was set back.
  ring.record(10, 7, 7);
  expect(ring.read()).toEqual({ Start: 10 * MINUTE_NS, Interval: MINUTE_NS, CPU: [7], Memory: [7] });
});

test("histories are added up minute by minute, without what a wrong clock has put elsewhere", () => {
  const history = (start: number, CPU: (number | null)[]) => {
    return { Start: start * MINUTE_NS, Interval: MINUTE_NS, CPU, Memory: CPU };
  };
  const sum = (...histories: ReturnType<typeof history>[]) => sumUsageHistories(histories, 1004 * 60_000);
  expect(sum(history(1001, [1, 2, 3, 4]), history(1003, [10, 20]))).toEqual(history(1001, [1, 2, 13, 24]));
  // One that has not looked yet in this minute is as it was.
  expect(sum(history(1001, [1, 2, 3]), history(1003, [10, 20])).CPU).toEqual([1, 2, 13, 23]);
  expect(sum(history(2, [5]), history(900_000, [5]), history(1004, [1])).CPU?.filter((one) => one !== null)).toEqual([
    1,
  ]);
  expect(sum()).toEqual(history(1004, [null]));
});

test("a node measures itself and its tasks, and forgets those of allocations that are gone", async () => {
  let nowMs = 5 * 60_000;
  const clock: Clock = { ...systemClock, nowMs: () => nowMs, monotonicMs: () => nowMs };
  const usage = () =>
    Promise.resolve({
      cpu: { userSeconds: nowMs / 2000, systemSeconds: 0, throttledPeriods: 0, throttledNs: 0 },
      memory: { rssBytes: 4096 },
      measured: { cpu: [], memory: [] },
    });
  const runner = { id: "one", terminal: false, tasks: new Map([["web", { name: "web", handle: { usage } }]]) };
  let runners = [runner as unknown as AllocationRunner];
  const history = new UsageHistory({
    allocations: () => runners,
    host: { load: () => Promise.resolve({ cpuMHz: 10, memoryBytes: 20 }) },
    sampler: new UsageSampler(clock, () => 1000, 120_000),
    clock,
    logger: quietLogger,
  });
  for (; nowMs < 8 * 60_000; nowMs += 60_000) await history.sample();
  nowMs -= 60_000;
  expect(history.ofNode()).toMatchObject({ Start: 5 * MINUTE_NS, CPU: [10, 10, 10], Memory: [20, 20, 20] });
  const { Tasks, CPU } = history.ofAllocation("one");
  // Half of a core of 1000 MHz.
  expect(Tasks?.["web"]?.CPU?.slice(1)).toEqual([500, 500]);
  expect(CPU?.at(-1)).toBe(500);
  runners = [];
  await history.sample();
  expect(history.ofAllocation("one").Tasks).toEqual({});
});
