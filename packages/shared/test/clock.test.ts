import { afterEach, expect, jest, test } from "@jest/globals";

import { systemClock } from "../src/index.js";

const DAY_MS = 86_400_000;

afterEach(() => void jest.useRealTimers());

// Jest's timers overflow as Node's do.
test.each([
  ["after", [0, 1, 1, 1]],
  ["every", [0, 1, 2, 2]],
] as const)("%s 60 days fires on time, and not once it is cleared", (kind, expected) => {
  jest.useFakeTimers();
  let calls = 0;
  const timer = systemClock[kind](60 * DAY_MS, () => calls++);
  const advance = (ms: number): number => {
    jest.advanceTimersByTime(ms);
    return calls;
  };
  expect(advance(1000)).toBe(0);
  const seen = [59, 1, 90].map((days) => advance(days * DAY_MS));
  timer.clear();
  expect([...seen, advance(200 * DAY_MS)]).toEqual(expected);
});
