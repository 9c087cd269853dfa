import { expect, test } from "@jest/globals";

import { checkLocks, type Held } from "../../support/nemesis/locks.js";

const held = (client: number, fromMs: number, untilMs: number, lockIndex: number): Held => ({
  ...{ client, fromMs, untilMs, lockIndex },
});

test("one after the other is as it should be", () => {
  expect(checkLocks([held(2, 20, 30, 2), held(1, 0, 10, 1), held(1, 30, 40, 3)])).toBe(3);
});

test("two at once are found, also where another came between", () => {
  expect(() => checkLocks([held(1, 0, 10, 1), held(2, 9, 12, 2)])).toThrow("two hold the lock at once");
  expect(() => checkLocks([held(1, 0, 100, 1), held(2, 100, 101, 2), held(3, 99, 100, 3)])).toThrow("at once");
});

test("a sequencer that does not grow is found", () => {
  expect(() => checkLocks([held(1, 0, 10, 2), held(2, 20, 30, 2)])).toThrow("the sequencer did not grow");
});
