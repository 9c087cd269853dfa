// The last lines of a test run: skips with their reasons, costs, flaky files, failures, and the totals.
import { tierOf, TIERS } from "./tiers.mjs";

/** The recordings in ../shared are no part of a clone, and no installation brings them. */
const WITHOUT_SHARED = /^\.\.\/shared\b/;
const SLOWEST_FILES = 5;
const NAMES_PER_FILE = 5;

/** The columns of wall and processor time. */
export const formatCost = ({ seconds, cpuSeconds }) =>
  [seconds, cpuSeconds].map((value) => `${value.toFixed(1).padStart(7)} s`).join(" ");
export const COST_HEADING = "     wall processor";

/** Whether none of a file's tests has failed or was skipped. */
export const isComplete = ({ tests }) => Object.values(tests).every(({ status }) => status === "passed");

/** Adds a run's results to those of earlier runs. A test counts once: a failure is final, a pass replaces a skip. */
export function mergeResults(earlier, results) {
  const merged = { ...earlier };
  for (const [file, result] of Object.entries(results)) {
    // The later run reports again what is still skipped. A skipped `test.each` has other names once it has its rows.
    const kept = Object.entries(earlier[file]?.tests ?? {}).filter(([, { status }]) => status !== "skipped");
    const failures = Object.entries(result.tests).filter(([, { status }]) => status === "failed");
    const tests = { ...result.tests, ...Object.fromEntries([...kept, ...failures]) };
    merged[file] = { ...result, ...earlier[file], tests };
  }
  return merged;
}

const listTests = (results, key) =>
  Object.entries(results).flatMap(([file, result]) =>
    Object.entries(result[key] ?? {}).map(([name, outcome]) => ({ file, name, ...outcome })),
  );

/** Lists tests by name, under the names of their files. Only a file's first failure is quoted. */
function listByFile(tests) {
  return [...new Set(tests.map(({ file }) => file))].flatMap((file) => {
    const [first, ...others] = tests.filter((test) => test.file === file);
    const unnamed = others.splice(NAMES_PER_FILE - 1).length;
    return [
      file,
      `  ${first.name}`,
      ...(first.ending ?? []).map((line) => `    | ${line}`),
      ...others.map(({ name }) => `  ${name}`),
      ...(unnamed > 0 ? [`  and ${unnamed} more`] : []),
    ];
  });
}

function listCosts(results) {
  const files = Object.entries(results).map(([file, result]) => ({ file, ...result }));
  if (files.length < 2) return [];
  const tiers = TIERS.flatMap((tier) => {
    const own = files.filter(({ file }) => tierOf(file) === tier);
    const sum = (key) => own.reduce((total, result) => total + result[key], 0);
    const cost = formatCost({ seconds: sum("seconds"), cpuSeconds: sum("cpuSeconds") });
    return own.length === 0 ? [] : [`${cost}  sum of the ${tier} tier, ${own.length} of its files`];
  });
  const slowest = files.sort((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_FILES);
  return [COST_HEADING, ...tiers, ...slowest.map((result) => `${formatCost(result)}  ${result.file}`)];
}

/**
 * Formats the results of runs. With `skipsFail`, as in CI, a missing prerequisite is a failure.
 * Returns the text, and whether the runs have passed.
 */
export function summarize(results, { skipsFail }) {
  const needsShared = ({ status, reason }) => status === "skipped" && WITHOUT_SHARED.test(reason);
  const tests = listTests(results, "tests").map((test) =>
    skipsFail && test.status === "skipped" && !needsShared(test)
      ? { ...test, status: "failed", name: `${test.name} (CI allows no skip: ${test.reason})` }
      : test,
  );
  const withStatus = (wanted) => tests.filter(({ status }) => status === wanted);
  const [passed, failed, skipped] = [withStatus("passed"), withStatus("failed"), withStatus("skipped")];
  const withoutShared = skipped.filter(needsShared);
  const reasons = [...new Set(skipped.filter((test) => !needsShared(test)).map(({ reason }) => reason))];
  const flaky = listTests(results, "firstAttempt").filter(({ status }) => status === "failed");
  const section = (title, rows) => (rows.length === 0 ? [] : [title, ...rows.map((row) => `  ${row}`), ""]);
  const lines = [
    "",
    ...section("Time by tier, and of the slowest files:", listCosts(results)),
    ...(withoutShared.length > 0
      ? [`Skipped: ${withoutShared.length} that replay recordings from ../shared.`, ""]
      : []),
    ...reasons.flatMap((reason) =>
      section(`Skipped (${reason}):`, listByFile(skipped.filter((test) => test.reason === reason))),
    ),
    ...section("Flaky (failed as follows, then passed alone; mend these first):", listByFile(flaky)),
    ...section("Failed:", listByFile(failed)),
    `${passed.length} passed, ${failed.length} failed, ${skipped.length} skipped`,
  ];
  return { text: lines.join("\n"), ok: failed.length === 0 };
}
