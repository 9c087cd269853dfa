#!/usr/bin/env node
// `npm test` and `npm run test:TIER`: installs and builds if needed, and runs the tiers of the first argument.
import { parseArgs } from "node:util";

import { prepare } from "./prepare.mjs";
import { listChanges } from "./test/changes.mjs";
import { readCosts } from "./test/costs.mjs";
import { describeParts, selectFiles, UsageError } from "./test/selection.mjs";

const USAGE = `Usage: npm test -- [PATH...] [options], or npm run test:TIER -- [PATH...] [options]

  PATH           runs only the files that have this in their path
  -t PATTERN     runs only the tests whose name matches
  --list         lists the files instead of running them
  --verbose      prints the name of every test, and what it has logged
  --record       writes the times of the files into test/costs.tsv
  --passed=FILE  leaves out the files that FILE lists, and adds those in which all tests pass
  --parts        lists the parts of the release tier
  --part=NUMBER  runs one part of the release tier; "sample" is the small part that CI runs for this commit`;

function readArguments() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        testNamePattern: { type: "string", short: "t" },
        part: { type: "string" },
        passed: { type: "string" },
        help: { type: "boolean" },
        list: { type: "boolean" },
        parts: { type: "boolean" },
        record: { type: "boolean" },
        verbose: { type: "boolean" },
      },
    });
  } catch (error) {
    throw new UsageError(`${Object(error).message.split(". ")[0]}\n\n${USAGE}`);
  }
}

function checkPattern(pattern) {
  try {
    new RegExp(pattern);
  } catch {
    throw new UsageError(`-t takes a regular expression, and "${pattern}" is none: escape its brackets with \\.`);
  }
}

async function main() {
  const { values, positionals } = readArguments();
  const [tierList = "quick", ...paths] = positionals;
  const { testNamePattern: testName, part, passed: passedList, record, verbose } = values;
  if (values.help) return console.log(USAGE);
  if (values.parts) return console.log(describeParts(readCosts()));
  if (testName !== undefined) checkPattern(testName);
  if (record && testName !== undefined) throw new UsageError("--record needs whole files: leave out -t.");
  if (passedList && testName !== undefined) throw new UsageError("--passed needs whole files: leave out -t.");
  const { files, description } = selectFiles({ tiers: tierList.split(","), paths, part, passedList }, readCosts());
  if (values.list) return console.log(files.join("\n"));
  if (passedList && files.length === 0) return console.log(`All of these files have passed: see ${passedList}.`);
  if (description !== undefined) console.log(`${description}\n`);

  await prepare();
  // It needs the dependencies, which a fresh clone has only now.
  const { runTests } = await import("./test/run.mjs");
  const changedFiles = tierList === "quick" ? [] : listChanges()?.files;
  const passed = await runTests(files, {
    changedFiles,
    testName,
    passedList,
    record,
    verbose,
  });
  process.exitCode = passed ? 0 : 1;
}

try {
  await main();
} catch (error) {
  if (!(error instanceof UsageError)) throw error;
  console.error(error.message);
  process.exitCode = 1;
}
