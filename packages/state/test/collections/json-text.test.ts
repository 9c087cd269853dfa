import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { deepJsonText, jsonText } from "../../src/collections/json-text.js";

test("values are written as JSON.stringify writes them", async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      expect(deepJsonText(value)).toBe(JSON.stringify(value));
    }),
    { seed: 1 },
  );
  const sparse = { a: undefined, b: [undefined, 1], "": { c: undefined } };
  expect(deepJsonText(sparse)).toBe(JSON.stringify(sparse));
});

test("values that are nested more deeply than the stack allows are written too", () => {
  for (const [open, close] of [
    ["[", "]"],
    ['{"a":', "}"],
  ] as const) {
    // A key that is an index keeps newer versions of V8 from their faster algorithm, which needs no stack.
    const text = `${open.repeat(20_000)}{"0":1}${close.repeat(20_000)}`;
    const value = JSON.parse(text) as unknown;
    expect(() => JSON.stringify(value)).toThrow(RangeError);
    expect(jsonText(value) === text).toBe(true);
  }
});
