import { expect, test } from "@jest/globals";

import { canonicalizeJob, validateJob } from "../src/index.js";

test.each([
  [3600e9, 0],
  [3601e9, 1],
])("a kill_timeout of %i ns gives %i warning that nodes shorten it", (KillTimeout, count) => {
  const Tasks = [{ Name: "t", Driver: "raw_exec", Config: { command: "x" }, KillTimeout }];
  const { warnings } = validateJob(canonicalizeJob({ ID: "web", TaskGroups: [{ Name: "g", Tasks }] }));
  expect(warnings.filter((text) => text.includes("max_kill_timeout"))).toHaveLength(count);
});
