import { expect, test } from "@jest/globals";

import { groupQuickFiles, orderSlowFiles, runGroups } from "../../../scripts/test/schedule.mjs";

const [PASSED, FAILED, SKIPPED] = ["passed", "failed", "skipped"].map((status) => ({ status }));

/** Runs files whose only test has these outcomes, one for each attempt. */
async function run(attempts, mayRepeat = () => true) {
  const starts = [];
  let running = 0;
  const results = await runGroups(
    Object.keys(attempts).map((file) => [file]),
    {
      atOnce: 2,
      mayRepeat,
      signal: new AbortController().signal,
      async run([file]) {
        starts.push(running++ === 0 ? file : `${file} beside another`);
        await Promise.resolve();
        running--;
        return { [file]: { tests: { works: attempts[file].shift() } } };
      },
    },
  );
  return { results, starts };
}

test("a file that fails runs once more, alone, and keeps its first failure", async () => {
  const { results, starts } = await run({ a: [FAILED, PASSED], b: [FAILED, FAILED, PASSED], c: [PASSED] });
  expect(starts.slice(0, 2)).toEqual(["a", "b beside another"]);
  expect(starts.slice(3)).toEqual(["a", "b"]);
  expect(results).toEqual({
    a: { tests: { works: PASSED }, firstAttempt: { works: FAILED } },
    b: { tests: { works: FAILED } },
    c: { tests: { works: PASSED } },
  });
});

test("a skip at the second attempt is no pass", async () => {
  expect((await run({ a: [FAILED, SKIPPED] })).results.a.tests.works).toEqual(FAILED);
});

test("a file that must not be repeated, and a failure about a permission, have one attempt", async () => {
  const attempts = { simulation: [FAILED, PASSED], other: [{ ...FAILED, isFinal: true }, PASSED] };
  expect((await run(attempts, (file) => file !== "simulation")).starts).toHaveLength(2);
});

test("five failed files are not repeated", async () => {
  expect((await run(Object.fromEntries([..."abcde"].map((file) => [file, [FAILED, PASSED]])))).starts).toHaveLength(5);
});

test("changed files start first, and then the longest", () => {
  const costs = new Map(
    Object.entries({ short: 1, long: 500, changed: 2 }).map(([file, seconds]) => [file, { seconds }]),
  );
  expect(orderSlowFiles(["short", "new", "long", "changed"], ["changed"], costs)).toEqual([
    "changed",
    "long",
    "new",
    "short",
  ]);
});

test("the quick files of a package share a process, and so do small packages", () => {
  const filesOf = (name, length) => Array.from({ length }, (_, index) => `packages/${name}/test/${index}.test.ts`);
  const [small, large, tiny] = [filesOf("a", 40), filesOf("b", 120), filesOf("c", 2)];
  expect(groupQuickFiles([...small, ...large, ...tiny])).toEqual([large, [...small, ...tiny]]);
});
