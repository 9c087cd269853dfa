import { afterEach, beforeEach, expect, jest, test } from "@jest/globals";

import { BACKGROUND, SLOT_MS, systemClock, type Timer } from "../src/index.js";
import { atSlot } from "../src/time-slots.js";

/** Far from the slots of real timers, which other files of this process may have. */
const START_MS = 1e10;
const timers: Timer[] = [];
const elapsedMs = (): number => performance.now() - START_MS;
const every = (intervalMs: number, fn: () => void): void =>
  void timers.push(systemClock.every(intervalMs, fn, BACKGROUND));

beforeEach(() => {
  jest.useFakeTimers();
  jest.advanceTimersByTime(START_MS - performance.now());
});

afterEach(() => {
  for (const timer of timers.splice(0)) timer.clear();
  jest.restoreAllMocks();
  jest.useRealTimers();
});

test("repeating timers that start at different times wake the process once in each slot", () => {
  const intervals = [50, 50, 500, 1000, 1000, 2000, 10_000];
  const calls = intervals.map(() => 0);
  for (const [at, intervalMs] of intervals.entries()) {
    jest.advanceTimersByTime(7);
    every(intervalMs, () => calls[at]++);
  }
  let wakeUps = 0;
  for (; elapsedMs() < 60_000 + SLOT_MS; wakeUps++) jest.advanceTimersToNextTimer();
  expect(calls).toEqual(intervals.map((intervalMs) => 60_000 / intervalMs));
  expect(wakeUps).toBe(60_000 / SLOT_MS);
});

test("the first call is not early, and at most a slot late", () => {
  const delays: number[] = [];
  for (let count = 0; count < SLOT_MS; count++) {
    const startedMs = elapsedMs();
    every(1000, () => delays.push(elapsedMs() - startedMs));
    jest.advanceTimersByTime(1);
  }
  jest.advanceTimersByTime(1500);
  expect([delays.length, Math.min(...delays), Math.max(...delays)]).toEqual([SLOT_MS, 1001, 1000 + SLOT_MS]);
});

test("the calls that a stall has missed are dropped", () => {
  let calls = 0;
  every(100, () => calls++);
  const now = performance.now.bind(performance);
  jest.spyOn(performance, "now").mockImplementation(() => now() + 5000);
  jest.advanceTimersByTime(150);
  expect(calls).toBe(1);
  jest.advanceTimersByTime(100);
  expect(calls).toBe(2);
});

test("a timer can clear itself and a later one of its slot, and leaves no timer of Node", () => {
  const called: string[] = [];
  every(100, () => {
    called.push("first");
    for (const timer of timers) timer.clear();
  });
  every(100, () => called.push("second"));
  jest.advanceTimersByTime(150);
  expect([called, jest.getTimerCount()]).toEqual([["first"], 0]);
});

test("a slot keeps the process alive only while it has a timer that is not in the background", () => {
  const set = jest.spyOn(globalThis, "setTimeout");
  every(100, () => undefined);
  const handle = set.mock.results[0].value as NodeJS.Timeout;
  const before = handle.hasRef();
  const timer = atSlot(START_MS + 100, () => undefined);
  const during = handle.hasRef();
  timer.clear();
  expect([before, during, handle.hasRef()]).toEqual([false, true, false]);
});
