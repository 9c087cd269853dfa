import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { checkLinearizable, type Interval, type Model } from "../../support/nemesis/linearizability.js";

interface Operation extends Interval {
  readonly write?: number;
  readonly read?: number;
}

/** A register of numbers, 0 at first. */
const register: Model<number, Operation> = {
  initial: 0,
  key: String,
  step: (state, { write, read }) => (write !== undefined ? write : read === state ? state : undefined),
};

const write = (value: number, calledAt: number, answeredAt: number): Operation => ({
  write: value,
  calledAt,
  answeredAt,
});
const read = (value: number, calledAt: number, answeredAt: number): Operation => ({
  read: value,
  calledAt,
  answeredAt,
});
const verdict = (...operations: Operation[]): boolean => checkLinearizable(register, operations).linearizable;

describe("histories that are linearizable", () => {
  test("nothing, and one after the other", () => {
    expect(verdict()).toBe(true);
    expect(verdict(write(1, 0, 1), read(1, 2, 3), write(2, 4, 5), read(2, 6, 7))).toBe(true);
  });

  test("concurrent reads may see a write or not", () => {
    expect(verdict(write(1, 0, 10), read(0, 1, 2), read(1, 3, 4))).toBe(true);
  });

  test("concurrent writes take any order that the reads agree on", () => {
    expect(verdict(write(1, 0, 10), write(2, 0, 10), read(2, 11, 12))).toBe(true);
    expect(verdict(write(1, 0, 10), write(2, 0, 10), read(1, 11, 12))).toBe(true);
    expect(verdict(write(1, 0, 10), write(2, 0, 10), read(2, 3, 4), read(1, 5, 6))).toBe(true);
  });

  test("a write without an answer may take effect late, or never", () => {
    expect(verdict(write(1, 0, Infinity), read(0, 5, 6), read(1, 7, 8))).toBe(true);
    expect(verdict(write(1, 0, Infinity), read(0, 5, 6))).toBe(true);
  });
});

describe("histories that are not", () => {
  test("a stale read", () => {
    expect(verdict(write(1, 0, 1), read(0, 2, 3))).toBe(false);
  });

  test("a lost write", () => {
    expect(verdict(write(1, 0, 1), read(1, 2, 3), read(0, 4, 5))).toBe(false);
  });

  test("reads that go back while a write is under way", () => {
    expect(verdict(write(1, 0, 10), read(1, 1, 2), read(0, 3, 4))).toBe(false);
  });

  test("readers who disagree about the order of two writes", () => {
    const writes = [write(1, 0, 10), write(2, 0, 10)];
    expect(verdict(...writes, read(1, 11, 12), read(2, 13, 14))).toBe(false);
    expect(verdict(...writes, read(1, 1, 2), read(2, 3, 4), read(1, 5, 6))).toBe(false);
  });

  test("a value from nowhere, and one before its write was called", () => {
    expect(verdict(read(7, 0, 1))).toBe(false);
    expect(verdict(read(1, 0, 1), write(1, 2, 3))).toBe(false);
  });

  test("a write without an answer that takes effect twice", () => {
    expect(verdict(write(1, 0, Infinity), read(1, 2, 3), write(2, 4, 5), read(2, 6, 7), read(1, 8, 9))).toBe(false);
  });

  test("the verdict names what could not be placed", () => {
    const stuck = read(0, 2, 3);
    expect(checkLinearizable(register, [write(1, 0, 1), stuck])).toMatchObject({ linearizable: false, stuck });
  });
});

/** Tries every order of every subset that has all answered operations. */
function bruteForce(operations: readonly Operation[], state: number, placed: ReadonlySet<Operation>): boolean {
  const open = operations.filter((operation) => !placed.has(operation));
  if (open.every(({ answeredAt }) => answeredAt === Infinity)) return true;
  return open.some((operation) => {
    if (open.some(({ answeredAt }) => answeredAt < operation.calledAt)) return false;
    const after = register.step(state, operation);
    return after !== undefined && bruteForce(operations, after, new Set([...placed, operation]));
  });
}

test("agrees with trying every order, on random histories", async () => {
  const operation = fc
    .tuple(fc.boolean(), fc.nat(2), fc.nat(10), fc.nat(6), fc.nat(5))
    .map(([writes, value, calledAt, duration, luck]) => {
      const answeredAt = luck === 0 && writes ? Infinity : calledAt + duration;
      return writes ? write(value, calledAt, answeredAt) : read(value, calledAt, answeredAt);
    });
  const seen = { true: 0, false: 0 };
  await fc.assert(
    fc.property(fc.array(operation, { maxLength: 7 }), (operations) => {
      const expected = bruteForce(operations, 0, new Set());
      seen[`${expected}`]++;
      return verdict(...operations) === expected;
    }),
    { numRuns: 1000, seed: 4 },
  );
  expect(Math.min(seen.true, seen.false)).toBeGreaterThan(100);
});

test("a long history with many clients is checked in a moment", () => {
  const operations: Operation[] = [];
  for (let round = 0; round < 2000; round++) {
    const at = round * 10;
    operations.push(write(round + 1, at, at + 15), read(round, at, at + 2), read(round + 1, at + 12, at + 19));
  }
  expect(verdict(...operations)).toBe(true);
  expect(verdict(...operations, read(5, 30_000, 30_001))).toBe(false);
});
