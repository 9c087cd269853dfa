import { expect, test } from "@jest/globals";

import { slicedJson } from "../../src/messages/sliced-json.js";

const value = {
  Many: Array.from({ length: 2500 }, (_, nth) => ({ Name: `n${nth}`, Labels: { 'quoted"': [nth, null] } })),
  None: [],
  Text: "a\nb",
};

test.each([
  ["plain", false, undefined],
  ["for people", true, 4],
])("in slices it is the text that JSON.stringify makes in one piece: %s", async (_, prettily, indent) => {
  expect(String(await slicedJson(value, prettily))).toBe(JSON.stringify(value, null, indent));
});

test("others get their turn in between", async () => {
  let turns = 0;
  let over = false;
  const count = (): void => {
    turns++;
    if (!over) setImmediate(count);
  };
  setImmediate(count);
  await slicedJson(value, false);
  over = true;
  expect(turns).toBeGreaterThanOrEqual(2);
});
