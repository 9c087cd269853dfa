import { expect, test } from "@jest/globals";

import { Backoff } from "../src/backoff.js";

const delays = (backoff, count) => Array.from({ length: count }, () => backoff.nextMs());

test("the delay doubles up to its maximum, stays there, and starts again after a success", () => {
  const backoff = new Backoff({ minMs: 100, maxMs: 500, random: { next: () => 1 } });
  expect(delays(backoff, 5)).toEqual([100, 200, 400, 500, 500]);
  expect(delays(backoff, 2000).at(-1)).toBe(500);
  backoff.reset();
  expect(backoff.nextMs()).toBe(100);
});

test("jitter takes away at most half of the delay", () => {
  expect(delays(new Backoff({ minMs: 100, maxMs: 500, random: { next: () => 0 } }), 2)).toEqual([50, 100]);
});

test("a reason is new once between two successes", () => {
  const backoff = new Backoff({ minMs: 1, maxMs: 1, random: { next: () => 0 } });
  expect(["a", "a", "b"].map((reason) => backoff.isNewReason(reason))).toEqual([true, false, true]);
  backoff.reset();
  expect(backoff.isNewReason("a")).toBe(true);
});
