import { expect, test } from "@jest/globals";

import { heapBudgetBytes, stateLimitBytes, swapBytes } from "../src/heap-budget.js";

const MIB = 2 ** 20;

test("the limit of the state is that of the heap or of the disk, whichever is lower", () => {
  expect(stateLimitBytes()).toBe(Math.floor(heapBudgetBytes() / 2));
  expect(stateLimitBytes(2 ** 50)).toBe(stateLimitBytes());
  expect([756 * MIB, 100 * MIB, 0].map((free) => stateLimitBytes(free))).toEqual([100 * MIB, 10 * MIB, 0]);
});

test("a state at the limit needs no more heap to replace itself, but an empty server needs some", () => {
  expect(swapBytes(1000, 1000)).toBe(0);
  expect(swapBytes(1000, 0)).toBeGreaterThan(0);
});
