import { expect, test } from "@jest/globals";

import { summarize } from "../../../scripts/test/summary.mjs";
import { tierOf } from "../../../scripts/test/tiers.mjs";

const results = {
  "a.test.ts": {
    seconds: 1,
    tests: {
      runs: { status: "passed" },
      mounts: { status: "skipped", reason: "needs root" },
      replays: { status: "skipped", reason: "../shared, the recordings, is not beside the repository" },
    },
  },
};

test("on a user's machine a skip passes, and is listed by name with its reason", () => {
  const { text, ok } = summarize(results, { skipsFail: false });
  expect(ok).toBe(true);
  expect(text).toContain("Skipped (needs root):\n  a.test.ts\n    mounts\n");
  expect(text).toMatch(/\n1 passed, 0 failed, 2 skipped$/);
});

test("in CI a missing prerequisite fails, unless it is ../shared", () => {
  const { text, ok } = summarize(results, { skipsFail: true });
  expect(ok).toBe(false);
  expect(text).toMatch(/Failed:\n {2}a.test.ts\n {4}mounts .*needs root/);
  expect(text).toMatch(/\n1 passed, 1 failed, 1 skipped$/);
});

test("the summary quotes the end of each file's first failure", () => {
  const failed = (line) => ({ status: "failed", ending: [line] });
  const tests = { starts: failed("no certificate"), renews: failed("not started") };
  const { text } = summarize({ "a.test.ts": { seconds: 1, tests } }, { skipsFail: false });
  expect(text).toContain("Failed:\n  a.test.ts\n    starts\n      | no certificate\n    renews\n\n");
});

test.each([
  ["packages/new/test/a.test.ts", "quick"],
  ["test/cluster/a.test.ts", "cluster"],
  ["test/system/allocations/engines.test.ts", "system"],
  ["test/new/a.test.ts", undefined],
  ["packages/new/src/a.test.ts", undefined],
])("the tier of %s is %s", (file, tier) => {
  expect(tierOf(file)).toBe(tier);
});
