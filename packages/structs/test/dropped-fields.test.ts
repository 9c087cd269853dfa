import { expect, test } from "@jest/globals";

import { makeJob } from "../../scheduler/test/fixtures.js";
import { droppedFieldWarnings } from "../src/index.js";

const PreStop = { Command: "/bin/true" };
const both = makeJob({ group: { Migrate: { StartFirst: true } }, task: { PreStop } });

test("a version without any of Steppe's own fields names them, and the way back", () => {
  expect(droppedFieldWarnings(both, makeJob())).toEqual([
    expect.stringMatching(/removes start_first, pre_stop\. .*steppe job revert web 0/),
  ]);
});

test("a version that keeps one of them was not written by a tool that drops them", () => {
  expect(droppedFieldWarnings(both, makeJob({ task: { PreStop } }))).toEqual([]);
  expect(droppedFieldWarnings(makeJob(), makeJob())).toEqual([]);
});
