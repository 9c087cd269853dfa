import { expect, test } from "@jest/globals";
import { runToCompletion } from "@steppe/shared";
import * as fc from "fast-check";

import { jsonInSteps } from "../../src/messages/json-in-steps.js";

const serialize = (data: object, depth: number): string => runToCompletion(jsonInSteps(data, depth)).toString();

test("the text is that of JSON.stringify, at any depth", async () => {
  const data = fc.object({ withDate: true, stringUnit: "binary" });
  await fc.assert(
    fc.property(data, fc.nat(4), (one, depth) => expect(serialize(one, depth)).toBe(JSON.stringify(one))),
  );
});

test("a text of several pieces is complete", () => {
  const data = { missing: undefined, list: [undefined, ...Array.from({ length: 5 }, () => "é😀".repeat(10_000))] };
  expect(serialize(data, 2)).toBe(JSON.stringify(data));
});
