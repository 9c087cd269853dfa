import { expect, test } from "@jest/globals";

import { mergeResults, summarize } from "../../../scripts/test/summary.mjs";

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

const passed = { status: "passed" };
const withoutShared = results["a.test.ts"].tests.replays;

test("the summary of many files fits a screen, with one line for the tests that need ../shared", () => {
  const file = (index) => [
    `packages/p/test/${index}.test.ts`,
    { seconds: index, cpuSeconds: 1, tests: { runs: passed, replays: withoutShared } },
  ];
  const { text } = summarize(Object.fromEntries(Array.from({ length: 400 }, (_, index) => file(index))), {
    skipsFail: true,
  });
  expect(text.split("\n").length).toBeLessThan(24);
  expect(text).toMatch(
    /79800.0 s +400.0 s {2}sum of the quick tier, 400 of its files\n +399.0 s +1.0 s {2}.*399.test.ts/,
  );
  expect(text).toContain("\nSkipped: 400 that replay recordings from ../shared.\n");
});

test("a file that passes at its second attempt does not fail the run, and is named with its first failure", () => {
  const firstAttempt = { starts: { status: "failed", ending: ["No cluster leader"] }, stops: passed };
  const { text, ok } = summarize(
    { "a.test.ts": { tests: { starts: passed, stops: passed }, firstAttempt } },
    { skipsFail: true },
  );
  expect(ok).toBe(true);
  expect(text).toMatch(/Flaky.*:\n {2}a.test.ts\n {4}starts\n {6}\| No cluster leader\n\n2 passed, 0 failed/);
});

test("over several runs a test counts once: a failure is final, and a pass replaces a skip", () => {
  const failed = { status: "failed" };
  const first = { f: { tests: { a: failed, b: withoutShared, c: passed, d: passed }, firstAttempt: { d: failed } } };
  expect(mergeResults(first, { f: { tests: { a: passed, b: passed, c: failed } } })).toEqual({
    f: { tests: { a: failed, b: passed, c: failed, d: passed }, firstAttempt: { d: failed } },
  });
});
