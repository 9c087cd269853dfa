// The last lines of a test run: the slowest files, every skip with its reason, every failure, and the totals.

/** The recordings in ../shared are no part of a clone, and no installation brings them. */
const WITHOUT_SHARED = /^\.\.\/shared\b/;

const namesWith = (tests, wanted) => Object.keys(tests).filter((name) => tests[name].status === wanted);

/**
 * Formats the results of `summary-reporter.mjs`. With `skipsFail`, as in CI, a missing prerequisite is a failure.
 * Returns the text, and whether the run has passed.
 */
export function summarize({ tests, seconds }, { skipsFail }) {
  const isFailedSkip = (name) => skipsFail && !WITHOUT_SHARED.test(tests[name].reason);
  const skips = namesWith(tests, "skipped");
  const skipped = skips.filter((name) => !isFailedSkip(name));
  const failed = [
    ...namesWith(tests, "failed"),
    ...skips.filter(isFailedSkip).map((name) => `${name} (CI allows no skip: ${tests[name].reason})`),
  ];
  const slowest = Object.entries(seconds)
    .sort(([, a], [, b]) => b - a)
    .slice(0, 10)
    .map(([file, time]) => `${time.toFixed(1).padStart(6)} s  ${file}`);
  const reasons = [...new Set(skipped.map((name) => tests[name].reason))];
  const sections = [
    ["Slowest files:", slowest.length > 1 ? slowest : []],
    ...reasons.map((reason) => [`Skipped (${reason}):`, skipped.filter((name) => tests[name].reason === reason)]),
    ["Failed:", failed],
  ];
  const lines = sections
    .filter(([, rows]) => rows.length > 0)
    .flatMap(([title, rows]) => [title, ...rows.map((row) => `  ${row}`), ""]);
  const totals = `${namesWith(tests, "passed").length} passed, ${failed.length} failed, ${skipped.length} skipped`;
  return { text: ["", ...lines, totals].join("\n"), ok: failed.length === 0 };
}
