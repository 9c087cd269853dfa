// The last lines of a test run: every skip with its reason, the slowest files, every failure, and the totals.

/** The recordings in ../shared are no part of a clone, and no installation brings them. */
const WITHOUT_SHARED = /^\.\.\/shared\b/;

/** Lists tests by name, under the names of their files. Only a file's first failure is quoted. */
const listByFile = (tests) =>
  tests.flatMap(({ file, name, ending = [] }, index) =>
    file === tests[index - 1]?.file ? [`  ${name}`] : [file, `  ${name}`, ...ending.map((line) => `    | ${line}`)],
  );

/**
 * Formats the results of `summary-reporter.mjs`. With `skipsFail`, as in CI, a missing prerequisite is a failure.
 * Returns the text, and whether the run has passed.
 */
export function summarize(results, { skipsFail }) {
  const tests = Object.entries(results)
    .flatMap(([file, { tests }]) => Object.entries(tests).map(([name, outcome]) => ({ file, name, ...outcome })))
    .map((test) =>
      skipsFail && test.status === "skipped" && !WITHOUT_SHARED.test(test.reason)
        ? { ...test, status: "failed", name: `${test.name} (CI allows no skip: ${test.reason})` }
        : test,
    );
  const [passed, failed, skipped] = ["passed", "failed", "skipped"].map((wanted) =>
    tests.filter(({ status }) => status === wanted),
  );
  const slowest = Object.entries(results)
    .sort(([, a], [, b]) => b.seconds - a.seconds)
    .slice(0, 10)
    .map(([file, { seconds }]) => `${seconds.toFixed(1).padStart(6)} s  ${file}`);
  const reasons = [...new Set(skipped.map(({ reason }) => reason))];
  const sections = [
    ...reasons.map((reason) => [`Skipped (${reason}):`, listByFile(skipped.filter((test) => test.reason === reason))]),
    ["Slowest files:", slowest.length > 1 ? slowest : []],
    ["Failed:", listByFile(failed)],
  ];
  const lines = sections
    .filter(([, rows]) => rows.length > 0)
    .flatMap(([title, rows]) => [title, ...rows.map((row) => `  ${row}`), ""]);
  const totals = `${passed.length} passed, ${failed.length} failed, ${skipped.length} skipped`;
  return { text: ["", ...lines, totals].join("\n"), ok: failed.length === 0 };
}
