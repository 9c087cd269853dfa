// Runs test files of any tiers, prints the result and the cost of each, and ends with the summary.
import { randomInt } from "node:crypto";
import { appendFileSync, chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";

import { root } from "../prepare.mjs";
import { bundleSources, sourcesFile } from "./bundles.mjs";
import { readCosts, recordCosts } from "./costs.mjs";
import { hasFailed, runJest } from "./jest-process.mjs";
import { addInstalledProgramsToPath, canIsolate, findPackagedNode, SYSTEM_NOTICE, SYSTEM_TIERS } from "./machine.mjs";
import { groupQuickFiles, orderSlowFiles, runGroups } from "./schedule.mjs";
import { mapStackFrames } from "./stack-frames.mjs";
import { COST_HEADING, formatCost, isComplete, mergeResults, summarize } from "./summary.mjs";
import { commandOf, inTiers, mayRepeat, tierOf } from "./tiers.mjs";

/** Tests often wait for timers and other processes, so one process more than processors pays. */
const AT_ONCE = Math.min(availableParallelism() + 1, 12);

/** The stages of a run. The cluster, system and release tiers are one, so that no processor waits for a tier's end. */
function listStages(files, changedFiles) {
  const slow = orderSlowFiles(inTiers(files, "cluster", "system", "release"), changedFiles, readCosts());
  return [
    { groups: groupQuickFiles(inTiers(files, "quick")), atOnce: AT_ONCE },
    { groups: slow.map((file) => [file]), atOnce: AT_ONCE },
    // Limits on latency need an idle machine.
    { groups: inTiers(files, "soak").map((file) => [file]), atOnce: 1 },
  ].filter(({ groups }) => groups.length > 0);
}

/** Says what the tiers of these files will do, and gets what they need. */
function prepareMachine(files) {
  const tiers = files.map((file) => tierOf(file) ?? "");
  const changesMachine = tiers.some((tier) => SYSTEM_TIERS.includes(tier));
  if (changesMachine) {
    console.log(`${SYSTEM_NOTICE}\n`);
    addInstalledProgramsToPath();
  }
  if (tiers.includes("soak")) {
    process.env.STEPPE_TEST_SEED ??= String(randomInt(2 ** 30));
    console.log(`To repeat this search: STEPPE_TEST_SEED=${process.env.STEPPE_TEST_SEED} ${commandOf("soak")}\n`);
  }
  if (tiers.every((tier) => tier === "quick")) return { slowNode: process.execPath, isolates: false };
  return { slowNode: findPackagedNode(), isolates: canIsolate() };
}

const showsOutput = (files, tier) => files.length === 1 || tier === "soak";

/** Returns the function that runs one group of files, and prints a line for each. */
function createGroupRunner(files, options) {
  const { slowNode, isolates } = prepareMachine(files);
  let finished = 0;
  return async (group, isRepeat) => {
    const tier = tierOf(group[0]) ?? "";
    const { results, output } = await runJest(group, {
      ...options,
      tier,
      node: tier === "quick" ? process.execPath : slowNode,
      repository: root,
      isIsolated: isolates && tier !== "quick",
      showsOutput: showsOutput(files, tier),
    });
    if (options.signal.aborted) return {};
    if (finished === 0) console.log(`${" ".repeat(13)}${COST_HEADING}`);
    if (Object.values(results).some(hasFailed) || options.verbose)
      process.stdout.write(mapStackFrames(output, sourcesFile(options.runDirectory)));
    for (const [file, result] of Object.entries(results)) {
      const position = isRepeat ? "again" : `${++finished}/${files.length}`;
      console.log(`${position.padStart(7)} ${hasFailed(result) ? "FAIL" : "ok  "} ${formatCost(result)}  ${file}`);
      if (options.passedList && isComplete(result)) appendFileSync(options.passedList, `${file}\n`);
    }
    return results;
  };
}

/** CI names a file in which its runs collect their results, so that each summary counts all tests so far. */
function addToEarlierRuns(results) {
  const file = process.env.STEPPE_TEST_RESULTS;
  if (file === undefined) return results;
  const all = mergeResults(existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {}, results);
  writeFileSync(file, JSON.stringify(all));
  return all;
}

/**
 * Returns whether all tests have passed. It stops after a stage with a failure.
 * @param {string[]} files
 * @param {{ changedFiles?: string[], testName?: string, passedList?: string, verbose?: boolean,
 *   record?: boolean }} options
 */
export async function runTests(files, { changedFiles = [], testName, passedList, verbose = false, record = false }) {
  const runDirectory = mkdtempSync(join(tmpdir(), "steppe-test-"));
  chmodSync(runDirectory, 0o755);
  // A signal stops the tests. This process goes on, and removes what they have left.
  const interruption = new AbortController();
  const { signal } = interruption;
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => interruption.abort());
  const results = {};
  try {
    const run = createGroupRunner(files, {
      runDirectory,
      testName,
      passedList,
      verbose: verbose || files.length === 1,
      signal,
    });
    console.log(`Bundling the sources for ${files.length} test ${files.length === 1 ? "file" : "files"} ...`);
    await bundleSources(runDirectory, { linksMap: files.some((file) => showsOutput(files, tierOf(file))) });
    for (const { groups, atOnce } of listStages(files, changedFiles)) {
      Object.assign(results, await runGroups(groups, { atOnce, run, mayRepeat, signal }));
      if (Object.values(results).some(hasFailed)) break;
    }
  } finally {
    rmSync(runDirectory, { recursive: true, force: true });
  }
  if (record) recordCosts(results);
  const { text, ok } = summarize(addToEarlierRuns(results), { skipsFail: Boolean(process.env.CI) });
  const notRun = files.length - Object.keys(results).length;
  const hasTests = Object.values(results).some(({ tests }) => Object.keys(tests).length > 0);
  if (notRun > 0) console.log(`\nThe run has stopped early. Files without a result: ${notRun} of ${files.length}.`);
  else if (!hasTests) console.log(`\nNo test in these files has a name that matches "${testName}".`);
  console.log(text);
  return ok && notRun === 0 && hasTests;
}
