import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { inBackground, InvariantError, onBackgroundError, systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { backgroundErrorHandler } from "../src/logging/background-errors.js";

let clock, logged, fatal;
beforeEach(() => {
  [clock, logged, fatal] = [new ManualClock(), [], []];
  const logger = { error: (text, fields) => logged.push({ text, ...fields }) };
  onBackgroundError(backgroundErrorHandler(logger, clock, (error) => fatal.push(error)));
});
afterEach(() => onBackgroundError(undefined));

const fail = () => {
  throw new TypeError("a bug");
};

test.each([
  ["a timeout", () => systemClock.after(1, fail)],
  ["an immediate", () => systemClock.immediate(fail)],
  ["a promise without a caller", () => inBackground(Promise.resolve().then(fail))],
])("an error in %s is logged with its stack, and the agent continues", async (_, start) => {
  start();
  await until(() => logged.length > 0, "logged");
  expect(logged).toEqual([
    { text: expect.stringContaining("a bug"), count: 1, stack: expect.stringContaining("fail") },
  ]);
  expect(fatal).toEqual([]);
});

test("an interval that fails continues, and is logged once in ten seconds", async () => {
  let calls = 0;
  const timer = systemClock.every(1, () => {
    if (++calls === 6) clock.advance(10_000);
    if (calls === 8) timer.clear();
    fail();
  });
  await until(() => calls === 8, "eight calls");
  expect(logged.map(({ count }) => count)).toEqual([1, 6]);
});

test("a broken invariant stops the agent", async () => {
  inBackground(Promise.reject(new InvariantError("two leaders")));
  await until(() => fatal.length > 0, "stopped");
  expect(fatal[0].message).toBe("two leaders");
});
