import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { relative } from "node:path";
import { stripVTControlCharacters } from "node:util";

import { root } from "../prepare.mjs";

/** How test/support/prerequisite.ts gives the reason of a skip in the name of a test or a group of tests. */
const REASON = / \[skipped: (.*)\]/s;

/** Reads what runs have recorded: for each file its `seconds`, and the outcomes of its `tests` by name. */
export const readResults = (file) => (existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {});

/** The last lines of an error's message, without its stack. Quoted output of a command usually ends with the cause. */
const endOf = (failure = "") =>
  stripVTControlCharacters(failure)
    .split(/\n\s+at /)[0]
    .trimEnd()
    .split("\n")
    .slice(-4)
    .map((line) => line.slice(0, 300));

/**
 * Records the result of every test in the file that STEPPE_TEST_RESULTS names. A run adds to what the file has, so a
 * test that runs several times counts once: a failure is final, and a pass replaces a skip.
 */
export default class SummaryReporter {
  #isFiltered;

  constructor({ testNamePattern }) {
    this.#isFiltered = testNamePattern !== undefined;
  }

  onRunComplete(_contexts, { testResults }) {
    const resultsFile = process.env.STEPPE_TEST_RESULTS;
    if (resultsFile === undefined) return;
    const results = readResults(resultsFile);
    for (const result of testResults) {
      const file = (results[relative(root, result.testFilePath)] ??= {
        seconds: result.perfStats.runtime / 1000,
        tests: {},
      });
      // This run reports again what is still skipped. A skipped `test.each` has other names once it has its rows.
      file.tests = Object.fromEntries(Object.entries(file.tests).filter(([, { status }]) => status !== "skipped"));
      for (const [name, outcome] of this.#listOutcomes(result))
        if (!Object.hasOwn(file.tests, name) || outcome.status === "failed") file.tests[name] = outcome;
    }
    writeFileSync(resultsFile, JSON.stringify(results));
  }

  *#listOutcomes({ testResults, testExecError }) {
    if (testExecError) yield ["the file as a whole", { status: "failed" }];
    const counts = new Map();
    for (const { failureMessages, fullName, status } of testResults) {
      const [suffix = "", reason] = REASON.exec(fullName) ?? [];
      const title = fullName.replace(suffix, "");
      // Tests of one name are told apart by their order.
      counts.set(title, (counts.get(title) ?? 0) + 1);
      const name = counts.get(title) === 1 ? title : `${title} (${counts.get(title)})`;
      if (status === "passed") yield [name, { status }];
      else if (status === "failed") yield [name, { status, ending: endOf(failureMessages[0]) }];
      // Jest also reports as skipped the tests that `-t` did not select.
      else if (reason !== undefined || !this.#isFiltered)
        yield [name, { status: "skipped", reason: reason ?? "no reason given: use test/support/prerequisite.ts" }];
    }
  }
}
