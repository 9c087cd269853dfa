// Decides which test files share a process, in which order they run, and which of them run a second time.
import { costOf } from "./costs.mjs";
import { hasFailed } from "./jest-process.mjs";

/** Larger groups would leave processors idle at the end of the run. One package may have more. */
const FILES_PER_PROCESS = 100;
/** More failures than these have a common cause, and their repetitions would only delay the report. */
const MOST_REPEATS = 4;

/**
 * Groups quick files by package, because the files of a package load the same modules. Small packages share a group,
 * because a process takes two seconds to start. Large packages come first, and so does test/quick with its processes.
 */
export function groupQuickFiles(files) {
  const packages = new Map();
  for (const file of files) {
    const name = file.split("/", 2).join("/");
    packages.set(name, [...(packages.get(name) ?? []), file]);
  }
  const weight = (own) => (own[0].startsWith("test/") ? FILES_PER_PROCESS : own.length);
  const groups = [];
  for (const own of [...packages.values()].sort((a, b) => weight(b) - weight(a))) {
    const last = groups.at(-1);
    if (last !== undefined && weight(last) + weight(own) <= FILES_PER_PROCESS) last.push(...own);
    else groups.push(own);
  }
  return groups;
}

/** Changed files come first, because they are the most likely to fail. A long file would run alone if it came last. */
export function orderSlowFiles(files, changedFiles, costs) {
  const isChanged = (file) => Number(changedFiles.includes(file));
  return files.toSorted((a, b) => isChanged(b) - isChanged(a) || costOf(b, costs).seconds - costOf(a, costs).seconds);
}

/**
 * Runs the groups of files in order, `atOnce` at a time. Then each file that has failed and may be repeated runs once
 * more, alone. If it passes, its result keeps the tests of the first attempt as `firstAttempt`.
 */
export async function runGroups(groups, { atOnce, run, mayRepeat, signal }) {
  const results = {};
  const waiting = [...groups];
  async function work() {
    while (waiting.length > 0 && !signal.aborted) Object.assign(results, await run(waiting.shift(), false));
  }
  await Promise.all(Array.from({ length: atOnce }, work));

  const failed = Object.keys(results).filter((file) => hasFailed(results[file]));
  for (const file of failed) {
    if (signal.aborted) break;
    const isFinal = !mayRepeat(file) || Object.values(results[file].tests).some((test) => test.isFinal);
    if (isFinal || failed.length > MOST_REPEATS) continue;
    const { [file]: second } = await run([file], true);
    if (signal.aborted) break;
    // A test that is skipped now, because the first attempt has broken its prerequisite, has not passed.
    const passesNow = ([name, { status }]) => status !== "failed" || second.tests[name]?.status !== "skipped";
    if (!hasFailed(second) && Object.entries(results[file].tests).every(passesNow))
      results[file] = { ...second, firstAttempt: results[file].tests };
  }
  return results;
}
