import { describe, expect, test } from "@jest/globals";

import { Possibilities } from "../src/product/model/possibilities.js";

function counter(): { value: Possibilities<number>; clock: { nowMs: number } } {
  const clock = { nowMs: 0 };
  return { value: new Possibilities(0, () => clock.nowMs), clock };
}

const sorted = (values: readonly number[]): number[] => values.toSorted((a, b) => a - b);

describe("the values that commands can have led to", () => {
  test.each([
    ["acknowledged", [1]],
    ["refused", [0]],
    ["unknown", [0, 1]],
  ] as const)("after a command that is %s", (outcome, expected) => {
    const { value } = counter();
    const finish = value.begin(() => [1]);
    expect(sorted(value.now)).toEqual([0, 1]);
    finish(outcome);
    expect(sorted(value.now)).toEqual(expected);
  });

  test("a command of unknown outcome may still follow a later one", () => {
    const { value } = counter();
    value.begin(() => [1])("unknown");
    value.begin(() => [2])("acknowledged");
    expect(sorted(value.now)).toEqual([1, 2]);
  });

  test("two commands that overlap may be applied in either order", () => {
    const { value } = counter();
    const finishes = [value.begin(() => [1]), value.begin(() => [2])];
    for (const finish of finishes) finish("acknowledged");
    expect(sorted(value.now)).toEqual([1, 2]);
  });

  test("earlier values are known by their time", () => {
    const { value, clock } = counter();
    for (const next of [1, 2]) {
      clock.nowMs += 10;
      value.apply(() => [next]);
    }
    expect([value.between(0, 5), value.between(15), value.between(25)]).toEqual([[0], [1, 2], [2]]);
  });
});
